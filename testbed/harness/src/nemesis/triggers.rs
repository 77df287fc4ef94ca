//! Decides when each entry of the schedule fires, and on which nodes.
//!
//! An entry has a time or a condition. A timed fault may then still wait for a set-up, a system call or a step.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use sim::rng::Purpose;
use timeline::{Sentence, sentence};

use super::context::FaultContext;
use super::steps::{AppliedEntry, StepTraps};
use super::traps::{CallTraps, Trap};
use super::{Calendar, Wake};
use crate::report::FiredFault;
use crate::spec::plan::{
    Action, AwaitedCall, Branch, Cast, Cause, Draw, Event, Kind, PlannedFault, Predicate, Roles, Scope,
    Target, Targets, Trigger,
};
use crate::spec::{Exposure, RunSpec, ScheduleEntry};

/// How often a fault that is due looks whether the set-up has ended.
const SET_UP_POLL: Duration = Duration::from_millis(10);

/// Returns the fault with an id that a search has added during the run. It has the time of the spec.
pub(crate) type AimedFaultQuery = Box<dyn Fn(u32) -> Option<ScheduleEntry>>;

/// An entry whose moment has come.
pub(super) enum DueEntry {
    Branch(Branch),
    Fault(Firing),
    /// The fault has waited until its end.
    Lapsed(FiredFault),
}

/// A fault with its nodes resolved, and everything drawn.
pub(super) struct Firing {
    pub(super) name: String,
    pub(super) action: Action,
    /// `None` if its time has come.
    pub(super) trigger: Option<Sentence>,
    pub(super) cause: Option<Cause>,
}

#[derive(Clone, Copy, Default)]
struct Chances {
    had: u64,
    taken: u32,
}

pub(super) struct Triggers {
    schedule: Vec<ScheduleEntry>,
    conditions: Vec<Predicate>,
    nodes: u16,
    zones: Vec<Vec<NodeId>>,
    pub(super) exposure: Exposure,
    /// The time of the last branch.
    branched_at: Time,
    traps: Rc<RefCell<CallTraps>>,
    steps: Rc<RefCell<StepTraps>>,
    aimed_faults: AimedFaultQuery,
    load_start: Time,
    /// By the fault's id.
    chances: BTreeMap<u32, Chances>,
    /// How often each node has reached each condition.
    reached: BTreeMap<(usize, NodeId), u32>,
}

impl Triggers {
    pub(super) fn new(
        spec: &RunSpec,
        traps: Rc<RefCell<CallTraps>>,
        steps: Rc<RefCell<StepTraps>>,
        aimed_faults: AimedFaultQuery,
    ) -> Self {
        Self {
            schedule: Vec::new(),
            conditions: spec.conditions(),
            nodes: spec.world.nodes,
            zones: spec.zones.clone(),
            exposure: Exposure::of(spec),
            branched_at: Time::ZERO,
            traps,
            steps,
            aimed_faults,
            load_start: Time::ZERO,
            chances: BTreeMap::new(),
            reached: BTreeMap::new(),
        }
    }

    /// Takes the schedule, and asks for a wake-up at each timed entry.
    pub(super) fn begin(&mut self, spec: &RunSpec, calendar: &dyn Calendar) {
        assert!(self.schedule.is_empty(), "the load of a run begins only once");
        self.load_start = spec.load_start;
        self.conditions = spec.conditions();
        self.schedule.clone_from(&spec.schedule);
        // A `chance` fires at a point in the code under test, without the nemesis.
        self.schedule.retain(|entry| entry.fault().is_none_or(|fault| fault.action.kind != Kind::Chance));
        for entry in &self.schedule {
            if let Some(time) = entry.time() {
                calendar.wake_at(time, Wake::Fault(entry.id()));
            }
        }
        self.branched_at = spec.branches().next_back().map_or(Time::ZERO, |branch| branch.at);
    }

    pub(super) fn entries(&self) -> usize {
        self.schedule.len()
    }

    /// Handles the wake-up of a timed entry. `None` if the entry waits on.
    pub(super) fn on_due(&self, id: u32, context: &FaultContext<'_>) -> Option<DueEntry> {
        let planned = self.schedule.iter().find(|entry| entry.id() == id).cloned();
        let entry = planned.or_else(|| self.aimed_fault(id));
        match &entry.expect("a fault timer fired for an id that is not in the fault schedule") {
            ScheduleEntry::Branch { branch, .. } => Some(DueEntry::Branch(*branch)),
            _ if context.is_being_set_up() => {
                self.postpone(id, context);
                None
            }
            ScheduleEntry::Fault(fault) => Some(self.remainder(fault.clone(), context)),
            ScheduleEntry::BeforeCall { call, fault } => {
                self.await_call(fault, *call, context).map(DueEntry::Fault)
            }
            ScheduleEntry::AfterStep(fault) => self.await_step(fault, context).map(DueEntry::Fault),
        }
    }

    fn aimed_fault(&self, id: u32) -> Option<ScheduleEntry> {
        let mut entry = (self.aimed_faults)(id)?;
        let time = entry.time_mut()?;
        *time = self.load_start + time.since(Time::ZERO);
        Some(entry)
    }

    fn postpone(&self, id: u32, context: &FaultContext<'_>) {
        // A wiped node is set up again, and a call of that set-up may have sprung the trap. It is set anew afterwards.
        self.traps.borrow_mut().take_sprung(id);
        let later = context.now() + SET_UP_POLL;
        if later < context.tail.from {
            context.wake_at(later, Wake::Fault(id));
        }
    }

