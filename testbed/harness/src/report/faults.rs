//! The faults that fired and the situations that programs reached, as data. The released [`Fired`] derives from them.

use std::collections::BTreeMap;

use contract::Time;
use serde::{Deserialize, Serialize};
use timeline::{NodeNames, Sentence, sentence};

use super::Fired;
use crate::spec::plan::{Action, Cause, Kind, Length};

/// The source of [`Report::fired`](super::Report::fired).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FaultLog {
    /// The faults that fired.
    pub faults: Vec<FiredFault>,
    /// The situations of its own that a program reached.
    pub situations: Vec<SituationCount>,
}

/// A fault that fired.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FiredFault {
    /// When.
    pub at: Time,
    /// The fault's name in the scenario.
    pub name: String,
    /// The event that fired it. `None` if its time had come.
    pub trigger: Option<Sentence>,
    /// What it did, or why it did nothing. [`fault_sentence`](crate::observe::fault_sentence) gives the phrase for a
    /// fault of the world.
    pub effect: Sentence,
    /// The fully resolved action, or `None` if nothing happened.
    pub action: Option<Action>,
    /// The triggering event of a state-aware fault.
    pub cause: Option<Cause>,
}

/// A situation that a program defines, and has reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SituationCount {
    /// Its name.
    pub name: String,
    /// When it was first reached.
    pub first: Time,
    /// How often it was reached.
    pub times: u64,
}

impl FaultLog {
    /// The released entries, in the order of their times.
    pub fn entries(&self, names: &NodeNames) -> Vec<Fired> {
        let faults = self.faults.iter().map(|fault| fault.entry(names));
        let situations = self.situations.iter().map(|it| Fired::situation(&it.name, it.first, it.times));
        let mut entries = Vec::from_iter(faults.chain(situations));
        entries.sort_by_key(|entry| entry.at);
        entries
    }

    /// The faults that had an effect up to a time.
    pub fn strikes(&self, until: Time) -> impl DoubleEndedIterator<Item = &FiredFault> {
        self.faults.iter().filter(move |fault| fault.at <= until && fault.kind().is_some())
    }
}

/// Up to `most` of some faults, for a reader who lacks a shrunk run. Each kind gets a turn, and those that stop a node
/// get more. Faults that only delay come in only if all fit.
pub fn notable_faults<'a>(faults: impl Iterator<Item = &'a FiredFault>, most: usize) -> Vec<&'a FiredFault> {
    let faults = Vec::from_iter(faults);
    if faults.len() <= most {
        return faults;
    }
    let has_only_delays = faults.iter().all(|fault| fault.kind().is_none_or(Kind::only_delays));
    let mut later_of_kind = BTreeMap::new();
    let mut ranked = Vec::new();
    for fault in faults.into_iter().rev() {
        let Some(kind) = fault.kind().filter(|kind| has_only_delays || !kind.only_delays()) else { continue };
        let later: &mut u32 = later_of_kind.entry(kind).or_default();
        let delay = if kind.info().length == Length::Restart { 0 } else { 2 };
        ranked.push((*later + delay, fault));
        *later += 1;
    }
    ranked.sort_by_key(|(turn, _)| *turn);
    let mut chosen = Vec::from_iter(ranked.into_iter().take(most).map(|(_, fault)| fault));
    chosen.sort_by_key(|fault| fault.at);
    chosen
}

impl FiredFault {
    /// A fault whose time had come, without an action.
    pub fn new(at: Time, name: String, effect: Sentence) -> Self {
        Self { at, name, trigger: None, effect, action: None, cause: None }
    }

    /// The kind of its action. `None` if nothing happened, or if it is a branch.
    pub fn kind(&self) -> Option<Kind> {
        self.action.as_ref().map(|action| action.kind).filter(|kind| *kind != Kind::Branch)
    }

    /// The trigger or the time. Its `Display` is part of the trace.
    pub fn because(&self) -> Sentence {
        self.trigger.clone().unwrap_or_else(|| sentence!("at {at}", at = self.at))
    }

    /// The released entry.
    pub fn entry(&self, names: &NodeNames) -> Fired {
        Fired {
            at: self.at,
            name: self.name.clone(),
            because: self.because().exact(names),
            what: self.effect.exact(names),
            action: self.action.clone(),
            cause: self.cause.clone(),
        }
    }
}

impl SituationCount {
    /// Creates the count from its fields.
    pub fn new(name: &str, first: Time, times: u64) -> Self {
        Self { name: name.to_owned(), first, times }
    }
}

impl From<Cause> for Sentence {
    fn from(Cause { condition, node, nth }: Cause) -> Self {
        sentence!("{condition} at {node}, {nth}.", node)
    }
}
