//! The state of a run's services that outlives the crashes of their nodes.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::path::Path;
use std::rc::{Rc, Weak};

use contract::{Address, NodeId, Time};
use process::{Container, Exit, Linux, MappedFiles};
use program::Packet;
use sim::code::{BusyLoop, FunctionCoverage};
use sim::config::WorldSettings;
use sim::{DiskEntry, World};
use timeline::Recorder;

use super::containers;
use super::errands::Errand;
use super::expansion::Expander;
use super::gaps::GapLog;
use super::lifecycle::{Lifecycle, NodeStatus};
use super::output::OutputLog;
use super::rehearsal_cache::Rehearsals;
use super::stalls::StallLog;
use super::writes::WriteLedger;
use harness::nemesis::{CallTraps, Wake};
use harness::report::limit::{Exceeded, Unfinished};
use harness::report::{Ending, GuestReport, Violation};
use harness::spec::RunSpec;

pub(crate) struct Deployment {
    pub(crate) expander: Expander,
    /// The error names an image that cannot be read.
    pub(crate) containers: Result<BTreeMap<NodeId, Container>, String>,
    /// The world's tasks hold this value. A strong reference would keep them, and their processes, alive for ever.
    pub(crate) world: Weak<World<Packet>>,
    pub(crate) traps: Rc<RefCell<CallTraps>>,
    pub(crate) settings: WorldSettings,
    pub(crate) has_start_up: bool,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) nodes: RefCell<BTreeMap<NodeId, NodeState>>,
    /// Each serves only its node's first boot. A node with a wiped disk must not get its old identity back.
    pub(crate) rehearsals: RefCell<Rehearsals>,
    pub(crate) output: OutputLog,
    pub(crate) writes: RefCell<WriteLedger>,
    pub(crate) stalls: RefCell<StallLog>,
    /// See [`RunSpec::busy_loops`](harness::RunSpec::busy_loops).
    pub(crate) busy_loops: Vec<BusyLoop>,
    /// The loop that has ended the run, if a further run may get past it.
    pub(crate) new_loop: RefCell<Option<BusyLoop>>,
    /// See [`RunContext::functions`](harness::RunContext::functions).
    pub(crate) functions: Option<FunctionCoverage>,
    pub(crate) report: RefCell<GuestReport>,
    /// Whether a guest has evaluated an assertion.
    pub(crate) has_asserted: Cell<bool>,
    /// The first reason to end the run before its time.
    pub(crate) ending: RefCell<Option<Ending>>,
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
    /// The calls that have met a failing or full disk, since its last start.
    pub(crate) disk_errors: u64,
    /// The syncs that it has completed.
    pub(super) syncs: u64,
    pub(crate) status: NodeStatus,
    pub(super) errands: Vec<Weak<Errand>>,
}

impl Deployment {
    pub(crate) fn new(spec: &RunSpec, world: &Rc<World<Packet>>, recorder: &Recorder) -> Self {
        let commands = spec.system.commands.as_deref().expect("a deployment needs a spec with commands");
        Self {
            expander: Expander::new(spec, commands),
            containers: containers::of_run(commands),
            world: Rc::downgrade(world),
            traps: Rc::default(),
            settings: spec.settings.clone(),
            has_start_up: spec.has_start_up(),
            lifecycle: Lifecycle::new(spec.has_start_up()),
            nodes: RefCell::default(),
            rehearsals: RefCell::default(),
            output: OutputLog::new(commands, recorder.clone()),
            writes: RefCell::new(WriteLedger::new(spec, recorder.clone())),
            stalls: RefCell::default(),
            busy_loops: spec.busy_loops.clone(),
            new_loop: RefCell::default(),
            functions: None,
            report: RefCell::default(),
            has_asserted: Cell::new(false),
            ending: RefCell::default(),
        }
    }

    pub(crate) fn now(&self) -> Time {
        self.world.upgrade().map_or(Time::ZERO, |world| world.now())
    }

    pub(crate) fn node(&self, node: NodeId) -> RefMut<'_, NodeState> {
        RefMut::map(self.nodes.borrow_mut(), |nodes| nodes.entry(node).or_default())
    }

    /// Whether a node has commands for its set-up, and they have yet to finish.
    pub(crate) fn awaits_set_up(&self, node: NodeId) -> bool {
        !self.node(node).is_set_up && self.expander.service(node).has_set_up()
    }

    /// Makes the harness look at the run. It does that only after an event, and a system call is none.
    pub(super) fn alert(&self) {
        self.wake_nemesis(Wake::Alarm);
    }

    pub(super) fn wake_nemesis(&self, wake: Wake) {
        if let Some(world) = self.world.upgrade() {
            world.schedule(world.now(), wake.encode());
        }
    }

    pub(crate) fn end(&self, ending: Ending) {
        self.ending.borrow_mut().get_or_insert(ending);
        self.alert();
    }

    /// Ends the run with a violation that a machine has just shown. A story then ends there.
    pub(crate) fn fail(&self, machine: Address, violation: Violation) {
        if self.ending.borrow().is_none() {
            self.output.mark(self.now(), machine, format!("fails: {}", violation.message));
        }
        self.end(Ending::Violation(violation));
    }

    pub(super) fn end_at_limit(&self, limit: Exceeded) {
        self.end(Ending::Limit(Unfinished::during(limit, self.now())));
    }

    fn disk(&self, node: NodeId) -> Vec<DiskEntry> {
        self.world.upgrade().expect("faults strike only while the world exists").disk_entries(node)
    }

    pub(crate) fn before_down(&self, node: NodeId) {
        let linux = self.node(node).linux.upgrade();
        if let Some(linux) = linux {
            linux.collect_stores();
        }
        self.writes.borrow_mut().before_down(node, &self.disk(node));
    }

    pub(crate) fn after_down(&self, node: NodeId, lost_power: bool) {
        self.writes.borrow_mut().after_down(node, self.now(), lost_power, &self.disk(node));
        self.stalls.borrow_mut().after_down(node, self.now());
        let mut state = self.node(node);
        state.exit = None;
        state.disk_errors = 0;
        state.status.stop_running();
        state.status.is_stopping = false;
        if lost_power {
            state.mapped = MappedFiles::default();
        }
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
