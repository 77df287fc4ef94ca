//! The host's planted bugs. Each function leaves the host unchanged unless its bug is planted.

use contract::{Bug, Bugs, Mark};

/// [`Bug::MessageBeforeWrite`]: a message leaves before the write that it depends on is durable. A power loss can then
/// erase a promise that a peer has already seen.
#[inline]
pub(crate) fn sends_before_write(bugs: Bugs) -> bool {
    bugs.has(Bug::MessageBeforeWrite)
}

/// [`Bug::AppliedTakenForDurable`]: the applied mark is reported as durable. The replica trims those entries from its
/// log, so a power loss leaves them neither in the log nor in the engine.
#[inline]
pub(crate) fn durable_mark(bugs: Bugs, correct: Mark, applied: Mark) -> Mark {
    if bugs.has(Bug::AppliedTakenForDurable) { applied } else { correct }
}
