//! ABD's planted bugs. Skip this file, and every `bugs::` call, to read the correct protocol.
//!
//! Unless its bug is planted, each function here returns `false` or its `correct` argument.

use contract::{Bug, Bugs, Token};

use super::PendingOperation;

/// [`Bug::ReadWithoutWriteBack`]: a get returns after its query round. The value may be on a minority only, so a later
/// get can return an older one.
#[inline]
pub(super) fn skips_write_back(bugs: Bugs, operation: &PendingOperation) -> bool {
    operation.put.is_none() && bugs.has(Bug::ReadWithoutWriteBack)
}

/// [`Bug::TagNotDurable`]: a node acknowledges a copy before it is durable. A power loss can then undo a completed put.
#[inline]
pub(super) fn ack_waits_for(bugs: Bugs, correct: Option<Token>) -> Option<Token> {
    correct.filter(|_| !bugs.has(Bug::TagNotDurable))
}
