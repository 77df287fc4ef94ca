//! The past of the nodes and keys that a violation is about.

use contract::{Address, GroupId, NodeId, Packet, Replica};
use harness::report::Violation;
use timeline::{Sentence, sentence};

use super::PacketOf;
use super::factory::Watches;
use crate::transaction::monitor::StoreMonitor;

/// How many accused nodes are described.
const NODES_MAX: usize = 3;
/// How many milestones a node has in one group.
const MILESTONES_MAX: usize = 4;

/// The message that a replica has reported as forbidden.
pub(super) struct ForbiddenInput {
    /// The end of the exact statement.
    origin: Sentence,
    /// The whole statement for people. A batch of messages has none.
    plain: Option<Sentence>,
}

impl ForbiddenInput {
    /// `broken_law` asks the receiver's replica of a group.
    pub(super) fn new<R: Replica>(
        node: NodeId,
        from: Address,
        packet: &PacketOf<R>,
        broken_law: impl Fn(GroupId) -> Option<&'static str>,
    ) -> Self {
        let plain = match packet {
            Packet::Peer { group, message } => broken_law(*group).map(|law| {
                let place = if *group == GroupId(0) { String::new() } else { format!("{group} ") };
                sentence!(
                    "{node} received a message from {from} that violates {law}: {place}{message}",
                    node,
                    from,
                    message = Sentence::content(message)
                )
            }),
            _ => None,
        };
        Self { origin: sentence!("; {from} sent it: {packet}", from), plain }
    }

    /// Names the message in the violation of its receiver.
    pub(super) fn complete(&self, violation: &mut Violation) {
        let mut exact = violation.account().statement;
        exact.push(&self.origin);
        violation.restate(match &self.plain {
            Some(plain) => Sentence::restated(exact, plain),
            None => exact,
        });
    }
}

pub(super) fn of<R: Replica>(
    violation: &Violation,
    watches: &Watches<R>,
    store: Option<&StoreMonitor>,
) -> Vec<Sentence> {
    let all = watches.all();
    // A panic or a stop names no group.
    let is_of_group = all.iter().any(|watch| watch.has_finding());
    let groups =
        || (0..).map(GroupId).zip(all.iter()).filter(|(_, watch)| watch.has_finding() == is_of_group);
    let mut lines = Vec::new();
    for node in violation.subjects.nodes.iter().take(NODES_MAX) {
        let mut milestones = Vec::new();
        for (group, watch) in groups() {
            let place = if all.len() > 1 { format!("in {group}, ") } else { String::new() };
            milestones.extend(
                watch
                    .milestone_sentences(*node)
                    .into_iter()
                    .map(|(at, line)| (at, sentence!("{place}{line}", line))),
            );
        }
        milestones.sort_by_key(|(at, _)| *at);
        lines.extend(
            milestones.drain(milestones.len().saturating_sub(MILESTONES_MAX)..).map(|(_, line)| line),
        );
    }
    if let Some((store, contested)) = store.zip(violation.subjects.contested.as_ref()) {
        lines.extend(store.describe(contested));
    }
    lines
}
