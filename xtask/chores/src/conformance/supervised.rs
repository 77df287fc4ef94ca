//! Runs a job on the only machine of a fresh world.

use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use ::process::{Command, Excess, Exit, Linux, MappedFiles, Observation, StartError};
use contract::{Address, NodeId, Seed};
use program::{Machine, Packet, Shared, spawn};
use sim::config::{DiskConfig, Persistence, WorldSettings, net_profile};
use sim::{Event, World, WorldConfig, disk_profile};

use super::suite::{Job, Transcript};

const NODE: NodeId = NodeId(1);
const SEED: Seed = Seed(0);
const POLL_SLACK: Duration = Duration::from_millis(10);
/// The simulated time of one test. The suites' own timeouts are shorter, since they tell more.
const TIME_MAX: Duration = Duration::from_secs(120);
/// The events of one test. Those of one instant count as one.
const EVENTS_MAX: u64 = 500_000;
const LINE_BYTES_MAX: usize = 1 << 16;

/// Why a world stopped.
enum Ending {
    Exited(Exit),
    NotStarted(StartError),
    Halted(Excess),
    OutOfTime,
    OutOfEvents,
    /// The supervisor has panicked with this message.
    Panicked(String),
}

/// What the machine's tasks tell the loop of events.
#[derive(Default)]
struct Progress {
    lines: RefCell<Vec<String>>,
    ending: RefCell<Option<Ending>>,
    has_begun_test: Cell<bool>,
}

impl Progress {
    /// The first ending is the cause of any other.
    fn end(&self, ending: Ending) {
        self.ending.borrow_mut().get_or_insert(ending);
    }
}

/// The limits start anew at each line of output that `begins_test`.
pub(super) fn run(programs: &Path, job: &Job, begins_test: fn(&str) -> bool) -> Transcript {
    let progress = Rc::new(Progress::default());
    let command = Command::new("/bin/sh", job.shell_arguments());
    let task = supervise(programs.to_owned(), command, begins_test, Rc::clone(&progress));
    // A bug of the supervisor must cost only one test.
    let ending =
        panic::catch_unwind(AssertUnwindSafe(|| simulate(task, &progress))).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            Ending::Panicked(text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default().to_owned())
        });
    let has_succeeded = matches!(ending, Ending::Exited(Exit::Status(0)));
    let interruption = match ending {
        Ending::Exited(Exit::Status(_)) => None,
        Ending::Exited(exit) => Some(format!("killed by {}", exit.code())),
        Ending::NotStarted(error) => Some(format!("not started: {error}")),
        Ending::Halted(excess) => Some(format!("the machine halted: {excess:?}")),
        Ending::OutOfTime => Some(format!("no result after {TIME_MAX:?} of simulated time")),
        Ending::OutOfEvents => Some(format!("no result after {EVENTS_MAX} events")),
        Ending::Panicked(message) => Some(format!("the supervisor panicked: {message}")),
    };
    Transcript { lines: progress.lines.take(), has_succeeded, interruption }
}

fn new_world() -> World<Packet> {
    let net = net_profile("lan").expect("the profile should be built in");
    let disk = disk_profile("nvme").expect("the profile should be built in");
    let disk = DiskConfig { persistence: Persistence::Ext4Ordered, ..disk };
    let mut settings = WorldSettings::default();
    settings.linux = true;
    settings.sparse_files = true;
    World::with_settings(
        &WorldConfig { seed: SEED, nodes: 1, net, disk, ..WorldConfig::default() },
        &settings,
    )
}

fn simulate(task: impl Future<Output = ()> + 'static, progress: &Progress) -> Ending {
    let world = new_world();
    let shared = Shared::new(SEED, 1, 0);
    let machine = Machine::start(&shared, NODE.into(), world.env(NODE), Some(world.fs(NODE)));
    machine.run(task);
    let ending = dispatch(&world, &machine, progress);
    // This ends the real processes that are left.
    world.kill(NODE);
    ending
}

fn dispatch(world: &World<Packet>, machine: &Machine, progress: &Progress) -> Ending {
    let mut deadline = world.now() + TIME_MAX;
    let mut events = 0;
    while events < EVENTS_MAX {
        let Some(at) = world.next_at().filter(|at| *at <= deadline) else { return Ending::OutOfTime };
        match world.next(at) {
            None => {}
            Some(Event::Message { to: Address::Node(NODE), from, message }) => machine.receive(from, message),
            Some(Event::Disconnect { at: Address::Node(NODE), peer, stream }) => {
                machine.disconnected(peer, stream)
            }
            Some(other) => panic!("programs cause no such event: {other:?}"),
        }
        events += 1;
        if let Some(ending) = progress.ending.take() {
            return ending;
        }
        if progress.has_begun_test.take() {
            deadline = world.now() + TIME_MAX;
            events = 0;
        }
    }
    Ending::OutOfEvents
}

async fn supervise(
    programs: PathBuf,
    command: Command,
    begins_test: fn(&str) -> bool,
    progress: Rc<Progress>,
) {
    let observed = Rc::clone(&progress);
    let observer = Rc::new(move |observation: Observation<'_>| {
        if let Observation::UnsupportedCall(name) = observation {
            observed.lines.borrow_mut().push(format!("[unsupported call: {name}]"));
        }
    });
    let linux = match Linux::boot(observer, MappedFiles::default()) {
        Ok(linux) => Rc::new(linux),
        Err(error) => return progress.end(Ending::NotStarted(error)),
    };
    linux.set_poll_slack(POLL_SLACK);
    linux.reveal(&programs);
    let child = match linux.spawn(&command) {
        Ok(child) => child,
        Err(error) => return progress.end(Ending::NotStarted(error)),
    };
    let watched = Rc::clone(&linux);
    let told = Rc::clone(&progress);
    drop(spawn(async move { told.end(Ending::Halted(watched.halted().await)) }));
    let copy = async {
        while let Some(line) = child.stdout.line(LINE_BYTES_MAX).await {
            if begins_test(&line) {
                progress.has_begun_test.set(true);
            }
            progress.lines.borrow_mut().push(line);
        }
    };
    // The world stops at the exit, since an orphan may keep the output open.
    let wait = async { progress.end(Ending::Exited(child.wait().await)) };
    futures::future::join(copy, wait).await;
}
