//! The ordered record of a run, from which every view is built.
//!
//! A simulated run writes a [`Timeline`] through a [`Recorder`]. A script or a counterexample writes one through a
//! [`Stage`]. [`Timeline::of_history`] converts an imported history.
//!
//! Recording does not affect a run. It also formats little: a [`Text`] holds the message itself.
//!
//! A [`Sentence`] states a fact of a run, and keeps its machines, times and quotations as data.

mod blame;
mod check;
mod compat;
mod event;
mod guests;
mod history;
mod holding;
mod names;
mod note;
mod replicas;
mod scene;
pub mod sentence;
mod stage;
pub mod transaction;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::ops::Range;
use std::rc::Rc;

use contract::{Address, ClientId, GroupId, NodeId, Time};

pub use crate::blame::Blame;
pub use crate::check::{FindingKind, expectation_of, failure_headline, headline_of};
pub use crate::event::{Band, Event, Operation, Outcome, Text, What};
pub use crate::guests::{Clue, FileAction, FileUse, GuestMessage, GuestRecord, OperationData};
pub use crate::holding::{Holding, Lasting, Terms};
pub use crate::names::NodeNames;
pub use crate::note::{Content, Detail, FileChange, Layout, Note};
use crate::replicas::ReplicaTracker;
pub use crate::scene::Scene;
pub use crate::sentence::Sentence;
pub use crate::stage::Stage;

/// The initial capacity of a timeline, in events.
const SHORT_RUN: usize = 1 << 12;

/// Which events a timeline keeps. It keeps all operations and bands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keep {
    /// How many of the latest events to keep.
    pub events: usize,
    /// Events after this time are dropped.
    pub until: Time,
}

impl Keep {
    /// No events.
    pub const OPERATIONS: Self = Self { events: 0, until: Time::FAR };
}

impl Default for Keep {
    /// Keeps more than a page can show. This takes 100 MB, or a few hundred with large messages.
    fn default() -> Self {
        Self { events: 1 << 20, until: Time::FAR }
    }
}

/// The ordered record of a run.
#[derive(Default)]
#[non_exhaustive]
pub struct Timeline {
    /// The name of the protocol or program.
    pub protocol: String,
    /// How many nodes there are.
    pub nodes: u16,
    /// Their names.
    pub names: NodeNames,
    /// Whether times are numbers of steps, as in a script.
    pub counts_steps: bool,
    /// In the order in which they happened.
    pub events: VecDeque<Event>,
    /// The replicas' states before the first kept event.
    pub before: BTreeMap<(Address, GroupId), Holding>,
    /// How many events were dropped.
    pub left_out: usize,
    /// In the order of their invocations.
    pub operations: Vec<Operation>,
    /// In the order of their beginnings.
    pub bands: Vec<Band>,
    /// When the run ended.
    pub end: Time,
    /// The failure, if any.
    pub blame: Option<Blame>,
    /// The cluster's structure.
    pub layout: Layout,
    /// The steps that a script's author has marked, in order.
    pub scenes: Vec<Scene>,
    /// `None` unless the nodes are unmodified programs.
    pub guests: Option<GuestRecord>,
    notes: VecDeque<Note>,
    /// The number of events at which each engine may have its next figure.
    figures_due: BTreeMap<(NodeId, GroupId), usize>,
    keep: Keep,
    /// How many events came before those that it has kept.
    forgotten: usize,
    /// By group, then by node.
    replicas: Vec<Vec<ReplicaTracker>>,
    /// The latest operation of each client.
    latest: BTreeMap<ClientId, usize>,
}

impl Timeline {
    /// Creates an empty timeline.
    pub fn new(protocol: &str, nodes: u16, keep: Keep) -> Self {
        Self { protocol: protocol.to_owned(), nodes, keep, ..Self::default() }
    }

    /// Which events it keeps.
    pub fn keep(&self) -> Keep {
        self.keep
    }

    /// Whether it keeps any events.
    pub fn keeps_events(&self) -> bool {
        self.keep.events > 0
    }

    /// Records an event of a node, a client or the world.
    #[inline(always)]
    pub fn push(&mut self, at: Time, who: Option<Address>, what: What) {
        self.end = at;
        if at <= self.keep.until && (self.events.len() < self.events.capacity() || self.make_room()) {
            self.events.push_back(Event { at, who, what });
        } else {
            self.left_out += 1;
        }
    }

    /// Makes room for an event, and returns whether it could. Most runs are short. A long run gets its full capacity at
    /// once, because growing in steps would touch twice the memory.
    fn make_room(&mut self) -> bool {
        match self.events.len() {
            0 => self.events.reserve_exact(self.keep.events.min(SHORT_RUN)),
            held if held < self.keep.events => self.events.reserve_exact(self.keep.events - held),
            _ => self.forget_first(),
        }
        self.keeps_events()
    }

    fn forget_first(&mut self) {
        self.forgotten += 1;
        self.left_out += 1;
        self.forget_notes();
        if let Some(Event { who: Some(who), what: What::Holds(holding), .. }) = self.events.pop_front() {
            self.before.insert((who, holding.group), holding);
        }
    }

    /// Keeps only the events in this range of indices.
    pub fn narrow(&mut self, indices: Range<usize>) {
        self.left_out += self.events.len() - indices.end;
        self.events.truncate(indices.end);
        (0..indices.start).for_each(|_| self.forget_first());
    }

