//! The processes of one node or client, from its start to its crash.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::path::Path;
use std::rc::Rc;
use std::task::{Poll, Waker};

use contract::{Address, NodeId};
use process::{Child, Command, Excess, Linux, MappedFiles, Observation, StartError};
use program::{Node, spawn};
use serde_json::{Map, Value};

use super::{CommandRun, EarlyEnd};
use crate::nemesis::Wake;
use crate::report::limit::{Exceeded, GuestResource};

/// A longer line of output counts as several.
const LINE_BYTES_MAX: usize = 32 << 10;
/// The size of the longest answer to an operation. It bounds the memory that a wrong server can take.
pub(super) const ANSWER_BYTES_MAX: usize = 64 << 20;

pub(super) struct GuestMachine {
    pub(super) linux: Rc<Linux>,
    run: Rc<CommandRun>,
    address: Address,
}

/// A command whose output is being read.
pub(super) struct GuestProcess {
    pub(super) child: Child,
    /// The lines of JSON that answer operations.
    answers: RefCell<VecDeque<Map<String, Value>>>,
    is_output_closed: Cell<bool>,
    asker: RefCell<Option<Waker>>,
}

impl GuestMachine {
    /// Boots the caller's machine. If the host refuses, this ends the run and never returns.
    pub(super) async fn boot(run: &Rc<CommandRun>, mapped: MappedFiles) -> Self {
        let (address, observed) =
            (program::who_runs().expect("only a program boots a machine"), Rc::clone(run));
        let observer = Rc::new(move |observation: Observation<'_>| observe(&observed, address, observation));
        let linux = Rc::new(or_end(run, address, Linux::boot(observer, mapped)).await);
        linux.set_poll_slack(run.poll_slack);
        linux.reveal(&run.expander.commands.folder);
        let (limited, ended) = (Rc::clone(&linux), Rc::clone(run));
        drop(spawn(async move { ended.end(EarlyEnd::Limit(exceeded(address, limited.halted().await))) }));
        Self { linux, run: Rc::clone(run), address }
    }

    /// Starts a command. With `answers`, lines of JSON on its standard output are answers to operations.
    pub(super) async fn start(&self, command: &Command, answers: bool) -> Rc<GuestProcess> {
        let process = self.launch(command).await;
        let (run, of_output) = (Rc::clone(&self.run), Rc::clone(&process));
        drop(spawn(async move { of_output.read_output(&run, answers).await }));
        process
    }

    /// Starts a command, and leaves its standard output to the caller.
    pub(super) async fn launch(&self, command: &Command) -> Rc<GuestProcess> {
        command
            .arguments
            .iter()
            .map(Path::new)
            .filter(|path| path.is_absolute() && path.is_file())
            .for_each(|path| self.linux.reveal(path));
        let child = or_end(&self.run, self.address, self.linux.spawn(command)).await;
        let process = Rc::new(GuestProcess {
            child,
            answers: RefCell::default(),
            is_output_closed: Cell::new(false),
            asker: RefCell::default(),
        });
        let (run, of_errors) = (Rc::clone(&self.run), Rc::clone(&process));
        drop(spawn(async move {
            while let Some(line) = of_errors.child.stderr.line(LINE_BYTES_MAX).await {
                run.record_line(&Node::current(), &line);
            }
        }));
        process
    }
}

impl GuestProcess {
    async fn read_output(&self, run: &CommandRun, answers: bool) {
        while let Some(line) =
            self.child.stdout.line(if answers { ANSWER_BYTES_MAX } else { LINE_BYTES_MAX }).await
        {
            let object: Option<Map<String, Value>> =
                answers.then(|| serde_json::from_str(&line).ok()).flatten();
            match object.filter(|object| !object.contains_key(super::reports::REPORT_FIELD)) {
                Some(answer) => self.answers.borrow_mut().push_back(answer),
                None => run.record_line(&Node::current(), &line),
            }
            self.asker.take().into_iter().for_each(Waker::wake);
        }
        self.is_output_closed.set(true);
        self.asker.take().into_iter().for_each(Waker::wake);
    }

    /// Writes a line, and returns the next answer. `None` if the process ends first.
    pub(super) async fn ask(&self, line: &str) -> Option<Map<String, Value>> {
        self.child.stdin.write(format!("{line}\n").as_bytes()).await.ok()?;
        poll_fn(|context| {
            let answer = self.answers.borrow_mut().pop_front();
            self.asker.replace(Some(context.waker().clone()));
            if answer.is_some() || self.is_output_closed.get() { Poll::Ready(answer) } else { Poll::Pending }
        })
        .await
    }
}

async fn or_end<T>(run: &CommandRun, machine: Address, started: Result<T, StartError>) -> T {
    let error = match started {
        Ok(started) => return started,
        Err(StartError::Host(error)) => error.raw_os_error(),
        Err(_) => None,
    };
    run.end(EarlyEnd::Limit(Exceeded::NotStarted { machine, error }));
    pending().await
}

fn exceeded(machine: Address, excess: Excess) -> Exceeded {
    let of = |resource, most| Exceeded::Guest { machine, resource, most };
    match excess {
        Excess::Spin { thread, address } => Exceeded::Spin { machine, thread, address },
        Excess::Threads(most) => of(GuestResource::Threads, most),
        Excess::Memory(most) => of(GuestResource::Memory, most),
        Excess::Files(most) => of(GuestResource::Files, most),
        _ => Exceeded::ProcessLost(machine),
    }
}

fn observe(run: &CommandRun, machine: Address, observation: Observation<'_>) {
    // Only nodes have a disk.
    let node = if let Address::Node(node) = machine { node } else { NodeId(0) };
    match observation {
        Observation::Intends { thread, call, path } if machine == node.into() => {
            let sprung = run.traps.borrow_mut().on_call(node, thread, call, path);
            sprung.into_iter().for_each(|fault| run.wake_nemesis(Wake::Fault(fault)));
        }
        Observation::Write { file, offset, bytes } => {
            run.writes.borrow_mut().write(node, run.now(), file, offset, bytes)
        }
        Observation::SyncBegins(file) => run.writes.borrow_mut().sync_begins(node, run.now(), file),
        Observation::SyncEnds(file) => run.writes.borrow_mut().sync_ends(node, file),
        Observation::SyncFails(file) => run.writes.borrow_mut().sync_fails(node, run.now(), file),
        Observation::DiskError => run.nodes.borrow_mut().entry(node).or_default().has_seen_disk_error = true,
        Observation::Listens(address) => {
            _ = run.nodes.borrow_mut().entry(node).or_default().listening.insert(address)
        }
        Observation::HostPath(path) => _ = run.report.borrow_mut().host_paths.insert(path.to_owned()),
        Observation::UnsupportedCall(name) => {
            _ = run.report.borrow_mut().unsupported_calls.insert(name.to_owned())
        }
        Observation::Progress => run.alert(),
        _ => {}
    }
}
