//! How a run ends. The released [`Verdict`] and [`Finding`] derive from these types.

use std::fmt::Display;

use serde::{Deserialize, Serialize};
use timeline::{Blame, FindingKind, NodeNames, Sentence};

use super::limit::Unfinished;
use super::{Account, Explanation, Fact, FailedAssertion, Finding, Subjects, Verdict};
use crate::spec::RunSpec;

/// The most failed assertions that one seed goes beyond. Each costs a further run.
const PASSED_OVER_MAX: usize = 16;

/// The outcome of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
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
///
/// Begin one with [`stating`](Self::stating), and [`add`](Self::add) its facts. The fields `message` and `evidence`
/// follow from those. A text that is put into either field directly is plain words, which people see as they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Violation {
    /// The kind of the check.
    pub kind: FindingKind,
    /// The things that it is about.
    pub subjects: Box<Subjects>,
    /// The check's name.
    pub check: String,
    /// Equal for violations that count as one finding. See also [`short_signature`](Self::short_signature).
    pub signature: String,
    /// What is wrong, in one exact sentence.
    pub message: String,
    /// The exact evidence, line by line.
    pub evidence: Vec<String>,
    account: Box<Account>,
}

impl Violation {
    /// The name of the check that a program's own assertion fails.
    pub const PROPERTY: &'static str = "property";

    /// A violation of the check with this name, without subjects or facts.
    pub fn stating(check: &str, statement: impl Into<Sentence>) -> Self {
        let mut violation = Self::new(check, String::new());
        violation.restate(statement.into());
        violation
    }

    /// Its statement and its facts.
    pub fn account(&self) -> Account {
        let mut account = Account::clone(&self.account);
        let Explanation { message, evidence } = account.exact();
        if message != self.message {
            account.statement = self.message.as_str().into();
        }
        let added = self.evidence.strip_prefix(&evidence[..]).unwrap_or_else(|| {
            account.facts.clear();
            &self.evidence
        });
        account.facts.extend(added.iter().map(|line| line.as_str().into()));
        account
    }

    /// The panic that it reports, if any.
    pub fn assertion(&self) -> Option<&FailedAssertion> {
        self.account
            .facts
            .iter()
            .find_map(|fact| if let Fact::Assertion(it) = fact { Some(it) } else { None })
    }

    fn edit(&mut self, change: impl FnOnce(&mut Account)) {
        *self.account = self.account();
        change(&mut self.account);
        Explanation { message: self.message, evidence: self.evidence } = self.account.exact();
    }

    /// Replaces the sentence that says what is wrong.
    pub fn restate(&mut self, statement: Sentence) {
        self.edit(|account| account.statement = statement);
    }

    /// Adds a fact to the evidence. A lost write also becomes a subject.
    pub fn add(&mut self, fact: impl Into<Fact>) {
        self.add_all([fact]);
    }

    /// [Adds](Self::add) several facts.
    pub fn add_all(&mut self, facts: impl IntoIterator<Item = impl Into<Fact>>) {
        let facts = Vec::from_iter(facts.into_iter().map(Into::into));
        for fact in &facts {
            if let Fact::LostWrite(lost) = fact {
                self.subjects.losses.push(lost.data_loss());
            }
        }
        self.edit(|account| account.facts.extend(facts));
    }

    /// Like [`add_all`](Self::add_all), by value.
    #[must_use]
    pub fn with_facts(mut self, facts: impl IntoIterator<Item = impl Into<Fact>>) -> Self {
        self.add_all(facts);
        self
    }

    /// Calls the nodes by these names in all its sentences, including later ones.
    pub fn name_nodes(&mut self, names: &NodeNames) {
        self.edit(|account| account.names = names.clone());
    }

    /// A violation of the check with this name, without subjects or evidence.
    pub fn new(check: &str, message: String) -> Self {
        Finding::of_monitor(check, message).into()
    }

    /// Tells it apart from violations of the same check with another shape.
    pub fn with_shape(self, shape: impl Display) -> Self {
        Self { signature: format!("{}/{shape}", self.check), ..self }
    }

    /// Gives it a finer shape. Its present signature stays its [short](Self::short_signature) one.
    pub fn with_finer_shape(mut self, shape: impl Display) -> Self {
        self.account.short_signature = Some(self.short_signature().to_owned());
        self.with_shape(shape)
    }

    /// The signature as 0.4.0 defines it, which names neither a test nor a fatal error. [`Finding`] and JSON have this one.
    pub fn short_signature(&self) -> &str {
        self.account.short_signature.as_deref().unwrap_or(&self.signature)
    }

    /// Its [traces of faults](Fact::is_trace_of_fault).
    pub fn traces_of_faults(&self) -> impl Iterator<Item = &Fact> {
        self.account.facts.iter().filter(|fact| fact.is_trace_of_fault())
    }

    /// Adds lines of plain words to its evidence.
    pub fn with_evidence(self, evidence: Vec<String>) -> Self {
        self.with_facts(evidence)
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

    /// The run that has the events of `spec` up to this violation, and then goes on. `None` unless this is a failed
    /// assertion of a Linux program.
    ///
    /// Each run still ends at its one violation. So a later failure has an ordinary replay, which shrinks.
    pub fn spec_beyond(&self, spec: &RunSpec) -> Option<RunSpec> {
        if self.check != Self::PROPERTY || spec.passed_over.len() >= PASSED_OVER_MAX {
            return None;
        }
        let mut beyond = spec.clone();
        beyond.passed_over.insert(self.signature.clone()).then_some(beyond)
    }

    /// Its mark in a timeline.
    pub fn blame(&self) -> Blame {
        let blame = Blame::of_law(&self.check, "").stating(self.account().statement);
        blame.with_nodes(self.subjects.nodes.iter().copied())
    }
}

impl Ending {
    /// The violation, if the run ended with one.
    pub fn violation(&self) -> Option<&Violation> {
        if let Self::Violation(violation) = self { Some(violation) } else { None }
    }

    /// The ending for people, such as `Not linearizable`.
    pub fn headline(&self) -> String {
        Verdict::from(self.clone()).headline()
    }
}

impl Verdict {
    /// The verdict for people, such as `Not linearizable`.
    pub fn headline(&self) -> String {
        match self {
            Self::Violation(finding) => timeline::failure_headline(&finding.check),
            Self::Ok | Self::Inconclusive { .. } => self.to_string(),
        }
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
        Self { kind, subjects: Box::default(), check, signature, message, evidence, account: Box::default() }
    }
}

impl From<Violation> for Finding {
    fn from(violation: Violation) -> Self {
        let signature = violation.short_signature().to_owned();
        let Violation { check, message, evidence, .. } = violation;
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
