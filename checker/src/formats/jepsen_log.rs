//! The `jepsen-log` format: Jepsen's log and terminal output, with one event per line.
//!
//! ```text
//! 2024-03-05 10:11:12,101{GMT}  INFO  [jepsen worker 3] jepsen.util: 3  :invoke  :cas  [1 2]
//! INFO [2021-02-24 16:56:58,997] jepsen worker 3 - jepsen.print 3  :ok  :cas  [1 2]
//! 3  :invoke  :read  nil
//! INFO  jepsen.util - 3  :invoke  :cas  [1 2]
//! ```
//!
//! The fields are process, type, operation, value and an optional error, separated by tabs or spaces (`op->str` in
//! Jepsen's `print.clj`). The value is EDN, with the same limits of nesting.
//!
//! The first three lines come from `jepsen.log`, the terminal and `history.txt`. They mean the same as in EDN (see
//! `jepsen.rs`). The last (`jepsen.util - `) is the format of 2014. If such a log is of one register of integers, a
//! failed cas is an answer: it did not swap.
//!
//! The model is `cas-register` if the only operations are `:read`, `:write` and `:cas` of plain values. An event's time
//! is its line number, in milliseconds. Jepsen writes the real times to `history.edn`, beside these files.
//!
//! A whole log also holds the test map, other loggers' messages, stack traces and the results. Those lines are counted
//! and skipped. A line that looks like a damaged operation is an error, and so is an operation of a second test.

use serde_json::{Value, json};

use super::clojure::EdnReader;
use super::jepsen::{JepsenEvent, JepsenProcess, RecordingBuilder, kind, process};
use super::{FormatError, Kind, Record, Recording, line_error, require_events};

const EVENTS: &str = ":invoke, :ok, :fail or :info of a :read, :write or :cas";

/// The loggers of operations. Jepsen moved `log-op` from the first to the second.
const OPERATION_LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// The logger of a test's phases, and its messages before and after the operations (Jepsen's `core.clj`).
const PHASE_LOGGER: &str = "jepsen.core";
const STARTS: [&str; 2] = ["Running test", "Relative time begins now"];
const ENDS: [&str; 2] = ["Run complete", "Analyzing"];

/// The model of a log of reads, writes and cas alone.
const MODEL: &str = "cas-register";

/// How far a log has come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// There was no event yet.
    Setup,
    Run,
    Analysis,
    /// Another test has started, in this line.
    NextTest(usize),
}

/// The text that a logger wrote, without the time, level and thread in front.
#[derive(Clone, Copy)]
struct Message<'t> {
    text: &'t str,
    is_of_2014: bool,
}

/// Reads a log.
///
/// # Errors
/// [`FormatError`] names the first line that is not in the format, or says that there is no event.
pub fn read(text: &str) -> Result<Recording, FormatError> {
    let mut events = RecordingBuilder::of_model(MODEL);
    // `history.txt` has no loggers, and every line of it should be an event.
    let has_loggers = text.lines().any(is_logged);
    let is_of_integers = is_integer_register_of_2014(text);
    let mut phase = Phase::Setup;
    for (line, content) in (1..).zip(text.lines()).filter(|(_, content)| !content.trim_ascii().is_empty()) {
        let message = operation_message(content);
        let is_foreign = has_loggers && message.is_none();
        if is_foreign {
            phase = phase.after(line, content);
            // The results may quote operations, in any form.
            if phase == Phase::Analysis || !holds_operation(content) {
                events.skip(line);
                continue;
            }
        }
        let Message { text, is_of_2014 } = message.unwrap_or(Message { text: content, is_of_2014: false });
        let parse = if is_of_2014 && is_of_integers { parse_2014 } else { parse_current };
        let Some(event) = parse(line, text)? else {
            if is_foreign || is_damaged(text, message.is_some()) {
                return Err(line_error(line, "process, type, operation and value, found a part of them"));
            }
            events.skip(line);
            continue;
        };
        // A lost line break would hide the second event in the error message of the first.
        if tabbed_events(text) > usize::from(event.f.is_some()) {
            return Err(line_error(line, "one event in a line, found several"));
        }
        match phase {
            // Each test starts from an empty database, so two tests in a row are no history.
            Phase::NextTest(start) => {
                let what = format!("one test, found another from line {start} on: give each its own file");
                return Err(line_error(line, what));
            }
            Phase::Setup => phase = Phase::Run,
            Phase::Run | Phase::Analysis => {}
        }
        events.add(event)?;
    }
    let mut recording = events.finish()?;
    if !recording.records().iter().all(is_of_register) {
        recording.model = None;
    }
    require_events(recording, text)
}

impl Phase {
    /// The phase after a line that is not an event.
    fn after(self, line: usize, content: &str) -> Self {
        let Some(Message { text, .. }) = message(content, PHASE_LOGGER) else { return self };
        let is_one_of = |messages: [&str; 2]| messages.iter().any(|message| text.starts_with(message));
        match self {
            Self::Run | Self::Analysis if is_one_of(STARTS) => Self::NextTest(line),
            Self::Run if is_one_of(ENDS) => Self::Analysis,
            _ => self,
        }
    }
}

/// Whether a record suggests a register. Other workloads also read and write, but they read collections.
fn is_of_register(Record { f, value, .. }: &Record) -> bool {
    f == "cas" || (matches!(f.as_str(), "read" | "write") && !value.is_array() && !value.is_object())
}

/// Whether a text has an event that a logger wrote. Then it is a log, whatever its first lines look like.
pub(super) fn has_logged_event(text: &str) -> bool {
    OPERATION_LOGGERS.iter().any(|logger| text.contains(logger))
        && text.lines().filter_map(operation_message).any(|message| is_event(message.text))
}

