//! Partial-order reduction: delays inputs that other nodes cannot see until they matter.
//!
//! An input is *invisible* if it changes only the node's memory. Nothing is sent, written, answered or committed, and
//! the node's view stays the same. Examples are a vote short of a majority, and any message to a learner. Invisible
//! inputs commute with all steps of other nodes. Each can therefore wait until it affects a step of its node, and can
//! be omitted if it never does.
//!
//! The *closing* input is the node's next visible one. The search follows only paths on which:
//!
//! - nothing happens elsewhere between a node's first invisible input and the closing input;
//! - each invisible input is needed: moving it after the closing input changes the outcome of one of the two;
//! - adjacent invisible inputs that commute are ordered by their fingerprints.
//!
//! Any other path can be rewritten into this form. Move an invisible input after the steps of other nodes, then after
//! the closing input if it is not needed, and drop it once it is last. The rewriting terminates, because each step
//! moves invisible inputs towards the end or sorts two of them. It preserves everything that other nodes see, and the
//! verdicts of all invariants. (Normal forms of traces: Mazurkiewicz, 1977. The term *invisible* comes from ample sets:
//! Peled, CAV'93.)
//!
//! Writes that nothing may overtake complete at once, so a closing input includes the completion of its writes. A crash
//! is never needed as a closing input: it erases the invisible inputs, as if they were still in flight.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use contract::{Channel, NodeId, Replica};

use crate::model::SystemModel;
use crate::network::fingerprint;
use crate::node::{Node, NodeInput, NodeOutput, PeerOutput};
use crate::state::{NodeState, NodeTransition, SystemState};

/// The invisible inputs to a node since the last visible step.
#[derive(Clone, Debug)]
pub(crate) struct InvisibleInputs<R: Replica> {
    pub(crate) node: NodeId,
    before: Arc<NodeState<R>>,
    inputs: Vec<NodeInput<R>>,
}

impl<R: Replica> Hash for InvisibleInputs<R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.node.hash(state);
        state.write_u64(self.before.fingerprint);
        self.inputs.hash(state);
    }
}

impl<R: Replica> PartialEq for InvisibleInputs<R> {
    fn eq(&self, other: &Self) -> bool {
        (self.node, self.before.fingerprint, &self.inputs)
            == (other.node, other.before.fingerprint, &other.inputs)
    }
}

/// The peer that an input comes from.
fn peer<R: Replica>(input: &NodeInput<R>) -> Option<NodeId> {
    match input {
        NodeInput::Message(from, _) | NodeInput::Disconnect(from) => Some(*from),
        _ => None,
    }
}

/// Whether an input is enabled in this node state.
fn is_possible<R: Replica>(input: &NodeInput<R>, node: &Node<R>) -> bool {
    match input {
        NodeInput::Message(..) | NodeInput::Disconnect(_) | NodeInput::Restart => true,
        NodeInput::Timer(timer) => node.timers().any(|armed| armed == *timer),
        NodeInput::Written => node.is_writing(),
        NodeInput::Worked => node.is_working(),
        NodeInput::Flushed => !node.is_flushed(),
        NodeInput::Request(request) => !node.waits_for(*request),
    }
}

/// The result of a sequence of inputs: the node's final state and each outcome.
struct NodeExecution<R: Replica> {
    end: Arc<NodeState<R>>,
    outcomes: Vec<Arc<NodeTransition<R>>>,
}

impl<R: Replica> NodeExecution<R> {
    fn agrees(&self, other: &Self) -> bool {
        let same = |one: &Arc<NodeTransition<R>>, two: &Arc<NodeTransition<R>>| {
            one.out == two.out && one.wrote == two.wrote
        };
        self.end.fingerprint == other.end.fingerprint
            && self.outcomes.len() == other.outcomes.len()
            && self.outcomes.iter().zip(&other.outcomes).all(|(one, two)| same(one, two))
    }
}

impl<R: Replica> SystemModel<R> {
    /// The pending invisible inputs after an input with this `outcome`; `Err` if the path is redundant.
    pub(crate) fn pending_invisible(
        &self,
        state: &SystemState<R>,
        me: NodeId,
        input: &NodeInput<R>,
        outcome: &NodeTransition<R>,
    ) -> Result<Option<Arc<InvisibleInputs<R>>>, RedundantPath> {
        let invisible = state.invisible.as_deref();
        let may_be_delayed =
            matches!(input, NodeInput::Message(..) | NodeInput::Disconnect(_) | NodeInput::Timer(_));
        if self.is_reduced && may_be_delayed && outcome.is_invisible {
            let mut next = match invisible {
                Some(invisible) => invisible.clone(),
                None => {
                    let before = Arc::clone(&state.nodes[me.slot()]);
                    InvisibleInputs { node: me, before, inputs: Vec::new() }
                }
            };
            next.inputs.push(input.clone());
            return if self.is_out_of_order(&next) { Err(RedundantPath) } else { Ok(Some(Arc::new(next))) };
        }
        match invisible {
            Some(invisible) if self.has_redundant_input(invisible, input, state.remaining.overtakes == 0) => {
                Err(RedundantPath)
            }
            _ => Ok(None),
        }
    }

