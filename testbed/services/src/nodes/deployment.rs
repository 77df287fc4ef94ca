//! The state of a run's services that outlives the crashes of their nodes.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::path::Path;
use std::rc::{Rc, Weak};

use contract::{Address, NodeId, Seed, Time};
use harness::nemesis::CallTraps;
use harness::report::{GuestReport, NodeActivity, NodeStage};
use harness::spec::{RecoverySpec, RunSpec};
use process::{CodeSite, Container, Exit, FolderOrders, Linux, MappedFiles, SharedInterfaces};
use program::Packet;
use sim::World;
use sim::code::{BusyLoop, FunctionCoverage};
use sim::config::WorldSettings;
use timeline::Recorder;

use super::agreement::Agreement;
use super::assertions::Assertions;
use super::contacts::ContactLog;
use super::containers;
use super::control::RunControl;
use super::errands::Errands;
use super::expansion::Expander;
use super::gaps::GapLog;
use super::lifecycle::{Health, Lifecycle, Phase};
use super::names::Names;
use super::output::OutputLog;
use super::quiet::QuietPeriod;
use super::recent_text::RecentText;
use super::rehearsal_cache::Rehearsals;
use super::runners::JunitReader;
use super::stalls::StallLog;
use super::steps::StepFeed;
use super::symptoms::ChildFailures;
use super::transcript::FatalError;
use super::waits::WaitLog;
use super::writes::{Down, WriteLedger};
use crate::template::Layout;

/// Holds the parts that the machines of a run share. Each part has one job, and the file with its name.
pub(crate) struct Deployment {
    pub(crate) control: Rc<RunControl>,
    pub(crate) expander: Rc<Expander>,
    pub(crate) lifecycle: Rc<Lifecycle>,
    pub(crate) output: Rc<OutputLog>,
    pub(crate) names: Names,
    pub(crate) assertions: Assertions,
    pub(crate) agreement: Agreement,
    pub(crate) errands: Errands,
    pub(crate) stalls: StallLog,
    pub(crate) quiet: QuietPeriod,
    pub(crate) contacts: RefCell<ContactLog>,
    pub(crate) waits: RefCell<WaitLog>,
    pub(super) recent_text: RefCell<RecentText>,
    pub(crate) writes: RefCell<WriteLedger>,
    /// The error names an image that cannot be read.
    pub(crate) containers: Result<BTreeMap<NodeId, Container>, String>,
    pub(crate) traps: Rc<RefCell<CallTraps>>,
    /// Only a hunt wants the steps.
    pub(crate) steps: Option<StepFeed>,
    /// The kernel of each machine's latest boot.
    pub(super) kernels: RefCell<BTreeMap<Address, Weak<Linux>>>,
    pub(crate) settings: WorldSettings,
    /// See [`WorldSettings::hashed_folders`].
    pub(crate) folder_orders: Option<FolderOrders>,
    /// See [`WorldSettings::splits_loopback`].
    pub(super) loopback_seed: Option<Seed>,
    pub(super) interfaces: SharedInterfaces,
    pub(crate) recovery: RecoverySpec,
    pub(crate) nodes: RefCell<BTreeMap<NodeId, NodeState>>,
    /// Each serves only its node's first boot. A node with a wiped disk must not get its old identity back.
    pub(crate) rehearsals: RefCell<Rehearsals>,
    /// See [`RunSpec::busy_loops`].
    pub(crate) busy_loops: Vec<BusyLoop>,
    /// The loop that has ended the run, if a further run may get past it.
    pub(crate) new_loop: RefCell<Option<BusyLoop>>,
    /// See [`RunContext::functions`](harness::RunContext::functions).
    pub(crate) functions: Option<FunctionCoverage>,
    /// Whether a command of the test has outlasted `test.timeout`.
    pub(crate) has_test_timed_out: Cell<bool>,
    pub(crate) report: RefCell<GuestReport>,
}

