//! Seedbed's own format: a header line, then one JSON event per line.
//!
//! ```text
//! {"history":1,"model":"kv","initial":null}
//! {"id":0,"client":3,"type":"invoke","f":"put","key":"k1","value":"a","time":1200345}
//! {"id":0,"client":3,"type":"ok","f":"put","key":"k1","value":null,"time":2100000}
//! ```
//!
//! `type` is `invoke`, `ok`, `fail` (certainly no effect) or `info` (unknown outcome). `time` is in nanoseconds. `id`,
//! `key`, `time`, the `f` of a return and the header line are optional. Other fields are ignored. The model defines
//! `f`, `key`, `value` and `initial`.
//!
//! Events with `process` instead of `client` are Jepsen events in JSON (see `jepsen.rs`). Events of either kind may
//! form one array and may span several lines. Names may keep the colon of a keyword.

use std::fmt;

use contract::Time;
use serde::de::{Error, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::documents::JsonObjects;
use super::jepsen::{JepsenEvent, JepsenProcess, RecordingBuilder, kind, process};
use super::recording::time_of_line;
use super::transactions::name_transactions;
use super::{FormatError, Kind, Record, Recorder, Recording, line_error, require_events};
use crate::collections::sorted_map::SortedMap;
use crate::explain::short;

/// The version of the format.
const VERSION: u32 = 1;

/// The first line of a history file: the format version, the model and the initial state.
#[derive(Serialize, Deserialize)]
struct Header {
    history: u32,
    model: Option<String>,
    #[serde(default)]
    initial: Value,
}

/// An event as it is written.
#[derive(Serialize)]
struct OutputEvent<'r> {
    id: u64,
    client: u64,
    #[serde(rename = "type")]
    kind: &'static str,
    f: &'r str,
    #[serde(skip_serializing_if = "Value::is_null")]
    key: &'r Value,
    value: &'r Value,
    time: u64,
}

/// An event as Seedbed writes it. This is the fast path, and covers most files.
#[derive(Deserialize)]
struct NativeEvent {
    id: Option<u64>,
    client: u64,
    #[serde(rename = "type")]
    kind: NativeEventType,
    f: Option<String>,
    #[serde(default)]
    key: Value,
    #[serde(default)]
    value: Value,
    time: Option<u64>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum NativeEventType {
    Invoke,
    Ok,
    Fail,
    Info,
}

/// An event as any tool writes it. Missing fields are null.
#[derive(Default)]
struct LenientEvent {
    id: Value,
    client: Value,
    process: Value,
    kind: Option<Kind>,
    f: Option<String>,
    key: Value,
    value: Value,
    time: Value,
}

impl<'de> Deserialize<'de> for LenientEvent {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct EventVisitor;
        impl<'de> Visitor<'de> for EventVisitor {
            type Value = LenientEvent;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<LenientEvent, A::Error> {
                let mut read = LenientEvent::default();
                while let Some(FieldName(field)) = map.next_key()? {
                    match field {
                        EventField::Id => read.id = map.next_value()?,
                        EventField::Client => read.client = map.next_value()?,
                        EventField::Process => read.process = map.next_value()?,
                        EventField::Type => read.kind = Some(map.next_value::<ParsedEventType>()?.0),
                        EventField::F => read.f = map.next_value()?,
                        EventField::Key => read.key = map.next_value()?,
                        EventField::Value => read.value = map.next_value()?,
                        EventField::Time => read.time = map.next_value()?,
                        EventField::Other => drop(map.next_value::<IgnoredAny>()?),
                    }
                }
                Ok(read)
            }
        }
        deserializer.deserialize_map(EventVisitor)
    }
}

enum EventField {
    Id,
    Client,
    Process,
    Type,
    F,
    Key,
    Value,
    Time,
    Other,
}

/// The name of a field.
struct FieldName(EventField);

/// The value of `type`.
struct ParsedEventType(Kind);

/// Reads a text without keeping it.
struct StrVisitor<T>(fn(&str) -> Result<T, String>);

