//! The interface through which the nemesis acts on a system, and its wake-ups.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use contract::{Control, Membership, NodeId, Seed, Time};
use sim::Injected;
use sim::code::StallRule;
use sim::fault::Fault;

use crate::spec::plan::Kind;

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

/// The nemesis's interface to the cluster and the world. `Ground` is another name for it.
pub trait FaultTarget {
    /// Simulated time.
    fn now(&self) -> Time;
    /// Asks to be woken.
    fn wake_at(&self, at: Time, wake: Wake);
    /// The leader of the latest epoch among the nodes that are up.
    fn leader(&self) -> Option<NodeId>;
    /// Whether a node is up.
    fn is_up(&self, node: NodeId) -> bool;
    /// Whether a node is up, and is neither recovering its in-memory state nor about to lose it.
    fn remembers(&self, node: NodeId) -> bool;
    /// Whether a node is up, is still reading its log, and may not notice damage of this kind to it.
    fn is_loading_log(&self, _node: NodeId, _damage: Kind) -> bool {
        false
    }
    /// Whether a node refuses to start if it lost a file that it needs. It may then restart after that fault.
    fn detects_lost_files(&self) -> bool {
        false
    }
    /// Whether no group depends on these nodes any more. Only a system that places replicas is asked.
    fn has_replaced(&self, _nodes: &[NodeId]) -> bool {
        false
    }
    /// Whether faults must wait, because a node is being set up.
    fn is_being_set_up(&self) -> bool {
        false
    }
    /// Why a node stopped by itself, if it did.
    fn stop(&self, node: NodeId) -> Option<Stop>;
    /// Injects a fault, and describes its side effects.
    fn inject(&mut self, fault: &Fault) -> (Injected, Option<String>);
    /// Heals a fault.
    fn recover(&mut self, injected: Injected);
    /// Starts a node that is down.
    fn restart(&mut self, node: NodeId);
    /// Switches a node to another version of its program at its next start. Returns the version's name, if there are
    /// several.
    fn upgrade(&mut self, _node: NodeId) -> Option<String> {
        None
    }
    /// Asks a node to end its processes. It then reports that it has [stopped](Self::stop).
    fn begin_stop(&mut self, _node: NodeId) {}
    /// Whether a node has been [asked to stop](Self::begin_stop) since its last start.
    fn is_stopping(&self, _node: NodeId) -> bool {
        false
    }
    /// Whether a node has become ready again since it was asked to stop. The system raises an alarm at that moment.
    fn is_ready(&self, node: NodeId) -> bool {
        self.is_up(node)
    }
    /// Starts the operator's command with this name on a node that is up.
    fn operate(&mut self, _node: NodeId, _operator: &str) {}
    /// Whether that command is running on any node.
    fn is_operating(&self, _operator: &str) -> bool {
        false
    }
    /// Lets the threads of a node stall by a rule, also after a restart. `key` decides the rule's draws.
    fn begin_stalls(&mut self, _node: NodeId, _id: u32, _rule: &StallRule, _key: u64) {}
    /// Ends the rule with this id.
    fn end_stalls(&mut self, _node: NodeId, _id: u32) {}
    /// The paths on a node's disk, if faults can be [confined](Self::confine_damage) to some.
    fn paths(&self, _node: NodeId) -> Vec<Rc<str>> {
        Vec::new()
    }
    /// See [`World::confine_damage`](sim::World::confine_damage).
    fn confine_damage(&mut self, _node: NodeId, _paths: Option<Vec<Rc<str>>>) {}
    /// The leader's membership, or the initial one if there is no leader.
    fn membership(&self) -> Membership;
    /// The memberships that a change goes through if a node is asked for it now: the last is `to`.
    fn steps(&self, node: NodeId, to: &Membership) -> Vec<Membership>;
    /// Sends an operator's request to a node. The request is lost if the node is down.
    fn control(&mut self, node: NodeId, control: Control);
    /// Draws from another seed from now on.
    fn reseed(&mut self, _seed: Seed) {}
    /// Writes an event of the nemesis into trace and digest.
    fn note(&self, text: &str);
}
