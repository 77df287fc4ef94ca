//! The services and the test of a run, as a system under test.
//!
//! Each node's program owns that node's processes. So a [`ProgramCluster`] provides the machines, the clients and the
//! properties. The phases of a run and the faults of processes are the services' own.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use contract::{NodeId, Seed, Time};
use harness::client::needs_overtime;
use harness::history::records::{Records, SharedRecords};
use harness::measure::Sample;
use harness::nemesis::{Calendar, Capabilities, Nemesis, Nodes, OwnFault, OwnFaults, SetUp, Stop};
use harness::report::panics::Caught;
use harness::report::{Ending, Violation};
use harness::shell::Shell;
use harness::spec::ServiceSpec;
use harness::spec::plan::{Action, Draw, Kind};
use harness::{Phases, Recovery, Remains, RunSpec, System, SystemProfile, inject_fault, node_taken_down};
use program::Packet;
use programs::ProgramCluster;
use sim::fault::Fault;
use sim::{Event, Injected, World};
use timeline::Sentence;

use super::basis::{outages, strikes};
use super::evidence::Evidence;
use super::redundancy::{CheckedRun, RedundancyCheck};
use crate::faults::{self, ServiceFault};
use crate::nodes::deployment::Deployment;
use crate::nodes::lifecycle::Phase;
use crate::nodes::shell::session;
use crate::suite::{Progress, Suite};

pub(super) struct ServiceCluster {
    pub(super) programs: ProgramCluster,
    pub(super) spec: Rc<RunSpec>,
    pub(super) world: World<Packet>,
    pub(super) deployment: Rc<Deployment>,
    pub(super) suite: Option<Rc<Suite>>,
    pub(super) records: SharedRecords,
    pub(super) redundancy: Rc<RefCell<RedundancyCheck>>,
    pub(super) evidence: Evidence,
    /// See [`RunContext::cores`](harness::RunContext::cores).
    pub(super) cores: Option<PathBuf>,
    pub(super) shell: Option<Arc<dyn Shell>>,
}

impl ServiceCluster {
    /// Takes the parts of a spec that its [start-up](RunSpec::without_load) has lacked.
    pub(super) fn adopt(&mut self, spec: &Rc<RunSpec>) {
        self.evidence.basis.spec = Rc::clone(spec);
        if let Some(orders) = &self.deployment.folder_orders {
            orders.redraw(spec.world.seed);
        }
        if let Some(suite) = &self.suite {
            suite.plan_load(spec);
        }
        self.redundancy.borrow_mut().plan(spec, &self.records);
    }

    /// Whether the services are settled, and the test has come this far.
    fn has_reached(&self, progress: Progress) -> bool {
        match &self.suite {
            Some(suite) => suite.progress.get() >= progress,
            None => self.deployment.lifecycle.are_services_settled(),
        }
    }

    fn awaits_uptime(&self, now: Time) -> bool {
        let Deployment { expander, lifecycle, recovery, .. } = &*self.deployment;
        // A node that is down now is damaged, or the wait for the services covers it.
        recovery.stays_up
            && expander.nodes().any(|node| self.is_up(node) && lifecycle.awaits_uptime(node, now))
    }
}

impl System for ServiceCluster {
    type Message = Packet;

    fn profile(&self) -> SystemProfile {
        let mut profile = self.programs.profile();
        profile.has_slow_events = true;
        profile.must_acknowledge = true;
        profile
    }

    fn start(&mut self) {
        self.programs.start_nodes();
        if !self.spec.has_start_up() {
            self.programs.start_load(&self.spec);
        }
    }

    fn deliver(&mut self, event: Event<Packet>) {
        self.programs.deliver(event);
    }

    fn next_event(&mut self, world: &World<Packet>, until: Time) -> Option<Event<Packet>> {
        self.programs.next_event(world, until)
    }

    fn on_faults_changed(&mut self, nemesis: &Nemesis) {
        let lifecycle = &self.deployment.lifecycle;
        lifecycle.damaged.replace(nemesis.extent().damaged);
        lifecycle.longest_outage.set(outages(nemesis.faults()).max().unwrap_or_default());
        let end = strikes(nemesis.faults()).map(|(fault, action)| fault.at + longest_effect(action)).max();
        self.deployment.note_faults_end(end);
    }

    fn ending(&self) -> Option<Ending> {
        match self.deployment.control.ending.borrow().clone() {
            // After a limit or bad input, the nodes' reports prove nothing.
            Some(ending) if ending.violation().is_none() => Some(ending),
            own => self.programs.ending().or(own),
        }
    }

    fn violation_of_panic(&self, panic: &Caught) -> Violation {
        self.programs.violation_of_panic(panic)
    }

    fn measure(&self, sample: &mut Sample) {
        self.programs.measure(sample);
    }

    fn phases(&self) -> Option<&dyn Phases> {
        Some(self)
    }

    fn advance_last_checks(&mut self, spec: &RunSpec, now: Time) -> bool {
        let Self { programs, deployment, records, redundancy, .. } = self;
        if redundancy.borrow_mut().advance(&mut CheckedRun { programs, deployment, records }) {
            return true;
        }
        self.end_load();
        // States are comparable only when nothing writes any more.
        let is_busy = self.needs_overtime(now) || needs_overtime(spec, &self.records.borrow(), now);
        is_busy || spec.quiet_from <= spec.until && self.deployment.agreement.advance(&self.deployment)
    }

