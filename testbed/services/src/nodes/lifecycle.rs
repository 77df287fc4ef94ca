//! How far the services of a run have come: the run's phase, and the health of each node.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

use contract::{Address, NodeId, Time};
use harness::nemesis::GracefulStop;
use process::Changes;

use super::control::RunControl;
use super::expansion::Expander;
use super::uptime::Lives;

/// The least time that a system gets after a fault to elect a leader and to connect again. Its errors mean nothing until then.
pub(crate) const SETTLING_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The services get ready, and the test's first commands run.
    StartUp,
    /// Faults strike. A run without a start-up has only this phase.
    Load,
    /// The faults have healed. The services get ready again, and the test's last commands run.
    Recovery,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Health {
    #[default]
    Starting,
    /// It has passed the probe `ready`.
    Ready,
    /// It has also passed the probe `healthy`.
    Healthy,
}

/// The state of one node's processes.
#[derive(Default)]
pub(crate) struct NodeStatus {
    pub(super) health: Health,
    pub(crate) has_been_ready: bool,
    /// Counts the losses of its health. A probe that overlaps one is void.
    pub(super) setbacks: u64,
    /// Why its latest probe failed.
    pub(super) complaint: Option<String>,
    /// Whether its main process has started, and has not failed since.
    pub(crate) is_running: bool,
    pub(super) has_ever_run: bool,
    /// Whether its main process has exited with status 0, as it may.
    pub(crate) has_completed: bool,
    /// The patterns of probes that its output has matched since its main process started.
    pub(super) printed: BTreeSet<String>,
    pub(crate) is_stopping: bool,
    /// Whether it was asked to stop, and has not been healthy since.
    pub(crate) is_awaited: bool,
    pub(crate) lives: Lives,
}

impl NodeStatus {
    /// Its main process has ended, or is about to.
    pub(super) fn stop_running(&mut self) {
        self.doubt();
        self.is_running = false;
        self.has_completed = false;
        self.complaint = None;
        self.printed.clear();
    }

    fn doubt(&mut self) {
        self.health = Health::Starting;
        self.setbacks += 1;
    }
}

pub(crate) struct Lifecycle {
    pub(super) control: Rc<RunControl>,
    pub(super) expander: Rc<Expander>,
    has_start_up: bool,
    phase: Cell<Phase>,
    pub(crate) load_start: Cell<Time>,
    pub(crate) recovery_start: Cell<Option<Time>>,
    /// The time by which all faults so far will have ended, if any has struck.
    pub(crate) faults_end: Cell<Option<Time>>,
    /// Whether the load's time is up, and the check of redundancy has begun.
    pub(crate) is_checking_redundancy: Cell<bool>,
    /// The length of the longest outage so far.
    pub(crate) longest_outage: Cell<Duration>,
    /// The time until which a machine may still use a node's former address.
    pub(super) stale_caches: RefCell<BTreeMap<(Address, NodeId), Time>>,
    statuses: RefCell<BTreeMap<NodeId, NodeStatus>>,
    /// Announces each change here and in a [`NodeStatus`], across machines.
    changes: Changes,
    /// The services whose steps `once` have run.
    pub(super) formed: RefCell<BTreeSet<String>>,
    /// Whether a guest has sent Antithesis's `setup_complete`.
    pub(super) is_setup_complete: Cell<bool>,
    /// The nodes that need not recover.
    pub(crate) damaged: RefCell<Vec<NodeId>>,
    /// The task of an operator's command holds a strong reference, so a crash of its node ends the entry too.
    pub(crate) operations: RefCell<BTreeMap<String, Weak<()>>>,
}

impl Lifecycle {
    pub(super) fn new(control: &Rc<RunControl>, expander: &Rc<Expander>, has_start_up: bool) -> Self {
        Self {
            control: Rc::clone(control),
            expander: Rc::clone(expander),
            has_start_up,
            statuses: RefCell::default(),
            phase: Cell::new(if has_start_up { Phase::StartUp } else { Phase::Load }),
            load_start: Cell::new(Time::ZERO),
            recovery_start: Cell::new(None),
            faults_end: Cell::new(None),
            is_checking_redundancy: Cell::new(false),
            longest_outage: Cell::default(),
            stale_caches: RefCell::default(),
            changes: Changes::default(),
            formed: RefCell::default(),
            is_setup_complete: Cell::new(false),
            damaged: RefCell::default(),
            operations: RefCell::default(),
        }
    }

