//! The faults that fired and the situations that programs reached, as data. The released [`Fired`] derives from them.

use contract::Time;
use serde::{Deserialize, Serialize};
use timeline::{NodeNames, Sentence, sentence};

use super::Fired;
use crate::spec::plan::{Action, Cause};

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
}

impl FiredFault {
    /// A fault whose time had come, without an action.
    pub fn new(at: Time, name: String, effect: Sentence) -> Self {
        Self { at, name, trigger: None, effect, action: None, cause: None }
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