    fn recovery(&self) -> Option<&dyn Recovery> {
        self.programs.recovery()
    }

    fn close(&mut self) {
        if let Some(folder) = &self.cores {
            self.deployment.write_cores(folder);
        }
        self.deployment.note_waits();
        self.programs.close();
    }

    fn remains(&self, records: &Records) -> Remains {
        let mut remains = self.programs.remains(records);
        remains.review = Some(Box::new(self.evidence.clone()));
        remains
    }
}

impl Phases for ServiceCluster {
    fn is_ready_for_load(&self) -> bool {
        self.has_reached(Progress::Prepared)
    }

    fn begin_load(&self, spec: &Rc<RunSpec>) {
        self.programs.start_load(spec);
        self.deployment.lifecycle.begin_load();
    }

    fn has_load_ended(&self) -> bool {
        self.suite.as_ref().is_some_and(|suite| suite.progress.get() == Progress::Exhausted)
    }

    fn end_load(&self) {
        if !self.records.borrow().is_load_extended {
            self.deployment.lifecycle.end_load();
        }
    }

    fn needs_overtime(&self, now: Time) -> bool {
        self.deployment.lifecycle.phase() == Phase::Recovery
            && (!self.has_reached(Progress::Done) || self.awaits_uptime(now))
    }

    fn run_shell(&self) -> bool {
        let Some(shell) = self.shell.clone() else { return false };
        self.programs.run_in_isolation(shell.node(), Box::pin(session(Rc::clone(&self.deployment), shell)));
        true
    }
}

impl Nodes for ServiceCluster {
    fn calendar(&self) -> &dyn Calendar {
        &self.world
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.programs.is_up(node)
    }

    fn inject(&mut self, fault: &Fault) -> (Injected, Option<Sentence>) {
        let Some(node) = node_taken_down(fault) else { return inject_fault(&self.world, fault) };
        self.deployment.waits.borrow_mut().note_down(node, &self.deployment);
        self.programs.end_node(node);
        let loses_power = !matches!(fault, Fault::Kill(_));
        self.deployment.before_down(node, loses_power);
        let injected = inject_fault(&self.world, fault);
        self.deployment.after_down(node, loses_power);
        injected
    }

    fn recover(&mut self, injected: Injected) {
        self.programs.recover(injected);
    }

    fn restart(&mut self, node: NodeId) {
        self.programs.restart(node);
    }

    fn reseed(&mut self, seed: Seed) {
        self.programs.reseed(seed);
        if self.spec.settings.redraws_at_branches {
            self.deployment.redraw();
        }
    }

    fn stop(&self, node: NodeId) -> Option<Stop> {
        let stop = self.programs.stop(node)?;
        let state = self.deployment.node(node);
        // A reboot would not help a node that has exited although its disk gave no error since its start.
        Some(Stop { corrupt: state.exit.is_some() && state.disk_errors == 0, ..stop })
    }

    fn leader(&self) -> Option<NodeId> {
        self.programs.leader()
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let mut capabilities = self.programs.capabilities();
        capabilities.set_up = Some(self);
        capabilities.stops = Some(&*self.deployment.lifecycle);
        capabilities.stalls = Some(&self.deployment.stalls);
        capabilities.own_faults = Some(self);
        capabilities.quiet = Some(&self.deployment.quiet);
        capabilities
    }
}

impl SetUp for ServiceCluster {
    fn is_under_way(&self) -> bool {
        let mut nodes = self.deployment.expander.nodes();
        self.spec.spares_set_up && nodes.any(|node| self.is_up(node) && self.deployment.awaits_set_up(node))
    }
}

fn longest_effect(action: &Action) -> Duration {
    let lasts = action.lasts.as_ref().map(Draw::max).unwrap_or_default();
    // These begin their downtime only when a process has ended.
    let waits = matches!(action.kind, Kind::Stop | Kind::RollingRestart | Kind::StallKill);
    if waits { lasts + ServiceSpec::STOP_TIMEOUT } else { lasts }
}

fn known(fault: &OwnFault) -> &'static dyn ServiceFault {
    faults::implementation(&fault.details).expect("a fault without a row is refused")
}

impl OwnFaults for ServiceCluster {
    fn refusal(&self, fault: &OwnFault) -> Option<Sentence> {
        match faults::implementation(&fault.details) {
            Some(implementation) => implementation.refusal(fault, &self.deployment),
            None => Some("this version of Seedbed has no such fault".into()),
        }
    }

    fn refusal_for(&self, fault: &OwnFault, node: NodeId) -> Option<Sentence> {
        known(fault).refusal_for(node, &self.deployment)
    }

    fn describe(&self, fault: &OwnFault, node: NodeId) -> Sentence {
        known(fault).describe(fault, node)
    }

    fn begin(&self, fault: &OwnFault, node: NodeId) {
        if let Some(task) = known(fault).begin(fault, node, &self.deployment) {
            self.programs.spawn_on(node, task);
        }
    }

    fn end(&self, fault: &OwnFault, node: NodeId) {
        let task = known(fault).end(fault, node, &self.deployment);
        if let Some(task) = task
            && self.is_up(node)
        {
            self.programs.spawn_on(node, task);
        }
    }
}
