//! The kinds of findings, and the table of the checks' released names.

use serde::{Deserialize, Serialize};

/// The kind of a failed check. Code that treats findings differently decides by this, never by their text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FindingKind {
    /// The history, an answer or the nodes' states are wrong. A check that the table lacks has this kind.
    Safety,
    /// A replica received input that its protocol forbids.
    ForbiddenInput,
    /// Code under test panicked.
    Assertion,
    /// A node stopped without a fault that explains it.
    NodeStopped,
    /// A command printed a line that the scenario forbids.
    Output,
    /// A command does not speak its clients' protocol.
    Protocol,
    /// A program used the real machine.
    Leak,
    /// The system did not recover after the faults.
    Liveness,
    /// A transaction's lock was never released.
    StuckLock,
    /// A property of the nodes' states did not come to hold after the faults.
    Convergence,
    /// A measure is not as the scenario expects.
    Expectation,
    /// The operations cost more than their budget.
    Cost,
    /// Too few operations succeeded.
    Availability,
    /// The messages or the latencies of a Maelstrom test are too high.
    Threshold,
    /// A command of the user's test failed, or an assertion of an SDK.
    Test,
}

/// The name of each check, as in replays and JSON, with its kind and its [headline](headline_of).
const CHECKS: &[(&str, FindingKind, Option<&str>)] = &[
    // Histories of objects.
    ("linearizable", FindingKind::Safety, Some("Not linearizable")),
    ("sequential", FindingKind::Safety, Some("Not sequentially consistent")),
    ("stale-bounded", FindingKind::Safety, None),
    ("monotonic-reads", FindingKind::Safety, None),
    ("monotonic-writes", FindingKind::Safety, None),
    ("read-your-writes", FindingKind::Safety, None),
    ("writes-follow-reads", FindingKind::Safety, None),
    ("eventual", FindingKind::Safety, None),
    ("kafka", FindingKind::Safety, None),
    ("echo", FindingKind::Safety, None),
    ("unique-ids", FindingKind::Safety, None),
    ("word-count", FindingKind::Safety, None),
    // Isolation levels.
    ("read-uncommitted", FindingKind::Safety, None),
    ("read-committed", FindingKind::Safety, None),
    ("strong-session-read-committed", FindingKind::Safety, None),
    ("strong-read-committed", FindingKind::Safety, None),
    ("monotonic-atomic-view", FindingKind::Safety, None),
    ("read-atomic", FindingKind::Safety, None),
    ("causal-cerone", FindingKind::Safety, None),
    ("causal", FindingKind::Safety, None),
    ("snapshot-isolation", FindingKind::Safety, None),
    ("strong-session-snapshot-isolation", FindingKind::Safety, None),
    ("strong-snapshot-isolation", FindingKind::Safety, None),
    ("repeatable-read", FindingKind::Safety, None),
    ("serializable", FindingKind::Safety, Some("Not serializable")),
    ("strong-session-serializable", FindingKind::Safety, None),
    ("strict-serializable", FindingKind::Safety, Some("Not strictly serializable")),
    // Other checks of transactions.
    ("bank", FindingKind::Safety, Some("The bank's total changed")),
    ("range-read", FindingKind::Safety, None),
    ("locks", FindingKind::StuckLock, Some("A lock was never released")),
    ("timestamps", FindingKind::Safety, Some("A timestamp went back")),
    ("primary-forgotten", FindingKind::Safety, Some("A transaction's primary key lost its record")),
    ("sql-error", FindingKind::Safety, None),
    ("foreign-key", FindingKind::Safety, None),
    ("query-result", FindingKind::Safety, None),
    ("unique", FindingKind::Safety, None),
    ("index", FindingKind::Safety, None),
    ("statement", FindingKind::Safety, None),
    ("schema-change", FindingKind::Safety, None),
    ("stored-transactions", FindingKind::Safety, None),
    ("stored-tables", FindingKind::Safety, None),
    // Invariants of replicas.
    ("one-leader-per-term", FindingKind::Safety, Some("Two leaders in one term")),
    ("log-matching", FindingKind::Safety, Some("Logs differ at the same index and term")),
    ("state-machine-safety", FindingKind::Safety, Some("Nodes applied different entries")),
    ("commit-monotonic", FindingKind::Safety, Some("A commit index or a term went back")),
    ("promises-kept", FindingKind::Safety, Some("An acceptor or a proposer broke its promise")),
    ("primary-integrity", FindingKind::Safety, Some("A leader lacks a committed entry")),
    ("leader-completeness", FindingKind::Safety, Some("A leader lacks a committed entry")),
    ("protocol-laws", FindingKind::ForbiddenInput, Some("A node received input that its protocol forbids")),
    ("states-equal", FindingKind::Safety, Some("Replicas have different states")),
    ("stability", FindingKind::Safety, Some("Leadership is not stable")),
    ("engine", FindingKind::Safety, Some("An engine returned wrong data")),
    ("placement", FindingKind::Safety, None),
    ("acknowledged-durable", FindingKind::Safety, None),
    ("committed-on-quorum", FindingKind::Safety, None),
    ("membership-of-log", FindingKind::Safety, None),
    ("leases-disjoint", FindingKind::Safety, None),
    ("reads-confirmed", FindingKind::Safety, None),
    ("votes-sound", FindingKind::Safety, None),
    ("leases-backed", FindingKind::Safety, None),
    ("replica-moves", FindingKind::Safety, None),
    // Programs and commands.
    ("assertion", FindingKind::Assertion, Some("An assertion failed")),
    ("asserts", FindingKind::Assertion, Some("An assertion failed")),
    ("node-stopped", FindingKind::NodeStopped, Some("A node stopped by itself")),
    ("output", FindingKind::Output, Some("A node printed an error")),
    ("protocol", FindingKind::Protocol, None),
    ("leak", FindingKind::Leak, None),
    ("always", FindingKind::Safety, None),
    ("eventually", FindingKind::Convergence, None),
    ("test", FindingKind::Test, Some("A test command failed")),
    ("property", FindingKind::Test, Some("An assertion failed")),
    ("not-ready", FindingKind::Convergence, Some("A service did not recover")),
    ("redundancy", FindingKind::Liveness, Some("No progress without one of the replicas")),
    ("agreement", FindingKind::Convergence, Some("Replicas did not come to agree")),
    // Whole runs.
    ("liveness", FindingKind::Liveness, Some("Too little progress after the faults ended")),
    ("expect", FindingKind::Expectation, None),
    ("cost", FindingKind::Cost, Some("A cost budget was exceeded")),
    ("availability", FindingKind::Availability, None),
    ("threshold", FindingKind::Threshold, None),
    // Scripts.
    ("expected-answer", FindingKind::Safety, Some("An answer is wrong")),
    ("job-output", FindingKind::Safety, Some("A job's output is wrong")),
];

