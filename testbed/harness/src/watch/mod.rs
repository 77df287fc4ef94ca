//! Observes the replicas of a run: updates the counters, feeds the monitors, and alerts the nemesis when a condition is
//! reached.

pub mod audit;
pub mod coverage;
mod losses;
mod milestones;
pub mod monitor;
mod observer;
mod placement;
mod replica_progress;
mod sizes;
pub mod stability;
mod step;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use contract::placement::{Assignment, ReplicaReport};
use contract::{
    Effect, Epoch, GroupId, Index, JournalRecord, LogShape, Mark, NodeId, OpId, Profile, Replica, Role, Time,
    View, WireSize,
};
use timeline::{Detail, Recorder, Sentence, Timeline};

use self::audit::{Audit, AuditCheck};
use self::coverage::{Coverage, GroupCoverage};
use self::losses::LostWriteDetector;
use self::milestones::{Milestone, Milestones};
use self::monitor::{Breach, Monitor, MonitorSet};
use self::placement::PlacementMonitor;
use self::replica_progress::GroupProgress;
use self::sizes::SizeCheck;
use self::stability::{Connectivity, StabilityMonitor};
pub use self::step::{Step, StepEffect, StepListener};
use crate::history::order::{OperationOrder, RequestOf};
use crate::history::records::Records;
pub use crate::measure::counts::Seen;
use crate::observe;
use crate::report::{Finding, Violation};
use crate::spec::RunSpec;
use crate::spec::plan::{Event, Predicate};

/// The view of a node that has not recovered its state yet.
const UNSEEN: View = View {
    role: Role::Recovering,
    epoch: Epoch::ZERO,
    leader: None,
    last: Mark::ZERO,
    commit: Index::ZERO,
    broken: None,
};

struct GroupMonitoringState<R: Replica> {
    monitors: MonitorSet,
    stability: StabilityMonitor,
    finding: Option<Violation>,
    seen: Seen,
    failed_transfers: u64,
    /// When which node became leader.
    elections: Vec<(Time, NodeId)>,
    sizes: SizeCheck,
    /// The live leaders.
    leading: BTreeSet<NodeId>,
    /// The start of the current period without a leader.
    leaderless_since: Option<Time>,
    /// Each node's applied index, and the index below which its journal is purged.
    logs: Vec<(Index, Index)>,
    /// Each node's latest view.
    views: Vec<View>,
    /// Per node.
    loss_detectors: Vec<LostWriteDetector<R>>,
    /// The latest few acknowledged writes that crashes took, oldest first.
    losses: Vec<Sentence>,
    /// `None` if the order is not collected.
    order: Option<OperationOrder>,
    progress: GroupProgress,
    placement: Option<PlacementMonitor>,
    /// Per node.
    milestones: Vec<Milestones>,
    /// The index of the latest membership that any node has applied.
    membership_index: Index,
}

/// Watches all replicas of a run.
pub struct Watch<R: Replica> {
    group: GroupId,
    log: LogShape,
    state: RefCell<GroupMonitoringState<R>>,
    /// The conditions that faults wait for.
    awaited: RefCell<Vec<Predicate>>,
    records: Rc<RefCell<Records>>,
    world: RefCell<Option<Surroundings>>,
    recorder: Option<Recorder>,
    coverage: Option<RefCell<GroupCoverage>>,
    audit: Option<RefCell<Audit<R>>>,
    audits_moves: bool,
    step_listeners: RefCell<Vec<StepListener>>,
}

/// An event that the nemesis must handle at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alert {
    /// A node has reached the awaited condition with this index.
    Reached(usize, NodeId),
    /// A node has stopped by itself.
    Stopped(NodeId),
}

/// A watch's callbacks into the world.
pub struct Surroundings {
    /// Called at an alert.
    pub alarm: Box<dyn Fn(Alert)>,
    /// Returns the simulated time.
    pub clock: Box<dyn Fn() -> Time>,
}

