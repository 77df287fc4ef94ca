//! Jepsen's `history.edn`: a map for each event, one after the other or in a vector.
//!
//! ```text
//! {:index 0, :type :invoke, :process 3, :f :write, :value 7, :time 1200345}
//! #jepsen.history.Op{:index 1, :type :ok, :process 3, :f :write, :value 7, :time 2100000}
//! ```
//!
//! The tag is optional. The format holds neither the model nor the initial state, so the caller must name the model.
//!
//! | Field | Meaning |
//! |---|---|
//! | `:process` | an integer for a client; events of other processes (`:nemesis`) are skipped |
//! | `:type` | `:invoke`, `:ok`, `:fail` or `:info` |
//! | `:f` | the operation; optional in returns and transactions. For `kv`, `:read` is `get` and `:write` is `put` |
//! | `:value` | the argument or the answer |
//! | `:key` | the key, unless it is part of the value |
//! | `:time` | nanoseconds; ignored if it runs backwards, because the order of events decides |
//! | `:swapped` | `false` on a failed `:cas` makes it an answer: it found another value |
//! | `:seedbed/client` | the client, if it used several processes; overrides `:process` |
//!
//! Other fields, such as `:index` and `:error`, are ignored. `jepsen.rs` documents the meaning of events, `clojure.rs`
//! the syntax of values, and `edn_writer.rs` the output.

use serde_json::Value;

use super::clojure::{EdnReader, SyntaxError};
use super::jepsen::{JepsenEvent, RecordingBuilder, kind, process};
use super::{FormatError, Recording, line_error, require_events};

pub use super::edn_writer::write;

/// The field that names the client, if it used several processes.
pub(super) const CLIENT: &str = "seedbed/client";

/// Reads a history.
///
/// # Errors
/// [`FormatError`] names the first line that is not in the format, or says that there is no event.
pub fn read(text: &str) -> Result<Recording, FormatError> {
    let mut events = RecordingBuilder::default();
    let mut reader = EdnReader::new(text, 1);
    let mut end = None;
    loop {
        reader.skip_prefixes().map_err(unlike)?;
        let line = reader.line();
        match (reader.peek(), end) {
            (None, None) => break,
            (None, Some(end)) => {
                return Err(line_error(line, format!("a {} at the end of the list", char::from(end))));
            }
            (Some(byte @ (b'[' | b'(')), None) => {
                reader.eat(byte);
                end = Some(if byte == b'[' { b']' } else { b')' });
            }
            // The list of events is closed, but keep reading: the file may hold several lists in a row.
            (Some(byte), Some(before)) if byte == before => {
                reader.eat(byte);
                end = None;
            }
            _ => {
                let begin = reader.rest();
                match event(&mut reader) {
                    Ok(event) => events.add(event)?,
                    // A nemesis (fault injection) event may hold printed Java objects that are not valid EDN. The
                    // checker does not need the event, so skip its line.
                    Err(_) if is_of_nemesis(begin) => {
                        reader = EdnReader::new(begin, line);
                        reader.skip_line();
                        events.skip_nemesis(line);
                    }
                    Err(error) => return Err(error),
                }
            }
        }
    }
    require_events(events.finish()?, text)
}

/// The event that begins here.
fn event(reader: &mut EdnReader<'_>) -> Result<JepsenEvent, FormatError> {
    let line = reader.line();
    // The parser notices a truncated event only on a later line. Report the error at the line where the event starts.
    let inside = |SyntaxError { line: noticed, expected }: SyntaxError| {
        let location = if noticed == line { String::new() } else { format!(" (line {noticed})") };
        line_error(line, format!("a map for an event, with {expected}{location}"))
    };
    if !reader.eat(b'{') {
        let found = reader.value().map_err(unlike)?;
        return Err(line_error(line, format!("a map for an event, found {}", crate::explain::short(&found))));
    }
    let mut event = JepsenEvent { line, ..JepsenEvent::default() };
    let mut client = None;
    while let Some(key) = reader.key().map_err(inside)? {
        match &*key {
            "process" => event.process = process(&reader.value().map_err(inside)?),
            "type" => {
                let name = reader.name().map_err(inside)?.unwrap_or_default();
                let what = || line_error(line, format!(":invoke, :ok, :fail or :info, found :{name}"));
                event.kind = Some(kind(&name).ok_or_else(what)?);
            }
            "f" => event.f = reader.name().map_err(inside)?.map(String::from),
            "key" => event.key = reader.value().map_err(inside)?,
            "value" => event.value = reader.value().map_err(inside)?,
            "time" => event.time = reader.value().map_err(inside)?.as_u64(),
            CLIENT => client = process(&reader.value().map_err(inside)?),
            "swapped" => event.is_refused = reader.value().map_err(inside)? == Value::Bool(false),
            _ => reader.skip().map_err(inside)?,
        }
    }
    event.process = client.or(event.process);
    Ok(event)
}

/// Whether the line that starts here holds exactly one event, and it is a nemesis event.
fn is_of_nemesis(text: &str) -> bool {
    let mut processes = text.lines().next().unwrap_or_default().split(":process").skip(1);
    processes.next().is_some_and(|process| process.trim_start().starts_with(':'))
        && processes.next().is_none()
}

fn unlike(broken: SyntaxError) -> FormatError {
    line_error(broken.line, broken.expected)
}
