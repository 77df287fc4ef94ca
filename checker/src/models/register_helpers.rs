//! Which operations of unknown outcome are worth trying directly before an operation on a register.

use crate::parts::{Operation, Part};
use crate::spec::{Content, Helpers, RegisterOp, Spec};

/// [`Spec::helpers`] for an object whose operations are [`Spec::register_op`]s without appends. For any other target,
/// every operation of unknown outcome is a helper.
pub(super) fn helpers<S: Spec>(part: &Part<'_, S>, target: usize) -> Helpers {
    let Operation { op, ret, .. } = part.operations[target];
    let each = match S::register_op(op, ret) {
        Some(RegisterOp::Read(seen) | RegisterOp::Swap { old: seen, .. }) => towards(part, seen),
        // A write succeeds in any state and replaces that state, so no other operation needs to be tried first.
        Some(RegisterOp::Write(_)) => Vec::new(),
        // Any earlier write could affect this operation's result, so try every operation of unknown outcome.
        Some(RegisterOp::Refused { .. } | RegisterOp::Append(_)) | None => return Helpers::all(part),
    };
    Helpers { each, alike: Vec::new() }
}

/// The operations of unknown outcome that can be part of a run after which the register holds `goal`:
/// those that write it, and those that write what one of these must find.
fn towards<S: Spec>(part: &Part<'_, S>, goal: Content<'_>) -> Vec<usize> {
    let mut goals = vec![goal];
    let mut found = Vec::new();
    let mut next = 0;
    while let Some(goal) = goals.get(next).copied() {
        next += 1;
        for index in part.answered..part.operations.len() {
            let (left, old) = match S::register_op(part.operations[index].op, None) {
                Some(RegisterOp::Write(left)) => (left, None),
                Some(RegisterOp::Swap { old, new }) => (new, Some(old)),
                _ => continue,
            };
            if left == goal && !found.contains(&index) {
                found.push(index);
                goals.extend(old.filter(|old| !goals.contains(old)));
            }
        }
    }
    found
}