impl<R: Replica> Watch<R> {
    /// Creates the watch of a group whose log has this shape, with the named monitors from the registry.
    pub(crate) fn with_log_shape(
        (group, log): (GroupId, LogShape),
        monitors: &[String],
        nodes: usize,
        awaited: Vec<Predicate>,
        records: Rc<RefCell<Records>>,
        world: Surroundings,
    ) -> Self {
        let state = GroupMonitoringState {
            monitors: MonitorSet::new(monitors, log, nodes),
            stability: StabilityMonitor::default(),
            finding: None,
            seen: Seen::default(),
            failed_transfers: 0,
            elections: Vec::new(),
            sizes: SizeCheck::new(nodes),
            leading: BTreeSet::new(),
            leaderless_since: Some(Time::ZERO),
            logs: vec![(Index::ZERO, Index::ZERO); nodes],
            views: vec![UNSEEN; nodes],
            loss_detectors: (0..nodes).map(|_| LostWriteDetector::new(log)).collect(),
            losses: Vec::new(),
            order: None,
            progress: GroupProgress::default(),
            placement: None,
            milestones: (0..nodes).map(|_| Milestones::default()).collect(),
            membership_index: Index::ZERO,
        };
        Self {
            group,
            log,
            state: RefCell::new(state),
            awaited: RefCell::new(awaited),
            records,
            world: RefCell::new(Some(world)),
            recorder: None,
            coverage: None,
            audit: None,
            audits_moves: AuditCheck::ReplicaMoves.is_among(monitors),
            step_listeners: RefCell::default(),
        }
    }

    /// Makes the watch feed the timeline and the coverage of a run.
    pub(crate) fn observed_by(self, recorder: &Recorder, coverage: &Coverage) -> Self {
        let nodes = self.state.borrow().views.len();
        let coverage = coverage.is_on().then(|| GroupCoverage::new(coverage.clone(), nodes, self.log).into());
        Self { recorder: observe::of_events(recorder), coverage, ..self }
    }

    /// Adds the checks of the [audit] that a spec names. Those of a log do not apply to a placed group.
    #[must_use]
    pub fn audited(self, spec: &RunSpec, profile: &Profile<R::Timer>) -> Self {
        if spec.placement.is_some() {
            return Self { audit: None, ..self };
        }
        let audit = Audit::new(&spec.checks.monitors, profile, spec.world.nodes.into(), spec.founders());
        Self { audit: audit.map(RefCell::new), ..self }
    }

    /// Makes the audit judge leases. `suspicion` is the shortest silence after which a follower suspects its leader.
    pub fn audit_leases(&self, suspicion: Duration) {
        let nodes = self.state.borrow().views.len();
        self.audit.iter().for_each(|audit| audit.borrow_mut().judge_leases(suspicion, nodes));
    }

    /// Awaits the conditions of a load that begins now. A [shared start-up](RunSpec::start_up_seed) has had none.
    pub fn begin_load(&self, spec: &RunSpec) {
        self.awaited.replace(spec.conditions());
    }

    /// Passes each of the group's steps to a listener, until the watch is closed.
    pub fn on_step(&self, listener: StepListener) {
        self.step_listeners.borrow_mut().push(listener);
    }

    #[inline]
    fn announce(&self, node: NodeId, index: Index, effect: StepEffect<'_>) {
        let step = Step { node, group: self.group, index, effect };
        self.step_listeners.borrow().iter().for_each(|listener| listener(&step));
    }

    /// A node's latest restart, truncation, snapshot and membership: a time and a sentence each.
    pub fn milestones(&self, node: NodeId) -> Vec<(Time, String)> {
        self.milestone_sentences(node).into_iter().map(|(at, sentence)| (at, sentence.to_string())).collect()
    }

    /// The [milestones](Self::milestones), with their times as data.
    pub fn milestone_sentences(&self, node: NodeId) -> Vec<(Time, Sentence)> {
        self.state.borrow().milestones.get(node.slot()).map_or_else(Vec::new, |it| it.describe(node))
    }

