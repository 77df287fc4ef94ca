//! Writes Jepsen's `history.edn` so that Knossos and Elle can read it.
//!
//! - A process that ended in `:info` never invokes again. Its client continues as a new process, whose number is larger
//!   by the number of clients, as in Jepsen. The field `:seedbed/client`, which only Seedbed reads, names the client.
//! - A key and a value become `[key value]`, as Jepsen prints a tuple of `jepsen.independent`. Clojure reads that as a
//!   vector, so apply `jepsen.independent/tuple` to it before using that checker.
//! - `get` and `put` become `:read` and `:write`.
//! - A cas that did not swap becomes a `:fail` with `:swapped false`.
//! - An operation without a result repeats its argument, as Jepsen's clients do.
//! - The model and the initial state are not written.

use std::fmt::Write;

use serde_json::{Map, Value};

use super::edn::CLIENT;
use super::transactions::TXN;
use super::{Kind, Recording};
use crate::collections::sorted_map::SortedMap;

/// The writer's state for one client.
#[derive(Default)]
struct ClientState<'r> {
    asked: Option<&'r Value>,
    /// How many of its operations ended in `:info`, excluding the latest one.
    crashes: u64,
    is_crashed: bool,
}

/// Writes a history.
pub fn write(recording: &Recording) -> String {
    let has_keys = recording.has_keys();
    let clients_end =
        recording.records().iter().map(|record| u128::from(record.process) + 1).max().unwrap_or(0);
    let mut clients: SortedMap<u64, ClientState<'_>> = SortedMap::default();
    let mut text = String::new();
    for (index, record) in recording.records().iter().enumerate() {
        let client = clients.get_or_default(record.process);
        if record.kind == Kind::Invoke {
            client.asked = Some(&record.value);
            client.crashes += u64::from(std::mem::take(&mut client.is_crashed));
        }
        client.is_crashed = record.kind == Kind::Info;
        let asked = client.asked.expect("a recording has no return without an invocation");
        let f = match record.f.as_str() {
            "get" => "read",
            "put" => "write",
            other => other,
        };
        let (kind, value, more) = match (record.kind, &record.value) {
            (Kind::Invoke, value) => ("invoke", value, ""),
            // Jepsen records `:fail` both for a cas that did not swap and for a request that failed. The extra field
            // `:swapped false` marks the first case.
            (Kind::Ok, Value::Bool(false)) if f == "cas" => ("fail", asked, ", :swapped false"),
            (Kind::Ok, Value::Bool(true)) if f == "cas" => ("ok", asked, ""),
            (Kind::Ok, Value::Null) => ("ok", if f == "read" { &Value::Null } else { asked }, ""),
            (Kind::Ok, value) => ("ok", value, ""),
            (Kind::Fail, _) => ("fail", asked, ", :error :failed"),
            (Kind::Info, _) => ("info", asked, ", :error :unknown"),
        };
        let value = match value {
            value if has_keys => format!("[{} {}]", shown(&record.key), shown(value)),
            value if matches!(f, TXN | "send" | "poll") && value.is_array() => shown_transaction(value),
            value => shown(value),
        };
        let process = u128::from(record.process) + u128::from(client.crashes) * clients_end;
        let own = if client.crashes > 0 { format!(", :{CLIENT} {}", record.process) } else { String::new() };
        let (f, time) = (keyword(f), record.time.0);
        let _ = writeln!(
            text,
            "{{:index {index}, :type :{kind}, :process {process}, :f {f}, :value {value}, :time {time}{more}{own}}}"
        );
    }
    text
}

/// A transaction, whose actions have keywords for names.
fn shown_transaction(value: &Value) -> String {
    let action = |action: &Value| match action.as_array().map(Vec::as_slice) {
        Some([Value::String(f), rest @ ..]) => {
            format!(
                "[{}]",
                [keyword(f)].into_iter().chain(rest.iter().map(shown)).collect::<Vec<_>>().join(" ")
            )
        }
        _ => shown(action),
    };
    let actions = value.as_array().into_iter().flatten().map(action);
    format!("[{}]", actions.collect::<Vec<_>>().join(" "))
}

/// A name as a keyword, or as text if it cannot be one.
fn keyword(name: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_.*+!?<>=/".contains(c);
    if !name.is_empty() && name.chars().all(is_plain) { format!(":{name}") } else { quoted(name) }
}

/// JSON as EDN.
fn shown(value: &Value) -> String {
    let list = |items: &[Value]| items.iter().map(shown).collect::<Vec<_>>().join(" ");
    let object = |pairs: &Map<String, Value>| {
        let pairs: Vec<String> = pairs.iter().map(|(k, v)| format!("{} {}", quoted(k), shown(v))).collect();
        pairs.join(", ")
    };
    match value {
        Value::Null => "nil".to_owned(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) => quoted(text),
        Value::Array(items) => format!("[{}]", list(items)),
        Value::Object(pairs) => format!("{{{}}}", object(pairs)),
    }
}

fn quoted(text: &str) -> String {
    let mut quoted = String::from("\"");
    for c in text.chars() {
        match c {
            '"' => quoted += "\\\"",
            '\\' => quoted += "\\\\",
            '\n' => quoted += "\\n",
            '\r' => quoted += "\\r",
            '\t' => quoted += "\\t",
            c => quoted.push(c),
        }
    }
    quoted + "\""
}
