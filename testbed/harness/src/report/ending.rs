//! How a run ends. The released [`Verdict`] and [`Finding`] derive from these types.

use std::fmt::Display;

use timeline::{Blame, FindingKind};

use super::limit::Unfinished;
use super::{Finding, Subjects, Verdict};

/// The outcome of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// All checks hold.
    Passed,
    /// A check does not hold.
    Violation(Violation),
    /// The run's commands reached a limit of the real machine.
    Limit(Unfinished),
    /// An answer or a report means nothing, so the test is wrong. The text says how.
    BadInput(String),
    /// A budget ran out, or a check had nothing to judge. The text says which.
    Undecided(String),
}

/// A check that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The kind of the check.
    pub kind: FindingKind,
    /// The things that it is about.
    pub subjects: Box<Subjects>,
    /// The check's name.
    pub check: String,
    /// Equal for violations that count as one finding.
    pub signature: String,
    /// What is wrong, in one sentence. Only people read it.
    pub message: String,
    /// The evidence, line by line. Only people read it.
    pub evidence: Vec<String>,
}

impl Violation {
    /// A violation of the check with this name, without subjects or evidence.
    pub fn new(check: &str, message: String) -> Self {
        Finding::of_monitor(check, message).into()
    }

    /// Tells it apart from violations of the same check with another shape.
    pub fn with_shape(self, shape: impl Display) -> Self {
        Self { signature: format!("{}/{shape}", self.check), ..self }
    }

    /// Replaces its evidence.
    pub fn with_evidence(self, evidence: Vec<String>) -> Self {
        Self { evidence, ..self }
    }

    /// Adds nodes to its subjects.
    pub fn with_nodes(mut self, nodes: impl IntoIterator<Item = contract::NodeId>) -> Self {
        self.subjects.nodes.extend(nodes);
        self
    }

    /// Adds a machine to its subjects, if that is a node.
    pub fn with_machine(self, machine: Option<contract::Address>) -> Self {
        match machine {
            Some(contract::Address::Node(node)) => self.with_nodes([node]),
            _ => self,
        }
    }

    /// Its mark in a timeline.
    pub fn blame(&self) -> Blame {
        Blame::of_law(&self.check, &self.message).with_nodes(self.subjects.nodes.iter().copied())
    }
}

impl Ending {
    /// The violation, if the run ended with one.
    pub fn violation(&self) -> Option<&Violation> {
        if let Self::Violation(violation) = self { Some(violation) } else { None }
    }
}

impl Finding {
    /// The kind of its check.
    pub fn kind(&self) -> FindingKind {
        FindingKind::of_check(&self.check)
    }

    /// Whether its signature tells it apart from other findings of its check.
    pub fn has_shape(&self) -> bool {
        self.signature != self.check
    }
}

impl From<Finding> for Violation {
    fn from(finding: Finding) -> Self {
        let kind = finding.kind();
        let Finding { check, message, evidence, signature } = finding;
        Self { kind, subjects: Box::default(), check, signature, message, evidence }
    }
}

impl From<Violation> for Finding {
    fn from(Violation { check, message, evidence, signature, .. }: Violation) -> Self {
        Self { check, message, evidence, signature }
    }
}

impl From<Verdict> for Ending {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Ok => Self::Passed,
            Verdict::Violation(finding) => Self::Violation(finding.into()),
            Verdict::Inconclusive { what } => Self::Undecided(what),
        }
    }
}

impl From<Ending> for Verdict {
    fn from(ending: Ending) -> Self {
        match ending {
            Ending::Passed => Self::Ok,
            Ending::Violation(violation) => Self::Violation(violation.into()),
            Ending::Limit(Unfinished { limit, .. }) => {
                Self::Inconclusive { what: format!("not finished: {limit}") }
            }
            Ending::BadInput(what) | Ending::Undecided(what) => Self::Inconclusive { what },
        }
    }
}
