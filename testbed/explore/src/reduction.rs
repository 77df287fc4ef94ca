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
//! - adjacent invisible inputs that commute are ordered by their prints.
//!
//! Any other path can be rewritten into this form. Move an invisible input after the steps of other nodes, then after
//! the closing input if it is not needed, and drop it once it is last. The rewriting terminates, because each step
//! moves invisible inputs towards the end or sorts two of them. It preserves everything that other nodes see, and the
//! verdicts of all laws. (Normal forms of traces: Mazurkiewicz, 1977. The term *invisible* comes from ample sets:
//! Peled, CAV'93.)
//!
//! Writes that nothing may overtake complete at once, so a closing input includes the completion of its writes. A crash
//! is never needed as a closing input: it erases the invisible inputs, as if they were still in flight.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use contract::{Channel, NodeId, Replica};

use crate::model::System;
use crate::network::print;
use crate::node::{Input, Node, Output, Sent};
use crate::state::{Outcome, Site, State};

/// The invisible inputs to a node since the last visible step.
#[derive(Clone, Debug)]
pub(crate) struct Invisible<R: Replica> {
    pub(crate) node: NodeId,
    before: Arc<Site<R>>,
    inputs: Vec<Input<R>>,
}

impl<R: Replica> Hash for Invisible<R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.node.hash(state);
        state.write_u64(self.before.print);
        self.inputs.hash(state);
    }
}

impl<R: Replica> PartialEq for Invisible<R> {
    fn eq(&self, other: &Self) -> bool {
        (self.node, self.before.print, &self.inputs) == (other.node, other.before.print, &other.inputs)
    }
}

/// The peer that an input comes from.
fn peer<R: Replica>(input: &Input<R>) -> Option<NodeId> {
    match input {
        Input::Message(from, _) | Input::Disconnect(from) => Some(*from),
        _ => None,
    }
}

/// Whether an input is enabled in this node state.
fn is_possible<R: Replica>(input: &Input<R>, node: &Node<R>) -> bool {
    match input {
        Input::Message(..) | Input::Disconnect(_) | Input::Restart => true,
        Input::Timer(timer) => node.timers().any(|armed| armed == *timer),
        Input::Written => node.is_writing(),
        Input::Worked => node.is_working(),
        Input::Flushed => !node.is_flushed(),
        Input::Request(request) => !node.waits_for(*request),
    }
}

/// The result of a sequence of inputs: the node's final state and each outcome.
struct Course<R: Replica> {
    end: Arc<Site<R>>,
    seen: Vec<Arc<Outcome<R>>>,
}

impl<R: Replica> Course<R> {
    fn agrees(&self, other: &Self) -> bool {
        let same =
            |one: &Arc<Outcome<R>>, two: &Arc<Outcome<R>>| one.out == two.out && one.wrote == two.wrote;
        self.end.print == other.end.print
            && self.seen.len() == other.seen.len()
            && self.seen.iter().zip(&other.seen).all(|(one, two)| same(one, two))
    }
}

impl<R: Replica> System<R> {
    /// The pending invisible inputs after an input with this `outcome`; `Err` if the path is redundant.
    pub(crate) fn reduced(
        &self,
        state: &State<R>,
        me: NodeId,
        input: &Input<R>,
        outcome: &Outcome<R>,
    ) -> Result<Option<Arc<Invisible<R>>>, Superfluous> {
        let invisible = state.invisible.as_deref();
        let may_be_put_off = matches!(input, Input::Message(..) | Input::Disconnect(_) | Input::Timer(_));
        if self.is_reduced && may_be_put_off && outcome.is_invisible {
            let mut next = match invisible {
                Some(invisible) => invisible.clone(),
                None => {
                    let before = Arc::clone(&state.sites[me.slot()]);
                    Invisible { node: me, before, inputs: Vec::new() }
                }
            };
            next.inputs.push(input.clone());
            return if self.is_out_of_order(&next) { Err(Superfluous) } else { Ok(Some(Arc::new(next))) };
        }
        match invisible {
            Some(invisible) if self.has_needless(invisible, input, state.left.overtakes == 0) => {
                Err(Superfluous)
            }
            _ => Ok(None),
        }
    }

