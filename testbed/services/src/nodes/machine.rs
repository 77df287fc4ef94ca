//! The processes of one node or client, from its start to its crash.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use contract::{Address, NodeId};
use process::{Child, Command, Excess, Exit, Linux, MappedFiles, Observation, STOP_FAULTS, StartError};
use program::time::{sleep, timeout};
use program::{Node, spawn};
use serde_json::{Map, Value};

use super::certificates;
use super::deployment::Deployment;
use super::excerpt::Excerpt;
use super::expansion::Expander;
use super::lifecycle::Phase;
use super::name_server;
use super::observations::observe;
use super::quiet;
use super::symptoms::Complaints;
use super::transcript::{FatalError, LAST_MOMENT, Transcript};
use harness::report::Ending;
use harness::report::limit::{Exceeded, GuestResource};

/// A longer line of output counts as several.
const LINE_BYTES_MAX: usize = 32 << 10;
/// The size of the longest answer to an operation. It bounds the memory that a wrong server can take.
pub(crate) const ANSWER_BYTES_MAX: usize = 64 << 20;

#[derive(Clone)]
pub(crate) struct GuestMachine {
    pub(crate) linux: Rc<Linux>,
    pub(crate) deployment: Rc<Deployment>,
    address: Address,
}

/// Whether a process's lines count as its machine's output.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
    Shown,
    /// A probe's lines would drown the others.
    Hidden,
}

/// A command whose output is being read.
pub(crate) struct GuestProcess {
    pub(crate) child: Child,
    /// Its own last lines.
    pub(crate) excerpt: RefCell<Excerpt>,
    pub(crate) transcript: RefCell<Transcript>,
    pub(crate) complaints: RefCell<Complaints>,
    pub(crate) is_of_test: Cell<bool>,
    visibility: Visibility,
    /// The lines of JSON that answer operations.
    answers: RefCell<VecDeque<Map<String, Value>>>,
    is_output_closed: Cell<bool>,
    asker: RefCell<Option<Waker>>,
}

