//! The pieces of a violation's evidence.

use contract::{NodeId, Time};
use serde::{Deserialize, Serialize};
use timeline::{NodeNames, Sentence, sentence};

use super::LostWrite;

/// A piece of evidence. Each type that a variant holds converts into it, and so do plain words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Fact {
    /// One line that no other variant covers.
    Line(Sentence),
    /// A node lost data when it went down.
    LostWrite(LostWrite),
    /// A node's program ended.
    Exit(ProgramExit),
    /// A program printed these lines.
    Output(OutputExcerpt),
    /// A fault had this effect.
    Fault(FaultEffect),
    /// These operations show that a history is wrong.
    Window(OperationWindow),
    /// Code under test panicked.
    Assertion(FailedAssertion),
    /// A thread waits on a connection whose other end has lost power. The effect's node is that end.
    DeadConnection(FaultEffect),
    /// The name of the rules by which the disks lose writes.
    DiskModel(String),
}

/// The identity of a panic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailedAssertion {
    /// The file and the line.
    pub place: String,
    /// The first line of its message, with `#` for each number.
    pub words: String,
}

/// The operations around a failing one, a line each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OperationWindow {
    /// The checker's own lines.
    pub exact: Vec<String>,
    /// The lines for people.
    pub operations: Vec<Sentence>,
}

/// The end of a node's program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProgramExit {
    /// The node.
    pub node: NodeId,
    /// The exit status. `None` if a signal ended the program.
    pub status: Option<u8>,
    /// Whether the scenario could allow the exit with `exits = true`.
    pub is_service: bool,
    /// Whether the program has printed a fatal error.
    #[serde(default)]
    pub has_error: bool,
}

/// Lines that a program has printed. They are quoted as they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OutputExcerpt {
    /// A machine, or words such as `the command`.
    pub source: Sentence,
    /// The lines before the last ones that look like errors.
    pub earlier_errors: Vec<String>,
    /// The last lines, or those before the stack.
    pub last: Vec<String>,
    /// The program's fatal error with its stack, if it has printed one.
    #[serde(default)]
    pub stack: Vec<String>,
}

/// What a fault did on a node, such as the stall of a thread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FaultEffect {
    /// The node.
    pub node: NodeId,
    /// When the effect began.
    pub at: Time,
    /// What happened.
    pub statement: Sentence,
    /// Further lines, which are shown indented.
    pub details: Vec<Sentence>,
}

impl Fact {
    /// Whether it leads from a fault to its violation: lost data that the failure involves, or a dead connection.
    pub fn is_trace_of_fault(&self) -> bool {
        matches!(self, Self::LostWrite(_) | Self::DiskModel(_) | Self::DeadConnection(_))
    }

    /// The lines that show it.
    pub fn lines(&self) -> Vec<Sentence> {
        match self {
            Self::Line(line) => vec![line.clone()],
            Self::LostWrite(lost) => headed(lost.heading(), lost.steps()),
            Self::DiskModel(name) => vec![format!("disk model: {name}").into()],
            Self::Exit(exit) => exit.advice(),
            Self::Output(excerpt) => excerpt.lines(),
            Self::Fault(effect) | Self::DeadConnection(effect) => {
                headed(effect.statement.clone(), effect.details.clone())
            }
            Self::Window(window) => window.operations.clone(),
            // The statement has its place and its whole message.
            Self::Assertion(_) => Vec::new(),
        }
    }

    pub(super) fn exact_lines(&self, names: &NodeNames) -> Vec<String> {
        match self {
            Self::Window(window) => window.exact.clone(),
            _ => self.lines().iter().map(|line| line.exact(names)).collect(),
        }
    }
}

fn headed(heading: Sentence, details: impl IntoIterator<Item = Sentence>) -> Vec<Sentence> {
    let indented = details.into_iter().map(|detail| sentence!("  {detail}", detail));
    [heading].into_iter().chain(indented).collect()
}

impl ProgramExit {
    /// Creates the fact from its fields.
    pub fn new(node: NodeId, status: Option<u8>, is_service: bool) -> Self {
        Self { node, status, is_service, has_error: false }
    }

    /// The violation's statement names the exit already. A status of 0 is more often a mistake of the scenario.
    fn advice(&self) -> Vec<Sentence> {
        if self.status != Some(0) || self.has_error {
            return Vec::new();
        }
        let mut advice = vec!["A node's command must stay in the foreground.".into()];
        if self.is_service {
            advice.push("If it is meant to exit, give its service `exits = true`.".into());
        }
        advice
    }
}

impl OutputExcerpt {
    /// Creates the fact from its fields.
    pub fn new(source: impl Into<Sentence>, earlier_errors: Vec<String>, last: Vec<String>) -> Self {
        Self { source: source.into(), earlier_errors, last, stack: Vec::new() }
    }

    fn lines(&self) -> Vec<Sentence> {
        let Self { source, earlier_errors, last, stack } = self;
        if !stack.is_empty() {
            let heading = sentence!("the error of {source}, with its stack:", source);
            let mut lines = headed(heading, stack.iter().map(Sentence::quote));
            if !last.is_empty() {
                lines.extend(headed("its output before that:".into(), last.iter().map(Sentence::quote)));
            }
            return lines;
        }
        if last.is_empty() {
            return vec![sentence!("{source} printed nothing", source)];
        }
        let mut lines = Vec::new();
        if !earlier_errors.is_empty() {
            let heading = sentence!("earlier output of {source} that may be errors:", source);
            lines = headed(heading, earlier_errors.iter().map(Sentence::quote));
        }
        let heading = sentence!("the last output of {source}:", source);
        lines.extend(headed(heading, last.iter().map(Sentence::quote)));
        lines
    }
}

impl FaultEffect {
    /// Creates the fact from its fields.
    pub fn new(node: NodeId, at: Time, statement: Sentence, details: Vec<Sentence>) -> Self {
        Self { node, at, statement, details }
    }
}

macro_rules! facts_from {
    ($($source:ty => $variant:ident),*) => {$(
        impl From<$source> for Fact {
            fn from(source: $source) -> Self {
                Self::$variant(source.into())
            }
        }
    )*};
}

facts_from! {
    &str => Line, String => Line, Sentence => Line,
    LostWrite => LostWrite, ProgramExit => Exit, OutputExcerpt => Output, FaultEffect => Fault,
    OperationWindow => Window, FailedAssertion => Assertion
}
