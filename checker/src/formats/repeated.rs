//! Detects answers that only echo the argument.
//!
//! Jepsen's clients echo the invocation if they have no result. That is ambiguous only for an append, whose answer may
//! be an offset equal to the appended number. Answers to appends therefore count as echoes only if all of them match
//! their arguments.

use serde_json::Value;

use super::Kind;
use crate::collections::sorted_map::SortedMap;

/// Sets echoed answers to appends to null. Each event is a process, a kind, an operation name and a value.
pub(super) fn forget<'e>(events: impl Iterator<Item = (u64, Kind, &'e str, &'e mut Value)>) {
    let mut asked: SortedMap<u64, Value> = SortedMap::default();
    let mut answers = Vec::new();
    for (process, kind, _, value) in events.filter(|(_, _, f, _)| *f == "append") {
        match kind {
            Kind::Invoke => asked.get_or_default(process).clone_from(value),
            Kind::Ok if *value == *asked.get_or_default(process) || value.is_null() => answers.push(value),
            // This append returned something other than its argument, so appends in this history return offsets. An
            // earlier result that equalled its argument was an offset too, not an echo.
            Kind::Ok => return,
            Kind::Fail | Kind::Info => {}
        }
    }
    answers.into_iter().for_each(|answer| *answer = Value::Null);
}