#[derive(Default)]
pub(crate) struct NodeState {
    pub(super) is_set_up: bool,
    pub(super) mapped: MappedFiles,
    pub(crate) gaps: GapLog,
    pub(super) linux: Weak<Linux>,
    /// The addresses on which it has ever accepted TCP.
    pub(crate) listening: BTreeSet<SocketAddrV4>,
    /// When and how a process stopped the node, since its last start.
    pub(crate) exit: Option<(Time, Exit)>,
    /// The error of the process that has failed last, since the node's last start.
    pub(crate) fatal_error: Option<FatalError>,
    /// When and where an instruction last killed one of its processes.
    pub(crate) crash: Option<(Time, CodeSite)>,
    pub(crate) junit: JunitReader,
    /// The calls that have met a failing or full disk, since its last start.
    pub(crate) disk_errors: u64,
    /// The syncs that it has completed.
    pub(crate) syncs: u64,
    pub(crate) child_failures: ChildFailures,
    /// The first line in which one of its own processes reported the death of a thread.
    pub(crate) death: Option<String>,
    /// The first file in which it reported a failure, and that line.
    pub(crate) unread_failure: Option<(String, String)>,
}

impl Deployment {
    /// `keeps_output` says whether the report gets every line that a machine prints.
    pub(crate) fn new(
        spec: &RunSpec,
        world: &Rc<World<Packet>>,
        recorder: &Recorder,
        keeps_output: bool,
    ) -> Self {
        let commands = spec.system.commands.as_deref().expect("a deployment needs a spec with commands");
        for service in commands.services.iter().filter(|service| service.is_dependency) {
            commands.nodes_of(&service.name).into_iter().flatten().for_each(|node| world.add_battery(node));
        }
        let control = Rc::new(RunControl::new(world, commands.node_names(), recorder.clone()));
        let expander = Rc::new(Expander::new(spec, commands));
        let lifecycle = Rc::new(Lifecycle::new(&control, &expander, spec.has_start_up()));
        let output = Rc::new(OutputLog::new(&lifecycle, keeps_output));
        let mut nodes = BTreeMap::<NodeId, NodeState>::new();
        let written = if spec.settings.keeps_volumes { commands.written_volumes() } else { Vec::new() };
        let mapped_of = |node| nodes.entry(node).or_default().mapped.clone();
        let containers = containers::of_run(commands, written, world, mapped_of);
        Self {
            assertions: Assertions::new(&lifecycle, &output, spec.passed_over.clone()),
            names: Names::new(&expander),
            agreement: Agreement::default(),
            errands: Errands::new(&lifecycle),
            stalls: StallLog::new(&control),
            quiet: QuietPeriod::new(&lifecycle),
            contacts: RefCell::default(),
            waits: RefCell::default(),
            recent_text: RefCell::default(),
            writes: RefCell::new(WriteLedger::new(spec, recorder.clone())),
            containers,
            traps: Rc::default(),
            steps: None,
            kernels: RefCell::default(),
            settings: spec.settings.clone(),
            folder_orders: spec.settings.hashed_folders.then(|| FolderOrders::new(spec.world.seed)),
            loopback_seed: spec.settings.splits_loopback.then_some(spec.world.seed),
            interfaces: SharedInterfaces::new(&spec.settings.shared_interfaces),
            recovery: spec.recovery,
            nodes: nodes.into(),
            rehearsals: RefCell::default(),
            busy_loops: spec.busy_loops.clone(),
            new_loop: RefCell::default(),
            functions: None,
            has_test_timed_out: Cell::new(false),
            report: RefCell::default(),
            control,
            expander,
            lifecycle,
            output,
        }
    }

