//! The actions enabled in a state, and their successor states. The [crate documentation](super) explains which actions
//! are pruned as redundant.

use std::sync::Arc;

use contract::{Channel, NodeId, Replica, RequestId, Role};

use crate::bounds::Request;
use crate::model::System;
use crate::network::Packet;
use crate::node::Input;
use crate::state::{Action, Site, State};

impl<R: Replica> System<R> {
    /// Lists the enabled actions, in an order that depends only on the state.
    pub(crate) fn possible(&self, state: &State<R>, actions: &mut Vec<Action<R>>) {
        let writing = |node: &NodeId| state.sites[node.slot()].node.is_writing();
        if state.left.overtakes == 0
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
        if self.bounds.symmetric {
            actions.retain(|action| action.node().is_none_or(|node| node.0 <= state.awake + 1));
        }
        if let Some(invisible) = &state.invisible {
            let crash = |action: &Action<R>| matches!(action, Action::Crash { .. });
            actions.retain(|action| action.node() == Some(invisible.node) && !crash(action));
        }
    }

    fn network_actions(&self, state: &State<R>, actions: &mut Vec<Action<R>>) {
        for place in state.network.next(self.hosting.profile.channel) {
            let flight = &state.network.flights()[place];
            let (from, to) = (flight.from, flight.to);
            let Packet::Message(message) = &flight.packet else {
                actions.push(Action::Hangup { place: Some(place), from, to });
                continue;
            };
            let deliver = |stays| Action::Deliver { place, from, to, message: message.clone(), stays };
            if state.left.duplicates > 0 {
                actions.push(deliver(true));
            }
            actions.push(deliver(false));
        }
        let impatient = state.network.impatient().into_iter();
        actions.extend(impatient.map(|(from, to)| Action::Hangup { place: None, from, to }));
        if state.left.disconnects > 0 {
            actions.extend(state.network.open().map(|(one, other)| Action::Disconnect { one, other }));
        }
    }

    fn node_actions(&self, state: &State<R>, node: NodeId, actions: &mut Vec<Action<R>>) {
        let server = &state.sites[node.slot()].node;
        if server.is_writing() {
            actions.push(Action::Written { node });
        }
        if server.is_working() {
            actions.push(Action::Worked { node });
        }
        if state.left.timers > 0 {
            actions.extend(server.timers().map(|timer| Action::Fire { node, timer }));
        }
        if state.left.flushes > 0 && !server.is_flushed() {
            actions.push(Action::Flushed { node });
        }
        actions.extend(self.crash(state, node));
    }

    /// The crash action of a node, if enabled. Without stable storage, no more nodes may be recovering at once than the
    /// protocol tolerates.
    fn crash(&self, state: &State<R>, node: NodeId) -> Option<Action<R>> {
        let lost = |site: &Arc<Site<R>>| site.view.role == Role::Recovering;
        let survives = self.hosting.profile.failures.stable_storage || lost(&state.sites[node.slot()]) || {
            let lost = state.sites.iter().filter(|site| lost(site)).count();
            lost < self.hosting.profile.failures.tolerated(state.sites.len())
        };
        (state.left.crashes > 0 && survives).then_some(Action::Crash { node })
    }

    fn request_actions(&self, state: &State<R>, actions: &mut Vec<Action<R>>) {
        // Writers are interchangeable, and so are readers, so each kind starts in order.
        let mut begun = [false; 2];
        let clients = &state.clients.value;
        for (id, request) in (1..).map(RequestId).zip(&self.hosting.requests) {
            let again = clients.has_invoked(id);
            if clients.has_returned(id) || (again && state.left.retries == 0) {
                continue;
            }
            let alike = match request {
                Request::Client(op) => Some(usize::from(op.is_read())),
                Request::Operator(_) => None,
            };
            if let Some(alike) = alike.filter(|_| !again)
                && std::mem::replace(&mut begun[alike], true)
            {
                continue;
            }
            let asked = self.bounds.asked.map_or(state.sites.len(), usize::from);
            for node in self.nodes().take(asked) {
                if !state.sites[node.slot()].node.waits_for(id) {
                    actions.push(Action::Ask { id, request: request.clone(), node, again });
                }
            }
        }
    }

    /// The successor state, unless the action changes nothing or is pruned.
    pub(crate) fn after(&self, state: &State<R>, action: Action<R>) -> Option<State<R>> {
        let mut next = state.clone();
        next.depth += 1;
        if let Some(node) = action.node() {
            let overtakes = state.sites[node.slot()].node.is_writing() && !action.is_of_writes();
            next.left.overtakes -= u8::from(overtakes);
            if self.bounds.symmetric {
                next.awake = next.awake.max(node.0);
            }
        }
        match &action {
            Action::Deliver { place, stays, .. } => match stays {
                true => next.left.duplicates -= 1,
                false => next.network.take(*place),
            },
            Action::Hangup { place, from, to } => match place {
                Some(place) => next.network.take(*place),
                None => next.network.overtake(*from, *to),
            },
            Action::Disconnect { one, other } => {
                next.left.disconnects -= 1;
                next.network.disconnect(*one, *other);
                return Some(next);
            }
            Action::Fire { .. } => next.left.timers -= 1,
            Action::Written { .. } | Action::Worked { .. } => {}
            Action::Flushed { .. } => next.left.flushes -= 1,
            Action::Crash { node } => {
                next.left.crashes -= 1;
                next.network.crash(self.hosting.profile.channel, *node);
            }
            Action::Ask { id, again, .. } => {
                next.left.retries -= u8::from(*again);
                next.clients.change(|clients| clients.invoke(*id));
            }
        }
        let (node, input) = action.node().zip(action.input()).expect("all else happens to a node");
        let outcome = self.happens(&mut next, node, &input);
        // A datagram that changes nothing stays in flight: that state allows every behaviour that this one would.
        if outcome.idle
            && matches!(input, Input::Message(..))
            && self.hosting.profile.channel == Channel::Datagram
        {
            return None;
        }
        next.invisible = self.reduced(state, node, &input, &outcome).ok()?;
        // An action that only uses up a bound reaches no new behaviour.
        next.differs(state).then_some(next)
    }
}
