//! The lines that guests print: their record, and their meaning.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use contract::{Address, ClientId, Time};
use program::Node;
use regex_lite::Regex;
use timeline::{Recorder, What};

use super::deployment::Deployment;
use super::excerpt::Excerpt;
use super::reports;
use crate::hash::mix_bytes;
use crate::report::limit::{Exceeded, GuestResource};
use crate::report::{Ending, Violation, lasting};
use crate::spec::OutputPatterns;
use crate::text::shown;

/// The output of one machine in a whole run.
const OUTPUT_BYTES_MAX: u64 = 64 << 20;
/// A control sequence, such as one that sets a colour (ECMA-48, §5.4).
const CONTROL_SEQUENCE: &str = "\x1b\\[[0-?]*[ -/]*[@-~]";

/// Checks a pattern for a node's output.
///
/// # Errors
/// Why it is no regular expression.
pub fn check_pattern(pattern: &str) -> Result<(), String> {
    Regex::new(pattern).map(drop).map_err(|error| format!("this is no regular expression: {error}"))
}

pub(crate) struct OutputLog {
    leader: Option<Regex>,
    follower: Option<Regex>,
    fail: Vec<Regex>,
    sometimes: Vec<(&'static str, Regex)>,
    control_sequence: Regex,
    /// The latest term that any node has led. A pattern without a group counts elections instead.
    term: Cell<u64>,
    keeps_all: bool,
    recorder: Recorder,
    machines: RefCell<BTreeMap<Address, MachineOutput>>,
}

#[derive(Default)]
struct MachineOutput {
    /// Empty unless the log keeps all lines.
    lines: Vec<(Time, String)>,
    excerpt: Excerpt,
    bytes: u64,
    /// The term that it led last.
    term: u64,
}

impl OutputLog {
    pub(crate) fn new(patterns: &OutputPatterns, keeps_all: bool, recorder: Recorder) -> Self {
        let compile =
            |pattern: &String| Regex::new(pattern).expect("patterns are checked when they are read");
        Self {
            leader: patterns.leader.as_ref().map(compile),
            follower: patterns.follower.as_ref().map(compile),
            fail: patterns.fail.iter().map(compile).collect(),
            sometimes: patterns
                .sometimes
                .iter()
                .map(|(name, pattern)| (lasting(name), compile(pattern)))
                .collect(),
            control_sequence: Regex::new(CONTROL_SEQUENCE).expect("the constant is a regular expression"),
            term: Cell::new(0),
            keeps_all,
            recorder,
            machines: RefCell::default(),
        }
    }

    /// Whether a line may affect the run, so that it must not wait in a program's buffer.
    pub(super) fn has_patterns(&self) -> bool {
        self.leader.is_some()
            || self.follower.is_some()
            || !self.fail.is_empty()
            || !self.sometimes.is_empty()
    }

    pub(super) fn restart(&self, machine: Address) {
        if let Some(output) = self.machines.borrow_mut().get_mut(&machine) {
            output.excerpt.restart();
        }
    }

    /// Takes a machine's next line for an error.
    pub(super) fn expect_error(&self, machine: Address) {
        self.machines.borrow_mut().entry(machine).or_default().excerpt.expect_error();
    }

    /// Adds the last lines of a machine to a violation, and its earlier errors. Only those since its latest start become
    /// subjects.
    pub(crate) fn add_last_lines(&self, machine: Address, violation: &mut Violation) {
        let machines = self.machines.borrow();
        let Some(MachineOutput { excerpt, bytes: 1.., .. }) = machines.get(&machine) else {
            return violation.evidence.push(format!("{machine} printed nothing"));
        };
        let indented = |line: &String| format!("  {line}");
        if !excerpt.earlier_errors().is_empty() {
            violation.evidence.push(format!("earlier output of {machine} that may be errors:"));
            violation.evidence.extend(excerpt.earlier_errors().iter().map(indented));
        }
        violation.evidence.push(format!("the last output of {machine}:"));
        violation.evidence.extend(excerpt.last_lines().map(indented));
        violation.subjects.output.extend(excerpt.since_start().cloned());
    }

