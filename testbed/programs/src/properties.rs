//! The states that nodes publish, and the properties that they must have.

use std::any::{Any, type_name};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;

use contract::{NodeId, Time};
use program::State;
use timeline::{Recorder, Sentence, What, sentence};

use super::Testbed;
use harness::report::{Ending, Violation};
use harness::spec::RunSpec;
use harness::text::shown_up_to;

/// How much of one state a finding or a report shows.
const STATE_CHARACTERS_MAX: usize = 1000;

/// The latest state of each running node that has published one, by the node's number.
pub type States<S> = BTreeMap<u16, Rc<S>>;

/// The result of a property: whether it holds, or a `Result` whose error says why not.
pub trait PropertyResult {
    /// Why the property does not hold. The text may be empty.
    fn failure(self) -> Option<String>;
}

impl PropertyResult for bool {
    fn failure(self) -> Option<String> {
        (!self).then(String::new)
    }
}

impl<E: Display> PropertyResult for Result<(), E> {
    fn failure(self) -> Option<String> {
        self.err().map(|error| error.to_string())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quantifier {
    Always,
    Eventually,
}

/// A published state, with the node's previous one of that type.
struct Publication {
    node: NodeId,
    since: Time,
    state: Rc<dyn State>,
    previous: Option<Rc<dyn State>>,
}

/// Returns why a property does not hold of the states of its type.
type Check = Box<dyn Fn(&[Publication]) -> Option<String>>;

pub(super) struct Property {
    name: String,
    quantifier: Quantifier,
    state_type: &'static str,
    is_about: fn(&dyn State) -> bool,
    check: Check,
    has_seen_state: Cell<bool>,
    /// Whether it has held late enough, if it must hold eventually.
    is_met: Cell<bool>,
}

impl Testbed {
    /// Requires a property of the states of type `S` that nodes [publish](program::Node::publish). It is checked at each
    /// change of such a state.
    pub fn always<S: 'static, R: PropertyResult>(
        &mut self,
        name: &str,
        holds: impl Fn(&States<S>) -> R + 'static,
    ) {
        self.properties.push(Property::new(name, Quantifier::Always, holds));
    }

    /// Requires that a property of published states holds after the faults heal: at some moment in the later half of the
    /// time without faults. That time is the second half of the run, unless `check.liveness.after-heal` sets it.
    pub fn eventually<S: 'static, R: PropertyResult>(
        &mut self,
        name: &str,
        holds: impl Fn(&States<S>) -> R + 'static,
    ) {
        self.properties.push(Property::new(name, Quantifier::Eventually, holds));
    }
}

impl Property {
    fn new<S: 'static, R: PropertyResult>(
        name: &str,
        quantifier: Quantifier,
        holds: impl Fn(&States<S>) -> R + 'static,
    ) -> Self {
        let typed =
            |it: &Publication| Some((it.node.0, (Rc::clone(&it.state) as Rc<dyn Any>).downcast().ok()?));
        Self {
            name: name.to_owned(),
            quantifier,
            state_type: type_name::<S>(),
            is_about: |state| (state as &dyn Any).is::<S>(),
            check: Box::new(move |all| holds(&all.iter().filter_map(typed).collect()).failure()),
            has_seen_state: Cell::new(false),
            is_met: Cell::new(false),
        }
    }

    pub(super) fn waits_for_healing(&self) -> bool {
        self.quantifier == Quantifier::Eventually
    }

    /// The finding, if the property does not hold now.
    fn violation(&self, all: &[Publication], now: Time) -> Option<Violation> {
        let why = (self.check)(all)?;
        let (name, why) = (&self.name, if why.is_empty() { why } else { format!(": {why}") });
        let (check, message) = match self.quantifier {
            Quantifier::Always => ("always", sentence!("`{name}` does not hold at {now}{why}", now)),
            Quantifier::Eventually => {
                ("eventually", sentence!("`{name}` does not hold after the faults have healed{why}"))
            }
        };
        let mut evidence = Vec::new();
        for Publication { node, since, state, previous } in
            all.iter().filter(|it| (self.is_about)(&*it.state))
        {
            let quoted = |state: &Rc<dyn State>| Sentence::quote(text(&**state));
            evidence.push(sentence!("{node} since {since}: {state}", node, since, state = quoted(state)));
            if let Some(previous) = previous
                && *since == now
            {
                evidence.push(sentence!("{node} before that: {state}", node, state = quoted(previous)));
            }
        }
        Some(Violation::stating(check, message).with_shape(name).with_facts(evidence))
    }
}