    #[inline]
    fn audit(&self, check: impl FnOnce(&mut Audit<R>) -> Option<audit::Violation>) {
        if let Some((check, breach)) = self.audit.as_ref().and_then(|audit| check(&mut audit.borrow_mut())) {
            self.report_violation(&mut self.state.borrow_mut().finding, check.name(), breach);
        }
    }

    /// Creates a watch for replicas that are driven by hand. The time is the recorder's current step.
    pub fn by_hand(log: LogShape, monitors: &[String], nodes: usize, recorder: &Recorder) -> Self {
        let steps = recorder.clone();
        let clock = Box::new(move || steps.with(|timeline| timeline.end).unwrap_or_default());
        let (records, around) = (Records::new(Time::ZERO), Surroundings { alarm: Box::new(drop), clock });
        let watch = Self::with_log_shape(
            (GroupId(0), log),
            monitors,
            nodes,
            Vec::new(),
            Rc::new(records.into()),
            around,
        );
        Self { recorder: Some(recorder.clone()), ..watch }
    }

    #[inline]
    fn record(&self, write: impl FnOnce(&mut Timeline, Time)) {
        if let Some(recorder) = &self.recorder {
            let now = self.now();
            recorder.with(|timeline| write(timeline, now));
        }
    }

    #[inline]
    fn note(&self, node: NodeId, detail: impl FnOnce() -> Detail) {
        self.record(|timeline, at| timeline.note(at, (node, self.group), detail()));
    }

    #[inline]
    pub(crate) fn cover(&self, update: impl FnOnce(&mut GroupCoverage)) {
        if let Some(replicas) = &self.coverage {
            update(&mut replicas.borrow_mut());
        }
    }

    /// Checks a replica that a scheduler has placed, before it starts.
    pub fn assigned(&self, assignment: &Assignment) {
        let state = &mut *self.state.borrow_mut();
        let monitor = state.placement.get_or_insert_with(|| {
            self.cover(|replicas| replicas.founded_by(assignment.founders.clone()));
            PlacementMonitor::new(assignment)
        });
        if let Err(breach) = monitor.assigned(assignment.replica) {
            self.report_violation(&mut state.finding, placement::NAME, breach);
        }
    }

    /// Checks the report of a placed replica to its scheduler, if the run audits moves.
    pub fn reported(&self, report: &ReplicaReport) {
        let state = &mut *self.state.borrow_mut();
        if self.audits_moves
            && let Some(placement) = &state.placement
            && let Err(breach) = placement.reported(report)
        {
            self.report_violation(&mut state.finding, AuditCheck::ReplicaMoves.name(), breach);
        }
    }

    /// Describes a move of a placed replica that has not advanced since a time.
    pub fn stalled_move(&self, since: Time) -> Option<String> {
        self.state.borrow().placement.as_ref()?.stalled_move(since)
    }

    /// Whether a placed replica has applied a command.
    pub fn has_served(&self) -> bool {
        self.state.borrow().placement.as_ref().is_some_and(|monitor| monitor.has_served)
    }

    /// How many placed replicas were deleted.
    pub fn replicas_deleted(&self) -> usize {
        self.state.borrow().placement.as_ref().map_or(0, PlacementMonitor::deletions)
    }

    /// Checks stability under these faults from now on.
    pub fn set_connectivity(&self, connectivity: Connectivity) {
        self.state.borrow_mut().stability.set_connectivity(connectivity);
    }

    /// Starts to collect the order in which operations take effect.
    pub fn collect_order(&self, request_of: RequestOf) {
        self.state.borrow_mut().order = Some(OperationOrder::new(request_of));
    }

    /// Takes the collected order. It is empty without [`Watch::collect_order`].
    pub fn take_order(&self, records: &Records) -> Vec<OpId> {
        self.state.borrow_mut().order.take().map_or_else(Vec::new, |order| order.operations(records))
    }

