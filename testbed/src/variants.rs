//! Errors that differ only in names, such as `account ann is locked` and `account bob is locked`.
//!
//! One run cannot tell such a name from a word of its message, so the name stays in the signature. Two runs can.
//!
//! One unhandled call also fails with many errors, such as a refusal, a reset and a timeout. Those share a deep stack.

use crate::report::{FindingKind, Violation};

/// At most one in this many words of a signature may be a name.
const WORDS_PER_NAME: usize = 3;
/// A stack of this many frames tells one call of a service from all others.
const DEEP_FRAMES: usize = 3;
/// A test's own checks may share a helper, and so a stack of three frames.
const DEEP_TEST_FRAMES: usize = 4;
/// This many variants count as one more finding. Otherwise new names could fill a search's memory.
const VARIANTS_PER_FINDING: usize = 10;

/// Whether two errors are one. They must share their stack, or the words that differ must have come in messages.
pub fn are_variants(one: &Violation, other: &Violation) -> bool {
    let has_same_stack = !one.subjects.frames.is_empty() && one.subjects.frames == other.subjects.frames;
    let deep = if one.kind == FindingKind::Test { DEEP_TEST_FRAMES } else { DEEP_FRAMES };
    if has_same_stack && one.subjects.frames.len() >= deep {
        return true;
    }
    if !has_same_stack && one.subjects.message_words.is_empty() {
        return false;
    }
    let Some(names) = differences(&one.signature, &other.signature) else { return false };
    let has_names_from_messages = |violation: &Violation| {
        let words = Vec::from_iter(violation.signature.split(' '));
        let parts = names.iter().flat_map(|index| words[*index].split(|it: char| !it.is_alphabetic()));
        parts.filter(|part| !part.is_empty()).all(|part| violation.subjects.message_words.contains(part))
    };
    let has_few_names = names.len() * WORDS_PER_NAME <= one.signature.split(' ').count();
    has_few_names && (has_same_stack || has_names_from_messages(one) && has_names_from_messages(other))
}

/// The indices of the words in which two signatures differ. `None` if their lengths differ, or their first words.
/// Those hold the check, the service and the type of the error.
pub fn differences(one: &str, other: &str) -> Option<Vec<usize>> {
    let [one, other] = [one, other].map(|signature| Vec::from_iter(signature.split(' ')));
    let is_alike = one.len() == other.len() && one[0] == other[0];
    is_alike.then(|| (1..one.len()).filter(|index| one[*index] != other[*index]).collect())
}

/// The number of findings among some signatures, each given by its scenario and, if that is known, its violation.
pub fn count<'a, S: PartialEq>(signatures: impl Iterator<Item = (S, Option<&'a Violation>)>) -> usize {
    let all = Vec::from_iter(signatures);
    let is_variant = |index: &usize| {
        let (scenario, Some(own)) = &all[*index] else { return false };
        all[..*index].iter().any(|(of, it)| of == scenario && it.is_some_and(|it| are_variants(it, own)))
    };
    let variants = (0..all.len()).filter(is_variant).count();
    all.len() - variants + variants / VARIANTS_PER_FINDING
}
