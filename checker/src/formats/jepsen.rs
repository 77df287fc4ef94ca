//! The meaning of Jepsen's events in every notation ([`edn`](super::edn), [`jepsen_log`](super::jepsen_log),
//! [`jsonl`](super::jsonl)).
//!
//! - Clients are processes with integer ids. Events of other processes, such as `:nemesis`, are counted and skipped. If
//!   no event has a `:process`, there is one client.
//! - An `:ok` took effect, a `:fail` did not and never will, and an `:info` has an unknown outcome.
//! - An `:ok` cas swapped, unless its value is `false`. A failed cas says nothing about the value. Seedbed's writer
//!   adds `:swapped false` to mean that the cas found another value.
//! - The key comes from `:key`, or from the `[key value]` of `jepsen.independent`. Values are read that way if every
//!   invocation's value is a pair and every cas has `[key [old new]]`.
//! - An operation without `:f` whose value is a list of actions is a transaction. So is an operation of any name
//!   whose actions are `:r`, `:w` and `:append`.
//! - A file with returns but no invocations lists completed operations. Each may have begun as soon as its process
//!   finished the previous one. A note on the verdict says that the file was read this way.
//! - The order of events decides. A `:time`, in nanoseconds, that runs backwards is ignored.

use contract::Time;
use serde_json::Value;

use super::recording::time_of_line;
use super::transactions::{TXN, has_known_actions, name_transactions};
use super::{FormatError, Kind, Record, Recorder, Recording, line_error, repeated};
use crate::collections::sorted_map::SortedMap;

/// An event as parsed from the text.
#[derive(Debug, Default)]
pub(super) struct JepsenEvent {
    /// The line number.
    pub(super) line: usize,
    /// In nanoseconds.
    pub(super) time: Option<u64>,
    /// The process, if given.
    pub(super) process: Option<JepsenProcess>,
    /// What happened.
    pub(super) kind: Option<Kind>,
    /// The operation's name.
    pub(super) f: Option<String>,
    /// The object's key.
    pub(super) key: Value,
    /// The raw value.
    pub(super) value: Value,
    /// Whether a `:fail` means that the cas found another value.
    pub(super) is_refused: bool,
}

/// The kind of process that caused an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JepsenProcess {
    /// A client.
    Client(u64),
    /// The nemesis.
    Nemesis,
    /// Any other process without a number.
    Other,
}

/// Parses a process. Jepsen writes the nemesis as a negative number in numeric histories.
pub(super) fn process(value: &Value) -> Option<JepsenProcess> {
    let number = || value.as_u64().or_else(|| value.as_str()?.parse().ok());
    match value {
        Value::Null => None,
        Value::String(name) if name.trim_start_matches(':') == "nemesis" => Some(JepsenProcess::Nemesis),
        _ if value.is_i64() && !value.is_u64() => Some(JepsenProcess::Nemesis),
        _ => Some(number().map_or(JepsenProcess::Other, JepsenProcess::Client)),
    }
}

/// `invoke`, `ok`, `fail` or `info`, with or without a colon.
pub(super) fn kind(name: &str) -> Option<Kind> {
    match name.strip_prefix(':').unwrap_or(name) {
        "invoke" => Some(Kind::Invoke),
        "ok" => Some(Kind::Ok),
        "fail" => Some(Kind::Fail),
        "info" => Some(Kind::Info),
        _ => None,
    }
}

/// Builds a [`Recording`] from Jepsen events.
#[derive(Debug, Default)]
pub(super) struct RecordingBuilder {
    recorder: Recorder,
    /// Completed operations, as long as nothing was invoked.
    completed: Vec<Record>,
    /// Whether events name their process. The first event decides.
    names_process: Option<bool>,
}

impl RecordingBuilder {
    /// Starts a recording in a format that implies the model.
    pub(super) fn of_model(model: &str) -> Self {
        Self { recorder: Recorder::new(Some(model.to_owned()), Value::Null), ..Self::default() }
    }

    /// Counts a line that is not an event.
    pub(super) fn skip(&mut self, line: usize) {
        self.recorder.skip(line);
    }

    /// Counts an event of a nemesis.
    pub(super) fn skip_nemesis(&mut self, line: usize) {
        self.recorder.skip_nemesis(line);
    }

    /// Adds the next event.
    pub(super) fn add(&mut self, event: JepsenEvent) -> Result<(), FormatError> {
        let JepsenEvent { line, time, process, f, key, mut value, .. } = event;
        let process = match process {
            Some(JepsenProcess::Client(process)) => Some(process),
            // Only clients emit `:invoke`, `:ok` and `:fail`. This event is therefore from a client, and its
            // non-numeric process id is an error.
            Some(JepsenProcess::Other) if event.kind.is_some_and(|kind| kind != Kind::Info) => {
                return Err(line_error(line, "a whole number as the process of a client"));
            }
            Some(JepsenProcess::Nemesis | JepsenProcess::Other) => {
                self.skip_nemesis(line);
                return Ok(());
            }
            None => None,
        };
        if *self.names_process.get_or_insert(process.is_some()) != process.is_some() {
            return Err(line_error(line, "`process` in every event, or in none"));
        }
        let process = process.unwrap_or(0);
        let kind = event.kind.ok_or_else(|| line_error(line, "`type`, one of invoke, ok, fail and info"))?;
        let is_complete = kind != Kind::Invoke && self.recorder.is_empty();
        let f = match f {
            Some(f) => f,
            // A return may omit the operation's name. Leave the name empty, and the recorder copies it from the
            // invocation.
            None if kind != Kind::Invoke && !is_complete => String::new(),
            None if is_transaction(&value) => TXN.to_owned(),
            None => return Err(line_error(line, "`f`, the operation's name")),
        };
        if f == TXN || has_known_actions(&value) {
            strip_colons(&mut value);
        }
        let (kind, value) = match kind {
            Kind::Fail if event.is_refused && f == "cas" => (Kind::Ok, Value::Bool(false)),
            kind => (kind, value),
        };
        let time = time.map_or_else(|| time_of_line(line), Time);
        let record = Record { line, time, process, kind, f, key, value };
        if is_complete {
            self.completed.push(record);
            return Ok(());
        }
        if let Some(Record { line, process, .. }) = self.completed.first() {
            return Err(FormatError::NotInvoked { line: *line, process: *process });
        }
        self.record(record)
    }