    /// Whether the last two invisible inputs commute, and do not come in the order of their prints.
    fn is_out_of_order(&self, invisible: &Invisible<R>) -> bool {
        let [before @ .., one, two] = &invisible.inputs[..] else { return false };
        if print(one) <= print(two)
            || (self.hosting.profile.channel == Channel::Stream && peer(one) == peer(two))
        {
            return false;
        }
        let course = |inputs: &[&Input<R>]| {
            let before = self.course(invisible.node, &invisible.before, before.iter())?;
            self.course(invisible.node, &before.end, inputs.iter().copied())
        };
        match (course(&[one, two]), course(&[two, one])) {
            (Some(here), Some(there)) => {
                let silent = |outcome: &Arc<Outcome<R>>| outcome.is_invisible;
                here.end.print == there.end.print && there.seen.iter().all(silent)
            }
            _ => false,
        }
    }

    /// Whether some invisible input could equally come after the closing input.
    fn has_needless(&self, invisible: &Invisible<R>, closing: &Input<R>, writes_are_settled: bool) -> bool {
        let me = invisible.node;
        let closed = |inputs: &mut dyn Iterator<Item = &Input<R>>| {
            let before = self.course(me, &invisible.before, inputs)?;
            let mut course = self.course(me, &before.end, std::iter::once(closing))?;
            while writes_are_settled && course.end.node.is_writing() {
                let written = self.course(me, &course.end, std::iter::once(&Input::Written))?;
                course.end = written.end;
                course.seen.extend(written.seen);
            }
            Some(course)
        };
        let here = closed(&mut invisible.inputs.iter()).expect("it is what happens");
        (0..invisible.inputs.len()).any(|place| {
            let late = &invisible.inputs[place];
            if self.hosting.profile.channel == Channel::Stream
                && self.is_held_by_stream(invisible, place, closing, &here)
            {
                return false;
            }
            let others = invisible.inputs.iter().enumerate().filter(|(other, _)| *other != place);
            let mut others = others.map(|(_, input)| input);
            let Some(mut there) = closed(&mut others) else { return false };
            if there.end.node.is_writing() {
                return false;
            }
            let Some(behind) = self.course(me, &there.end, std::iter::once(late)) else { return false };
            there.end = behind.end;
            there.agrees(&here) && behind.seen.iter().all(|outcome| outcome.is_invisible)
        })
    }

    /// Whether an invisible input's connection forbids delaying it: a later input uses the connection, or the node
    /// closes it, or sends on it after a disconnect.
    fn is_held_by_stream(
        &self,
        invisible: &Invisible<R>,
        place: usize,
        closing: &Input<R>,
        course: &Course<R>,
    ) -> bool {
        let from = peer(&invisible.inputs[place]);
        let later = invisible.inputs[place + 1..].iter().chain([closing]);
        let concerns = |(to, sent): &(NodeId, Sent<R>)| {
            Some(*to) == from
                && (matches!(sent, Sent::Close) || matches!(invisible.inputs[place], Input::Disconnect(_)))
        };
        let sends = |out: &Output<R>| out.sent.iter().any(concerns);
        from.is_some()
            && (later.map(peer).any(|other| other == from)
                || course.seen.iter().any(|outcome| outcome.out.as_ref().is_ok_and(sends)))
    }

    /// Applies inputs to a node in order; `None` if one is not enabled.
    fn course<'a>(
        &self,
        me: NodeId,
        from: &Arc<Site<R>>,
        inputs: impl Iterator<Item = &'a Input<R>>,
    ) -> Option<Course<R>>
    where
        R: 'a,
    {
        let mut course = Course { end: Arc::clone(from), seen: Vec::new() };
        for input in inputs {
            if !is_possible(input, &course.end.node) {
                return None;
            }
            let outcome = self.outcome_of(me, &course.end, input);
            course.end = Arc::clone(&outcome.site);
            course.seen.push(outcome);
        }
        Some(course)
    }
}

