//! Tells a rare message from a rare coincidence.
//!
//! A message's context is noisy, because a node does many things at once. So any run has many points that occur only
//! once, although their messages and their requests are common.

use std::collections::{BTreeMap, BTreeSet};

use run::coverage::{Channel, NodeStep, Occurrences, Point};

/// The counts of one run's messages.
#[derive(Default)]
pub(super) struct MessageCensus {
    /// The channels on which the kinds of messages could not be told apart, with their services.
    opaque: BTreeSet<(String, Channel)>,
    by_step: BTreeMap<NodeStep, u64>,
    by_request: BTreeMap<String, u64>,
    messages: u64,
}

impl MessageCensus {
    pub(super) fn of(points: &[(Point, Occurrences)]) -> Self {
        let mut census = Self::default();
        for (point, _) in points {
            if let NodeStep::Message(channel, None) = &point.step {
                census.opaque.insert((point.service.clone(), *channel));
            }
        }
        for (point, occurrences) in points.iter().filter(|(point, _)| is_message(point)) {
            *census.by_step.entry(census.step_of(point)).or_default() += occurrences.count;
            *census.by_request.entry(point.request.clone()).or_default() += occurrences.count;
            census.messages += occurrences.count;
        }
        census
    }

    /// A point's step, without a kind of message that is probably an id.
    pub(super) fn step_of(&self, point: &Point) -> NodeStep {
        match &point.step {
            NodeStep::Message(channel, _) if self.opaque.contains(&(point.service.clone(), *channel)) => {
                NodeStep::Message(*channel, None)
            }
            step => step.clone(),
        }
    }

    /// The count that a point would have if its message and its request were independent. `None` for a call on the disk.
    pub(super) fn expected_count(&self, point: &Point) -> Option<u64> {
        let of_step = self.by_step.get(&self.step_of(point))?;
        Some((of_step * self.by_request.get(&point.request)?).div_ceil(self.messages))
    }
}

fn is_message(point: &Point) -> bool {
    matches!(point.step, NodeStep::Message(..))
}
