//! Consistency models weaker than linearizability.
//!
//! - [`Consistency::Sequential`] (Lamport, 1979): one order explains every answer and keeps each client's own order.
//!   Real time does not order different clients (`sequential`).
//! - The session guarantees (Terry et al., "Session guarantees for weakly consistent replicated data", 1994), per key
//!   (`sessions`).
//! - [`Consistency::StaleBounded`]: linearizable once every read is invoked earlier by the bound (Δ-atomicity; Golab,
//!   Li & Shah, 2011). It does not keep a client's own order (`staleness`).
//!
//! Eventual consistency is defined for sets alone, in [`eventual_set`](crate::models::eventual_set).
//!
//! Linearizability implies all of these. Sequential consistency implies the session guarantees, but allows arbitrarily
//! stale reads.
//!
//! # Session guarantees
//!
//! A guarantee holds if each key's versions have *one* order, shared by all clients, in which:
//!
//! - the initial version comes first;
//! - a cas or append follows the version that it found;
//! - each client's writes keep their invocation order, except that later writes need not follow one of unknown outcome;
//! - the guarantee's own rule holds:
//!
//! | Guarantee | Rule |
//! |---|---|
//! | monotonic reads | A client's read is no older than its earlier reads. |
//! | monotonic writes | The same, but only between versions that one client wrote. |
//! | read your writes | A client's read is no older than its earlier answered writes. |
//! | writes follow reads | A client's write is newer than its earlier reads. A client that reads that write never reads those versions afterwards. |
//!
//! Only observations order the writes of different clients, never their times. A cas that did not swap adds no
//! constraint. A history cannot distinguish a server that reorders writes from one that lags. If one client writes 1
//! then 2 and another reads 2 then 1, both monotonic reads and monotonic writes are broken.
//!
//! The guarantees apply to `register`, `cas-register` and `kv`, where a scan is a read of each of its keys. Other
//! models give an error. A read of a value with several possible writers is skipped. If the other reads show no
//! violation, the verdict is then unknown.

mod precedence;
mod sequential;
mod sessions;
mod staleness;
mod versions;

use std::fmt;
use std::time::Duration;

use contract::History;
use serde::{Deserialize, Serialize};

use crate::explain::format_time;
use crate::judge::{Budget, Verdict, judge};
use crate::parts::Malformed;
use crate::spec::Spec;

/// The consistency model that a service promises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Consistency {
    /// Each operation takes effect at one moment between its invocation and its return.
    #[default]
    Linearizable,
    /// Operations take effect one after the other, those of one client in the order in which it
    /// invoked them.
    Sequential,
    /// A client's successive reads of a key never return an older version.
    MonotonicReads,
    /// No client reads a client's earlier write to a key after its later one.
    MonotonicWrites,
    /// A client that wrote to a key reads nothing older there.
    ReadYourWrites,
    /// A client's write to a key is newer, for all clients, than the versions it had read there.
    WritesFollowReads,
    /// A read returns a value that was current during the read, or at most this long before its invocation.
    StaleBounded(Duration),
}

impl Consistency {
    /// The variants with their names, except [`Consistency::StaleBounded`], which needs a duration.
    pub const NAMED: [(Self, &'static str); 6] = [
        (Self::Linearizable, "linearizable"),
        (Self::Sequential, "sequential"),
        (Self::MonotonicReads, "monotonic-reads"),
        (Self::MonotonicWrites, "monotonic-writes"),
        (Self::ReadYourWrites, "read-your-writes"),
        (Self::WritesFollowReads, "writes-follow-reads"),
    ];
    /// The name of [`Consistency::StaleBounded`], in front of `=` and a duration.
    pub const STALE_BOUNDED: &'static str = "stale-bounded";

    /// Its name, without the duration.
    pub fn name(self) -> &'static str {
        let named = Self::NAMED.iter().find(|(known, _)| *known == self);
        named.map_or(Self::STALE_BOUNDED, |(_, name)| name)
    }
}

impl fmt::Display for Consistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StaleBounded(bound) => {
                write!(f, "{}={}", self.name(), format_time(contract::Time::ZERO + *bound))
            }
            _ => f.write_str(self.name()),
        }
    }
}

/// Why a history cannot be judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WeakError {
    /// No clients can have produced it.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// A session guarantee was requested, but the operations are not register reads and writes.
    #[error("{0} is about registers, and the operations are no reads and writes of one")]
    NoRegister(Consistency),
}

/// Judges whether a history keeps a promise, with respect to an object in state `initial`. For
/// [`Consistency::Linearizable`] it is [`judge`].
///
/// The session guarantees need values with one writer each. For them, [`Verdict::Unknown`] means that some reads are
/// ambiguous and the rest show no violation. They take linear time and use no budget.
///
/// # Errors
/// [`WeakError`].
pub fn judge_weak<S: Spec>(
    history: &History<S::Op, S::Ret>,
    initial: &S,
    consistency: Consistency,
    budget: Budget,
) -> Result<Verdict, WeakError> {
    Ok(match consistency {
        Consistency::Linearizable => judge(history, initial, budget)?,
        Consistency::Sequential => sequential::judge(history, initial, budget)?,
        Consistency::StaleBounded(bound) => staleness::judge(history, initial, bound, budget)?,
        Consistency::MonotonicReads
        | Consistency::MonotonicWrites
        | Consistency::ReadYourWrites
        | Consistency::WritesFollowReads => sessions::judge(history, initial, consistency)?,
    })
}