    /// Removes the events that `keep` refuses. They do not count as left out.
    ///
    /// # Panics
    /// If a script has marked steps in the timeline.
    pub fn retain(&mut self, mut keep: impl FnMut(&mut Event) -> bool) {
        assert!(self.scenes.is_empty(), "the events of a script's steps must stay");
        let mut removed = Vec::new();
        let mut number = self.forgotten;
        self.events.retain_mut(|event| {
            let is_kept = keep(event);
            removed.extend((!is_kept).then_some(number));
            number += 1;
            is_kept
        });
        let of_notes = self.notes.iter_mut().map(|note| &mut note.after);
        for count in of_notes.chain(self.blame.as_mut().map(|blame| &mut blame.seen_after)) {
            *count -= removed.partition_point(|number| number < count);
        }
    }

    /// The times of the first and the last kept event.
    pub fn span(&self) -> (Time, Time) {
        let at = |event: Option<&Event>| event.map_or(self.end, |event| event.at);
        (at(self.events.front()), at(self.events.back()))
    }

    /// A client begins an operation.
    pub fn invoke(&mut self, at: Time, client: ClientId, text: Text) {
        let index = self.operations.len();
        let process = client.0.into();
        self.operations.push(Operation { client, process, invoked: at, text, returned: None, answer: None });
        self.latest.insert(client, index);
        self.push(at, Some(client.into()), What::Invoke(index));
    }

    /// The data of a client's open operation. `None` unless the nodes are unmodified programs.
    pub fn operation_data(&mut self, client: ClientId) -> Option<&mut OperationData> {
        let index = *self.latest.get(&client)?;
        Some(self.guests.as_mut()?.operations.entry(index).or_default())
    }

    /// A client's operation ends. A client has one at a time.
    pub fn complete(&mut self, at: Time, client: ClientId, outcome: Outcome, answer: Option<Text>) {
        let Some(index) = self.latest.remove(&client) else { return };
        let operation = &mut self.operations[index];
        operation.returned = Some((at, outcome));
        operation.answer = answer;
        self.push(at, Some(client.into()), What::Return(index));
    }

    /// Records a fault on some nodes. Returns the index of its band.
    pub fn strike(&mut self, at: Time, nodes: Vec<NodeId>, text: String) -> usize {
        self.push(at, None, What::Fault(Rc::new(text.clone())));
        self.bands.push(Band { from: at, until: None, nodes, is_down: false, text });
        self.bands.len() - 1
    }

    /// The fault of a band ends.
    pub fn heal(&mut self, at: Time, band: usize) {
        self.bands[band].until = Some(at);
        self.push(at, None, What::Heal(Rc::new(self.bands[band].text.clone())));
    }

    /// A node goes down. `how` follows its name in a sentence.
    pub fn down(&mut self, at: Time, node: NodeId, how: String) {
        self.replicas.iter_mut().for_each(|group| group[node.slot()] = ReplicaTracker::default());
        let text = format!("{} {how}", self.names.of(node));
        self.bands.push(Band { from: at, until: None, nodes: vec![node], is_down: true, text });
        self.push(at, Some(node.into()), What::Down(Rc::new(how)));
    }

    /// A node that was down starts.
    pub fn up(&mut self, at: Time, node: NodeId) {
        if let Some(band) = self.bands.iter_mut().rfind(|band| band.is_down && band.nodes == [node]) {
            band.until.get_or_insert(at);
        }
        self.push(at, Some(node.into()), What::Up);
    }

    /// How many replica groups there are.
    pub fn groups(&self) -> usize {
        self.replicas.len()
    }

    /// A sentence as the text of an event. Views show that text as it is.
    pub fn text(&self, sentence: impl Into<Sentence>) -> Text {
        Rc::new(sentence.into().for_people(&self.names))
    }

    /// A message in words, which are its [alternate form](contract::same_form).
    pub fn message(&self, text: &Text) -> String {
        format!("{text:#}")
    }
}

/// A handle on a timeline that is being written. The default one records nothing.
#[derive(Clone, Default)]
pub struct Recorder(Option<Rc<RefCell<Timeline>>>);

impl Recorder {
    /// Creates a recorder that writes to `timeline`.
    pub fn new(timeline: Timeline) -> Self {
        Self(Some(Rc::new(RefCell::new(timeline))))
    }

    /// Works on the timeline, if there is one.
    #[inline]
    pub fn with<T>(&self, work: impl FnOnce(&mut Timeline) -> T) -> Option<T> {
        self.0.as_ref().map(|timeline| work(&mut timeline.borrow_mut()))
    }

    /// Takes the recorded timeline.
    pub fn take(&self) -> Timeline {
        self.with(std::mem::take).unwrap_or_default()
    }
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recorder").field("is_on", &self.0.is_some()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_and_the_failure_stay_with_their_events_when_others_are_removed() {
        let mut timeline = Timeline::new("test", 1, Keep::default());
        for what in [What::Up, What::Timer, What::Up, What::Timer, What::Durable] {
            timeline.push(Time::ZERO, None, what);
        }
        timeline.note(Time::ZERO, (NodeId(1), GroupId(0)), Detail::TakesSnapshot(NodeId(1)));
        timeline.blame(Blame::of_law("test", "it fails"));
        timeline.push(Time::ZERO, None, What::Timer);
        timeline.push(Time::ZERO, None, What::Up);
        timeline.narrow(1..7);
        timeline.retain(|event| !matches!(event.what, What::Timer));
        assert_eq!(Vec::from_iter(timeline.notes().map(|(event, _)| event)), [1]);
        assert_eq!(timeline.events_to_failure(), 2);
    }
}