    /// Whether the last two invisible inputs commute, and do not come in the order of their fingerprints.
    fn is_out_of_order(&self, invisible: &InvisibleInputs<R>) -> bool {
        let [before @ .., one, two] = &invisible.inputs[..] else { return false };
        // Two inputs from one stream arrive in a fixed order, so they cannot be swapped.
        if fingerprint(one) <= fingerprint(two)
            || (self.config.profile.channel == Channel::Stream && peer(one) == peer(two))
        {
            return false;
        }
        let execute = |inputs: &[&NodeInput<R>]| {
            let before = self.execute(invisible.node, &invisible.before, before.iter())?;
            self.execute(invisible.node, &before.end, inputs.iter().copied())
        };
        match (execute(&[one, two]), execute(&[two, one])) {
            (Some(original), Some(reordered)) => {
                let silent = |outcome: &Arc<NodeTransition<R>>| outcome.is_invisible;
                original.end.fingerprint == reordered.end.fingerprint && reordered.outcomes.iter().all(silent)
            }
            _ => false,
        }
    }

    /// Whether some invisible input could equally come after the closing input.
    fn has_redundant_input(
        &self,
        invisible: &InvisibleInputs<R>,
        closing: &NodeInput<R>,
        writes_are_settled: bool,
    ) -> bool {
        let me = invisible.node;
        let closed = |inputs: &mut dyn Iterator<Item = &NodeInput<R>>| {
            let before = self.execute(me, &invisible.before, inputs)?;
            let mut execution = self.execute(me, &before.end, std::iter::once(closing))?;
            while writes_are_settled && execution.end.node.is_writing() {
                let written = self.execute(me, &execution.end, std::iter::once(&NodeInput::Written))?;
                execution.end = written.end;
                execution.outcomes.extend(written.outcomes);
            }
            Some(execution)
        };
        let original = closed(&mut invisible.inputs.iter())
            .expect("replaying inputs in their original order should succeed");
        (0..invisible.inputs.len()).any(|index| {
            let late = &invisible.inputs[index];
            if self.config.profile.channel == Channel::Stream
                && self.is_held_by_stream(invisible, index, closing, &original)
            {
                return false;
            }
            let others = invisible.inputs.iter().enumerate().filter(|(other, _)| *other != index);
            let mut others = others.map(|(_, input)| input);
            let Some(mut reordered) = closed(&mut others) else { return false };
            if reordered.end.node.is_writing() {
                return false;
            }
            let Some(delayed) = self.execute(me, &reordered.end, std::iter::once(late)) else { return false };
            reordered.end = delayed.end;
            reordered.agrees(&original) && delayed.outcomes.iter().all(|outcome| outcome.is_invisible)
        })
    }

    /// Whether an invisible input's connection forbids delaying it: a later input uses the connection, or the node
    /// closes it, or sends on it after a disconnect.
    fn is_held_by_stream(
        &self,
        invisible: &InvisibleInputs<R>,
        index: usize,
        closing: &NodeInput<R>,
        execution: &NodeExecution<R>,
    ) -> bool {
        let from = peer(&invisible.inputs[index]);
        let later = invisible.inputs[index + 1..].iter().chain([closing]);
        let concerns = |(to, sent): &(NodeId, PeerOutput<R>)| {
            Some(*to) == from
                && (matches!(sent, PeerOutput::Close)
                    || matches!(invisible.inputs[index], NodeInput::Disconnect(_)))
        };
        let sends = |out: &NodeOutput<R>| out.sent.iter().any(concerns);
        from.is_some()
            && (later.map(peer).any(|other| other == from)
                || execution.outcomes.iter().any(|outcome| outcome.out.as_ref().is_ok_and(sends)))
    }

    /// Applies inputs to a node in order; `None` if one is not enabled.
    fn execute<'a>(
        &self,
        me: NodeId,
        from: &Arc<NodeState<R>>,
        inputs: impl Iterator<Item = &'a NodeInput<R>>,
    ) -> Option<NodeExecution<R>>
    where
        R: 'a,
    {
        let mut execution = NodeExecution { end: Arc::clone(from), outcomes: Vec::new() };
        for input in inputs {
            if !is_possible(input, &execution.end.node) {
                return None;
            }
            let outcome = self.outcome_of(me, &execution.end, input);
            execution.end = Arc::clone(&outcome.node_state);
            execution.outcomes.push(outcome);
        }
        Some(execution)
    }
}