    fn record(&mut self, record: Record) -> Result<(), FormatError> {
        let time = record.time.max(self.recorder.now());
        self.recorder.add(Record { time, ..record }, None)
    }

    /// Builds the recording.
    pub(super) fn finish(mut self) -> Result<Recording, FormatError> {
        self.invoke_completed()?;
        let mut recording = self.recorder.finish();
        name_transactions(recording.records_mut());
        let is_independent = is_independent(recording.records());
        // Per process, the key of its open operation.
        let mut keys: SortedMap<u64, Value> = SortedMap::default();
        for record in recording.records_mut() {
            if is_independent && let Some((key, value)) = take_pair(&mut record.value) {
                if record.kind == Kind::Invoke {
                    keys.get_or_default(record.process).clone_from(&key);
                } else if *keys.get_or_default(record.process) != key {
                    return Err(line_error(
                        record.line,
                        "the key of the operation that returns, found another",
                    ));
                }
                (record.key, record.value) = (key, value);
            } else if is_independent {
                // This return carries no `[key value]` pair, so take the key from its invocation.
                record.key.clone_from(keys.get_or_default(record.process));
            }
            match record.kind {
                // Turn the result of a cas into a boolean. Jepsen reports success by echoing the argument, so every
                // value but `false` means that the cas swapped.
                Kind::Ok if record.f == "cas" => {
                    record.value = Value::Bool(record.value != Value::Bool(false))
                }
                Kind::Fail | Kind::Info => record.value = Value::Null,
                Kind::Ok | Kind::Invoke => {}
            }
        }
        let events = recording.records_mut().iter_mut();
        repeated::forget(events.map(|r| (r.process, r.kind, r.f.as_str(), &mut r.value)));
        Ok(recording)
    }

    /// Gives each completed operation the earliest invocation that it can have had.
    fn invoke_completed(&mut self) -> Result<(), FormatError> {
        let completed = std::mem::take(&mut self.completed);
        if completed.is_empty() {
            return Ok(());
        }
        let first = completed.iter().map(|record| record.time).min().unwrap_or_default();
        // `next[i]` is the index of the operation that follows operation `i` in the same process. After the loop,
        // `earliest` holds the index of each process's first operation.
        let mut next = vec![None; completed.len()];
        let mut earliest: SortedMap<u64, Option<usize>> = SortedMap::default();
        for (index, record) in completed.iter().enumerate().rev() {
            next[index] = earliest.get_or_default(record.process).replace(index);
        }
        let invocation = |index: usize, time| {
            let record: &Record = &completed[index];
            // The invocation is rebuilt from the completed record. A read's record holds the result, but its invocation
            // takes no argument.
            let is_read = record.f == "read"
                && record.value.as_array().is_none_or(|list| list.len() != 2)
                && !has_known_actions(&record.value);
            let value = if is_read { Value::Null } else { record.value.clone() };
            Record { time, kind: Kind::Invoke, value, ..record.clone() }
        };
        for (_, index) in earliest.iter() {
            let index = index.expect("every process seen should have a first operation");
            self.record(invocation(index, first))?;
        }
        for (index, record) in completed.iter().enumerate() {
            self.record(record.clone())?;
            if let Some(next) = next[index] {
                self.record(invocation(next, record.time))?;
            }
        }
        self.recorder.note(
            "there are no invocations: each operation may have begun as soon as its process had ended the one before",
        );
        Ok(())
    }
}

/// Whether a value is a list of actions, each with a name in front.
fn is_transaction(value: &Value) -> bool {
    let is_action =
        |action: &Value| action.as_array().is_some_and(|parts| parts.first().is_some_and(Value::is_string));
    value.as_array().is_some_and(|actions| !actions.is_empty() && actions.iter().all(is_action))
}

/// Strips the keyword colons that action names keep in JSON.
fn strip_colons(actions: &mut Value) {
    for action in actions.as_array_mut().into_iter().flatten() {
        if let Some(Value::String(name)) = action.get_mut(0)
            && name.starts_with(':')
        {
            name.remove(0);
        }
    }
}

fn pair(value: &Value) -> Option<(&Value, &Value)> {
    match value.as_array().map(Vec::as_slice) {
        Some([first, second]) => Some((first, second)),
        _ => None,
    }
}

fn take_pair(value: &mut Value) -> Option<(Value, Value)> {
    match value.as_array_mut().map(Vec::as_mut_slice) {
        Some([first, second]) => Some((first.take(), second.take())),
        _ => None,
    }
}

/// Whether values are `[key value]`.
fn is_independent(records: &[Record]) -> bool {
    let mut invoked = records.iter().filter(|record| record.kind == Kind::Invoke);
    // A pair that starts with nil is not `[key value]`: histories of versioned registers use `[nil value]` for an
    // unknown version.
    let has_key = |record: &Record| pair(&record.value).is_some_and(|(key, _)| !key.is_null());
    invoked.clone().any(has_key)
        && records.iter().all(|record| record.key.is_null())
        && invoked.all(|record| match pair(&record.value) {
            Some((key, value)) => !key.is_array() && (record.f != "cas" || pair(value).is_some()),
            None => false,
        })
}