impl<T> Visitor<'_> for StrVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        (self.0)(text).map_err(E::custom)
    }
}

impl<'de> Deserialize<'de> for FieldName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let field = |name: &str| {
            Ok(Self(match name.strip_prefix(':').unwrap_or(name) {
                "id" => EventField::Id,
                "client" => EventField::Client,
                "process" => EventField::Process,
                "type" => EventField::Type,
                "f" => EventField::F,
                "key" => EventField::Key,
                "value" => EventField::Value,
                "time" => EventField::Time,
                _ => EventField::Other,
            }))
        };
        deserializer.deserialize_identifier(StrVisitor(field))
    }
}

impl<'de> Deserialize<'de> for ParsedEventType {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let of = |name: &str| {
            let unknown =
                || format!("unknown variant `{name}`, expected one of `invoke`, `ok`, `fail`, `info`");
            kind(name).map(Self).ok_or_else(unknown)
        };
        deserializer.deserialize_str(StrVisitor(of))
    }
}

/// Reads a history.
///
/// # Errors
/// [`FormatError`] names the first line that is not in the format. Without a head line there must be an event.
pub fn read(text: &str) -> Result<Recording, FormatError> {
    let mut documents = JsonObjects::of(text).peekable();
    let head: Option<Header> =
        match documents.next_if(|next| next.as_ref().is_ok_and(|(_, text)| is_head(text))) {
            Some(found) => {
                let (line, content) = found?;
                let head: Header = parsed(line, content, "a head line with `history` and `model`")?;
                if head.history != VERSION {
                    return Err(line_error(
                        line,
                        format!("version {VERSION} of the format, found {}", head.history),
                    ));
                }
                Some(head)
            }
            None => None,
        };
    let (mut own, mut of_jepsen) = (Recorder::default(), RecordingBuilder::default());
    // The first event decides whether the file has Seedbed's events or Jepsen's.
    let mut is_own = None;
    for document in documents {
        let (line, content) = document?;
        let own_event = if is_own == Some(false) { None } else { serde_json::from_str(content).ok() };
        if let Some(event) = own_event {
            is_own = Some(true);
            record(event, line, &mut own)?;
            continue;
        }
        let event: LenientEvent = parsed(line, content, "an event with `client` and `type`")?;
        if *is_own.get_or_insert(event.is_own()) {
            if let Some(event) = event.own(line, &mut own)? {
                record(event, line, &mut own)?;
            }
        } else {
            of_jepsen.add(event.of_jepsen(line)?)?;
        }
    }
    let mut recording = if is_own == Some(false) {
        of_jepsen.finish()?
    } else {
        let mut recording = own.finish();
        name_transactions(recording.records_mut());
        recording
    };
    match head {
        Some(head) => {
            (recording.model, recording.initial) = (head.model, head.initial);
            Ok(recording)
        }
        None => require_events(recording, text),
    }
}

impl LenientEvent {
    fn is_own(&self) -> bool {
        self.client.is_u64() || (!self.client.is_null() && self.process.is_null())
    }

    /// Converts to Seedbed's form. `None` for a nemesis event.
    fn own(self, line: usize, recorder: &mut Recorder) -> Result<Option<NativeEvent>, FormatError> {
        if self.client.is_string() && process(&self.client) == Some(JepsenProcess::Nemesis) {
            recorder.skip_nemesis(line);
            return Ok(None);
        }
        let client = number(line, "client", &self.client)?;
        let kind =
            match self.kind.ok_or_else(|| line_error(line, "`type`, one of invoke, ok, fail and info"))? {
                Kind::Invoke => NativeEventType::Invoke,
                Kind::Ok => NativeEventType::Ok,
                Kind::Fail => NativeEventType::Fail,
                Kind::Info => NativeEventType::Info,
            };
        Ok(Some(NativeEvent {
            id: number(line, "id", &self.id)?,
            client: client.ok_or_else(|| line_error(line, "`client`, a whole number"))?,
            kind,
            f: self.f,
            key: self.key,
            value: self.value,
            time: number(line, "time", &self.time)?,
        }))
    }

