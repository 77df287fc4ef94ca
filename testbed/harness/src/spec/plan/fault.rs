//! Planned faults: their triggers, targets and parameters.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use serde::{Deserialize, Serialize};
use sim::fault::Parameters;

use super::kind::{Kind, KindInfo, Measure, Setting, Word};
use super::predicate::Predicate;
use super::{Draw, Drawable, Target, Targets};

/// A fault, and when it strikes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// The key for draws at run time. It depends only on the fault's name, so other faults do not change these draws.
    pub id: u32,
    /// The scenario's name for it; occurrences of a repeated fault are numbered, as in `cut#3`.
    pub name: String,
    /// When it strikes.
    pub trigger: Trigger,
    /// What it does.
    pub action: Action,
}

/// The scenario's name for a planned or fired fault, without the number of the occurrence.
pub fn origin(name: &str) -> &str {
    name.split_once('#').map_or(name, |(origin, _)| origin)
}

const SWARM_PREFIX: &str = "swarm-";

/// The name of a swarm's faults of this kind.
pub fn swarm_name(kind: Kind) -> String {
    kind.info().swarm_name()
}

impl KindInfo {
    /// Whether it describes one of a system's [own faults](crate::spec::FaultDetails::own_kind).
    pub fn is_own(&self) -> bool {
        self.name != self.kind.info().name
    }

    /// The name of a swarm's faults of this kind.
    pub fn swarm_name(&self) -> String {
        format!("{SWARM_PREFIX}{}", self.name)
    }
}

/// The name of a swarm's faults that run this command of the operator.
pub fn swarm_name_of_operator(operator: &str) -> String {
    format!("{}-{operator}", swarm_name(Kind::Operator))
}

/// Whether a swarm has drawn the fault. Only its name can tell, because a released [`PlannedFault`] gains no field.
pub fn is_of_swarm(fault: &PlannedFault) -> bool {
    match fault.action.kind {
        // Each operator's command, and each of a system's own faults, has a name of its own.
        Kind::Operator => fault.name.starts_with(SWARM_PREFIX),
        kind => origin(&fault.name) == swarm_name(kind),
    }
}

/// When a fault strikes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trigger {
    /// At a moment.
    At(Time),
    /// When a node reaches a state.
    When {
        /// The state.
        condition: Predicate,
        /// The probability of striking each time, 0 to 1.
        probability: f64,
        /// How often it strikes at most.
        at_most: u32,
    },
    /// When one node reaches a state for the nth time. A state-aware fault takes this form once its cause is known.
    Nth(Cause),
}

/// The event that made a state-aware fault strike.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause {
    /// The state that was reached.
    pub condition: Predicate,
    /// The node that reached it.
    pub node: NodeId,
    /// The occurrence, counted from 1.
    pub nth: u32,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}, {}.", self.condition, self.node, self.nth)
    }
}

/// The numeric parameters of a fault.
pub type Measures = BTreeMap<Measure, Draw<f64>>;
/// The keyword parameters of a fault.
pub type Settings = BTreeMap<Setting, Draw<Word>>;

/// What a fault does. Timed faults have fixed magnitudes; those of state-aware faults are drawn each
/// time they strike.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Action {
    /// The kind of fault.
    pub kind: Kind,
    /// The targets.
    pub aim: Targets,
    /// The numeric parameters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub measures: Measures,
    /// The keyword parameters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: Settings,
    /// The duration, if the fault has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Draw<Duration>>,
}

impl Action {
    /// Returns the value of a fixed measure.
    ///
    /// # Panics
    /// If the kind has no such measure, or it is still to be drawn.
    pub fn measure(&self, measure: Measure) -> f64 {
        match self.measures.get(&measure) {
            Some(Draw::Fixed(value)) => *value,
            other => {
                panic!(
                    "parameter {} of a {} fault should be a single concrete value, but is {other:?}",
                    measure.name(),
                    self.kind
                )
            }
        }
    }

    /// Returns a setting's value, or the kind's default.
    ///
    /// # Panics
    /// If the kind has no such setting, or it is still to be drawn.
    pub fn setting(&self, setting: Setting) -> Word {
        let default = || {
            let known = self.kind.info().settings.iter().find(|(known, _)| *known == setting);
            known.expect("the requested setting is not defined for this kind of fault").1[0]
        };
        match self.settings.get(&setting) {
            None => default(),
            Some(Draw::Fixed(word)) => *word,
            Some(other) => {
                panic!(
                    "setting {} of a {} fault should be a single concrete value, but is {other:?}",
                    setting.name(),
                    self.kind
                )
            }
        }
    }

    /// The nodes that it names. Roles are left out.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.aim.targets().into_iter().filter_map(Target::node).collect()
    }

    /// Returns a copy with every magnitude drawn and the same targets.
    #[must_use]
    pub fn drawn(&self, rng: &mut impl Rng) -> Self {
        fn all<K: Copy + Ord, T: Drawable>(
            from: &BTreeMap<K, Draw<T>>,
            rng: &mut impl Rng,
        ) -> BTreeMap<K, Draw<T>> {
            from.iter().map(|(key, draw)| (*key, Draw::Fixed(draw.draw(rng)))).collect()
        }
        Self {
            kind: self.kind,
            aim: self.aim.clone(),
            lasts: self.lasts.as_ref().map(|lasts| Draw::Fixed(lasts.draw(rng))),
            measures: all(&self.measures, rng),
            settings: all(&self.settings, rng),
        }
    }
}

impl Parameters for Action {
    fn measure(&self, measure: Measure) -> f64 {
        Self::measure(self, measure)
    }

    fn setting(&self, setting: Setting) -> Word {
        Self::setting(self, setting)
    }

    fn lasts(&self) -> Duration {
        match &self.lasts {
            Some(Draw::Fixed(lasts)) => *lasts,
            other => panic!(
                "the duration of a {} fault should be a single concrete value, but is {other:?}",
                self.kind
            ),
        }
    }
}