    pub(crate) fn last_line(&self, machine: Address) -> Option<String> {
        self.machines.borrow().get(&machine)?.excerpt.last_lines().next_back().cloned()
    }

    /// Some programs colour their output for any terminal, which must not hide a line from a pattern.
    fn without_colours<'a>(&self, line: &'a str) -> Cow<'a, str> {
        if line.contains('\x1b') { self.control_sequence.replace_all(line, "") } else { line.into() }
    }

    pub(crate) fn take_kept(&self) -> BTreeMap<Address, Vec<(Time, String)>> {
        let kept = self.machines.take().into_iter().filter(|(_, output)| !output.lines.is_empty());
        kept.map(|(machine, output)| (machine, output.lines)).collect()
    }

    /// Stores a line, and returns how many bytes the machine has printed.
    fn store(&self, machine: Address, at: Time, line: &str) -> u64 {
        let mut machines = self.machines.borrow_mut();
        let output = machines.entry(machine).or_default();
        if self.keeps_all {
            output.lines.push((at, line.to_owned()));
        }
        output.excerpt.push(line);
        output.bytes += line.len() as u64 + 1;
        output.bytes
    }

    fn report_role(&self, node: &Node, machine: Address, line: &str) {
        let led = self.machines.borrow()[&machine].term;
        if let Some(found) = self.leader.as_ref().and_then(|pattern| pattern.captures(line)) {
            let term = found
                .get(1)
                .and_then(|term| term.as_str().parse().ok())
                .unwrap_or(self.term.get().saturating_add(1));
            self.term.set(term.max(self.term.get()));
            self.machines.borrow_mut().entry(machine).or_default().term = term;
            node.lead(term);
        } else if self.follower.as_ref().is_some_and(|pattern| pattern.is_match(line)) {
            node.follow(led, None);
        }
    }
}

impl Deployment {
    /// Records a line that a guest has printed, and acts on the patterns that it matches.
    pub(crate) fn record_line(&self, node: &Node, printed: &str) {
        let line = &*self.output.without_colours(printed);
        let (machine, output) =
            (node.id().map_or(ClientId(node.number()).into(), Address::Node), &self.output);
        node.note(&[mix_bytes(0, line.as_bytes())], || format!("prints {}", shown(line)));
        match reports::pass_on(node, line) {
            // The timeline shows a report's meaning, and a node's last output should not drown in them.
            Ok(true) => return,
            Ok(false) => {}
            Err(why) => self
                .end(Ending::BadInput(format!("{node} printed an invalid report: {why}: {}", shown(line)))),
        }
        output
            .recorder
            .with(|timeline| timeline.push(self.now(), Some(machine), What::Log(Rc::new(shown(line)))));
        if output.store(machine, self.now(), line) > OUTPUT_BYTES_MAX {
            self.end_at_limit(Exceeded::Guest {
                machine,
                resource: GuestResource::Output,
                most: OUTPUT_BYTES_MAX,
            });
        }
        if node.id().is_none() {
            return;
        }
        output.report_role(node, machine, line);
        // A pattern may also ask for a colour.
        let matches =
            |pattern: &Regex| pattern.is_match(line) || printed != line && pattern.is_match(printed);
        output
            .sometimes
            .iter()
            .filter(|(_, pattern)| matches(pattern))
            .for_each(|(name, _)| program::sometimes(name));
        if let Some(pattern) = output.fail.iter().find(|pattern| matches(pattern)) {
            let message = format!("{node} printed: {}", shown(line));
            let mut violation = Violation::new("output", message).with_shape(pattern).with_nodes(node.id());
            output.add_last_lines(machine, &mut violation);
            self.end(Ending::Violation(violation));
        }
    }
}
