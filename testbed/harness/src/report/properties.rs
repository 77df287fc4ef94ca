//! The assertions that a user's programs evaluate, with the kinds of Antithesis's SDKs.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// What an assertion demands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum PropertyKind {
    /// It is never false, and some run reaches it.
    Always,
    /// It is never false.
    AlwaysOrUnreachable,
    /// It is true in some run.
    Sometimes,
    /// Some run reaches it.
    Reachable,
    /// No run reaches it.
    Unreachable,
}

impl PropertyKind {
    /// Whether one evaluation with this result fails its run.
    pub fn is_violated_by(self, is_true: bool) -> bool {
        match self {
            Self::Always | Self::AlwaysOrUnreachable => !is_true,
            Self::Unreachable => true,
            Self::Sometimes | Self::Reachable => false,
        }
    }
}

impl fmt::Display for PropertyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Always => "always",
            Self::AlwaysOrUnreachable => "always, if reached",
            Self::Sometimes => "sometimes",
            Self::Reachable => "reachable",
            Self::Unreachable => "unreachable",
        })
    }
}

/// What some runs have shown about a property. The gravest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum PropertyStatus {
    /// Some run violated it.
    Failed,
    /// It was declared, and no run evaluated it.
    NeverReached,
    /// It must be true sometimes, and was always false.
    NeverTrue,
    /// It met its demand.
    Held,
}

impl fmt::Display for PropertyStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Failed => "failed",
            Self::NeverReached => "never reached",
            Self::NeverTrue => "never true",
            Self::Held => "held",
        })
    }
}

/// The numbers of runs in which a property had each result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PropertyRuns {
    /// Its demand.
    pub kind: PropertyKind,
    /// The runs that evaluated it.
    pub reached: u64,
    /// Those in which it was true at least once.
    pub satisfied: u64,
    /// Those that it failed.
    pub failed: u64,
}

impl PropertyRuns {
    /// What these runs have shown.
    pub fn status(&self) -> PropertyStatus {
        match self.kind {
            _ if self.failed > 0 => PropertyStatus::Failed,
            PropertyKind::Unreachable => PropertyStatus::Held,
            _ if self.reached == 0 => PropertyStatus::NeverReached,
            PropertyKind::Sometimes if self.satisfied == 0 => PropertyStatus::NeverTrue,
            _ => PropertyStatus::Held,
        }
    }

    /// Whether some run had to reach it or make it true, and none did.
    pub fn is_missed(&self) -> bool {
        matches!(self.status(), PropertyStatus::NeverReached | PropertyStatus::NeverTrue)
            && self.kind != PropertyKind::AlwaysOrUnreachable
    }

    /// The number of runs that gave it its status.
    pub fn deciding_runs(&self) -> u64 {
        match (self.status(), self.kind) {
            (PropertyStatus::Failed, _) => self.failed,
            (PropertyStatus::Held, PropertyKind::Sometimes) => self.satisfied,
            _ => self.reached,
        }
    }
}

/// The properties of one run, or the sum of those of many, by their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Properties(BTreeMap<String, PropertyRuns>);

impl Properties {
    /// Adds a property, unless it is known.
    pub fn declare(&mut self, name: &str, kind: PropertyKind) -> &mut PropertyRuns {
        self.0.entry(name.to_owned()).or_insert(PropertyRuns { kind, reached: 0, satisfied: 0, failed: 0 })
    }

    /// Records one evaluation within a run.
    pub fn evaluate(&mut self, name: &str, kind: PropertyKind, is_true: bool) {
        let runs = self.declare(name, kind);
        runs.reached = 1;
        runs.satisfied |= u64::from(is_true);
        runs.failed |= u64::from(kind.is_violated_by(is_true));
    }
}

impl Properties {
    /// The number of properties.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds other runs. The sum does not depend on their order.
    pub fn add(&mut self, other: &Self) {
        for (name, runs) in &other.0 {
            let Some(sum) = self.0.get_mut(name) else {
                self.0.insert(name.clone(), *runs);
                continue;
            };
            sum.kind = sum.kind.min(runs.kind);
            sum.reached += runs.reached;
            sum.satisfied += runs.satisfied;
            sum.failed += runs.failed;
        }
    }

    /// All properties: the failed ones, then the [missed](PropertyRuns::is_missed) ones, then the others.
    pub fn by_status(&self) -> Vec<(&str, PropertyRuns)> {
        let mut all = Vec::from_iter(self.0.iter().map(|(name, runs)| (name.as_str(), *runs)));
        all.sort_by_key(|(_, runs)| (runs.failed == 0, !runs.is_missed(), runs.status()));
        all
    }

    /// The properties that were [missed](PropertyRuns::is_missed).
    pub fn missed(&self) -> impl Iterator<Item = (&str, PropertyStatus)> {
        self.0.iter().filter(|(_, runs)| runs.is_missed()).map(|(name, runs)| (name.as_str(), runs.status()))
    }
}