/// Another path leads to the same state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Superfluous;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use contract::{Bug, Bugs};
    use protocols::any::{AnyOptions, AnyReplica};
    use protocols::raft;
    use stateright::Model;

    use super::*;
    use crate::bounds::Bounds;

    /// All that anyone but a node itself could see in any state, and how many states there are.
    fn seen(
        options: &AnyOptions,
        bug: Option<Bug>,
        bounds: &Bounds,
        is_reduced: bool,
    ) -> (BTreeSet<u64>, usize) {
        let profile = AnyReplica::profile(options);
        let requests = bounds.requests(profile.operations, profile.channel).expect("the bounds go together");
        let mut system = System::<AnyReplica>::new(options.clone(), Bugs(bug), bounds.clone(), requests);
        system.is_reduced = is_reduced;
        let mut left = system.init_states();
        let (mut known, mut seen, mut actions) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        while let Some(state) = left.pop() {
            if !known.insert(print(&state)) || !system.within_boundary(&state) {
                continue;
            }
            let site = |site: &Arc<Site<AnyReplica>>| {
                format!("{:?} {:?}", site.view, site.node.records().collect::<Vec<_>>())
            };
            let sites: Vec<String> = state.sites.iter().map(site).collect();
            seen.insert(print(&(sites, &state.past, &state.clients, &state.broken)));
            system.actions(&state, &mut actions);
            left.extend(actions.drain(..).filter_map(|action| system.next_state(&state, action)));
        }
        (seen, known.len())
    }

    /// How many states there are, with each invisible input at any time and with none where it makes no difference.
    fn compared(options: &AnyOptions, bug: Option<Bug>, bounds: &Bounds) -> (usize, usize) {
        let (all, states) = seen(options, bug, bounds, false);
        let (fewer, fewer_states) = seen(options, bug, bounds, true);
        assert!(all == fewer, "{} things to see of {} in {bounds:?}", fewer.len(), all.len());
        assert!(all.len() > 1, "nothing came about");
        (states, fewer_states)
    }

    #[test]
    fn what_others_see_is_the_same() {
        let raft = raft::Options { pre_vote: false, check_quorum: false, ..raft::Options::default() };
        let raft = AnyOptions::Raft(raft);
        let multi_paxos = AnyOptions::MultiPaxos(Default::default());
        let zab = AnyOptions::Zab(Default::default());
        let paxos = AnyOptions::Paxos(Default::default());
        let abd = AnyOptions::Abd(Default::default());
        let vr = AnyOptions::Vr(Default::default());
        let bounds = Bounds { timers: 1, crashes: 0, ..Bounds::default() };
        let of_one = Bounds { asked: Some(1), timers: 0, ..bounds.clone() };
        // Who is refused learns unseen how high to go, and shows it when it tries again.
        let refused = Bounds { writes: 2, asked: Some(2), depth: Some(11), ..bounds.clone() };
        let five = Bounds { nodes: 5, writes: 0, epochs: Some(1), depth: Some(6), ..bounds.clone() };
        let figures = [
            compared(&raft, None, &Bounds { epochs: Some(1), crashes: 1, ..bounds.clone() }),
            compared(&raft, Some(Bug::QuorumOfUnsorted), &bounds),
            compared(&raft, None, &five),
            compared(&multi_paxos, None, &bounds),
            compared(&zab, None, &Bounds { timers: 0, disconnects: 1, ..bounds.clone() }),
            compared(&paxos, None, &of_one),
            compared(&paxos, None, &Bounds { duplicates: 1, ..of_one.clone() }),
            compared(&paxos, None, &Bounds { overtakes: 1, ..of_one.clone() }),
            compared(&paxos, None, &refused),
            compared(&abd, None, &of_one),
            compared(&vr, None, &Bounds { timers: 0, ..bounds }),
        ];
        let (states, fewer) = figures[5];
        assert!(5 * fewer < states, "of {states} states {fewer} are left: nothing was put off");
    }
}
