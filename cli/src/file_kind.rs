//! Recognises a file that was given to the wrong command.

use std::path::Path;

use testbed::bundle::Bundle;
use testbed::checker::formats::text;
use testbed::scenario::is_compose;

use crate::scenarios;
use crate::text::{myself, quoted};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileKind {
    Scenario,
    Replay,
    History,
}

impl FileKind {
    /// Guesses from the content. The file need not be valid.
    pub(crate) fn of(text: &str) -> Option<Self> {
        let is_key = |line: &str, key: &str| {
            line.strip_prefix(key).is_some_and(|rest| rest.trim_start().starts_with('='))
        };
        let start = text.trim_start();
        if !start.starts_with('{') && !start.starts_with("[{") {
            return text.lines().any(|line| is_key(line, "name")).then_some(Self::Scenario);
        }
        if text.contains("\"format\":") && text.contains("\"seedbed\":") {
            return Some(Self::Replay);
        }
        (text.contains("\"invoke\"") || text.contains(":invoke")).then_some(Self::History)
    }

    /// The kind of a file or a built-in scenario.
    pub(crate) fn of_file(path: &Path) -> Option<Self> {
        match path.is_file() {
            true if Bundle::is_one(path) => Some(Self::Replay),
            true if is_compose(path) => Some(Self::Scenario),
            true => Self::of(&text::read(path).ok()?),
            false => scenarios::is_built_in(path).then_some(Self::Scenario),
        }
    }

    /// What the file is, for a command that wanted something else.
    pub(crate) fn instead_of(self, wanted: Self) -> String {
        let verb = if self == Self::History { "looks like" } else { "is" };
        format!("this {verb} {}, not {}", self.name(), wanted.name())
    }

    fn name(self) -> &'static str {
        match self {
            Self::Scenario => "a scenario",
            Self::Replay => "a replay",
            Self::History => "a history",
        }
    }

    /// The command that takes such a file.
    pub(crate) fn remedy(self, path: &Path) -> String {
        let (verb, command) = match self {
            Self::Scenario => ("run", "run"),
            Self::Replay => ("repeat", "replay"),
            Self::History => ("judge", "check"),
        };
        format!("{verb} it with `{} {command} {}`", myself(), quoted(&path.to_string_lossy()))
    }
}
