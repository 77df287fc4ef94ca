//! The values with which the keys of transactions start. The judges know only keys that start empty.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::transactions::is_read;
use super::{FormatError, Kind, Record, Recording, line_error};
use crate::isolation::{IsolationLevel, Order};

/// A recording's initial value: one for all keys, or an object with one for each key.
pub(super) struct InitialValues<'r> {
    initial: &'r Value,
    /// The keys, as JSON, to which a transaction writes their initial value. Each has the line of the write's last
    /// event, and whether that reports a commit.
    rewritten: BTreeMap<String, (usize, bool)>,
}

/// The names, keys and values of a record's well-formed actions.
fn actions(record: &Record) -> impl Iterator<Item = &[Value; 3]> {
    let actions = record.value.as_array().into_iter().flatten();
    actions.filter_map(|action| action.as_array()?.as_slice().try_into().ok())
}

impl<'r> InitialValues<'r> {
    pub(super) fn of(recording: &'r Recording) -> Self {
        let mut this = Self { initial: &recording.initial, rewritten: BTreeMap::new() };
        for record in recording.records().iter().filter(|_| !recording.initial.is_null()) {
            for [f, key, value] in actions(record) {
                if !is_read(f) && value == this.of_key(key) {
                    this.rewritten.insert(key.to_string(), (record.line, record.kind == Kind::Ok));
                }
            }
        }
        this
    }

    fn of_key(&self, key: &Value) -> &'r Value {
        let Value::Object(values) = self.initial else { return self.initial };
        values.get(&*key.as_str().map_or_else(|| key.to_string().into(), Cow::from)).unwrap_or(&Value::Null)
    }

    /// The result of a read, as if its key had started empty.
    pub(super) fn relative<'v>(&self, key: &Value, value: &'v Value) -> Cow<'v, Value> {
        let initial = self.of_key(key);
        match value {
            // Jepsen reads an empty list as nil.
            Value::Null if initial.is_null() || initial.is_array() => Cow::Borrowed(value),
            // The key was never empty, so this is a value that nobody wrote.
            Value::Null => Cow::Owned("nothing".into()),
            _ if value == initial && !self.rewritten.contains_key(&key.to_string()) => {
                Cow::Owned(Value::Null)
            }
            _ => Cow::Borrowed(value),
        }
    }

    /// Refuses a violation that may rest on a wrong guess. A read of a rewritten value is credited to the write, but
    /// may have seen the initial value. `involved` holds the lines in which the violation's transactions are invoked.
    pub(super) fn check_reads(
        &self,
        recording: &Recording,
        involved: &BTreeSet<usize>,
        level: Option<IsolationLevel>,
    ) -> Result<(), FormatError> {
        let has_real_time = level.is_none_or(|level| level.order() == Order::RealTime);
        let mut invoked = BTreeMap::new();
        for record in recording.records().iter().filter(|_| !self.rewritten.is_empty()) {
            if record.kind == Kind::Invoke {
                invoked.insert(record.process, record.line);
            }
            let began = invoked.get(&record.process).filter(|line| involved.contains(line));
            let Some(began) = began.filter(|_| record.kind == Kind::Ok) else { continue };
            for [f, key, value] in actions(record) {
                // In real time, a read after the write's commit cannot see the initial value any more.
                if let Some((line, is_committed)) = self.rewritten.get(&key.to_string())
                    && is_read(f)
                    && value == self.of_key(key)
                    && !(has_real_time && *is_committed && line < began)
                {
                    let read = record.line;
                    let what = format!(
                        "a value other than the initial one, found {value} to {key}, so the read in line {read} has \
                         two sources; if this write sets the key up, give no initial value"
                    );
                    return Err(line_error(*line, what));
                }
            }
        }
        Ok(())
    }
}
