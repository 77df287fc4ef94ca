//! The names of workloads, history checks and monitors, each with a line about it.

use run::Named;
use run::audit::AuditCheck;

/// The client workloads.
pub const WORKLOADS: &[Named] = &[
    Named { name: "kv", about: "get, put, append, delete, cas and scan on a few keys, unique values" },
    Named { name: "lock", about: "locks built on compare-and-set, acquired and released one at a time" },
    Named { name: "list-append", about: "transactions that read lists and append to them" },
    Named { name: "rw-register", about: "transactions that read registers and write them" },
    Named { name: "long-fork", about: "transactions that append to one list or read two" },
    Named { name: "timestamps", about: "transactions that only get a start timestamp from the oracle" },
    Named { name: "range-read", about: "transactions that write registers and scan ranges of them" },
    Named { name: "write-skew", about: "transactions that read two lists and append to one of them" },
    Named { name: "bank", about: "transactions that move amounts between accounts, or sum them all up" },
    Named { name: "predicate", about: "SQL transactions that insert rows and select them by a condition" },
    Named { name: "index", about: "SQL writes, index builds, and comparisons of an index with its table" },
    Named { name: "hermitage", about: "Hermitage's cases of isolation, played in SQL by three clients" },
    Named { name: "echo", about: "Maelstrom: each request gets its payload back" },
    Named { name: "unique-ids", about: "Maelstrom: nodes generate ids that never repeat" },
    Named { name: "broadcast", about: "Maelstrom: each message reaches every node" },
    Named { name: "g-set", about: "Maelstrom: an eventually consistent set that only grows" },
    Named { name: "g-counter", about: "Maelstrom: an eventually consistent counter that only grows" },
    Named { name: "pn-counter", about: "Maelstrom: such a counter that also shrinks" },
    Named { name: "lin-kv", about: "Maelstrom: read, write and cas on linearizable keys" },
    Named { name: "txn-list-append", about: "Maelstrom: transactions that read lists and append to them" },
    Named { name: "txn-rw-register", about: "Maelstrom: transactions that read registers and write them" },
    Named { name: "kafka", about: "Maelstrom: logs by key, which clients append to and poll" },
    Named { name: "word-count", about: "jobs for nodes of Maelstrom, on texts in the service slow-kv" },
];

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
    name != STABILITY && AuditCheck::ALL.iter().all(|check| check.name() != name)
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
];
