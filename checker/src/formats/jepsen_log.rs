//! The `jepsen-log` format: Jepsen's log and terminal output, with one event per line.
//!
//! ```text
//! 2024-03-05 10:11:12,101{GMT}  INFO  [jepsen worker 3] jepsen.util: 3  :invoke  :cas  [1 2]
//! INFO [2021-02-24 16:56:58,997] jepsen worker 3 - jepsen.util 3  :ok  :cas  [1 2]
//! 3  :invoke  :read  nil
//! INFO  jepsen.util - 3  :invoke  :cas  [1 2]
//! ```
//!
//! The fields are process, type, operation, value and an optional error, separated by tabs or spaces.
//!
//! The first three lines come from `jepsen.log`, the terminal and `history.txt`. They mean the same as in EDN (see
//! `jepsen.rs`). The last (`jepsen.util - `) is the format of 2014, for an initially empty register of integers. In
//! that format a failed cas is an answer: it did not swap.
//!
//! The model is `cas-register` if the only operations are `:read`, `:write` and `:cas`. An event's time is its line
//! number, in milliseconds. Jepsen writes the real times to `history.edn`, beside these files.
//!
//! Other lines are counted and skipped, but one that looks like a damaged operation is an error.

use serde_json::{Value, json};

use super::clojure::EdnReader;
use super::jepsen::{JepsenEvent, JepsenProcess, RecordingBuilder, kind, process};
use super::{FormatError, Kind, Recording, line_error, require_events};

const EVENTS: &str = ":invoke, :ok, :fail or :info of a :read, :write or :cas";

/// The name of the logger that logs operations.
const LOGGER: &str = "jepsen.util";

/// The model of a log of reads, writes and cas alone.
const MODEL: &str = "cas-register";

/// Reads a log.
///
/// # Errors
/// [`FormatError`] names the first line that is not in the format, or says that there is no event.
pub fn read(text: &str) -> Result<Recording, FormatError> {
    let mut events = RecordingBuilder::of_model(MODEL);
    for (line, content) in (1..).zip(text.lines()) {
        let logged = content.split_once(LOGGER).map(|(_, rest)| rest);
        let event = match logged.and_then(|rest| rest.strip_prefix(" - ")) {
            Some(operation) => parse_2014(line, operation)?,
            None => {
                let operation = logged.map_or(content, |rest| rest.strip_prefix(':').unwrap_or(rest));
                parse_current(line, operation)
            }
        };
        match event {
            Some(event) => events.add(event)?,
            None if is_damaged(content, logged) => {
                return Err(line_error(line, "process, type, operation and value, found a part of them"));
            }
            None if content.trim_ascii().is_empty() => {}
            None => events.skip(line),
        }
    }
    let mut recording = events.finish()?;
    let is_register = |f: &str| matches!(f, "read" | "write" | "cas");
    if !recording.records().iter().all(|record| is_register(&record.f)) {
        recording.model = None;
    }
    require_events(recording, text)
}

/// Whether a text begins like the events of a log.
pub(super) fn is_event(line: &str) -> bool {
    line.contains(LOGGER) || parse_current(1, line).is_some()
}

fn parse_current(line: usize, operation: &str) -> Option<JepsenEvent> {
    let mut fields = EdnReader::new(operation, line);
    // Most log lines are not events. Reject those by their first character, before parsing.
    if !fields.peek()?.is_ascii_digit() && !operation.trim_start().starts_with([':', '-']) {
        return None;
    }
    let process = process(&fields.value().ok()?);
    let kind = if fields.peek()? == b':' { kind(&fields.name().ok()??)? } else { return None };
    let mut event = JepsenEvent { line, process, kind: Some(kind), ..JepsenEvent::default() };
    if let Some(JepsenProcess::Client(_)) = process {
        event.f = Some(fields.name().ok()??.into_owned());
        // Read only the value, and ignore any error message after it on the line.
        event.value = fields.value().ok()?;
    }
    Some(event)
}

fn parse_2014(line: usize, operation: &str) -> Result<Option<JepsenEvent>, FormatError> {
    let (process, rest) = field(operation);
    let (name, rest) = field(rest);
    let (f, value) = field(rest);
    // Drop the error message that may follow the value after a tab.
    let value = value.split('\t').next().unwrap_or_default().trim_end();
    let process = match process.parse() {
        Ok(process) => JepsenProcess::Client(process),
        Err(_) if process.starts_with(':') && kind(name).is_some() => JepsenProcess::Nemesis,
        Err(_) => return Ok(None),
    };
    let mut event = JepsenEvent { line, process: Some(process), ..JepsenEvent::default() };
    if process == JepsenProcess::Nemesis {
        return Ok(Some(event));
    }
    if value.is_empty() {
        return Ok(None);
    }
    let (kind, value) = match (name, f) {
        (":invoke", ":read") => (Kind::Invoke, Value::Null),
        (":invoke", ":write") => (Kind::Invoke, number(line, value)?),
        (":invoke", ":cas") => (Kind::Invoke, pair(line, value)?),
        (":ok", ":read") if value == "nil" => (Kind::Ok, Value::Null),
        (":ok", ":read") => (Kind::Ok, number(line, value)?),
        (":ok", ":write") => (Kind::Ok, Value::Null),
        (":ok" | ":fail", ":cas") => (Kind::Ok, json!(name == ":ok")),
        (":fail", ":read" | ":write") => (Kind::Fail, Value::Null),
        (":info", ":read" | ":write" | ":cas") => (Kind::Info, Value::Null),
        _ => return Err(line_error(line, format!("{EVENTS}, found {name} of a {f}"))),
    };
    (event.kind, event.f, event.value) = (Some(kind), Some(f[1..].to_owned()), value);
    Ok(Some(event))
}

/// Splits off the first field.
fn field(text: &str) -> (&str, &str) {
    let (first, rest) = text.split_once([' ', '\t']).unwrap_or((text, ""));
    (first, rest.trim())
}

/// Whether an unparsed line looks like an operation: it starts with a process, or has a type followed by a name.
fn is_damaged(line: &str, logged: Option<&str>) -> bool {
    let mut words = logged.unwrap_or(line).trim_start_matches([' ', '-', ':']).split_ascii_whitespace();
    let is_process = words.next().is_some_and(|word| word.bytes().all(|byte| byte.is_ascii_digit()));
    if is_process && words.next().map_or(logged.is_some(), |word| word.starts_with(':')) {
        return true;
    }
    let is_type = |word: &str| word.starts_with(':') && kind(word).is_some();
    let words: Vec<&str> = line.split_ascii_whitespace().collect();
    words.windows(2).any(|pair| is_type(pair[0]) && pair[1].starts_with(':'))
}

fn number(line: usize, text: &str) -> Result<Value, FormatError> {
    let number: Option<i64> = text.parse().ok();
    number.map(Value::from).ok_or_else(|| line_error(line, format!("a whole number, found {text}")))
}

fn pair(line: usize, text: &str) -> Result<Value, FormatError> {
    let pair = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')?.split_once(' '));
    let pair =
        pair.and_then(|(old, new)| Some((old.parse::<i64>().ok()?, new.trim_start().parse::<i64>().ok()?)));
    let (old, new) =
        pair.ok_or_else(|| line_error(line, format!("[old new], two whole numbers, found {text}")))?;
    Ok(json!([old, new]))
}
