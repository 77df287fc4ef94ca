//! A failure and the operations that show it.

use std::collections::BTreeSet;

use checker::Violation;
use checker::isolation::{Anomaly, AnomalyKind};
use contract::{Bytes, NodeId, OpId, Time};

use crate::{Event, FindingKind, Sentence, Timeline, What};

/// A failure. Operations are identified by their indices in the timeline.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Blame {
    /// When the failure became visible.
    pub at: Time,
    /// How many events had been recorded when it was seen.
    pub(crate) seen_after: usize,
    /// The invariant that is broken.
    pub law: String,
    /// The failure in one sentence.
    pub message: String,
    /// The parts of the message.
    pub(crate) statement: Sentence,
    /// The operation that cannot be linearized, or the transactions of an anomaly. Each has its display name.
    pub culprits: Vec<(usize, String)>,
    /// If the culprits form a cycle: why each comes before the next.
    pub cycle: Vec<String>,
    /// The common name of such a cycle.
    pub cycle_name: Option<&'static str>,
    /// Other operations that the evidence needs.
    pub witnesses: Vec<usize>,
    /// The longest linearization that was found.
    pub order: Vec<usize>,
    /// The keys whose values break the invariant, if a client checked them itself.
    pub keys: Vec<Bytes>,
    /// The nodes that it accuses.
    pub nodes: BTreeSet<NodeId>,
}

impl Blame {
    /// The blame for a violation in a history. An operation's id is its index.
    pub fn of_violation(violation: &Violation) -> Self {
        let index = |id: &OpId| id.0 as usize;
        let witnesses =
            violation.core.iter().chain(&violation.reason.named).filter(|id| **id != violation.failing);
        let mut witnesses: Vec<usize> = witnesses.map(index).collect();
        witnesses.sort();
        witnesses.dedup();
        Self {
            law: violation.check.clone(),
            message: violation.to_string(),
            culprits: vec![(index(&violation.failing), String::new())],
            witnesses,
            order: violation.placed.iter().map(index).collect(),
            ..Self::default()
        }
    }

    /// The blame for an isolation anomaly with these [clauses](checker::isolation::Decision::clauses). `index` maps a
    /// transaction's number to its index.
    pub fn of_transactions(
        level: &str,
        anomaly: &Anomaly,
        clauses: &[String],
        index: impl Fn(u32) -> usize,
    ) -> Self {
        let cycle_name = match anomaly.kind {
            AnomalyKind::G0 => Some("A write cycle"),
            AnomalyKind::G1c => Some("Circular information flow"),
            AnomalyKind::GSingle => Some("Read skew"),
            AnomalyKind::GNonadjacent => Some("A long fork"),
            AnomalyKind::G2Item => Some("Write skew"),
            _ => None,
        };
        Self {
            law: level.to_owned(),
            message: anomaly.to_string(),
            cycle_name,
            culprits: anomaly
                .transactions
                .iter()
                .map(|number| (index(*number), format!("T{number}")))
                .collect(),
            cycle: if cycle_name.is_some() { clauses.to_vec() } else { Vec::new() },
            ..Self::default()
        }
    }

    /// The blame for a broken invariant that involves no operation.
    pub fn of_law(law: &str, message: &str) -> Self {
        Self { law: law.to_owned(), message: message.to_owned(), ..Self::default() }
    }

    /// Replaces the message.
    #[must_use]
    pub fn stating(self, statement: Sentence) -> Self {
        Self { message: statement.to_string(), statement, ..self }
    }

    /// The message with its machines, times and quotations. It is plain words if only [`message`](Self::message) was set.
    pub fn statement(&self) -> Sentence {
        let is_current = self.statement.to_string() == self.message;
        if is_current { self.statement.clone() } else { self.message.as_str().into() }
    }

    /// Adds nodes to those that it accuses.
    #[must_use]
    pub fn with_nodes(mut self, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        self.nodes.extend(nodes);
        self
    }

    /// The kind of the failed check.
    pub fn kind(&self) -> FindingKind {
        FindingKind::of_check(&self.law)
    }

    /// The culprits, then the witnesses.
    pub fn operations(&self) -> impl Iterator<Item = usize> {
        self.culprits.iter().map(|(index, _)| *index).chain(self.witnesses.iter().copied())
    }
}

impl Timeline {
    /// How many events happened up to the failure; all, if nothing failed. Others may follow at the very same moment.
    pub fn events_to_failure(&self) -> usize {
        let Some(Blame { at, seen_after, culprits, .. }) = &self.blame else { return self.events.len() };
        let end = self.events.partition_point(|event| event.at <= *at);
        if culprits.is_empty() {
            // A monitor reports a violation before the replica's step has recorded its output. That output belongs to
            // the failing step, so count the message sends, message losses and operation returns that come next.
            let seen = seen_after.saturating_sub(self.forgotten).min(end);
            let follows =
                |event: &&Event| matches!(event.what, What::Send { .. } | What::Lose(..) | What::Return(_));
            return seen + self.events.range(seen..end).take_while(follows).count();
        }
        let is_culprit = |event: &Event| match event.what {
            What::Return(index) => culprits.iter().any(|(culprit, _)| *culprit == index),
            _ => false,
        };
        end - self
            .events
            .range(..end)
            .rev()
            .take_while(|event| event.at == *at)
            .position(is_culprit)
            .unwrap_or(0)
    }

    /// Records the failure, unless there is one already. Its time is the end of the last culprit, or now if there is
    /// none.
    pub fn blame(&mut self, blame: Blame) {
        let culprits = blame.culprits.iter().map(|(index, _)| &self.operations[*index]);
        let at = culprits.map(|culprit| culprit.returned.map_or(culprit.invoked, |(at, _)| at)).max();
        self.blame.get_or_insert(Blame {
            at: at.unwrap_or(self.end),
            seen_after: self.forgotten + self.events.len(),
            ..blame
        });
    }
}