    /// A postponed fault keeps its end. Otherwise all faults of a long set-up would strike at once.
    fn remainder(&self, mut fault: PlannedFault, context: &FaultContext<'_>) -> DueEntry {
        let now = context.now();
        if let (Trigger::At(due), Some(Draw::Fixed(lasts))) = (&fault.trigger, &mut fault.action.lasts)
            && *due < now
        {
            *lasts = lasts.saturating_sub(now.since(*due));
            if lasts.is_zero() {
                let mut lapsed = FiredFault::new(now, fault.name, "withheld: a node was being set up".into());
                lapsed.trigger = Some(sentence!("due at {due}", due));
                return DueEntry::Lapsed(lapsed);
            }
        }
        DueEntry::Fault(self.resolve(&fault, None, &mut draws(&fault, 0, context), context))
    }

    /// Such a fault wakes the nemesis twice: at its time, and after its step.
    fn await_step(&self, fault: &PlannedFault, context: &FaultContext<'_>) -> Option<Firing> {
        let mut draws = draws(fault, 0, context);
        let sprung = self.steps.borrow_mut().take_sprung(fault.id);
        let Some(AppliedEntry { node, group, index }) = sprung else {
            self.steps.borrow_mut().set(fault.id, draws.random());
            return None;
        };
        if context.tail.has_begun {
            return None;
        }
        let trigger = Some(sentence!("after {node} applied index {index} of {group}", node));
        Some(Firing { trigger, ..self.resolve(fault, Some(node), &mut draws, context) })
    }

    /// Such a fault wakes the nemesis twice: at its time, and when the call springs its trap.
    fn await_call(
        &self,
        fault: &PlannedFault,
        call: AwaitedCall,
        context: &FaultContext<'_>,
    ) -> Option<Firing> {
        let mut draws = draws(fault, 0, context);
        let trigger = self.traps.borrow_mut().take_sprung(fault.id);
        let firing = Firing { trigger, ..self.resolve(fault, None, &mut draws, context) };
        if firing.trigger.is_none() {
            let Action { kind, aim, .. } = firing.action;
            let nodes = aim.targets().into_iter().filter_map(Target::node).collect();
            self.traps.borrow_mut().set(Trap { fault: fault.id, kind, call, nodes, key: draws.random() });
            return None;
        }
        if context.tail.has_begun { None } else { Some(firing) }
    }

    /// Counts that a node has reached a condition. `None` if no fault may fire for that.
    pub(super) fn on_reached(
        &mut self,
        condition: usize,
        node: NodeId,
        context: &FaultContext<'_>,
    ) -> Option<Cause> {
        let nth = self.reached.entry((condition, node)).or_default();
        *nth += 1;
        let cause = Cause { condition: self.conditions[condition].clone(), node, nth: *nth };
        // A node is always down by the time that its `NodeStopped` is handled.
        let is_gone = !context.is_up(node) && !cause.condition.mentions(Event::NodeStopped);
        if context.tail.has_begun || is_gone || context.is_being_set_up() { None } else { Some(cause) }
    }

    /// Returns the fault at an index of the schedule, if `cause` makes it fire.
    pub(super) fn take_chance(
        &mut self,
        index: usize,
        cause: &Cause,
        context: &FaultContext<'_>,
    ) -> Option<Firing> {
        let fault = self.schedule[index].fault()?;
        let mut draws = match &fault.trigger {
            Trigger::Nth(awaited) if awaited == cause => draws(fault, 0, context),
            Trigger::When { condition, probability, at_most }
                if *condition == cause.condition && context.now() >= self.branched_at =>
            {
                let chances = self.chances.entry(fault.id).or_default();
                if chances.taken >= *at_most {
                    return None;
                }
                let mut draws = draws(fault, chances.had, context);
                chances.had += 1;
                if !draws.random_bool(*probability) {
                    return None;
                }
                chances.taken += 1;
                draws
            }
            _ => return None,
        };
        let firing = self.resolve(fault, Some(cause.node), &mut draws, context);
        Some(Firing { trigger: Some(cause.into()), cause: Some(cause.clone()), ..firing })
    }

    fn resolve(
        &self,
        fault: &PlannedFault,
        subject: Option<NodeId>,
        draws: &mut ChaCha8Rng,
        context: &FaultContext<'_>,
    ) -> Firing {
        let mut action = fault.action.drawn(draws);
        if let Some(Draw::Fixed(lasts)) = &mut action.lasts {
            *lasts = (*lasts).min(context.tail.from.since(context.now()));
        }
        let candidates = self.exposure.candidates(&fault.name, action.kind);
        let all_links = action.kind.info().scope == Scope::Links
            && action.aim == Targets::Nodes(vec![Target::Rest])
            && candidates.len() == usize::from(self.nodes);
        if !all_links {
            let up = (1..=self.nodes).map(NodeId).filter(|node| context.is_up(*node)).collect();
            let now = Roles { leader: context.system.leader(), up, subject };
            let cast = Cast { nodes: self.nodes, zones: &self.zones, now: Some(&now) };
            action.aim = action.aim.resolved_among(&candidates, cast, draws);
        }
        Firing { name: fault.name.clone(), action, trigger: None, cause: None }
    }
}

fn draws(fault: &PlannedFault, chance: u64, context: &FaultContext<'_>) -> ChaCha8Rng {
    context.keys.stream(Purpose::new("nemesis"), u64::from(fault.id) << 32 | chance)
}
