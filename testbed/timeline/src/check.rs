//! The kinds of findings, and the table of the checks' released names.

/// The kind of a failed check. Code that treats findings differently decides by this, never by their text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
}

/// The name of each check, as in replays and JSON, with its kind.
const CHECKS: &[(&str, FindingKind)] = &[
    ("protocol-laws", FindingKind::ForbiddenInput),
    ("assertion", FindingKind::Assertion),
    ("node-stopped", FindingKind::NodeStopped),
    ("output", FindingKind::Output),
    ("protocol", FindingKind::Protocol),
    ("leak", FindingKind::Leak),
    ("liveness", FindingKind::Liveness),
    ("locks", FindingKind::StuckLock),
    ("eventually", FindingKind::Convergence),
    ("expect", FindingKind::Expectation),
    ("cost", FindingKind::Cost),
    ("availability", FindingKind::Availability),
    ("threshold", FindingKind::Threshold),
];

impl FindingKind {
    /// The kind of a check. A name of the user's may follow after a slash, as in `expect/elected`.
    pub fn of_check(check: &str) -> Self {
        let name = check.split_once('/').map_or(check, |(name, _)| name);
        CHECKS.iter().find(|(known, _)| *known == name).map_or(Self::Safety, |(_, kind)| *kind)
    }
}
