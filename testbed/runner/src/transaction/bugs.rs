//! The planted bugs of operators. Those of clients are in the transaction library.

use contract::{Bug, Bugs};

/// [`Bug::SafepointOfNow`]: garbage collection does not wait for running transactions, and drops versions that they
/// still read.
#[inline]
pub(super) fn skips_safepoint_wait(bugs: Bugs) -> bool {
    bugs.has(Bug::SafepointOfNow)
}
