//! How each node has answered the clients.

use std::collections::{BTreeMap, BTreeSet};

use contract::NodeId;
use serde::Serialize;

/// Errors that quote a key or a time never repeat, so only this many different ones are counted apart.
const ERRORS_MAX: usize = 64;

/// The outcomes of one kind of operation at one node.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct NodeAnswers {
    /// `None` if the client does not say which node it has asked.
    pub node: Option<NodeId>,
    /// The operation's name.
    pub operation: &'static str,
    /// The operations that succeeded.
    pub answered: u64,
    /// The operations that failed or timed out.
    pub errors: u64,
    /// The most frequent reason for those.
    pub commonest_error: Option<String>,
}

#[derive(Debug, Default)]
struct OutcomeCounts {
    answered: u64,
    errors: u64,
    by_reason: BTreeMap<String, u64>,
}

#[derive(Debug, Default)]
pub struct AnswerTally {
    counts: BTreeMap<(Option<NodeId>, &'static str), OutcomeCounts>,
}

impl AnswerTally {
    pub(crate) fn add(&mut self, node: Option<NodeId>, operation: &'static str, error: Option<&str>) {
        let counts = self.counts.entry((node, operation)).or_default();
        let Some(reason) = error else {
            counts.answered += 1;
            return;
        };
        counts.errors += 1;
        if let Some(count) = counts.by_reason.get_mut(reason) {
            *count += 1;
        } else if counts.by_reason.len() < ERRORS_MAX {
            counts.by_reason.insert(reason.to_owned(), 1);
        }
    }

    /// Whether a node has answered, or may have: some clients do not say which node they ask.
    pub fn may_have_answered(&self, node: NodeId) -> bool {
        self.counts
            .iter()
            .any(|((asked, _), counts)| counts.answered > 0 && asked.is_none_or(|it| it == node))
    }

    /// The nodes that clients have tried, and that never answered.
    pub(crate) fn silent_nodes(&self) -> BTreeSet<NodeId> {
        let mut answers = BTreeMap::<_, u64>::new();
        for ((node, _), counts) in &self.counts {
            *answers.entry(*node).or_default() += counts.answered;
        }
        answers.into_iter().filter(|(_, answered)| *answered == 0).filter_map(|(node, _)| node).collect()
    }

    pub(crate) fn rows(&self) -> Vec<NodeAnswers> {
        let rows = self.counts.iter().map(|(&(node, operation), counts)| {
            let commonest = counts.by_reason.iter().max_by_key(|(_, count)| **count);
            let commonest_error = commonest.map(|(reason, _)| reason.clone());
            NodeAnswers { node, operation, answered: counts.answered, errors: counts.errors, commonest_error }
        });
        rows.collect()
    }
}
