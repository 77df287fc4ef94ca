//! The check that replicas come to agree.
//!
//! It begins when the clients and the test have finished. Each replica then repeats its service's `state` command, until
//! the latest outputs of all are equal. No replica is restarted for that.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use contract::{NodeId, Time};
use harness::report::{BasisFact, Ending, Violation};
use harness::text::shown;
use program::time::sleep;
use timeline::{Sentence, sentence};

use super::deployment::Deployment;
use super::machine::GuestMachine;
use super::probe::PATIENCE;

/// A command takes much real time, so the pauses between two reads double within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// The lines that a replica has printed, or how its command has failed.
type State = Result<Vec<String>, String>;

#[derive(Default)]
pub(crate) struct Agreement {
    start: Cell<Option<Time>>,
    /// The sets of replicas that have yet to agree.
    open: RefCell<Vec<Vec<NodeId>>>,
    states: RefCell<BTreeMap<NodeId, State>>,
    /// Whether a state has arrived since the last comparison. States may be large.
    has_news: Cell<bool>,
    pub(crate) facts: RefCell<Vec<BasisFact>>,
}

/// Reads the state of a node while its service has yet to agree.
pub(super) async fn read_states(machine: GuestMachine, node: NodeId) {
    let Deployment { agreement, expander, lifecycle, .. } = &*machine.deployment;
    let text = expander.service(node).rules.state.as_ref().expect("only a node with a state is read");
    let command = expander.command(text, node);
    let mut pause = PAUSE_MIN;
    loop {
        lifecycle.until(|| agreement.open.borrow().iter().any(|replicas| replicas.contains(&node))).await;
        let state = machine.output_of(&command, PATIENCE).await;
        agreement.states.borrow_mut().insert(node, state);
        agreement.has_news.set(true);
        sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}

impl Agreement {
    /// Begins or continues the check. Returns whether it needs more time.
    pub(crate) fn advance(&self, deployment: &Deployment) -> bool {
        let now = deployment.control.now();
        let start = self.start.get().unwrap_or_else(|| self.begin(deployment));
        if self.has_news.take() {
            self.open.borrow_mut().retain(|replicas| !self.note_if_equal(replicas, deployment));
        }
        for replicas in self.open.borrow().iter() {
            if now.since(start) >= deployment.expander.service(replicas[0]).rules.ready_within {
                deployment.control.end(self.ending(replicas, deployment));
            }
        }
        !self.open.borrow().is_empty()
    }

    fn begin(&self, deployment: &Deployment) -> Time {
        let Deployment { control, expander, lifecycle, .. } = deployment;
        let mut sets = deployment.replica_sets();
        for replicas in &mut sets {
            replicas.retain(|node| !lifecycle.damaged.borrow().contains(node));
        }
        sets.retain(|replicas| replicas.len() > 1 && expander.service(replicas[0]).rules.state.is_some());
        // An announcement is an event, which would change the runs that have no such check.
        if !sets.is_empty() {
            lifecycle.announce();
        }
        self.open.replace(sets);
        self.start.set(Some(control.now()));
        control.now()
    }

    fn note_if_equal(&self, replicas: &[NodeId], deployment: &Deployment) -> bool {
        let states = self.states.borrow();
        let Some(first @ Ok(lines)) = states.get(&replicas[0]) else { return false };
        let are_equal = replicas.iter().all(|node| states.get(node) == Some(first));
        if are_equal {
            let name = deployment.expander.set_name(replicas[0]);
            let fact =
                if lines.is_empty() { BasisFact::EmptyState(name) } else { BasisFact::Agreement(name) };
            self.facts.borrow_mut().push(fact);
        }
        are_equal
    }

    /// The ending of a run whose replicas have not agreed in time.
    fn ending(&self, replicas: &[NodeId], deployment: &Deployment) -> Ending {
        let states = self.states.borrow();
        let missing = Err("has not ended".to_owned());
        let state = |node: &NodeId| states.get(node).unwrap_or(&missing);
        let equals = |node: &&NodeId| replicas.iter().filter(|other| state(other) == state(node)).count();
        let readable = replicas.iter().filter_map(|node| Some((node, state(node).as_ref().ok()?)));
        // The most frequent state is taken for the right one.
        let Some((usual, expected)) = readable.rev().max_by_key(|(node, _)| equals(node)) else {
            let why = state(&replicas[0]).as_ref().expect_err("no replica has a state");
            let name = deployment.expander.set_name(replicas[0]);
            return Ending::Undecided(format!("`state` fails on each replica of {name}: it {why}"));
        };
        let odd =
            replicas.iter().find(|node| state(node) != state(usual)).expect("equal replicas have agreed");
        let (odd, usual) = (*odd, *usual);
        let service = deployment.expander.service(odd);
        let seconds = service.rules.ready_within.as_secs_f64();
        let statement =
            sentence!("{odd} did not agree with {usual} within {seconds} s of the load's end", odd, usual);
        let mut violation = Violation::stating("agreement", statement).with_nodes([odd]);
        if service.is_named {
            violation = violation.with_shape(&service.name);
        }
        match state(&odd) {
            Ok(lines) => violation.add_all(first_difference([(odd, lines), (usual, expected)])),
            Err(why) => violation.add(sentence!("`state` on {odd} {why}", odd)),
        }
        deployment.output.add_last_lines(odd.into(), &mut violation);
        Ending::Violation(violation)
    }
}

/// Quotes the first line in which two states differ, from each node.
fn first_difference(states: [(NodeId, &Vec<String>); 2]) -> [Sentence; 2] {
    let [(_, one), (_, other)] = states;
    let index = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let number = index + 1;
    states.map(|(node, lines)| match lines.get(index) {
        Some(line) => sentence!("line {number} of {node}: {line}", node, line = Sentence::quote(shown(line))),
        None => sentence!("{node} prints no line {number}", node),
    })
}