    fn of_jepsen(self, line: usize) -> Result<JepsenEvent, FormatError> {
        // Jepsen writes -1 for a missing time.
        let time = if self.time.as_i64() == Some(-1) { None } else { number(line, "time", &self.time)? };
        let process = process(&self.process);
        let (kind, f, key, value) = (self.kind, plain(self.f), self.key, self.value);
        Ok(JepsenEvent { line, time, process, kind, f, key, value, is_refused: false })
    }
}

fn record(event: NativeEvent, line: usize, recorder: &mut Recorder) -> Result<(), FormatError> {
    let kind = match event.kind {
        NativeEventType::Invoke => Kind::Invoke,
        NativeEventType::Ok => Kind::Ok,
        NativeEventType::Fail => Kind::Fail,
        NativeEventType::Info => Kind::Info,
    };
    let f = plain(event.f);
    if kind == Kind::Invoke && f.is_none() {
        return Err(line_error(line, "`f`, the operation's name"));
    }
    // If an event has no time, derive one from its line number. The derived time is never earlier than the previous
    // event's time.
    let time = event.time.map_or_else(|| time_of_line(line).max(recorder.now()), Time);
    let value = if matches!(kind, Kind::Invoke | Kind::Ok) { event.value } else { Value::Null };
    let (process, f, key) = (event.client, f.unwrap_or_default(), event.key);
    recorder.add(Record { line, time, process, kind, f, key, value }, event.id)
}

/// Strips the keyword colon that a name keeps in JSON.
fn plain(mut name: Option<String>) -> Option<String> {
    if let Some(name) = name.as_mut().filter(|name| name.starts_with(':')) {
        name.remove(0);
    }
    name
}

fn number(line: usize, field: &str, value: &Value) -> Result<Option<u64>, FormatError> {
    let unlike = || {
        let unit = if field == "time" { ", in nanoseconds" } else { "" };
        line_error(line, format!("a whole number as `{field}`{unit}, found {}", short(value)))
    };
    // Spreadsheets and shells may write numbers as strings.
    let number = || value.as_u64().or_else(|| value.as_str()?.parse().ok());
    if value.is_null() { Ok(None) } else { number().map(Some).ok_or_else(unlike) }
}

fn is_head(line: &str) -> bool {
    serde_json::from_str::<Value>(line).is_ok_and(|value| value.get("history").is_some())
}

fn parsed<'l, T: Deserialize<'l>>(line: usize, content: &'l str, what: &str) -> Result<T, FormatError> {
    serde_json::from_str(content).map_err(|error| {
        let why = error.to_string();
        // Cut serde's "at line N" off the message, because N counts from the start of this event, not of the file.
        let why = why.split(" at line ").next().unwrap_or_default().to_owned();
        line_error(
            line + error.line().saturating_sub(1),
            format!("{what}: {why} in column {}", error.column()),
        )
    })
}

/// Writes a history.
pub fn write(recording: &Recording) -> String {
    let head =
        Header { history: VERSION, model: recording.model.clone(), initial: recording.initial.clone() };
    let mut text = serde_json::to_string(&head).expect("serialising a header cannot fail");
    text.push('\n');
    // Per process, the id of its latest operation.
    let mut latest: SortedMap<u64, u64> = SortedMap::default();
    let mut operations = 0;
    for record in recording.records() {
        let kind = match record.kind {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        };
        if record.kind == Kind::Invoke {
            *latest.get_or_default(record.process) = operations;
            operations += 1;
        }
        let Record { time, process, f, key, value, .. } = record;
        let id = *latest.get_or_default(*process);
        let line = OutputEvent { id, client: *process, kind, f, key, value, time: time.0 };
        text += &serde_json::to_string(&line).expect("serialising an event cannot fail");
        text.push('\n');
    }
    text
}
