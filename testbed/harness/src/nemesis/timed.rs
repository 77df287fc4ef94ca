//! The entries of the schedule that have a time. A fault may then still wait for a set-up, a system call or a step.

use std::time::Duration;

use rand::Rng;

use super::steps::AppliedEntry;
use super::traps::Trap;
use super::{FaultTarget, Nemesis, Wake};
use crate::spec::ScheduleEntry;
use crate::spec::plan::{AwaitedCall, Draw, PlannedFault, Trigger};

/// How often a fault that is due looks whether the set-up has ended.
const SET_UP_POLL: Duration = Duration::from_millis(10);

impl Nemesis {
    pub(super) fn on_due(&mut self, id: u32, system: &mut dyn FaultTarget) {
        let entry = self.schedule.iter().find(|entry| entry.id() == id);
        match entry.expect("a fault timer fired for an id that is not in the fault schedule").clone() {
            ScheduleEntry::Branch { branch, .. } => self.branch(branch, system),
            _ if system.is_being_set_up() => self.postpone(id, system),
            ScheduleEntry::Fault(fault) => self.fire_remainder(fault, system),
            ScheduleEntry::BeforeCall { call, fault } => self.wait_or_fire(&fault, call, system),
            ScheduleEntry::AfterStep(fault) => self.await_step_or_fire(&fault, system),
        }
    }

    fn postpone(&self, id: u32, system: &dyn FaultTarget) {
        // A wiped node is set up again, and a call of that set-up may have sprung the trap. It is set anew afterwards.
        self.traps.borrow_mut().take_sprung(id);
        let later = system.now() + SET_UP_POLL;
        if later < self.quiet_from {
            system.wake_at(later, Wake::Fault(id));
        }
    }

    /// A postponed fault keeps its end. Otherwise all faults of a long set-up would strike at once.
    fn fire_remainder(&mut self, mut fault: PlannedFault, system: &mut dyn FaultTarget) {
        let now = system.now();
        if let (Trigger::At(due), Some(Draw::Fixed(lasts))) = (&fault.trigger, &mut fault.action.lasts)
            && *due < now
        {
            *lasts = lasts.saturating_sub(now.since(*due));
            if lasts.is_zero() {
                let what = "withheld: a node was being set up".to_owned();
                return self.report(fault.name, (format!("due at {due}"), None), what, None, system);
            }
        }
        self.fire(&fault, None, self.draws(&fault, 0), system);
    }

    /// Such a fault wakes the nemesis twice: at its time, and after its step.
    fn await_step_or_fire(&mut self, fault: &PlannedFault, system: &mut dyn FaultTarget) {
        let mut draws = self.draws(fault, 0);
        let sprung = self.steps.borrow_mut().take_sprung(fault.id);
        match sprung {
            Some(_) if self.quiet => {}
            Some(AppliedEntry { node, group, index }) => {
                let action = self.resolve(fault, Some(node), &mut draws, system);
                let because = format!("after {node} applied index {index} of {group}");
                self.execute(fault, action, (because, None), system);
            }
            None => self.steps.borrow_mut().set(fault.id, draws.random()),
        }
    }

    /// Such a fault wakes the nemesis twice: at its time, and when the call springs its trap.
    fn wait_or_fire(&mut self, fault: &PlannedFault, call: AwaitedCall, system: &mut dyn FaultTarget) {
        let mut draws = self.draws(fault, 0);
        let sprung = self.traps.borrow_mut().take_sprung(fault.id);
        let action = self.resolve(fault, None, &mut draws, system);
        match sprung {
            Some(_) if self.quiet => {}
            Some(because) => self.execute(fault, action, (because, None), system),
            None => {
                let nodes = action.aim.targets().iter().filter_map(|target| target.node()).collect();
                let trap = Trap { fault: fault.id, kind: action.kind, call, nodes, key: draws.random() };
                self.traps.borrow_mut().set(trap);
            }
        }
    }
}