/// Whether a line of a log may matter to the verdict. Two different values could look equal once their bytes are replaced.
pub(super) fn may_hold_client_event(line: &str) -> bool {
    match operation_message(line) {
        Some(message) => !message.text.starts_with(":nemesis") && is_event(message.text),
        None => holds_operation(line),
    }
}

/// Whether one of Jepsen's own loggers wrote a line.
pub(super) fn is_logged(line: &str) -> bool {
    operation_message(line).is_some() || message(line, PHASE_LOGGER).is_some()
}

/// Whether a text begins like an event.
pub(super) fn is_event(text: &str) -> bool {
    !matches!(parse_current(1, text), Ok(None))
}

/// The message of a line, if this logger wrote it. Stack traces name it too, as in `jepsen.util$fn`.
fn message<'t>(line: &'t str, logger: &str) -> Option<Message<'t>> {
    let (before, rest) = line.split_once(logger)?;
    if !before.is_empty() && !before.ends_with([' ', '\t']) {
        return None;
    }
    let of_2014 = rest.strip_prefix(" - ");
    let text = of_2014.or_else(|| rest.strip_prefix([':', ' ', '\t']))?;
    Some(Message { text: text.trim_start(), is_of_2014: of_2014.is_some() })
}

fn operation_message(line: &str) -> Option<Message<'_>> {
    let message = OPERATION_LOGGERS.iter().find_map(|logger| message(line, logger))?;
    // The Mallory fuzzer's Jepsen puts the time in front, as in `[ 1350999542 ] 2 :invoke :read nil`.
    let timed = message.text.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    let text = timed.filter(|(time, _)| is_number(time.trim())).map_or(message.text, |(_, text)| text);
    Some(Message { text, ..message })
}

/// Whether the invocations in the format of 2014 all fit one register of integers.
fn is_integer_register_of_2014(text: &str) -> bool {
    let mut messages = text.lines().filter_map(operation_message).take_while(|message| message.is_of_2014);
    messages.all(|message| {
        let mut words = message.text.split_ascii_whitespace().skip(1);
        match [words.next(), words.next(), words.next()] {
            [Some(":invoke"), Some(":read" | ":write"), Some(value)] => {
                value == "nil" || value.parse::<i64>().is_ok()
            }
            // A key in front nests the pair: `[key [old new]]`.
            [Some(":invoke"), Some(":cas"), _] => words.next().is_none_or(|new| !new.starts_with('[')),
            [Some(":invoke"), Some(_), Some(_)] => false,
            _ => true,
        }
    })
}

/// Parses an event. `None` if the text does not have all its fields.
fn parse_current(line: usize, operation: &str) -> Result<Option<JepsenEvent>, FormatError> {
    let mut fields = EdnReader::new(operation, line);
    let Some(mut event) = event_without_value(&mut fields) else { return Ok(None) };
    if event.f.is_some() {
        if fields.peek().is_none() {
            return Ok(None);
        }
        // Read only the value, and ignore any error message after it on the line.
        let value = fields.value();
        event.value = value.map_err(|error| line_error(line, format!("a value, with {}", error.expected)))?;
    }
    Ok(Some(event))
}

/// Parses the process, the type, and the operation of a client.
fn event_without_value(fields: &mut EdnReader<'_>) -> Option<JepsenEvent> {
    let line = fields.line();
    // Most log lines are not events. Reject those by their first character, before parsing.
    if !matches!(fields.peek()?, b'0'..=b'9' | b':' | b'-') {
        return None;
    }
    let process = process(&fields.value().ok()?);
    let kind = if fields.peek()? == b':' { kind(&fields.name().ok()??)? } else { return None };
    let mut event = JepsenEvent { line, process, kind: Some(kind), ..JepsenEvent::default() };
    if let Some(JepsenProcess::Client(_)) = process {
        event.f = Some(fields.name().ok()??.into_owned());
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

/// Whether an unparsed text, in a place where events are written, looks like one. It starts with a process, or has a
/// keyword after a tab, or has a type followed by a name.
fn is_damaged(text: &str, is_logged: bool) -> bool {
    let words: Vec<&str> = text.split_ascii_whitespace().collect();
    let has_process = match words[..] {
        [process] => is_number(process) && is_logged,
        [process, next, ..] => is_number(process) && next.starts_with(':'),
        [] => false,
    };
    // In a printed map, the field `:f` follows the type.
    let is_named_type = |pair: &[&str]| is_type(pair[0]) && pair[1].starts_with(':') && pair[1] != ":f";
    has_process || text.trim_start().contains("\t:") || words.windows(2).any(is_named_type)
}

/// Whether a line of another logger, or of none, holds an event. Such lines are full of printed maps with `:type :ok`,
/// so only the layout of an event counts.
fn holds_operation(line: &str) -> bool {
    let words: Vec<&str> = line.split_ascii_whitespace().collect();
    let is_event = |words: &[&str]| is_number(words[0]) && is_type(words[1]) && words[2].starts_with(':');
    tabbed_events(line) > 0
        || words.windows(3).any(is_event)
        || line.split_once("\t:").is_some_and(|(process, _)| is_number(process))
}

/// How many times a number, a type and a keyword follow each other with tabs between them, as in a client's event.
fn tabbed_events(text: &str) -> usize {
    let fields: Vec<&str> = text.split('\t').collect();
    let is_event = |fields: &&[&str]| {
        fields[0].ends_with(|c: char| c.is_ascii_digit()) && is_type(fields[1]) && fields[2].starts_with(':')
    };
    fields.windows(3).filter(is_event).count()
}

fn is_type(word: &str) -> bool {
    word.starts_with(':') && kind(word).is_some()
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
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