/// Another path leads to the same state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RedundantPath;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use contract::{Bug, Bugs};
    use protocols::any::{AnyOptions, AnyReplica};
    use protocols::raft;
    use stateright::Model;

    use super::*;
    use crate::bounds::Bounds;

    /// The fingerprints of the externally visible part of all reachable states, and the number of states.
    fn visible_states(
        options: &AnyOptions,
        bug: Option<Bug>,
        bounds: &Bounds,
        is_reduced: bool,
    ) -> (BTreeSet<u64>, usize) {
        let profile = AnyReplica::profile(options);
        let requests =
            bounds.requests(profile.operations, profile.channel).expect("the test bounds should be valid");
        let mut system = SystemModel::<AnyReplica>::new(options.clone(), Bugs(bug), bounds.clone(), requests);
        system.is_reduced = is_reduced;
        let mut stack = system.init_states();
        let (mut known, mut seen, mut actions) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        while let Some(state) = stack.pop() {
            if !known.insert(fingerprint(&state)) || !system.within_boundary(&state) {
                continue;
            }
            let node_state = |node_state: &Arc<NodeState<AnyReplica>>| {
                format!("{:?} {:?}", node_state.view, node_state.node.records().collect::<Vec<_>>())
            };
            let nodes: Vec<String> = state.nodes.iter().map(node_state).collect();
            seen.insert(fingerprint(&(nodes, &state.history, &state.clients, &state.broken)));
            system.actions(&state, &mut actions);
            stack.extend(actions.drain(..).filter_map(|action| system.next_state(&state, action)));
        }
        (seen, known.len())
    }

    /// Asserts that the reduction keeps all visible states. Returns the state counts without and with it.
    fn compare_searches(options: &AnyOptions, bug: Option<Bug>, bounds: &Bounds) -> (usize, usize) {
        let (all, states) = visible_states(options, bug, bounds, false);
        let (fewer, fewer_states) = visible_states(options, bug, bounds, true);
        assert!(
            all == fewer,
            "partial-order reduction should not change the observable states, but found {} instead of {} in {bounds:?}",
            fewer.len(),
            all.len()
        );
        assert!(all.len() > 1, "the search should reach more than one observable state");
        (states, fewer_states)
    }

    #[test]
    fn partial_order_reduction_finds_the_same_observable_states_as_full_search() {
        let raft = raft::Options { pre_vote: false, check_quorum: false, ..raft::Options::default() };
        let raft = AnyOptions::Raft(raft);
        let multi_paxos = AnyOptions::MultiPaxos(Default::default());
        let zab = AnyOptions::Zab(Default::default());
        let paxos = AnyOptions::Paxos(Default::default());
        let abd = AnyOptions::Abd(Default::default());
        let vr = AnyOptions::Vr(Default::default());
        let bounds = Bounds { timers: 1, crashes: 0, ..Bounds::default() };
        let of_one = Bounds { asked: Some(1), timers: 0, ..bounds.clone() };
        // In Paxos, a rejected ballot changes only the proposer's memory, and other nodes see the effect only when
        // the proposer retries. These bounds allow such a retry.
        let refused = Bounds { writes: 2, asked: Some(2), depth: Some(11), ..bounds.clone() };
        let five = Bounds { nodes: 5, writes: 0, epochs: Some(1), depth: Some(6), ..bounds.clone() };
        let state_counts = [
            compare_searches(&raft, None, &Bounds { epochs: Some(1), crashes: 1, ..bounds.clone() }),
            compare_searches(&raft, Some(Bug::QuorumOfUnsorted), &bounds),
            compare_searches(&raft, None, &five),
            compare_searches(&multi_paxos, None, &bounds),
            compare_searches(&zab, None, &Bounds { timers: 0, disconnects: 1, ..bounds.clone() }),
            compare_searches(&paxos, None, &of_one),
            compare_searches(&paxos, None, &Bounds { duplicates: 1, ..of_one.clone() }),
            compare_searches(&paxos, None, &Bounds { overtakes: 1, ..of_one.clone() }),
            compare_searches(&paxos, None, &refused),
            compare_searches(&abd, None, &of_one),
            compare_searches(&vr, None, &Bounds { timers: 0, ..bounds }),
        ];
        let (states, fewer) = state_counts[5];
        assert!(
            5 * fewer < states,
            "partial-order reduction should keep under a fifth of the {states} states, but kept {fewer}"
        );
    }
}