impl FindingKind {
    /// The kind of a check. A name of the user's may follow after a slash, as in `expect/elected`.
    pub fn of_check(check: &str) -> Self {
        let name = check.split_once('/').map_or(check, |(name, _)| name);
        row(name).map_or(Self::Safety, |(kind, _)| kind)
    }
}

/// States what the failure of a check means, if the check has such a sentence.
pub fn headline_of(check: &str) -> Option<&'static str> {
    row(check)?.1
}

/// The failure of a check as a statement for people, such as `Not linearizable`.
pub fn failure_headline(check: &str) -> String {
    match expectation_of(check) {
        Some(name) => format!("Expectation not met: {name}"),
        None => headline_of(check).map_or_else(|| format!("Violation of {check}"), str::to_owned),
    }
}

/// The name of the scenario's expectation that a check or a signature stands for: `elected` for `expect/elected`.
pub fn expectation_of(check: &str) -> Option<&str> {
    let (_, name) = check.split_once('/')?;
    (FindingKind::of_check(check) == FindingKind::Expectation).then_some(name)
}

fn row(name: &str) -> Option<(FindingKind, Option<&'static str>)> {
    // A run's verdict spells an isolation level with spaces.
    let name = name.replace(' ', "-");
    CHECKS.iter().find(|(known, ..)| *known == name).map(|(_, kind, headline)| (*kind, *headline))
}
