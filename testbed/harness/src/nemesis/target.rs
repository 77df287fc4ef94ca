//! The interface through which the nemesis acts on a system, and its wake-ups.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::hash::Hash;
use std::rc::Rc;

use contract::{NodeId, Seed, Time, WireSize};
use sim::fault::Fault;
use sim::{Injected, World};

use super::Capabilities;

/// The reason for a wake-up of the nemesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wake {
    /// A timed fault is due.
    Fault(u32),
    /// A fault is over.
    End(u32),
    /// A node is started again.
    Restart(NodeId),
    /// A condition holds somewhere, or a node stopped.
    Alarm,
    /// The quiet tail begins.
    Quiet,
    /// An expectation's window begins or ends. The run's loop handles this, not the nemesis.
    Measure,
}

impl Wake {
    /// Encodes it as the number that the world hands back.
    pub fn encode(self) -> u64 {
        let (kind, which) = match self {
            Self::Fault(id) => (0, id),
            Self::End(id) => (1, id),
            Self::Restart(node) => (2, u32::from(node.0)),
            Self::Alarm => (3, 0),
            Self::Quiet => (4, 0),
            Self::Measure => (5, 0),
        };
        kind << 32 | u64::from(which)
    }

    /// Reverses [`Wake::encode`].
    pub fn decode(number: u64) -> Self {
        let which = number as u32;
        match number >> 32 {
            0 => Self::Fault(which),
            1 => Self::End(which),
            2 => {
                Self::Restart(NodeId(u16::try_from(which).expect("an encoded node id should fit in 16 bits")))
            }
            3 => Self::Alarm,
            4 => Self::Quiet,
            5 => Self::Measure,
            other => unreachable!("unknown wake-up kind {other}"),
        }
    }
}

/// Alerts that are queued until the nemesis wakes.
#[derive(Debug, Default)]
pub struct Alarms {
    /// Conditions that nodes have reached, by their index among the spec's conditions.
    pub reached: VecDeque<(usize, NodeId)>,
    /// Nodes that stopped by themselves.
    pub stopped: VecDeque<NodeId>,
}

/// A shared handle on the queued alerts.
pub type SharedAlarms = Rc<RefCell<Alarms>>;

/// Why a node stopped by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stop {
    /// The reason, as text.
    pub why: String,
    /// Whether the node read corrupt data.
    pub corrupt: bool,
}

/// The time and the trace of a run. A [`World`] has both.
pub trait Calendar {
    /// The simulated time.
    fn now(&self) -> Time;
    /// Schedules a wake-up of the nemesis.
    fn wake_at(&self, at: Time, wake: Wake);
    /// Writes an event of the nemesis into the trace and the digest.
    fn note(&self, text: &str);
}

impl<M: Clone + Hash + WireSize> Calendar for World<M> {
    fn now(&self) -> Time {
        Self::now(self)
    }

    fn wake_at(&self, at: Time, wake: Wake) {
        self.schedule(at, wake.encode());
    }

    fn note(&self, text: &str) {
        Self::note(self, &[], || text.to_owned());
    }
}

/// The nodes of a system, as the nemesis acts on them. These methods suffice for every fault of the world.
pub trait Nodes {
    /// The world that the nodes live in.
    fn calendar(&self) -> &dyn Calendar;

    /// Whether a node is up.
    fn is_up(&self, node: NodeId) -> bool;

    /// Injects a fault, and describes the data that it destroyed. See [`inject_fault`](crate::inject_fault).
    fn inject(&mut self, fault: &Fault) -> (Injected, Option<timeline::Sentence>);

    /// Heals a fault.
    fn recover(&mut self, injected: Injected);

    /// Starts a node that is down.
    fn restart(&mut self, node: NodeId);

    /// Draws from another seed from now on.
    fn reseed(&mut self, seed: Seed);

    /// Why a node stopped by itself, if it did.
    fn stop(&self, _node: NodeId) -> Option<Stop> {
        None
    }

    /// The leader of the latest epoch among the nodes that are up.
    fn leader(&self) -> Option<NodeId> {
        None
    }

    /// The further faults that the system can take.
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities::default()
    }
}
