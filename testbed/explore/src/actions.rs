//! The actions enabled in a state, and their successor states. The [crate documentation](super) explains which actions
//! are pruned as redundant.

use std::sync::Arc;

use contract::{Channel, NodeId, Replica, RequestId, Role};

use crate::bounds::NodeRequest;
use crate::model::SystemModel;
use crate::network::Packet;
use crate::node::NodeInput;
use crate::state::{Action, NodeState, SystemState};

impl<R: Replica> SystemModel<R> {
    /// Lists the enabled actions, in an order that depends only on the state.
    pub(crate) fn enabled_actions(&self, state: &SystemState<R>, actions: &mut Vec<Action<R>>) {
        let writing = |node: &NodeId| state.nodes[node.slot()].node.is_writing();
        // `overtakes` limits how often other actions may run while a disk write is pending. Once it is 0, the only
        // choices are to complete the write or to crash its node (rule 8 in the crate docs).
        if state.remaining.overtakes == 0
            && let Some(node) = self.nodes().find(writing)
        {
            actions.push(Action::Written { node });
            actions.extend(self.crash(state, node));
            return;
        }
        self.network_actions(state, actions);
        for node in self.nodes() {
            self.node_actions(state, node, actions);
        }
        self.request_actions(state, actions);
        // Symmetry reduction: a node may act for the first time only after all lower-numbered nodes have acted.
        if self.bounds.symmetric {
            actions.retain(|action| action.node().is_none_or(|node| node.0 <= state.active_nodes + 1));
        }
        // Partial-order reduction (rule 9 in the crate docs): after an input that changed only one node's memory, only
        // that node may act. The node may not crash, because a crash would just undo the input.
        if let Some(invisible) = &state.invisible {
            let crash = |action: &Action<R>| matches!(action, Action::Crash { .. });
            actions.retain(|action| action.node() == Some(invisible.node) && !crash(action));
        }
    }

    fn network_actions(&self, state: &SystemState<R>, actions: &mut Vec<Action<R>>) {
        for index in state.network.next(self.config.profile.channel) {
            let envelope = &state.network.envelopes()[index];
            let (from, to) = (envelope.from, envelope.to);
            let Packet::Message(message) = &envelope.packet else {
                actions.push(Action::Hangup { index: Some(index), from, to });
                continue;
            };
            let deliver = |stays| Action::Deliver { index, from, to, message: message.clone(), stays };
            if state.remaining.duplicates > 0 {
                actions.push(deliver(true));
            }
            actions.push(deliver(false));
        }
        let overtakable_links = state.network.overtakable_links().into_iter();
        actions.extend(overtakable_links.map(|(from, to)| Action::Hangup { index: None, from, to }));
        if state.remaining.disconnects > 0 {
            actions.extend(state.network.open().map(|(one, other)| Action::Disconnect { one, other }));
        }
    }

    fn node_actions(&self, state: &SystemState<R>, node: NodeId, actions: &mut Vec<Action<R>>) {
        let server = &state.nodes[node.slot()].node;
        if server.is_writing() {
            actions.push(Action::Written { node });
        }
        if server.is_working() {
            actions.push(Action::Worked { node });
        }
        if state.remaining.timers > 0 {
            actions.extend(server.timers().map(|timer| Action::Fire { node, timer }));
        }
        if state.remaining.flushes > 0 && !server.is_flushed() {
            actions.push(Action::Flushed { node });
        }
        actions.extend(self.crash(state, node));
    }

    /// The crash action of a node, if enabled. Without stable storage, no more nodes may be recovering at once than the
    /// protocol tolerates.
    fn crash(&self, state: &SystemState<R>, node: NodeId) -> Option<Action<R>> {
        let recovering = |node_state: &Arc<NodeState<R>>| node_state.view.role == Role::Recovering;
        let is_tolerated =
            self.config.profile.failures.stable_storage || recovering(&state.nodes[node.slot()]) || {
                let count = state.nodes.iter().filter(|node_state| recovering(node_state)).count();
                count < self.config.profile.failures.tolerated(state.nodes.len())
            };
        (state.remaining.crashes > 0 && is_tolerated).then_some(Action::Crash { node })
    }

    fn request_actions(&self, state: &SystemState<R>, actions: &mut Vec<Action<R>>) {
        // All writing clients are interchangeable, and so are all reading clients. Of the clients that have not
        // started, only the first writer and the first reader may start.
        let mut is_offered = [false; 2];
        let clients = &state.clients.value;
        for (id, request) in (1..).map(RequestId).zip(&self.config.requests) {
            let again = clients.has_invoked(id);
            if clients.has_returned(id) || (again && state.remaining.retries == 0) {
                continue;
            }
            let kind = match request {
                NodeRequest::Client(op) => Some(usize::from(op.is_read())),
                NodeRequest::Operator(_) => None,
            };
            if let Some(kind) = kind.filter(|_| !again)
                && std::mem::replace(&mut is_offered[kind], true)
            {
                continue;
            }
            let asked = self.bounds.asked.map_or(state.nodes.len(), usize::from);
            for node in self.nodes().take(asked) {
                if !state.nodes[node.slot()].node.waits_for(id) {
                    actions.push(Action::Ask { id, request: request.clone(), node, again });
                }
            }
        }
    }

    /// The successor state, unless the action changes nothing or is pruned.
    pub(crate) fn successor(&self, state: &SystemState<R>, action: Action<R>) -> Option<SystemState<R>> {
        let mut next = state.clone();
        next.depth += 1;
        if let Some(node) = action.node() {
            let overtakes = state.nodes[node.slot()].node.is_writing() && !action.ends_write();
            next.remaining.overtakes -= u8::from(overtakes);
            if self.bounds.symmetric {
                next.active_nodes = next.active_nodes.max(node.0);
            }
        }
        match &action {
            Action::Deliver { index, stays, .. } => match stays {
                true => next.remaining.duplicates -= 1,
                false => next.network.take(*index),
            },
            Action::Hangup { index, from, to } => match index {
                Some(index) => next.network.take(*index),
                None => next.network.overtake(*from, *to),
            },
            Action::Disconnect { one, other } => {
                next.remaining.disconnects -= 1;
                next.network.disconnect(*one, *other);
                return Some(next);
            }
            Action::Fire { .. } => next.remaining.timers -= 1,
            Action::Written { .. } | Action::Worked { .. } => {}
            Action::Flushed { .. } => next.remaining.flushes -= 1,
            Action::Crash { node } => {
                next.remaining.crashes -= 1;
                next.network.crash(self.config.profile.channel, *node);
            }
            Action::Ask { id, again, .. } => {
                next.remaining.retries -= u8::from(*again);
                next.clients.change(|clients| clients.invoke(*id));
            }
        }
        let (node, input) = action
            .node()
            .zip(action.input())
            .expect("every action except Disconnect has a node and an input");
        let outcome = self.apply_input(&mut next, node, &input);
        // Do not deliver a datagram that changes nothing. Every later behaviour is still reachable with the datagram
        // left in flight.
        if outcome.idle
            && matches!(input, NodeInput::Message(..))
            && self.config.profile.channel == Channel::Datagram
        {
            return None;
        }
        next.invisible = self.pending_invisible(state, node, &input, &outcome).ok()?;
        // Skip the action if its only effect is to use up a limit, such as the number of timer firings.
        next.differs(state).then_some(next)
    }
}
