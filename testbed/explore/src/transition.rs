//! Applies an input to a node, and the node's output to the rest of the system.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use contract::{NodeId, Rejection, Replica, RequestId, Role};

use crate::bounds::NodeRequest;
use crate::invariants::{Invariant, LeaderAndCommitHistory, check_journals, violation};
use crate::model::SystemModel;
use crate::network::fingerprint;
use crate::node::{NodeInput, NodeOutput, PeerOutput};
use crate::state::{NodeState, NodeTransition, SystemState};
use run::panics;

impl<R: Replica> SystemModel<R> {
    /// Applies an input to a node and propagates its output.
    pub(crate) fn apply_input(
        &self,
        next: &mut SystemState<R>,
        me: NodeId,
        input: &NodeInput<R>,
    ) -> Arc<NodeTransition<R>> {
        let before = Arc::clone(&next.nodes[me.slot()]);
        let outcome = self.outcome_of(me, &before, input);
        next.nodes[me.slot()] = Arc::clone(&outcome.node_state);
        match &outcome.out {
            Ok(out) => {
                self.propagate(next, me, &before, out);
                if outcome.wrote && next.broken.is_none() {
                    next.broken = check_journals(self.config.profile.log, me, &next.nodes);
                }
            }
            Err(broken) => next.broken = Some(broken.clone()),
        }
        outcome
    }

    /// The memoised outcome of an input to a node.
    pub(crate) fn outcome_of(
        &self,
        me: NodeId,
        node_state: &Arc<NodeState<R>>,
        input: &NodeInput<R>,
    ) -> Arc<NodeTransition<R>> {
        let key = (node_state.fingerprint, fingerprint(&(me, input)));
        self.memo.outcome(key, || self.compute_outcome(node_state, me, input))
    }

    /// Computes an outcome. A failed assertion is a finding.
    fn compute_outcome(
        &self,
        node_state: &Arc<NodeState<R>>,
        me: NodeId,
        input: &NodeInput<R>,
    ) -> NodeTransition<R> {
        let done = panics::catch(|| {
            let mut out = NodeOutput::default();
            let node = node_state.node.clone().handle(input, me, &self.config, &mut out);
            (NodeState::new(node), out)
        });
        match done {
            Ok((after, out)) => {
                let wrote = !after.node.records().eq(node_state.node.records());
                let writes = node_state.node.is_writing() || after.node.is_writing();
                NodeTransition {
                    idle: after.fingerprint == node_state.fingerprint
                        && out.sent.is_empty()
                        && out.answers.is_empty(),
                    is_invisible: !wrote && !writes && out == NodeOutput::default(),
                    wrote,
                    node_state: self.memo.intern(after),
                    out: Ok(out),
                }
            }
            Err(caught) => {
                let message = format!("{me} failed at {}: {}", caught.place, caught.message);
                let out = Err(violation(Invariant::Asserts, &[me], message));
                NodeTransition {
                    idle: false,
                    is_invisible: false,
                    wrote: false,
                    node_state: Arc::clone(node_state),
                    out,
                }
            }
        }
    }

    /// Applies a node's output to the invariants, the network and the clients.
    pub(crate) fn propagate(
        &self,
        next: &mut SystemState<R>,
        me: NodeId,
        before: &NodeState<R>,
        out: &NodeOutput<R>,
    ) {
        if LeaderAndCommitHistory::is_affected_by(out) {
            let node_state = &next.nodes[me.slot()];
            next.broken = next
                .history
                .change(|history| history.check_output(&self.config.profile, me, node_state, out));
        }
        self.record_situations(next, me, before, out);
        for (to, sent) in &out.sent {
            match sent {
                PeerOutput::Message(message) => {
                    next.network.send(self.config.profile.channel, me, *to, message.clone())
                }
                PeerOutput::Close => next.network.close(me, *to),
            }
        }
        if out.answers.is_empty() {
            return;
        }
        next.clients.change(|clients| {
            for (request, result) in &out.answers {
                match result {
                    Ok(ret) => clients.returned(*request, ret.clone()),
                    // The request stays open: another leader may still commit its entry.
                    Err(Rejection::Lost) => {}
                    Err(_) => clients.refused(*request),
                }
            }
        });
        if next.broken.is_none() && out.answers.iter().any(|(_, result)| result.is_ok()) {
            let judged = next.clients.value.judge(&self.config.requests);
            next.broken = judged.map(|message| violation(Invariant::Linearizable, &[], message));
        }
    }

    /// Records the situations reached.
    fn record_situations(
        &self,
        next: &SystemState<R>,
        me: NodeId,
        before: &NodeState<R>,
        out: &NodeOutput<R>,
    ) {
        let leads = |node_state: &Arc<NodeState<R>>| node_state.view.role == Role::Leader;
        let answered = |read: bool| {
            let is_of_kind = |id: &RequestId| match self.config.request(*id) {
                NodeRequest::Client(op) => op.is_read() == read,
                NodeRequest::Operator(_) => false,
            };
            out.answers.iter().any(|(request, result)| result.is_ok() && is_of_kind(request))
        };
        let after = &next.nodes[me.slot()];
        // One flag for each of `SITUATIONS`, in the same order.
        let reached = [
            leads(after),
            leads(after) && next.nodes.iter().filter(|node_state| leads(node_state)).count() > 1,
            !out.committed.is_empty(),
            answered(false),
            answered(true),
            out.lost_writes,
            after.view.last < before.view.last && !out.lost_writes,
            out.installed.is_some(),
            next.history.value.leader_count() > 1,
        ];
        let bits = (0..).zip(reached).fold(0, |bits, (index, reached)| bits | (u32::from(reached) << index));
        if bits & !self.reached.load(Ordering::Relaxed) != 0 {
            self.reached.fetch_or(bits, Ordering::Relaxed);
        }
    }
}