    fn now(&self) -> Time {
        (self.world.borrow().as_ref().expect("Watch::now was called after Watch::close").clock)()
    }

    /// Records that a node's process starts. Its recovery comes later.
    pub fn restarts(&self, node: NodeId) {
        self.state.borrow_mut().progress.restarts(node, self.now());
    }

    /// The longest time so far from a node's restart until it had applied all entries from before.
    pub fn longest_catch_up(&self) -> Duration {
        self.state.borrow().progress.longest_catch_up(self.now())
    }

    /// The highest index that any node has applied.
    pub fn highest_applied(&self) -> Index {
        self.state.borrow().progress.applied
    }

    /// The size of the keys and values that the group's service holds.
    pub fn live_bytes(&self) -> u64 {
        self.state.borrow().progress.live_bytes as u64
    }

    /// Records that a node went down.
    pub fn went_down(&self, node: NodeId) {
        self.state.borrow_mut().progress.ends_catch_up(node, self.now());
        self.state.borrow_mut().loss_detectors[node.slot()].went_down(self.now());
        self.state.borrow_mut().views[node.slot()] = UNSEEN;
        self.cover(|replicas| replicas.went_down(node));
        self.end_leadership(node);
    }

    /// Which acknowledged writes were lost in which crash, a sentence each.
    pub fn lost_writes(&self) -> Vec<String> {
        self.losses().iter().map(Sentence::to_string).collect()
    }

    /// The [lost writes](Self::lost_writes), with their times as data.
    pub fn losses(&self) -> Vec<Sentence> {
        self.state.borrow().losses.clone()
    }

    #[inline]
    fn set_applied(&self, state: &mut GroupMonitoringState<R>, node: NodeId, index: Index) {
        state.logs[node.slot()].0 = index;
        state.progress.reaches(node, index, || self.now());
    }

    fn end_leadership(&self, node: NodeId) {
        let state = &mut *self.state.borrow_mut();
        if state.leading.remove(&node) && state.leading.is_empty() {
            state.leaderless_since = Some(self.now());
        }
    }

    /// Returns a node's applied index, and the length of its log if that ends at `last`.
    pub fn applied_and_log_length(&self, node: NodeId, last: Index) -> (Index, u64) {
        let (applied, below) = self.state.borrow().logs[node.slot()];
        (applied, (last.0 + 1).saturating_sub(below.0.max(1)))
    }

    /// The first violation, if any.
    #[inline]
    pub fn finding(&self) -> Option<Finding> {
        self.violation().map(Finding::from)
    }

    /// The first violation with its subjects, if any.
    #[inline]
    pub fn violation(&self) -> Option<Violation> {
        self.state.borrow().finding.clone()
    }

    /// Whether there is a [finding](Watch::finding). A run asks after each event.
    #[inline]
    pub fn has_finding(&self) -> bool {
        self.state.borrow().finding.is_some()
    }

    /// The counters so far.
    pub fn seen(&self) -> Seen {
        self.state.borrow().seen
    }

    /// When which node became leader.
    pub fn elections(&self) -> Vec<(Time, NodeId)> {
        self.state.borrow().elections.clone()
    }

    /// Whether the messages have the default size, or fewer bytes than the commands that they have carried.
    pub fn has_false_sizes(&self) -> bool {
        let state = self.state.borrow();
        state.sizes.is_false(state.seen.peer_bytes)
    }

    /// How many leadership transfers a leader has refused or given up.
    pub fn failed_transfers(&self) -> u64 {
        self.state.borrow().failed_transfers
    }

    /// Drops the callbacks to break a reference cycle: they hold the world, whose tasks hold this watch.
    pub fn close(&self) {
        *self.world.borrow_mut() = None;
        self.step_listeners.take();
    }

    fn raise(&self, alert: Alert) {
        if let Some(world) = &*self.world.borrow() {
            (world.alarm)(alert);
        }
    }