impl GuestMachine {
    /// Boots the caller's machine. If the host refuses, this ends the run and never returns.
    pub(crate) async fn boot(deployment: &Rc<Deployment>, mapped: MappedFiles) -> Self {
        let address = program::who_runs().expect("only a program boots a machine");
        let observed = Rc::clone(deployment);
        let buffers = RefCell::default();
        let observer =
            Rc::new(move |observation: Observation<'_>| observe(&observed, address, &buffers, observation));
        let containers = match &deployment.containers {
            Ok(containers) => containers,
            Err(why) => {
                deployment.control.end(Ending::BadInput(why.clone()));
                pending().await
            }
        };
        let booted = match Node::current().id().and_then(|node| containers.get(&node)) {
            Some(container) => Linux::boot_container(observer, mapped, container.clone()),
            None => Linux::boot(observer, mapped),
        };
        let linux = Rc::new(or_end(deployment, address, booted).await);
        linux.set_poll_slack(deployment.settings.poll_slack.unwrap_or_default());
        linux.set_size(deployment.settings.guest_cores, deployment.settings.guest_memory);
        linux.set_file_call_time(deployment.settings.file_call_time.unwrap_or_default());
        if let Some(seed) = deployment.loopback_seed {
            linux.split_loopback(seed);
        }
        if let Some(orders) = &deployment.folder_orders {
            linux.order_folders(orders.clone());
        }
        linux.mount(deployment.expander.project.clone());
        if let Some(folder) = Node::current().id().and_then(|node| deployment.expander.working_folder(node)) {
            linux.work_in(&folder);
        }
        linux.share_interfaces(&deployment.interfaces);
        deployment.names.on_boot(&linux, &deployment.expander);
        if !deployment.expander.names.all().is_empty() {
            linux.rely_on_name_server();
            name_server::start(deployment, address).await;
        }
        if let Address::Node(node) = address {
            for (name, ip) in deployment.expander.extra_hosts(node) {
                linux.add_host(name, (*ip).into());
            }
            if let Some(user) = &deployment.expander.service(node).rules.user {
                linux.run_as(user);
            }
        }
        linux.forward_ports(deployment.expander.local_ports());
        for busy in &deployment.busy_loops {
            linux.yield_in(busy.clone());
        }
        deployment.output.restart(address);
        deployment.kernels.borrow_mut().insert(address, Rc::downgrade(&linux));
        let limited = Rc::clone(&linux);
        let ended = Rc::clone(deployment);
        drop(spawn(async move { ended.control.end_at_limit(exceeded(address, limited.halted().await)) }));
        Self { linux, deployment: Rc::clone(deployment), address }
    }

    /// The machine of a node, if it has booted since its last crash.
    pub(crate) fn of_node(deployment: &Rc<Deployment>, node: NodeId) -> Option<Self> {
        let linux = deployment.node(node).linux.upgrade()?;
        Some(Self { linux, deployment: Rc::clone(deployment), address: node.into() })
    }

    /// Starts a command. With `answers`, lines of JSON on its standard output are answers to operations.
    pub(crate) async fn start(&self, command: &Command, answers: bool) -> Rc<GuestProcess> {
        let mut command = command.clone();
        if let Address::Node(node) = self.address {
            command.has_terminal = self.deployment.expander.service(node).has_terminal;
        }
        let process = self.launch(&command).await;
        self.read_output(&process, answers);
        process
    }

    fn read_output(&self, process: &Rc<GuestProcess>, answers: bool) {
        let deployment = Rc::clone(&self.deployment);
        let process = Rc::clone(process);
        drop(spawn(async move { process.read_output(&deployment, answers).await }));
    }

    /// Runs a command to its end, or kills it after `limit`. The error says how it failed, and follows its name.
    pub(crate) async fn complete(
        &self,
        command: &Command,
        limit: Duration,
        visibility: Visibility,
    ) -> Result<(), String> {
        let process = match self.launch_as(command, visibility) {
            // An entry script may still be installing the program.
            Err(error @ StartError::NoProgram(_)) if image_of(&self.deployment, self.address).is_some() => {
                return Err(format!("did not start: {error}"));
            }
            started => or_end(&self.deployment, self.address, started).await,
        };
        self.read_output(&process, false);
        self.await_success(&process, limit, process.finish()).await
    }

    /// Like [`complete`](Self::complete), but returns the lines of the command's standard output.
    pub(crate) async fn output_of(&self, command: &Command, limit: Duration) -> Result<Vec<String>, String> {
        let process =
            or_end(&self.deployment, self.address, self.launch_as(command, Visibility::Hidden)).await;
        process.child.stdin.close();
        let mut lines = Vec::new();
        let mut bytes = 0;
        let exit = async {
            while bytes <= ANSWER_BYTES_MAX
                && let Some(line) = process.child.stdout.line(LINE_BYTES_MAX).await
            {
                bytes += line.len() + 1;
                lines.push(line);
            }
            process.finish().await
        };
        let result = self.await_success(&process, limit, exit).await;
        if bytes > ANSWER_BYTES_MAX {
            return Err(format!("printed more than {} MiB", ANSWER_BYTES_MAX >> 20));
        }
        result.map(|()| lines)
    }

    async fn await_success(
        &self,
        process: &GuestProcess,
        limit: Duration,
        exit: impl Future<Output = Exit>,
    ) -> Result<(), String> {
        let how = match timeout(limit, exit).await {
            Ok(Exit::Status(0)) => return Ok(()),
            Ok(exit) => exit.to_string(),
            Err(_) => format!("did not end within {} s", limit.as_secs_f64()),
        };
        self.linux.kill(&process.child);
        let last = process.excerpt.borrow().last_line().map(|line| format!(": {line}"));
        Err(how + &last.unwrap_or_default())
    }

    /// Starts a command, and leaves its standard output to the caller.
    pub(crate) async fn launch(&self, command: &Command) -> Rc<GuestProcess> {
        or_end(&self.deployment, self.address, self.launch_as(command, Visibility::Shown)).await
    }

    fn launch_as(&self, command: &Command, visibility: Visibility) -> Result<Rc<GuestProcess>, StartError> {
        if image_of(&self.deployment, self.address).is_none() {
            let Expander { project, commands, .. } = &*self.deployment.expander;
            for path in command.arguments.iter().map(|word| project.host_path(word)) {
                if path.is_absolute() && commands.host.is_file(&path) {
                    self.linux.reveal(&path);
                }
            }
        }
        let mut command = command.clone();
        if self.deployment.recovery.grants_quiet && matches!(self.address, Address::Node(_)) {
            command.environment.insert(quiet::VARIABLE.to_owned(), STOP_FAULTS.to_owned());
        }
        let child = self.linux.spawn(&command)?;
        let process = Rc::new(GuestProcess {
            child,
            excerpt: RefCell::default(),
            transcript: RefCell::default(),
            complaints: RefCell::default(),
            is_of_test: Cell::new(false),
            visibility,
            answers: RefCell::default(),
            is_output_closed: Cell::new(false),
            asker: RefCell::default(),
        });
        let deployment = Rc::clone(&self.deployment);
        let of_errors = Rc::clone(&process);
        drop(spawn(async move {
            while let Some(line) = of_errors.child.stderr.line(LINE_BYTES_MAX).await {
                of_errors.record(&deployment, &line);
            }
        }));
        Ok(process)
    }
}

impl GuestProcess {
    pub(crate) fn record(&self, deployment: &Deployment, line: &str) {
        let plain = deployment.output.without_colours(line);
        self.excerpt.borrow_mut().push(&plain);
        certificates::note_line(&deployment.report, &plain);
        if self.visibility == Visibility::Shown {
            self.transcript.borrow_mut().push(deployment.control.now(), &plain);
            self.note_complaint(deployment, &plain);
            deployment.output.record_line(&Node::current(), line);
        }
    }

