//! Receives what programs report and what they leak, and keeps the first finding.

use std::cell::RefCell;
use std::rc::Rc;

use contract::{Address, GroupId, LogShape, NodeId, Observer as _};
use program::intercept::Leak;
use program::{NodeReport, Packet, Shared};
use sim::World;
use timeline::Recorder;

use super::leaks::LeakPolicy;
use super::logs::ReportedLogs;
use super::properties::{Property, PublishedStates};
use super::replica::ProgramReplica;
use harness::Harness;
use harness::measure::Gauges;
use harness::nemesis::Wake;
use harness::observe;
use harness::report::{Ending, FindingKind, Violation};
use harness::spec::RunSpec;
use harness::watch::Watch;

pub(super) struct ReportInbox {
    pub(super) watch: Rc<Watch<ProgramReplica>>,
    world: World<Packet>,
    recorder: Recorder,
    system: String,
    logs: RefCell<ReportedLogs>,
    states: PublishedStates,
    leaks: LeakPolicy,
    finding: RefCell<Option<Violation>>,
}

impl ReportInbox {
    /// Starts to listen. The inbox holds the world, so the caller must [close](Self::close) it.
    pub(super) fn open(
        harness: &Harness<Packet>,
        shared: &Shared,
        properties: Vec<Property>,
        leaks: LeakPolicy,
    ) -> Rc<Self> {
        let (spec, watch) = (&harness.spec, Rc::new(harness.watch(GroupId(0), LogShape::Chain)));
        let logs =
            ReportedLogs::new(Rc::clone(&watch), spec.world.nodes, spec.founders(), shared.view(NodeId(1)));
        let inbox = Rc::new(Self {
            watch,
            world: harness.world.clone(),
            recorder: harness.recorder.clone(),
            system: spec.system.name.clone(),
            logs: RefCell::new(logs),
            states: PublishedStates::new(properties, observe::of_events(&harness.recorder)),
            leaks,
            finding: RefCell::default(),
        });
        let [of_views, of_reports, of_leaks] = [(); 3].map(|()| Rc::clone(&inbox));
        shared.listen(Some(Rc::new(move |node, before, after| {
            of_views.logs.borrow_mut().changed_role(node, before, after)
        })));
        shared.on_report(Some(Rc::new(move |node, report| of_reports.receive(node, report))));
        shared.on_leak(Some(Rc::new(move |machine, leak| of_leaks.permits(machine, &leak))));
        inbox
    }

    pub(super) fn begin_load(&self, spec: &RunSpec) {
        self.states.set_times(spec);
        self.watch.begin_load(spec);
    }

    pub(super) fn close(&self, shared: &Shared) {
        shared.listen(None);
        shared.on_report(None);
        shared.on_leak(None);
        self.watch.close();
    }

    fn receive(&self, node: NodeId, report: NodeReport) {
        // The run ends at its next event. Reports after a violation would only blame its consequences.
        if self.violation().is_some() {
            return;
        }
        let logs = || self.logs.borrow_mut();
        let finding = match report {
            NodeReport::Published(state) => self.states.publish(self.world.now(), node, state),
            NodeReport::Appended(entry) => logs().appended(node, entry).err(),
            NodeReport::Committed(mark) => logs().committed(node, mark).err(),
            NodeReport::Applied(index, hash) => logs().applied(node, index, hash).err(),
            _ => None,
        };
        if let Some(finding) = finding.or_else(|| self.watch.violation()) {
            self.fail(finding);
        }
    }

    fn permits(&self, machine: Address, leak: &Leak) -> bool {
        let Some(finding) = self.leaks.judge(&self.system, machine, leak) else { return true };
        self.fail(finding);
        false
    }

    fn fail(&self, finding: Violation) {
        if self.finding.borrow().is_none() {
            self.recorder.with(|timeline| timeline.blame(finding.blame()));
            self.finding.replace(Some(finding));
            // The harness looks for findings only after an event, and a program may cause none.
            self.world.schedule(self.world.now(), Wake::Alarm.encode());
        }
    }

    pub(super) fn violation(&self) -> Option<Violation> {
        self.finding.borrow().clone().or_else(|| self.watch.violation())
    }

    /// The finding of a leak, which may have caused a panic by failing its call.
    pub(super) fn leak(&self) -> Option<Violation> {
        self.finding.borrow().clone().filter(|finding| finding.kind == FindingKind::Leak)
    }

    pub(super) fn last_ending(&self) -> Option<Ending> {
        self.states.last_ending(self.world.now())
    }

    pub(super) fn gauges(&self, live: impl Iterator<Item = NodeId> + Clone) -> Gauges {
        self.logs.borrow().gauges(live)
    }

    /// Whether a node may still be reading its log from its disk.
    pub(super) fn is_recovering(&self, node: NodeId) -> bool {
        self.logs.borrow().is_recovering(node)
    }

    pub(super) fn went_down(&self, node: NodeId) {
        self.forget(node);
        self.watch.went_down(node);
    }

    /// A node's program has returned an error.
    pub(super) fn stopped(&self, node: NodeId) {
        self.forget(node);
        self.watch.stopped(node);
    }

    fn forget(&self, node: NodeId) {
        self.states.went_down(self.world.now(), node);
        self.logs.borrow_mut().went_down(node);
    }
}
