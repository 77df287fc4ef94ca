//! The processes of one node or client, from its start to its crash.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use contract::{Address, NodeId};
use process::{
    Child, ChildExit, Command, Excess, Exit, Gap, Linux, MappedFiles, Observation, STOP_FAULTS, StartError,
};
use program::time::{sleep, timeout};
use program::{Node, ip_of, spawn};
use serde_json::{Map, Value};

use super::certificates;
use super::contacts::{Moment, Sending};
use super::deployment::Deployment;
use super::excerpt::Excerpt;
use super::expansion::Expander;
use super::gaps::GAPS_MAX;
use super::lifecycle::Phase;
use super::quiet;
use super::records::RecordBuffers;
use super::stalls::NewStall;
use super::symptoms::{ChildOwner, Complaints, failure_in_file};
use harness::nemesis::Wake;
use harness::report::limit::{Exceeded, GuestResource};
use harness::report::{Ending, lasting};
use harness::text::shown;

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
        if let Some(orders) = &deployment.folder_orders {
            linux.order_folders(orders.clone());
        }
        linux.mount(deployment.expander.project.clone());
        linux.name_machines(deployment.expander.host_names());
        linux.address_machines(deployment.expander.addresses.clone());
        for busy in &deployment.busy_loops {
            linux.yield_in(busy.clone());
        }
        deployment.output.restart(address);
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
        let how = match timeout(limit, process.finish()).await {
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

fn observe(
    deployment: &Deployment,
    machine: Address,
    buffers: &RefCell<RecordBuffers>,
    observation: Observation<'_>,
) {
    // Only nodes have a disk.
    let node = if let Address::Node(node) = machine { node } else { NodeId(0) };
    match observation {
        Observation::Intends { thread, call, path } if machine == node.into() => {
            let sprung = deployment.traps.borrow_mut().on_call(node, thread, call, path);
            if let Some(fault) = sprung {
                deployment.control.wake_nemesis(Wake::Fault(fault));
            }
        }
        Observation::Write { file, offset, bytes } => {
            deployment.writes.borrow_mut().write(node, deployment.control.now(), file, offset, bytes)
        }
        Observation::SyncBegins(file) => {
            deployment.writes.borrow_mut().sync_begins(node, deployment.control.now(), file)
        }
        Observation::RangeSyncBegins { file, offset, len } => deployment
            .writes
            .borrow_mut()
            .range_sync_begins(node, deployment.control.now(), file, offset..offset + len),
        Observation::SyncEnds(file) => {
            deployment.node(node).syncs += 1;
            deployment.writes.borrow_mut().sync_ends(node, file);
        }
        Observation::SyncFails(file) => {
            deployment.writes.borrow_mut().sync_fails(node, deployment.control.now(), file)
        }
        Observation::DiskError => deployment.node(node).disk_errors += 1,
        Observation::Listens(address) => {
            deployment.node(node).listening.insert(address);
            deployment.lifecycle.status(node).lives.listen(*address.ip());
            deployment.contacts.borrow_mut().listen(machine, address.port());
        }
        Observation::HostPath(path) => _ = deployment.report.borrow_mut().host_paths.insert(path.to_owned()),
        Observation::UnsupportedCall(name) => {
            _ = deployment.report.borrow_mut().unsupported_calls.insert(name.to_owned())
        }
        Observation::Gap(gap) => record_gap(deployment, machine, gap),
        Observation::SdkOutput { process, bytes } => {
            deployment.assertions.read_sdk_output(machine, &mut buffers.borrow_mut(), process, bytes);
        }
        Observation::LiveLock(place) => _ = deployment.report.borrow_mut().live_locks.insert(place.clone()),
        Observation::StallBegins { thread, site, armed_for, is_held } => {
            deployment.stalls.note_stall(node, NewStall { thread, site, armed_for, is_held });
        }
        Observation::StallEnds { thread } => deployment.stalls.note_end_of_stall(node, thread),
        Observation::CallDuringHold(call) => deployment.stalls.note_call(node, call),
        Observation::EndlessLoop { thread, site, remedy } => {
            deployment.new_loop.replace(remedy.cloned());
            deployment.control.end_at_limit(Exceeded::Loop {
                machine,
                thread,
                site: lasting(&site.description()),
            });
        }
        Observation::Connects(to) => {
            deployment.contacts.borrow_mut().connect(machine, to, Moment::of(&deployment.lifecycle))
        }
        Observation::Sends { port, to, is_accepted, bytes } => {
            let sending =
                Sending { from: machine, port, to, bytes, moment: Moment::of(&deployment.lifecycle) };
            deployment.contacts.borrow_mut().send(&sending, is_accepted);
        }
        Observation::Closes { port, peer, is_killed } => {
            let own = SocketAddr::new(ip_of(machine), port);
            deployment.contacts.borrow_mut().close(own, peer, is_killed, deployment.control.now());
        }
        Observation::FileOutput { path, bytes } if machine == node.into() => {
            let is_of_test = deployment.expander.commands.test_on(node).is_some();
            if let Some(line) = failure_in_file(bytes, is_of_test) {
                deployment.node(node).unread_failure.get_or_insert((shown(&path.to_string_lossy()), line));
            }
        }
        Observation::ChildExits(child) if machine == node.into() => {
            record_child_exit(deployment, node, &child)
        }
        Observation::QuietRequest(seconds) => deployment.quiet.request(machine, seconds),
        Observation::Progress => deployment.control.alert(),
        _ => {}
    }
}

fn record_child_exit(deployment: &Deployment, node: NodeId, child: &ChildExit<'_>) {
    let Deployment { lifecycle, expander, control, .. } = deployment;
    let now = control.now();
    let owner = if expander.commands.test_on(node).is_none() && !expander.service(node).rules.has_templates {
        ChildOwner::Service
    } else if lifecycle.phase() == Phase::Load && !lifecycle.is_calm(now) {
        ChildOwner::TestAmidFaults
    } else {
        ChildOwner::TestInCalm
    };
    let state = &mut *deployment.node(node);
    // A program may give up on a failing disk, or end its children in any way when it stops.
    let is_excused = state.disk_errors > 0 || lifecycle.status(node).is_stopping;
    if !is_excused || child.exit == Exit::Status(0) {
        state.child_failures.note(child, owner, now);
    }
}

fn record_gap(deployment: &Deployment, machine: Address, gap: &Gap) {
    let mut report = deployment.report.borrow_mut();
    let name = gap.to_string();
    if !report.unsupported_calls.contains(&name) && report.gaps.len() < GAPS_MAX {
        report.gaps.insert(name);
    }
    if let Address::Node(node) = machine {
        deployment.node(node).gaps.add(gap, deployment.control.now());
    }
    if !gap.is_probe {
        deployment.output.expect_error(machine);
    }
}
