//! The lines that guests print: their record, and their meaning.
//!
//! A line is checked at its newline, or when its program exits. A Maelstrom node never gets a terminal. Through a pipe,
//! a line may wait until the program flushes its buffer.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use contract::{Address, ClientId, NodeId, Time};
use program::Node;
use regex_lite::Regex;
use timeline::{Sentence, What, sentence};

use super::excerpt::{Excerpt, is_remark};
use super::lifecycle::Lifecycle;
use super::reports;
use super::transcript::FatalError;
use harness::hash::mix_bytes;
use harness::report::limit::{Exceeded, GuestResource};
use harness::report::{Ending, Violation, lasting};
use harness::text::{shown, shown_up_to};

/// The output of one machine in a whole run.
const OUTPUT_BYTES_MAX: u64 = 64 << 20;
/// How much of a line a timeline keeps.
const LINE_CHARACTERS_MAX: usize = 2000;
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
    /// The machine whose output has last matched that pattern.
    pub(super) latest_leader: Cell<Option<Address>>,
    follower: Option<Regex>,
    fail: Vec<Regex>,
    sometimes: Vec<(&'static str, Regex)>,
    /// The names of those that a line has matched.
    reached: RefCell<BTreeSet<&'static str>>,
    /// The patterns of the services' probes.
    awaited: Vec<Regex>,
    control_sequence: Regex,
    /// The latest term that any node has led. A pattern without a group counts elections instead.
    term: Cell<u64>,
    keeps_all: bool,
    /// If given, it gets each line as it was printed.
    pub(super) transcript: RefCell<Option<Vec<(Time, String)>>>,
    lifecycle: Rc<Lifecycle>,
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
    pub(super) fn new(lifecycle: &Rc<Lifecycle>, keeps_all: bool) -> Self {
        let commands = &lifecycle.expander.commands;
        let patterns = &commands.output;
        let compile =
            |pattern: &String| Regex::new(pattern).expect("patterns are checked when they are read");
        Self {
            leader: patterns.leader.as_ref().map(compile),
            latest_leader: Cell::new(None),
            follower: patterns.follower.as_ref().map(compile),
            fail: patterns.fail.iter().map(compile).collect(),
            sometimes: patterns
                .sometimes
                .iter()
                .map(|(name, pattern)| (lasting(name), compile(pattern)))
                .collect(),
            reached: RefCell::default(),
            awaited: commands.probes().flat_map(|probe| &probe.output).map(compile).collect(),
            control_sequence: Regex::new(CONTROL_SEQUENCE).expect("the constant is a regular expression"),
            term: Cell::new(0),
            keeps_all,
            transcript: RefCell::default(),
            lifecycle: Rc::clone(lifecycle),
            machines: RefCell::default(),
        }
    }

    pub(crate) fn situations(&self) -> BTreeSet<String> {
        self.reached.borrow().iter().map(ToString::to_string).collect()
    }

    pub(super) fn restart(&self, machine: Address) {
        if let Some(output) = self.machines.borrow_mut().get_mut(&machine) {
            output.excerpt.restart();
        }
    }

    /// Takes none of a machine's lines so far for an error.
    pub(super) fn forget_errors(&self, machine: Address) {
        self.machines.borrow_mut().entry(machine).or_default().excerpt.forget_errors();
    }

    /// Takes a machine's next line for an error.
    pub(super) fn expect_error(&self, machine: Address) {
        self.machines.borrow_mut().entry(machine).or_default().excerpt.expect_error();
    }

    /// See [`Excerpt::add_to`].
    pub(crate) fn add_last_lines(&self, machine: Address, violation: &mut Violation) {
        self.add_death(machine, None, violation);
    }

    /// Like [`add_last_lines`](Self::add_last_lines), for a process that may have printed a `fatal` error.
    pub(crate) fn add_death(&self, machine: Address, fatal: Option<&FatalError>, violation: &mut Violation) {
        self.machines.borrow_mut().entry(machine).or_default().excerpt.add_to(violation, machine, fatal);
    }

    /// Adds the latest line of each node that looks like an error.
    pub(crate) fn add_last_errors(&self, except: Option<NodeId>, violation: &mut Violation) {
        let machines = self.machines.borrow();
        for node in self.lifecycle.expander.nodes().filter(|node| Some(*node) != except) {
            let Some(output) = machines.get(&node.into()) else { continue };
            if let Some(line) = output.excerpt.errors().find(|line| !is_remark(line)) {
                violation.add(sentence!(
                    "the last error of {node}: {line}",
                    node,
                    line = Sentence::quote(line)
                ));
            }
        }
    }

    pub(crate) fn last_line(&self, machine: Address) -> Option<String> {
        self.machines.borrow().get(&machine)?.excerpt.last_line().map(str::to_owned)
    }

    /// Some programs colour their output for any terminal, which must not hide a line from a pattern.
    pub(super) fn without_colours<'a>(&self, line: &'a str) -> Cow<'a, str> {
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
            self.latest_leader.set(Some(machine));
            node.lead(term);
        } else if self.follower.as_ref().is_some_and(|pattern| pattern.is_match(line)) {
            node.follow(led, None);
        }
    }

    /// Adds a line to a machine's output, without giving it a meaning.
    pub(crate) fn log(&self, node: &Node, line: &str) {
        let machine = address(node);
        let control = &self.lifecycle.control;
        let logged = || What::Log(Rc::new(shown_up_to(line, LINE_CHARACTERS_MAX)));
        control.recorder.with(|timeline| timeline.push(control.now(), Some(machine), logged()));
        if self.store(machine, control.now(), line) > OUTPUT_BYTES_MAX {
            let resource = GuestResource::Output;
            control.end_at_limit(Exceeded::Guest { machine, resource, most: OUTPUT_BYTES_MAX });
        }
    }

    /// Records a line that a guest has printed, and acts on the patterns that it matches.
    pub(crate) fn record_line(&self, node: &Node, printed: &str) {
        let Lifecycle { control, expander, .. } = &*self.lifecycle;
        if let Some(transcript) = &mut *self.transcript.borrow_mut() {
            transcript.push((control.now(), printed.to_owned()));
        }
        let line = &*self.without_colours(printed);
        let machine = address(node);
        node.note(&[mix_bytes(0, line.as_bytes())], || format!("prints {}", shown(line)));
        match reports::pass_on(node, line) {
            // The timeline shows a report's meaning, and a node's last output should not drown in them.
            Ok(true) => return,
            Ok(false) => {}
            Err(why) => {
                let name = expander.names.of(machine);
                control.end(Ending::BadInput(format!(
                    "{name} printed an invalid report: {why}: {}",
                    shown(line)
                )));
            }
        }
        self.log(node, line);
        // Clients and tests may quote the nodes' errors.
        let Some(id) = node.id().filter(|id| expander.commands.test_on(*id).is_none()) else { return };
        self.report_role(node, machine, line);
        // A pattern may also ask for a colour.
        let matches =
            |pattern: &Regex| pattern.is_match(line) || printed != line && pattern.is_match(printed);
        for (name, _) in self.sometimes.iter().filter(|(_, pattern)| matches(pattern)) {
            program::sometimes(name);
            self.reached.borrow_mut().insert(name);
        }
        for pattern in self.awaited.iter().filter(|pattern| matches(pattern)) {
            self.lifecycle.status(id).printed.insert(pattern.to_string());
        }
        if let Some(pattern) = self.fail.iter().find(|pattern| matches(pattern)) {
            let message =
                sentence!("{machine} printed: {line}", machine, line = Sentence::quote(shown(line)));
            let mut violation = Violation::stating("output", message).with_shape(pattern).with_nodes([id]);
            self.add_last_lines(machine, &mut violation);
            control.end(Ending::Violation(violation));
        }
    }
}

fn address(node: &Node) -> Address {
    node.id().map_or(ClientId(node.number()).into(), Address::Node)
}