    pub(crate) fn node(&self, node: NodeId) -> RefMut<'_, NodeState> {
        RefMut::map(self.nodes.borrow_mut(), |nodes| nodes.entry(node).or_default())
    }

    /// Whether a node has commands for its set-up, and they have yet to finish.
    pub(crate) fn awaits_set_up(&self, node: NodeId) -> bool {
        !self.node(node).is_set_up && self.expander.service(node).has_set_up()
    }

    /// The replicas of each service that has several.
    pub(crate) fn replica_sets(&self) -> Vec<Vec<NodeId>> {
        let servers = self.expander.nodes().filter(|node| self.expander.commands.test_on(*node).is_none());
        let sets = BTreeSet::from_iter(servers.map(|node| self.expander.members(None, node)));
        sets.into_iter().filter(|replicas| replicas.len() > 1).collect()
    }

    /// Notes the time by which all faults so far will have ended.
    pub(crate) fn note_faults_end(&self, end: Option<Time>) {
        if self.lifecycle.faults_end.replace(end) != end {
            self.contacts.borrow_mut().close_requests(self.control.now());
        }
    }

    /// The kernels of the machines that are up.
    pub(crate) fn live_kernels(&self) -> Vec<Rc<Linux>> {
        self.kernels.borrow().values().filter_map(Weak::upgrade).collect()
    }

    /// Lets all guests draw from the seed of a branch.
    pub(crate) fn redraw(&self) {
        self.names.orders.take();
        for linux in self.live_kernels() {
            linux.redraw();
        }
    }

    pub(crate) fn before_down(&self, node: NodeId, loses_power: bool) {
        let linux = self.node(node).linux.upgrade();
        if let Some(linux) = linux {
            linux.collect_stores();
        }
        self.writes.borrow_mut().before_down(node, loses_power, &self.control.disk(node));
    }

    pub(crate) fn after_down(&self, node: NodeId, lost_power: bool) {
        let down = match &*self.node(node) {
            _ if !lost_power => Down::Kill,
            state if state.exit.is_some() && state.disk_errors > 0 => Down::Reboot,
            _ => Down::PowerLoss,
        };
        self.writes.borrow_mut().after_down(node, self.control.now(), down, &self.control.disk(node));
        self.stalls.after_down(node);
        self.steps.iter().for_each(|steps| steps.after_down(node));
        self.lifecycle.after_down(node);
        self.note_stopped(node);
        let mut state = self.node(node);
        state.exit = None;
        state.fatal_error = None;
        state.disk_errors = 0;
        if lost_power {
            state.mapped.clear();
        }
    }

    /// A container loses its names when it stops. A machine keeps them.
    pub(super) fn note_stopped(&self, node: NodeId) {
        if self.expander.service(node).rules.container.is_some() {
            self.names.stopped.borrow_mut().insert(node.into());
        }
    }

    /// Keeps the calls in which the nodes' threads are, as evidence.
    pub(crate) fn note_waits(&self) {
        for (node, state) in self.nodes.borrow().iter() {
            if let Some(linux) = state.linux.upgrade() {
                self.waits.borrow_mut().note_threads(*node, linux.waits());
            }
        }
    }

    /// What each node is doing now.
    pub(crate) fn activities(&self) -> Vec<NodeActivity> {
        let activity = |node: NodeId| {
            let status = self.lifecycle.status(node);
            let is_test = self.expander.commands.test_on(node).is_some();
            let stage = if is_test || status.health == Health::Healthy {
                NodeStage::Running
            } else if !status.is_running {
                NodeStage::Waiting
            } else if self.lifecycle.phase() == Phase::Load {
                // Nothing probes a node during the load.
                NodeStage::Running
            } else {
                NodeStage::Starting
            };
            let mut activity = NodeActivity::new(self.expander.names.of(node), stage);
            activity.complaint.clone_from(&status.complaint);
            activity.last_line = self.output.last_line(node.into());
            activity
        };
        self.expander.nodes().map(activity).collect()
    }

    /// Writes a core file of each process of the nodes.
    pub(crate) fn write_cores(&self, folder: &Path) {
        for (node, state) in self.nodes.borrow().iter() {
            let path = |program: &str, id| {
                folder.join(format!("{}.{program}.{id}.core", self.expander.names.of(*node)))
            };
            if let Some(Err(error)) = state.linux.upgrade().map(|linux| linux.write_cores(path)) {
                self.report.borrow_mut().core_error = Some(error.to_string());
            }
        }
    }
}