    fn note_complaint(&self, deployment: &Deployment, line: &str) {
        let complaints = &mut *self.complaints.borrow_mut();
        complaints.read_for_death(line);
        if self.is_of_test.get() {
            let lifecycle = &deployment.lifecycle;
            // The commands before and after the load run only when all services are ready.
            let is_calm = lifecycle.phase() != Phase::Load || lifecycle.is_calm(deployment.control.now());
            return complaints.read_of_test(line, is_calm);
        }
        if let (Some(death), Some(node)) = (complaints.death.take(), Node::current().id()) {
            let state = &mut *deployment.node(node);
            // A program may give up on a failing disk.
            if state.disk_errors == 0 {
                state.death.get_or_insert(death);
            }
        }
    }

    /// The error of which it has just died on a node: the instruction that crashed, or else its own words.
    pub(crate) fn fatal_error(
        &self,
        deployment: &Deployment,
        node: NodeId,
        exit: Exit,
    ) -> Option<FatalError> {
        let now = deployment.control.now();
        match deployment.node(node).crash.take() {
            Some((at, site)) if now.since(at) <= LAST_MOMENT => Some(FatalError::of_crash(&site)),
            _ => {
                let error = self.transcript.borrow().fatal_error(now, matches!(exit, Exit::Status(_)))?;
                // Celery exits with 0 after a fatal error. Last words without a stack may be a mere farewell.
                (exit != Exit::Status(0) || !error.stack.is_empty()).then_some(error)
            }
        }
    }

    /// Ends its input, and waits for its exit and its last lines.
    pub(crate) async fn finish(&self) -> Exit {
        self.child.stdin.close();
        let exit = self.child.wait().await;
        await_last_lines().await;
        exit
    }

    async fn read_output(&self, deployment: &Deployment, answers: bool) {
        while let Some(line) =
            self.child.stdout.line(if answers { ANSWER_BYTES_MAX } else { LINE_BYTES_MAX }).await
        {
            let object: Option<Map<String, Value>> =
                answers.then(|| serde_json::from_str(&line).ok()).flatten();
            match object.filter(|object| !object.contains_key(super::reports::REPORT_FIELD)) {
                Some(answer) => self.answers.borrow_mut().push_back(answer),
                None => self.record(deployment, &line),
            }
            self.wake_asker();
        }
        self.is_output_closed.set(true);
        self.wake_asker();
    }

    fn wake_asker(&self) {
        if let Some(asker) = self.asker.take() {
            asker.wake();
        }
    }

    /// Writes a line, and returns the next answer. `None` if the process ends first.
    pub(crate) async fn ask(&self, line: &str) -> Option<Map<String, Value>> {
        self.child.stdin.write(format!("{line}\n").as_bytes()).await.ok()?;
        poll_fn(|context| {
            let answer = self.answers.borrow_mut().pop_front();
            self.asker.replace(Some(context.waker().clone()));
            if answer.is_some() || self.is_output_closed.get() { Poll::Ready(answer) } else { Poll::Pending }
        })
        .await
    }
}

/// The last lines of a process that has ended are still in their pipes.
pub(super) async fn await_last_lines() {
    sleep(Duration::from_micros(1)).await;
}

fn image_of(deployment: &Deployment, machine: Address) -> Option<&str> {
    let Address::Node(node) = machine else { return None };
    deployment.expander.commands.container(node).map(|container| container.image.as_str())
}

async fn or_end<T>(deployment: &Deployment, machine: Address, started: Result<T, StartError>) -> T {
    match (started, image_of(deployment, machine)) {
        (Ok(started), _) => return started,
        (Err(StartError::Host(error)), _) => {
            deployment.control.end_at_limit(Exceeded::NotStarted { machine, error: error.raw_os_error() })
        }
        (Err(_), None) => deployment.control.end_at_limit(Exceeded::NotStarted { machine, error: None }),
        (Err(error), Some(image)) => {
            let name = deployment.expander.names.of(machine);
            deployment.control.end(Ending::BadInput(format!("{name}, in the image {image}: {error}")));
        }
    }
    pending().await
}

fn exceeded(machine: Address, excess: Excess) -> Exceeded {
    let of = |resource, most| Exceeded::Guest { machine, resource, most };
    match excess {
        Excess::Spin { thread, address } => Exceeded::Spin { machine, thread, address },
        Excess::Busy { thread } => Exceeded::Busy { machine, thread },
        Excess::Threads(most) => of(GuestResource::Threads, most),
        Excess::Memory(most) => of(GuestResource::Memory, most),
        Excess::Files(most) => of(GuestResource::Files, most),
        _ => Exceeded::ProcessLost(machine),
    }
}
