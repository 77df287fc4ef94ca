//! The surroundings of one wake-up of the nemesis.

use contract::{NodeId, Time};
use sim::fault::{self, Fault};
use sim::rng::Keys;
use timeline::{Recorder, Sentence};

use super::{Nodes, Wake};
use crate::observe;

/// What a fault did. The error says why it did nothing.
pub(super) type Effect = Result<Sentence, Sentence>;

pub(super) const NO_SUCH_NODE: &str = "nothing: there is no such node now";
pub(super) const NO_SUCH_FAULT: &str = "nothing: this system has no such fault";

/// The time at the end of a run in which no fault strikes.
#[derive(Clone, Copy)]
pub(super) struct QuietTail {
    pub(super) from: Time,
    pub(super) has_begun: bool,
}

/// The system, and the state that all parts of the nemesis read.
pub(super) struct FaultContext<'a> {
    pub(super) system: &'a mut dyn Nodes,
    /// They change at each branch.
    pub(super) keys: Keys,
    pub(super) tail: QuietTail,
    pub(super) recorder: Recorder,
}

impl FaultContext<'_> {
    pub(super) fn now(&self) -> Time {
        self.system.calendar().now()
    }

    pub(super) fn wake_at(&self, at: Time, wake: Wake) {
        self.system.calendar().wake_at(at, wake);
    }

    pub(super) fn is_up(&self, node: NodeId) -> bool {
        self.system.is_up(node)
    }

    pub(super) fn is_stopping(&self, node: NodeId) -> bool {
        self.system.capabilities().stops.is_some_and(|stops| stops.is_stopping(node))
    }

    pub(super) fn is_being_set_up(&self) -> bool {
        self.system.capabilities().set_up.is_some_and(|set_up| set_up.is_under_way())
    }

    pub(super) fn crash(&mut self, node: NodeId) {
        let _ = self.system.inject(&Fault::Crash(fault::Crash { node }));
    }

    pub(super) fn kill(&mut self, node: NodeId) {
        let _ = self.system.inject(&Fault::Kill(fault::Kill { node }));
    }

    /// Shows a fault that is none of the world's in the timeline.
    pub(super) fn show(&self, fault: &Sentence) {
        observe::fault(&self.recorder, self.now(), fault);
    }
}
