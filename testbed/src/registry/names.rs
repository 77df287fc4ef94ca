//! The names of workloads, history checks and monitors, each with a line about it.

use run::Named;
use run::audit::AuditCheck;
use run::stability::UNDER_LOSS;

/// The client workloads.
pub const WORKLOADS: &[Named] = run::workload::WORKLOADS;

/// The consistency checks for histories.
pub const HISTORY_CHECKS: &[Named] = &[
    Named {
        name: "linearizable",
        about: "each operation takes effect at one moment between invocation and return",
    },
    Named { name: "sequential", about: "one order explains all answers, and keeps each client's own order" },
    Named { name: "monotonic-reads", about: "a client's reads of a key never go back" },
    Named { name: "monotonic-writes", about: "no client sees another's writes to a key in the wrong order" },
    Named { name: "read-your-writes", about: "a client reads nothing older than its own write" },
    Named { name: "writes-follow-reads", about: "a client's write is newer than all that it has read" },
    Named { name: "stale-bounded", about: "linearizable, but a read may be as old as `check.staleness`" },
    Named { name: "read-committed", about: "transactions read only committed data" },
    Named { name: "snapshot-isolation", about: "transactions read one snapshot, and no update is lost" },
    Named {
        name: "strong-snapshot-isolation",
        about: "snapshot isolation, with a snapshot no older than the transaction",
    },
    Named { name: "serializable", about: "as if one transaction ran after the other" },
    Named { name: "strict-serializable", about: "serializable, and consistent with real-time order" },
];

/// The monitor that runs only on request, because not every protocol guarantees its invariant.
pub(crate) const STABILITY: &str = "stability";

/// Whether a monitor runs unless a scenario lists its own. The audit assumes more than every protocol guarantees.
pub(crate) fn is_default_monitor(name: &str) -> bool {
    ![STABILITY, UNDER_LOSS].contains(&name) && AuditCheck::ALL.iter().all(|check| check.name() != name)
}

/// The invariants that are monitored during a run.
pub const MONITORS: &[Named] = &[
    Named { name: "one-leader-per-term", about: "no two nodes lead the same term" },
    Named { name: "log-matching", about: "an index and a term identify one entry and one prefix" },
    Named { name: "state-machine-safety", about: "no two nodes apply different entries at one index" },
    Named { name: "commit-monotonic", about: "a commit index never goes back while its node is up" },
    Named {
        name: "promises-kept",
        about: "no Paxos acceptor accepts below its promise, no ballot proposes two values",
    },
    Named {
        name: "primary-integrity",
        about: "a leader holds all committed entries of earlier terms before it appends",
    },
    Named {
        name: "protocol-laws",
        about: "no replica receives input that contradicts a law of its protocol",
    },
    Named { name: "states-equal", about: "replicas have the same state at the same applied index" },
    Named { name: STABILITY, about: "a leader with a quorum stays; a node without one starts no terms" },
    Named {
        name: UNDER_LOSS,
        about: "with `stability`: that leader also outlasts the loss of 15 % of messages",
    },
    Named {
        name: AuditCheck::AcknowledgedDurable.name(),
        about: "an acknowledged entry or vote is durable, and survives a restart",
    },
    Named { name: AuditCheck::CommittedOnQuorum.name(), about: "a committed entry is durable on a majority" },
    Named {
        name: AuditCheck::MembershipOfLog.name(),
        about: "the voters in force are those of the node's log",
    },
    Named {
        name: AuditCheck::LeasesDisjoint.name(),
        about: "no node holds a lease once a later leader has committed",
    },
    Named {
        name: AuditCheck::ReadsConfirmed.name(),
        about: "a lease covers each read, or a majority has confirmed it since it arrived",
    },
    Named {
        name: AuditCheck::VotesSound.name(),
        about: "one vote an epoch, none for a shorter log, and a majority for each leader",
    },
    Named {
        name: AuditCheck::LeasesBacked.name(),
        about: "a majority has heard a lease's holder lately, and has elected no successor",
    },
    Named {
        name: AuditCheck::ReplicaMoves.name(),
        about: "placed replicas report truly, and none is deleted while it votes",
    },
    Named {
        name: AuditCheck::StoredTransactions.name(),
        about: "locks, records and moves keep each transaction atomic, and each snapshot whole",
    },
    Named {
        name: AuditCheck::StoredTables.name(),
        about: "stored rows keep their constraints, and indexes match them",
    },
];