fn text(state: &dyn State) -> String {
    let json = (state as &dyn Any).downcast_ref::<serde_json::Value>();
    shown_up_to(&json.map_or_else(|| format!("{state:?}"), ToString::to_string), STATE_CHARACTERS_MAX)
}

/// The states and the properties of one run.
pub(super) struct PublishedStates {
    properties: Vec<Property>,
    /// In the order of the nodes.
    latest: RefCell<Vec<Publication>>,
    /// From when on a property counts that must hold eventually. `None` before the load, or if the run was cut short
    /// of its quiet time.
    late_from: Cell<Option<Time>>,
    recorder: Option<Recorder>,
}

impl PublishedStates {
    pub(super) fn new(properties: Vec<Property>, recorder: Option<Recorder>) -> Self {
        Self { properties, latest: RefCell::default(), late_from: Cell::new(None), recorder }
    }

    /// Takes the times of a spec whose load starts now.
    pub(super) fn set_times(&self, spec: &RunSpec) {
        let quiet = spec
            .checks
            .liveness
            .map(|it| it.after_heal)
            .filter(|quiet| spec.quiet_from + *quiet <= spec.until);
        self.late_from.set(quiet.map(|quiet| spec.quiet_from + quiet / 2));
    }

    /// Replaces a node's state. Returns the finding if that breaks a property.
    pub(super) fn publish(&self, now: Time, node: NodeId, state: Rc<dyn State>) -> Option<Violation> {
        let type_of = |state: &dyn State| (state as &dyn Any).type_id();
        let is_replaced = |it: &Publication| it.node == node && type_of(&*it.state) == type_of(&*state);
        if self.latest.borrow().iter().any(|it| it.node == node && it.state.equals(&*state)) {
            return None;
        }
        self.note_met(now);
        {
            let latest = &mut *self.latest.borrow_mut();
            let previous = latest.iter().position(is_replaced).map(|place| latest.remove(place).state);
            let place = latest.partition_point(|it| it.node <= node);
            latest.insert(place, Publication { node, since: now, state: Rc::clone(&state), previous });
        }
        let concerned = || self.properties.iter().filter(|property| (property.is_about)(&*state));
        concerned().for_each(|property| property.has_seen_state.set(true));
        let finding = concerned()
            .filter(|it| !it.waits_for_healing())
            .find_map(|it| it.violation(&self.latest.borrow(), now));
        if let Some(recorder) = &self.recorder {
            // The state may hold values of the run's thread, which the timeline outlives.
            let line = Rc::new(format!("publishes {}", text(&*state)));
            // A story leaves out log lines, and must end with the state that breaks the property.
            let what = if finding.is_some() { What::Prompt(line) } else { What::Log(line) };
            recorder.with(|timeline| timeline.push(now, Some(node.into()), what));
        }
        finding.map(|violation| violation.with_nodes([node]))
    }

    pub(super) fn went_down(&self, now: Time, node: NodeId) {
        self.note_met(now);
        self.latest.borrow_mut().retain(|it| it.node != node);
    }

    /// Checks the states that are about to change, if they have lasted into the late part of the run.
    fn note_met(&self, now: Time) {
        if self.late_from.get().is_some_and(|from| from <= now) {
            let open = self
                .properties
                .iter()
                .filter(|it| it.waits_for_healing() && it.has_seen_state.get() && !it.is_met.get());
            open.for_each(|property| property.is_met.set((property.check)(&self.latest.borrow()).is_none()));
        }
    }

    /// The ending of a run that has reached its end, unless all properties hold.
    pub(super) fn last_ending(&self, now: Time) -> Option<Ending> {
        if let Some(Property { name, state_type, .. }) =
            self.properties.iter().find(|it| !it.has_seen_state.get())
        {
            let what =
                format!("`{name}` was never checked: no node has published a state of the type {state_type}");
            return Some(Ending::Undecided(what));
        }
        self.late_from.get()?;
        let mut open = self.properties.iter().filter(|it| it.waits_for_healing() && !it.is_met.get());
        let violation = open.find_map(|property| property.violation(&self.latest.borrow(), now))?;
        Some(Ending::Violation(violation))
    }
}
