//! The `kv-log` format: `get`, `put` and `append` of strings, for the model `kv`. Every key starts as "".
//!
//! ```text
//! {:process 0, :type :invoke, :f :append, :key "0", :value "x 0 0 y"}
//! ```
//!
//! `:process` is an integer. `:type` is `:invoke`, `:ok`, `:fail` or `:info`. `:f` is `:get`, `:put` or `:append`.
//! `:key` and `:value` are strings without escapes, and `:value` must come last. A get's result is on its `:ok` line.
//! There are no times.
//!
//! A missing key and "" are the same here. A put of "" therefore becomes a delete, and an append of "" is dropped.

use serde_json::{Value, json};

use super::recording::time_of_line;
use super::{FormatError, Kind, Record, Recorder, Recording, line_error, require_events};

/// Reads a log.
///
/// # Errors
/// [`FormatError`] names the first line that is not in the format, or says that there is no event.
pub fn read(text: &str) -> Result<Recording, FormatError> {
    let mut recorder = Recorder::new(Some("kv".to_owned()), Value::Null);
    for (line, content) in (1..).zip(text.lines()).filter(|(_, content)| !content.trim().is_empty()) {
        let field = |name| field(content, name);
        let string = |name| field(name).and_then(|text| text.strip_prefix('"')?.strip_suffix('"'));
        let process = field(":process ").and_then(|process| process.parse().ok());
        let process = process.ok_or_else(|| line_error(line, ":process and a number"))?;
        let key = string(":key ").ok_or_else(|| line_error(line, ":key and a string"))?;
        let value = string(":value ");
        let some_value = || value.ok_or_else(|| line_error(line, ":value and a string"));
        let (kind, f) = (field(":type ").unwrap_or_default(), field(":f ").unwrap_or_default());
        // Leave the operation name empty when a write returns, so that the recorder copies the name from the
        // invocation. That name can differ from the one in the file: a put of "" is recorded as a delete.
        let (kind, f, value) = match (kind, f) {
            (_, ":append") if value == Some("") => continue,
            (":invoke", ":get") => (Kind::Invoke, "get", Value::Null),
            (":ok", ":get") => (
                Kind::Ok,
                "get",
                Some(some_value()?).filter(|v| !v.is_empty()).map_or(Value::Null, Value::from),
            ),
            (":invoke", ":put") if some_value()?.is_empty() => (Kind::Invoke, "delete", Value::Null),
            (":invoke", ":put" | ":append") => (Kind::Invoke, &f[1..], json!(some_value()?)),
            (":ok", ":put" | ":append") => (Kind::Ok, "", Value::Null),
            (":fail", ":get" | ":put" | ":append") => (Kind::Fail, "", Value::Null),
            (":info", ":get" | ":put" | ":append") => (Kind::Info, "", Value::Null),
            _ => {
                let events = ":invoke, :ok, :fail or :info of a :get, :put or :append";
                return Err(line_error(line, format!("{events}, found {kind} of a {f}")));
            }
        };
        let (time, f, key) = (time_of_line(line), f.to_owned(), json!(key));
        recorder.add(Record { line, time, process, kind, f, key, value }, None)?;
    }
    require_events(recorder.finish(), text)
}

/// The text after a field's name, up to the next comma or brace. The value is the last field, and may hold commas.
fn field<'l>(line: &'l str, name: &str) -> Option<&'l str> {
    let (_, rest) = line.split_once(name)?;
    match name {
        ":value " => rest.trim_end().strip_suffix('}'),
        _ => rest.split([',', '}']).next(),
    }
}
