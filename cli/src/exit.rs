//! The exit status of the process.

use testbed::report::Ending;

/// The exit codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Exit {
    /// All checks passed.
    Holds = 0,
    /// A check found a violation.
    Violation = 1,
    /// Bad input or usage. Bad input in one run overrides the results of all other runs.
    BadInput = 2,
    /// A checker or a budget ran out.
    Inconclusive = 3,
    /// A run was not deterministic, or a replay diverged.
    Diverged = 4,
    /// A bug in Seedbed (`EX_SOFTWARE`).
    OwnBug = 70,
    /// Interrupted and resumable (`EX_TEMPFAIL`).
    Interrupted = 75,
    /// A node crashed or broke the protocol. Only `seedbed maelstrom` tells that from a violation.
    NodeCrashed = 255,
}

impl Exit {
    /// The exit code for one run.
    pub(crate) fn of(ending: &Ending) -> Self {
        match ending {
            Ending::Passed => Self::Holds,
            Ending::Violation(_) => Self::Violation,
            Ending::BadInput(_) => Self::BadInput,
            _ => Self::Inconclusive,
        }
    }
}
