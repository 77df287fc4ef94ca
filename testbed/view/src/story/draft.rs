//! A story before its steps are chosen: all reactions, and the links between them.

use std::collections::BTreeMap;
use std::ops::Range;

use contract::{Address, Bytes, GroupId, Index, LogShape, Membership, NodeId};
use timeline::{Content, Detail, Holding, Timeline, What};

use super::rank::Importance;
use super::reaction::{self, Reaction, Suspicion};
use crate::messages::{Message, SentMessages};
use crate::words::quoted;

/// All reactions of a timeline. A *step* is the index of one.
pub(super) struct Draft<'a> {
    pub(super) timeline: &'a Timeline,
    pub(super) messages: SentMessages<'a>,
    pub(super) steps: Vec<Reaction<'a>>,
    /// Steps that describe files and transactions.
    pub(super) extra: Vec<Reaction<'a>>,
    /// The log index that the failure is about.
    pub(super) focus: Option<Index>,
    /// The states of each replica, with the steps that led to them.
    states: BTreeMap<(Address, GroupId), Vec<(usize, &'a Holding)>>,
    /// For a step in which a write becomes durable, the step that began the write.
    pub(super) began: BTreeMap<usize, usize>,
    /// The steps in which a node stores or commits a membership.
    pub(super) memberships: Vec<(usize, &'a Membership)>,
    /// The sender of each command that a client sent, and its text.
    pub(super) commands: BTreeMap<&'a Bytes, (Address, &'a timeline::Text)>,
}

impl<'a> Draft<'a> {
    pub(super) fn of(timeline: &'a Timeline) -> Self {
        let (steps, mut writes) = (reaction::all(timeline), BTreeMap::new());
        let (mut states, mut began, mut memberships) =
            (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new(), Vec::new());
        for (step, reaction) in steps.iter().enumerate() {
            if let Some((who, after)) = reaction.who.zip(reaction.after) {
                let first = || Vec::from_iter(reaction.before.map(|before| (0, before)));
                states.entry((who, after.group)).or_insert_with(first).push((step, after));
            }
            for note in &reaction.notes {
                match &note.detail {
                    Detail::Persists(token) => drop(writes.insert((note.who, note.group, *token), step)),
                    // A restart begins the tokens anew.
                    Detail::Started(_) => {
                        writes.retain(|(who, group, _), _| (*who, *group) != (note.who, note.group))
                    }
                    Detail::Durable(token) => {
                        began.extend(
                            writes.remove(&(note.who, note.group, *token)).map(|write| (step, write)),
                        );
                    }
                    Detail::Stores(_, Content::Membership(it))
                    | Detail::Commits(_, Content::Membership(it)) => {
                        memberships.push((step, &**it));
                    }
                    _ => {}
                }
            }
        }
        let commands = timeline.notes().filter_map(|(_, note)| match &note.detail {
            Detail::Asks(request) => Some((request.command.as_ref()?, (note.who, &request.text))),
            _ => None,
        });
        let (messages, commands) = (SentMessages::of(timeline), commands.collect());
        Self {
            timeline,
            messages,
            steps,
            extra: Vec::new(),
            focus: None,
            states,
            began,
            memberships,
            commands,
        }
    }

    pub(super) fn all(&self) -> Range<usize> {
        0..self.steps.len()
    }

    pub(super) fn has_log(&self, shape: LogShape) -> bool {
        self.timeline.layout.log == Some(shape)
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = Address> + use<> {
        (1..=self.timeline.nodes).map(|node| NodeId(node).into())
    }

    /// The step that holds an event.
    pub(super) fn step_of(&self, event: usize) -> Option<usize> {
        let step = self.steps.partition_point(|reaction| reaction.events.end <= event);
        self.steps.get(step).filter(|reaction| reaction.events.contains(&event)).map(|_| step)
    }

    /// The message that caused a step.
    pub(super) fn received(&self, step: usize) -> Option<&Message<'a>> {
        let What::Receive(id) = self.steps[step].cause? else { return None };
        self.messages.get(*id)
    }