    pub(crate) fn status(&self, node: NodeId) -> RefMut<'_, NodeStatus> {
        RefMut::map(self.statuses.borrow_mut(), |statuses| statuses.entry(node).or_default())
    }

    pub(crate) fn phase(&self) -> Phase {
        self.phase.get()
    }

    pub(crate) fn has_fault_struck(&self) -> bool {
        self.faults_end.get().is_some()
    }

    /// The end of the latest fault, or else the start of the load.
    pub(crate) fn healed_at(&self) -> Time {
        let planned = self.faults_end.get().unwrap_or(self.load_start.get());
        planned.min(self.recovery_start.get().unwrap_or(Time::FAR))
    }

    /// Whether neither the start-up nor a fault explains an error at this time.
    pub(crate) fn is_calm(&self, at: Time) -> bool {
        // Pauses between retries grow during an outage, up to about its length.
        let settled = self.healed_at() + SETTLING_TIME.max(self.longest_outage.get());
        let settled = settled.max(self.caches_expire());
        // Without a start-up, the first election falls into the load.
        self.phase() != Phase::StartUp && (self.has_start_up && !self.has_fault_struck() || at >= settled)
    }

    fn caches_expire(&self) -> Time {
        self.stale_caches.borrow().values().copied().max().unwrap_or(Time::ZERO)
    }

    /// Announces the moment at which the present stale caches have expired.
    pub(super) fn watch_caches(self: &Rc<Self>) {
        let wait = self.caches_expire().since(self.control.now());
        if !wait.is_zero() {
            let lifecycle = Rc::clone(self);
            drop(program::spawn(async move {
                // The machine's clock may run fast.
                while lifecycle.control.now() < lifecycle.caches_expire() {
                    program::time::sleep(Duration::from_secs(1)).await;
                }
                lifecycle.announce();
            }));
        }
    }

    /// Waits for a condition on the lifecycle.
    pub(crate) async fn until(&self, mut condition: impl FnMut() -> bool) {
        self.changes.until(|| condition().then_some(())).await;
    }

    /// Makes all waiting tasks, the harness and the nemesis look at the lifecycle.
    pub(crate) fn announce(&self) {
        self.changes.announce();
        self.control.alert();
    }

    pub(crate) fn begin_load(&self) {
        assert!(self.phase() == Phase::StartUp, "only a start-up can precede the load");
        self.phase.set(Phase::Load);
        self.load_start.set(self.control.now());
        self.announce();
    }

    /// Begins the recovery, if the run has one and it has not begun.
    pub(crate) fn end_load(&self) {
        if !self.has_start_up || self.phase() != Phase::Load {
            return;
        }
        self.phase.set(Phase::Recovery);
        self.recovery_start.set(Some(self.control.now()));
        // A fault may have left a node unable to serve without stopping it.
        self.statuses.borrow_mut().values_mut().for_each(NodeStatus::doubt);
        self.announce();
    }

    /// Probes a node again during the load, until it [is ready](GracefulStop::is_ready).
    pub(crate) fn probe_again(&self, node: NodeId) {
        if self.expander.service(node).is_probed {
            let mut status = self.status(node);
            status.doubt();
            status.is_awaited = true;
            self.announce();
        }
    }

    pub(super) fn after_down(&self, node: NodeId) {
        let mut status = self.status(node);
        status.stop_running();
        status.lives.end(self.control.now());
        status.lives.last_exit = None;
        status.is_stopping = false;
    }

    pub(super) fn health(&self, node: NodeId) -> Health {
        self.status(node).health
    }

    /// Whether a node is healthy, or need not be.
    pub(super) fn is_settled(&self, node: NodeId) -> bool {
        self.health(node) == Health::Healthy
            || self.damaged.borrow().contains(&node)
            || self.expander.commands.test_on(node).is_some()
    }

    pub(super) fn awaits_setup_complete(&self) -> bool {
        self.expander.commands.setup_within.is_some() && !self.is_setup_complete.get()
    }

    /// Whether all nodes are settled, no operator is at work, and no cache may hold a former address.
    pub(crate) fn are_services_settled(&self) -> bool {
        if self.control.now() < self.caches_expire() {
            return false;
        }
        let is_idle = self.operations.borrow().values().all(|task| task.strong_count() == 0);
        is_idle && !self.awaits_setup_complete() && self.expander.nodes().all(|node| self.is_settled(node))
    }
}

impl GracefulStop for Lifecycle {
    fn begin_stop(&self, node: NodeId) {
        let mut status = self.status(node);
        status.stop_running();
        status.is_stopping = true;
        status.is_awaited = true;
        self.announce();
    }

    fn is_stopping(&self, node: NodeId) -> bool {
        self.status(node).is_stopping
    }

    fn is_ready(&self, node: NodeId) -> bool {
        !self.status(node).is_awaited
    }
}
