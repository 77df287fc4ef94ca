//! The lines that guests print: their record, and their meaning.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use contract::{Address, ClientId, Time};
use program::Node;
use regex_lite::Regex;
use timeline::{Recorder, What};

use super::deployment::Deployment;
use super::reports;
use crate::hash::mix_bytes;
use crate::report::limit::{Exceeded, GuestResource};
use crate::report::{Ending, Violation, lasting};
use crate::spec::OutputPatterns;
use crate::text::shown;

/// The output of one machine in a whole run.
const OUTPUT_BYTES_MAX: u64 = 64 << 20;
/// How many of a machine's last lines a finding shows, and how much of each.
const LAST_LINES: usize = 12;

/// Checks a pattern for a node's output.
///
/// # Errors
/// Why it is no regular expression.
pub fn check_pattern(pattern: &str) -> Result<(), String> {
    Regex::new(pattern).map(drop).map_err(|error| format!("this is no regular expression: {error}"))
}

/// Whether it is a line of Java's stack trace. Those would push the exception out of the last lines.
fn is_stack_frame(line: &str) -> bool {
    line.starts_with("\tat ")
}

pub(crate) struct OutputLog {
    leader: Option<Regex>,
    follower: Option<Regex>,
    fail: Vec<Regex>,
    sometimes: Vec<(&'static str, Regex)>,
    /// The latest term that any node has led. A pattern without a group counts elections instead.
    term: Cell<u64>,
    keeps_all: bool,
    recorder: Recorder,
    machines: RefCell<BTreeMap<Address, MachineOutput>>,
}

#[derive(Default)]
struct MachineOutput {
    lines: VecDeque<(Time, String)>,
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
            term: Cell::new(0),
            keeps_all,
            recorder,
            machines: RefCell::default(),
        }
    }

    /// Adds the last lines of a machine to a violation.
    pub(crate) fn add_last_lines(&self, machine: Address, violation: &mut Violation) {
        let machines = self.machines.borrow();
        let Some(MachineOutput { lines, .. }) = machines.get(&machine) else {
            return violation.evidence.push(format!("{machine} printed nothing"));
        };
        violation.evidence.push(format!("the last output of {machine}:"));
        let telling = lines.iter().rev().filter(|(_, line)| !is_stack_frame(line)).take(LAST_LINES);
        for line in Vec::from_iter(telling.map(|(_, line)| shown(line))).into_iter().rev() {
            violation.evidence.push(format!("  {line}"));
            violation.subjects.output.push(line);
        }
    }

    pub(crate) fn last_line(&self, machine: Address) -> Option<String> {
        Some(shown(&self.machines.borrow().get(&machine)?.lines.back()?.1))
    }

    pub(crate) fn take_kept(&self) -> BTreeMap<Address, Vec<(Time, String)>> {
        let kept = self.machines.take().into_iter().filter(|_| self.keeps_all);
        kept.map(|(machine, output)| (machine, output.lines.into())).collect()
    }

    /// Stores a line, and returns how many bytes the machine has printed.
    fn store(&self, machine: Address, at: Time, line: &str) -> u64 {
        let mut machines = self.machines.borrow_mut();
        let output = machines.entry(machine).or_default();
        if self.keeps_all || !is_stack_frame(line) {
            output.lines.push_back((at, line.to_owned()));
        }
        if output.lines.len() > LAST_LINES && !self.keeps_all {
            output.lines.pop_front();
        }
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
    pub(crate) fn record_line(&self, node: &Node, line: &str) {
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
        output
            .sometimes
            .iter()
            .filter(|(_, pattern)| pattern.is_match(line))
            .for_each(|(name, _)| program::sometimes(name));
        if let Some(pattern) = output.fail.iter().find(|pattern| pattern.is_match(line)) {
            let message = format!("{node} printed: {}", shown(line));
            let mut violation = Violation::new("output", message).with_shape(pattern).with_nodes(node.id());
            output.add_last_lines(machine, &mut violation);
            self.end(Ending::Violation(violation));
        }
    }
}