    /// Raises an alert for each awaited condition that a change of view reached.
    fn reach(&self, node: NodeId, before: &View, after: &View, events: &[Event]) {
        for (index, condition) in self.awaited.borrow().iter().enumerate() {
            if condition.is_reached(node, before, after, events) {
                self.raise(Alert::Reached(index, node));
            }
        }
    }

    /// The awaited conditions that an event reaches without a change of the node's view.
    pub fn conditions_reached_by(
        &self,
        node: NodeId,
        event: Event,
    ) -> impl Iterator<Item = usize> + use<'_, R> {
        let view = self.state.borrow().views[node.slot()];
        let count = self.awaited.borrow().len();
        (0..count).filter(move |index| self.awaited.borrow()[*index].is_reached(node, &view, &view, &[event]))
    }

    /// Updates the leadership counters.
    fn count_leadership(&self, node: NodeId, after: &View, elected: bool) {
        if after.role != Role::Leader {
            self.end_leadership(node);
        }
        let state = &mut *self.state.borrow_mut();
        let seen = &mut state.seen;
        if !elected {
            return;
        }
        seen.elections += 1;
        state.leading.insert(node);
        if let Some(since) = state.leaderless_since.take() {
            let without = self.now().since(since);
            seen.leaderless += without;
            if since > Time::ZERO {
                seen.longest_leaderless = seen.longest_leaderless.max(without);
            }
        }
        seen.two_leaders_at_once += u64::from(state.leading.len() > 1);
        if state.elections.last().is_some_and(|(_, previous)| *previous != node) {
            seen.leader_changes += 1;
            let writing = self.records.borrow().awaits_write(self.group);
            seen.leader_changes_with_write_in_flight += u64::from(writing);
        }
        state.elections.push((self.now(), node));
    }

    /// Counts the effects of an event. Returns whether they do more than send messages and arm timers.
    fn count_effects(&self, node: NodeId, before: &View, after: &View, effects: &[Effect<R>]) -> bool {
        let state = &mut *self.state.borrow_mut();
        let mut acts = false;
        // A Raft-style log was truncated if its last index decreased, or if a new entry overwrites an existing index.
        let mut cuts = after.last.index < before.last.index;
        for effect in effects {
            match effect {
                Effect::Send { message, .. } => {
                    state.seen.peer_messages += 1;
                    state.seen.peer_bytes += message.wire_size() as u64;
                    state.sizes.has_own_size |= R::has_own_size(message);
                    continue;
                }
                Effect::SetTimer { .. } | Effect::CancelTimer(_) => continue,
                Effect::Stage(chunk) => {
                    let end = chunk.offset + chunk.data.len() as u64;
                    state.seen.snapshot_bytes = state.seen.snapshot_bytes.max(end);
                }
                Effect::Persist { records, .. } => {
                    let first = records.iter().find_map(JournalRecord::entry);
                    cuts |= first.is_some_and(|entry| entry.mark.index <= before.last.index);
                }
                Effect::Purge { below } => state.logs[node.slot()].1 = *below,
                _ => {}
            }
            acts = true;
        }
        if cuts && self.log == LogShape::Chain {
            state.seen.logs_truncated += 1;
            state.milestones[node.slot()].add(self.now(), Milestone::Truncation(before.last, after.last));
        }
        acts
    }

    fn check_monitors(&self, check: impl Fn(&mut dyn Monitor<R, Breach>) -> Result<(), Breach>) {
        let state = &mut *self.state.borrow_mut();
        state.monitors.check(check, |name, breach| self.report_violation(&mut state.finding, name, breach));
    }

    #[cold]
    fn report_violation(&self, first: &mut Option<Violation>, invariant: &str, breach: Breach) {
        let violation = breach.into_violation(invariant);
        // Record the violation on the timeline now, not when the run stops. The run handles one more event first, so
        // the timeline could then blame that event's node.
        self.record(|timeline, _| timeline.blame(violation.blame()));
        first.get_or_insert(violation);
    }
}
