//! The role and term that nodes report about themselves. Reporting is optional.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use contract::{Address, Epoch, Index, Mark, NodeId, Role, View};

use crate::callback::CallbackSlot;
use crate::machine::Node;

/// Called with the old and the new view when a node reports one.
pub type Listener = Rc<dyn Fn(NodeId, &View, &View)>;

/// The view of a node that has reported nothing.
const DEFAULT_VIEW: View = View {
    role: Role::Follower,
    epoch: Epoch::ZERO,
    leader: None,
    last: Mark::ZERO,
    commit: Index::ZERO,
    broken: None,
};

/// The views that a world's nodes have reported.
#[derive(Debug, Default)]
pub(crate) struct ReportedViews {
    /// Holds only nodes that have reported since they started.
    views: RefCell<BTreeMap<NodeId, View>>,
    listener: CallbackSlot<Listener>,
}

impl ReportedViews {
    pub(crate) fn listen(&self, listener: Option<Listener>) {
        self.listener.set(listener);
    }

    pub(crate) fn of(&self, node: NodeId) -> View {
        self.views.borrow().get(&node).copied().unwrap_or(DEFAULT_VIEW)
    }

    pub(crate) fn forget(&self, machine: Address) {
        if let Address::Node(node) = machine {
            self.views.borrow_mut().remove(&node);
        }
    }

    fn report(&self, node: NodeId, view: View) {
        let before = self.views.borrow_mut().insert(node, view).unwrap_or(DEFAULT_VIEW);
        if let Some(listener) = self.listener.get() {
            listener(node, &before, &view);
        }
    }
}

impl Node {
    /// Reports that this node leads `term`. Faults can then target the leader, and two leaders in one term are a
    /// finding. It has no effect on a client.
    pub fn lead(&self, term: u64) {
        self.report(Role::Leader, term, Some(self.number()));
    }

    /// Reports that this node is a follower, and its leader if known.
    pub fn follow(&self, term: u64, leader: Option<u16>) {
        self.report(Role::Follower, term, leader);
    }

    fn report(&self, role: Role, term: u64, leader: Option<u16>) {
        if let Address::Node(node) = self.0.address {
            let leader = leader.map(NodeId);
            self.0.shared.views.report(node, View { role, epoch: Epoch(term), leader, ..DEFAULT_VIEW });
        }
    }
}
