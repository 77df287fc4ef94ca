//! What a script drives, and the arguments that all subjects share.

use std::collections::BTreeMap;
use std::error::Error;
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::figure::Figure;
use timeline::Stage;

use crate::syntax::Argument;

/// The result of a command. Its error is shown to the script's author.
pub(crate) type CommandResult<T = ()> = Result<T, Box<dyn Error>>;

/// The longest `wait`, in milliseconds.
const WAIT_MS_MAX: u16 = 60_000;

/// Replicas, a store, a sharded store, a database or a MapReduce job.
pub(crate) trait Subject {
    /// Where it records its events.
    fn stage(&self) -> &Stage;
    /// Executes a command, and returns its output for a golden script.
    fn execute(&mut self, name: &str, arguments: &[Argument]) -> CommandResult<String>;
    /// Its present state.
    fn figure(&mut self) -> Figure;
    /// Whether a story can tell its events without the author's steps.
    fn has_narrator(&self) -> bool {
        false
    }
    /// A shorter form of the latest operation's answer: a value without its quotes, or the code of an error.
    fn bare_answer(&self) -> Option<String> {
        None
    }
    /// Records a violation that shows only in the whole run.
    fn judge(&self) {}
}

/// The arguments as words. The parser splits `x=1` into a key and a value, so this joins them again.
pub(crate) fn words(arguments: &[Argument]) -> Vec<String> {
    let word = |Argument { key, value }: &Argument| match key {
        Some(key) => format!("{key}={value}"),
        None => value.clone(),
    };
    arguments.iter().map(word).collect()
}

pub(crate) fn number(text: &str, what: &str, within: RangeInclusive<u16>) -> CommandResult<u16> {
    let number = text.parse().ok().filter(|number| within.contains(number));
    let (least, most) = within.into_inner();
    Ok(number.ok_or_else(|| format!("`{text}` is no {what}: write a number from {least} to {most}"))?)
}

/// The argument of `wait`.
pub(crate) fn wait_time(text: &str) -> CommandResult<Duration> {
    Ok(Duration::from_millis(number(text, "time in milliseconds", 0..=WAIT_MS_MAX)?.into()))
}

/// The error for a command that fits none of a subject's forms.
pub(crate) fn unknown<T>(forms: &str) -> CommandResult<T> {
    Err(format!("the commands here are {forms}").into())
}

/// The options of the command that starts a subject.
pub(crate) struct Options<'a>(pub(crate) BTreeMap<&'a str, &'a str>);

impl<'a> Options<'a> {
    pub(crate) fn take(&mut self, name: &str) -> Option<&'a str> {
        self.0.remove(name)
    }

    /// Refuses an option that was not taken.
    pub(crate) fn finish(self) -> CommandResult {
        self.0.keys().next().map_or(Ok(()), |name| Err(format!("there is no option `{name}`").into()))
    }
}
