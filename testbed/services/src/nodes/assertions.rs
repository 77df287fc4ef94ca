//! Reads the records that Antithesis's SDKs write. The format is their protocol 1.1.0 (`assertions.py` and
//! `_assertinfo.py` of the Python SDK 0.4.0).
//!
//! An invalid record is bad input: the run ends without a verdict, and the exit code is 2. A record has at most 1 MiB.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use contract::Address;
use serde::Deserialize;
use serde_json::Value;
use timeline::{Sentence, sentence};

use super::lifecycle::{Lifecycle, Phase};
use super::output::OutputLog;
use super::records::RecordBuffers;
use harness::report::{Ending, Properties, PropertyKind, Violation, lasting};
use harness::text::{shown, shown_up_to};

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

/// The properties of a run: the guests' assertions, and the results of the test's and the operator's commands.
pub(crate) struct Assertions {
    lifecycle: Rc<Lifecycle>,
    output: Rc<OutputLog>,
    pub(crate) properties: RefCell<Properties>,
    are_evaluated: Cell<bool>,
    have_checked: Cell<bool>,
    /// The name of the first `sometimes` that was false, and that no check followed.
    pub(crate) false_sometimes: OnceCell<String>,
    /// See [`RunSpec::passed_over`](harness::RunSpec::passed_over).
    passed_over: BTreeSet<String>,
}

impl Assertions {
    pub(super) fn new(
        lifecycle: &Rc<Lifecycle>,
        output: &Rc<OutputLog>,
        passed_over: BTreeSet<String>,
    ) -> Self {
        Self {
            lifecycle: Rc::clone(lifecycle),
            output: Rc::clone(output),
            properties: RefCell::default(),
            are_evaluated: Cell::new(false),
            have_checked: Cell::new(false),
            false_sometimes: OnceCell::new(),
            passed_over,
        }
    }

    /// Whether a guest has evaluated an assertion.
    pub(crate) fn are_evaluated(&self) -> bool {
        self.are_evaluated.get()
    }

    /// Whether a guest has evaluated an assertion that can fail. `reachable` and `sometimes` cannot.
    pub(crate) fn have_checked(&self) -> bool {
        self.have_checked.get()
    }

    /// Whether the run goes on after failed assertions.
    pub(crate) fn passes_over_any(&self) -> bool {
        !self.passed_over.is_empty()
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

    /// Whether a final command checks the run after this machine's present work.
    fn has_later_check(&self, machine: Address) -> bool {
        let Some(test) = &self.lifecycle.expander.commands.test else { return false };
        let is_final_command = machine == test.node.into() && self.lifecycle.phase() == Phase::Recovery;
        !test.finally.is_empty() && !is_final_command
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
        if kind.is_violated_by(false) {
            self.have_checked.set(true);
        }
        if kind == PropertyKind::Sometimes && !assertion.condition && !self.has_later_check(machine) {
            self.false_sometimes.get_or_init(|| name.to_string());
        }
        self.evaluate(&name, kind, assertion.condition);
        if kind.is_violated_by(assertion.condition) {
            let how = if kind == PropertyKind::Unreachable { "was reached" } else { "is false" };
            let message = sentence!("`{name}` {how} on {machine}", name = Sentence::quote(&name), machine);
            let mut violation =
                Violation::stating(Violation::PROPERTY, message).with_shape(name).with_machine(Some(machine));
            if self.passed_over.contains(&violation.signature) {
                return Ok(());
            }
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
