//! The latest rare events of each node. The cause of a violation often lies in one of them, long before the harm.

use contract::{Index, Mark, Membership, NodeId, Time, View};
use timeline::{Sentence, sentence};

/// A rare event of a replica.
pub(super) enum Milestone {
    /// With the view after its recovery, and its applied index.
    Restart(View, Index),
    /// With the ends of the log before and after.
    Truncation(Mark, Mark),
    Snapshot(Mark),
    Membership(Index, Membership),
}

/// The latest milestone of each kind, oldest first.
#[derive(Default)]
pub(super) struct Milestones {
    has_started: bool,
    latest: Vec<(Time, Milestone)>,
}

impl Milestones {
    pub(super) fn add(&mut self, now: Time, milestone: Milestone) {
        // The first start is no restart.
        if std::mem::replace(&mut self.has_started, true) {
            self.latest.retain(|(_, old)| std::mem::discriminant(old) != std::mem::discriminant(&milestone));
            self.latest.push((now, milestone));
        }
    }

    pub(super) fn describe(&self, node: NodeId) -> Vec<(Time, Sentence)> {
        let sentence = |at: Time, milestone: &Milestone| match milestone {
            Milestone::Restart(View { epoch, last, .. }, applied) => {
                sentence!(
                    "{node} last restarted at {at}: in {epoch}, with a log up to {last} and a state up to index {applied}",
                    node,
                    at
                )
            }
            Milestone::Truncation(before, after) => {
                sentence!("{node} last truncated its log at {at}: its end {before} became {after}", node, at)
            }
            Milestone::Snapshot(mark) => {
                sentence!("{node} last installed a snapshot at {at}: up to {mark}", node, at)
            }
            Milestone::Membership(index, members) => {
                sentence!("{node} last applied a membership at {at}: {members}, from index {index}", node, at)
            }
        };
        self.latest.iter().map(|(at, milestone)| (*at, sentence(*at, milestone))).collect()
    }
}
