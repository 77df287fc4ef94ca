//! Reads the records that Antithesis's SDKs write. The format is their protocol 1.1.0 (`assertions.py` and
//! `_assertinfo.py` of the Python SDK 0.4.0).

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use contract::Address;
use serde::Deserialize;
use serde_json::Value;
use timeline::{Sentence, sentence};

use super::lifecycle::Lifecycle;
use super::output::OutputLog;
use harness::report::{Ending, Properties, PropertyKind, Violation, lasting};
use harness::text::{shown, shown_up_to};

const RECORD_BYTES_MAX: usize = 1 << 20;
/// More than this means that names hold varying data, which belongs into an assertion's details.
const PROPERTIES_MAX: usize = 10_000;
const DETAILS_CHARACTERS_MAX: usize = 1000;

/// A record has one key. The others are events, guidance and facts about the SDK, which change no verdict.
const ASSERTION_KEY: &str = "antithesis_assert";
const SETUP_KEY: &str = "antithesis_setup";

#[derive(Deserialize)]
struct Assertion {
    id: Option<String>,
    message: Option<String>,
    assert_type: AssertType,
    must_hit: bool,
    /// Without it, the record only declares the assertion.
    hit: bool,
    condition: bool,
    #[serde(default)]
    location: Value,
    #[serde(default)]
    details: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

impl Assertion {
    fn kind(&self) -> PropertyKind {
        match (&self.assert_type, self.must_hit) {
            (AssertType::Always, true) => PropertyKind::Always,
            (AssertType::Always, false) => PropertyKind::AlwaysOrUnreachable,
            (AssertType::Sometimes, _) => PropertyKind::Sometimes,
            (AssertType::Reachability, true) => PropertyKind::Reachable,
            (AssertType::Reachability, false) => PropertyKind::Unreachable,
        }
    }

    fn evidence(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(file) = self.location["file"].as_str().filter(|file| !file.is_empty()) {
            let file = file.strip_prefix(process::HERE).map_or(file, |rest| rest.trim_start_matches('/'));
            lines.push(format!("at {}:{}", shown(file), self.location["begin_line"]));
        }
        if !self.details.is_null() {
            lines
                .push(format!("details: {}", shown_up_to(&self.details.to_string(), DETAILS_CHARACTERS_MAX)));
        }
        lines
    }
}

/// The unfinished record of each process of one machine.
#[derive(Default)]
pub(super) struct RecordBuffers(BTreeMap<i32, Vec<u8>>);

impl RecordBuffers {
    /// Takes a write, and returns the records that it completes. A script may omit the newline, or use several lines.
    fn complete(&mut self, process: i32, bytes: &[u8]) -> Result<Vec<Value>, String> {
        let mut text = self.0.remove(&process).unwrap_or_default();
        text.extend(bytes);
        let mut stream = serde_json::Deserializer::from_slice(&text).into_iter();
        let mut records = Vec::new();
        while let Some(record) = stream.next() {
            let rest = &text[stream.byte_offset()..];
            match record {
                Ok(record) => records.push(record),
                Err(error) if error.is_eof() && rest.len() <= RECORD_BYTES_MAX => {
                    self.0.insert(process, rest.to_vec());
                    break;
                }
                Err(error) if error.is_eof() => return Err("it has more than 1 MiB".to_owned()),
                Err(_) => {
                    return Err(format!("this is not JSON: {}", shown(String::from_utf8_lossy(rest).trim())));
                }
            }
        }
        Ok(records)
    }
}

/// The properties of a run: the guests' assertions, and the results of the test's and the operator's commands.
pub(crate) struct Assertions {
    lifecycle: Rc<Lifecycle>,
    output: Rc<OutputLog>,
    pub(crate) properties: RefCell<Properties>,
    are_evaluated: Cell<bool>,
}

impl Assertions {
    pub(super) fn new(lifecycle: &Rc<Lifecycle>, output: &Rc<OutputLog>) -> Self {
        Self {
            lifecycle: Rc::clone(lifecycle),
            output: Rc::clone(output),
            properties: RefCell::default(),
            are_evaluated: Cell::new(false),
        }
    }

    /// Whether a guest has evaluated an assertion.
    pub(crate) fn are_evaluated(&self) -> bool {
        self.are_evaluated.get()
    }

    /// Takes a process's write to the file of the SDKs.
    pub(super) fn read_sdk_output(
        &self,
        machine: Address,
        buffers: &mut RecordBuffers,
        process: i32,
        bytes: &[u8],
    ) {
        let read = |record: Value| match record.get(ASSERTION_KEY) {
            Some(fields) => self.read_assertion(machine, fields),
            None if record[SETUP_KEY]["status"] == "complete" && self.lifecycle.awaits_setup_complete() => {
                self.lifecycle.control.mark(machine, "completes the setup");
                self.lifecycle.is_setup_complete.set(true);
                self.lifecycle.announce();
                Ok(())
            }
            None => Ok(()),
        };
        if let Err(why) =
            buffers.complete(process, bytes).and_then(|records| records.into_iter().try_for_each(read))
        {
            let name = self.lifecycle.expander.names.of(machine);
            self.lifecycle
                .control
                .end(Ending::BadInput(format!("{name} wrote an invalid record to sdk.jsonl: {why}")));
        }
    }

    fn read_assertion(&self, machine: Address, fields: &Value) -> Result<(), String> {
        let assertion = Assertion::deserialize(fields).map_err(|error| error.to_string())?;
        let name = shown(assertion.id.as_ref().or(assertion.message.as_ref()).ok_or("missing field `id`")?);
        let kind = assertion.kind();
        self.properties.borrow_mut().declare(&name, kind);
        if self.properties.borrow().len() > PROPERTIES_MAX {
            return Err(format!(
                "there are more than {PROPERTIES_MAX} assertions; put data into their details"
            ));
        }
        if !assertion.hit {
            return Ok(());
        }
        self.are_evaluated.set(true);
        self.evaluate(&name, kind, assertion.condition);
        if kind.is_violated_by(assertion.condition) {
            let how = if kind == PropertyKind::Unreachable { "was reached" } else { "is false" };
            let message = sentence!("`{name}` {how} on {machine}", name = Sentence::quote(&name), machine);
            let mut violation =
                Violation::stating("property", message).with_shape(name).with_machine(Some(machine));
            violation.add_all(assertion.evidence());
            self.output.add_last_lines(machine, &mut violation);
            self.lifecycle.control.fail(machine, violation);
        }
        Ok(())
    }

    /// Records a result of a property. One that must occur is a situation, so hunts look for it.
    pub(crate) fn evaluate(&self, name: &str, kind: PropertyKind, is_true: bool) {
        self.properties.borrow_mut().evaluate(name, kind, is_true);
        if kind == PropertyKind::Reachable || kind == PropertyKind::Sometimes && is_true {
            program::sometimes(lasting(name));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn records_are_joined_for_each_process_wherever_the_writes_end() {
        let text = "{\"a\": [1.5, true, \"é\\n\"]}\n{\n\"b\": null}".as_bytes();
        for cut in 0..text.len() {
            let mut buffers = RecordBuffers::default();
            let mut records = buffers.complete(1, &text[..cut]).expect("a part of a record is no error");
            assert_eq!(buffers.complete(2, b"{}\n"), Ok(vec![json!({})]), "cut at {cut}");
            records.extend(buffers.complete(1, &text[cut..]).expect("the rest completes it"));
            assert_eq!(records, [json!({"a": [1.5, true, "é\n"]}), json!({"b": null})], "cut at {cut}");
        }
    }
}