    /// The messages that a step sends.
    pub(super) fn sent(&self, step: usize) -> impl Iterator<Item = &Message<'a>> {
        self.steps[step].event_kinds(self.timeline).filter_map(|what| match what {
            What::Send { id, .. } => self.messages.get(*id),
            _ => None,
        })
    }

    /// The step that sent a step's message, or began its write.
    pub(super) fn parent(&self, step: usize) -> Option<usize> {
        let Some(message) = self.received(step) else {
            // A program reports a write only when it is durable, so the write begins and ends in one step.
            return self
                .began
                .get(&step)
                .copied()
                .filter(|began| *began != step)
                .or_else(|| self.input_of_program(step));
        };
        self.step_of(message.sent)
    }

    /// A program changes its replica's state some time after it has received the cause. So this is the last
    /// message that it received before such a change.
    fn input_of_program(&self, step: usize) -> Option<usize> {
        let reaction = &self.steps[step];
        let is_program = self.timeline.layout.journal.is_none() && !self.timeline.counts_steps;
        let who =
            reaction.who.filter(|_| is_program && reaction.after.is_some() && !reaction.is_recovery())?;
        self.last_of(who, 0..step, &|it| matches!(it.cause, Some(What::Receive(_))))
    }

    /// Tells a step and up to `hops` of its ancestors.
    pub(super) fn tell(&mut self, step: usize, hops: usize) {
        for step in
            Vec::from_iter(std::iter::successors(Some(step), |step| self.parent(*step)).take(hops + 1))
        {
            self.steps[step].raise(Importance::Related);
        }
    }

    /// Marks a step whose message arrives after a later one from the same sender.
    pub(super) fn check_overtaking(&mut self, step: usize) {
        let Some(late) = self.received(step).filter(|it| matches!(it.from, Address::Node(_))) else { return };
        let since = self.step_of(late.sent).unwrap_or(step);
        let overtakes = |it: &&Message<'_>| (it.from, it.to) == (late.from, late.to) && it.sent > late.sent;
        let Some((earlier, other)) =
            (since..step).rev().find_map(|it| Some((it, self.received(it).filter(overtakes)?)))
        else {
            return;
        };
        let other = quoted(self.timeline.message(other.text));
        let why = format!(
            "This message is out of order: {} sent {other} later, and that arrived first.",
            late.from
        );
        self.steps[step].hint(Suspicion::Weak, why);
        self.tell(earlier, 0);
    }

    /// A node's last step in a range that passes a test.
    pub(super) fn last_of(
        &self,
        who: Address,
        mut within: Range<usize>,
        is: &dyn Fn(&Reaction<'a>) -> bool,
    ) -> Option<usize> {
        within.rfind(|step| self.steps[*step].who == Some(who) && is(&self.steps[*step]))
    }

    /// A replica's last known state after a step.
    pub(super) fn state(&self, who: Address, group: GroupId, step: usize) -> Option<&'a Holding> {
        let states = self.states.get(&(who, group))?;
        states[..states.partition_point(|(since, _)| *since <= step)].last().map(|(_, holding)| *holding)
    }

    /// Whether these nodes are a majority of the voters that the node of `step` knows.
    pub(super) fn is_majority(&self, step: usize, nodes: &[Address]) -> bool {
        let of = |step: usize| (self.steps[step].who, self.steps[step].group().unwrap_or_default());
        let known = self.memberships.iter().rfind(|(since, _)| *since <= step && of(*since) == of(step));
        match known.map(|(_, membership)| *membership).or(self.timeline.layout.founders.as_ref()) {
            Some(membership) => membership.is_quorum(|node| nodes.contains(&node.into())),
            None => nodes.len() * 2 > self.timeline.nodes.into(),
        }
    }

    pub(super) fn has_suspect(&self) -> bool {
        self.steps.iter().chain(&self.extra).any(|reaction| reaction.suspicion == Suspicion::Strong)
    }

    /// The step in which the failure happens. A panic has its own last step, after the one that raised it.
    pub(super) fn failing(&self) -> usize {
        match &self.steps[..] {
            [.., raised, last] if last.who.is_none() && raised.at == last.at => self.steps.len() - 2,
            steps => steps.len() - 1,
        }
    }

    /// The nodes that the failure accuses, or else the node of the failing step.
    pub(super) fn accused(&self) -> Vec<Address> {
        let nodes = self.timeline.blame.iter().flat_map(|blame| &blame.nodes).copied();
        // The id of a placed replica need not be that of a node.
        let nodes = nodes.filter(|node| (1..=self.timeline.nodes).contains(&node.0));
        let named = Vec::from_iter(nodes.map(Address::from));
        let failing = self.steps[self.failing()].who.filter(|who| matches!(who, Address::Node(_)));
        if named.is_empty() { Vec::from_iter(failing) } else { named }
    }

    /// The content of an entry in words.
    pub(super) fn content(&self, content: &Content) -> String {
        match content {
            Content::Command(command) => match self.commands.get(&command.data) {
                Some((client, text)) => format!("{client}'s {}", quoted(text)),
                None => "a command".to_owned(),
            },
            Content::Membership(it) if it.is_joint() => format!("the joint membership `{it}`"),
            Content::Membership(it) => format!("the membership `{it}`"),
            _ => "a no-op".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use contract::NodeId;
    use timeline::{Blame, FindingKind, Stage};

    use super::*;

    fn accused(blame: Blame) -> Vec<Address> {
        let stage = Stage::new("test", 3);
        stage.step();
        stage.prompt(NodeId(1), "times out".to_owned());
        let mut timeline = stage.recorder.take();
        timeline.blame(blame);
        Draft::of(&timeline).accused()
    }

    #[test]
    fn rewording_a_failure_changes_neither_its_kind_nor_the_accused() {
        for message in ["n2 stopped", "the second node stopped", "liveness: the key n3 is lost"] {
            let blame = Blame::of_law("node-stopped", message).with_nodes([NodeId(2)]);
            assert_eq!(blame.kind(), FindingKind::NodeStopped, "{message}");
            assert_eq!(accused(blame), [NodeId(2).into()], "{message}");
        }
    }

    #[test]
    fn failure_without_a_node_of_the_cluster_accuses_the_node_of_the_failing_step() {
        let blame = Blame::of_law("placement", "n3 is wrong").with_nodes([NodeId(9)]);
        assert_eq!(accused(blame), [NodeId(1).into()]);
    }
}
