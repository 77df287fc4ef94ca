//! Sorts the differences that a power loss makes into kinds, to show which of them the real trials reach.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::Files;
use super::calls::BLOCK;

const SECTOR: usize = 512;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Loss {
    NameGone,
    NameBack,
    Shorter,
    Longer,
    Zeros,
    OlderBytes,
    TornBlock,
}

impl Loss {
    pub(super) const ALL: [Self; 7] = [
        Self::NameGone,
        Self::NameBack,
        Self::Shorter,
        Self::Longer,
        Self::Zeros,
        Self::OlderBytes,
        Self::TornBlock,
    ];

    pub(super) fn text(self) -> &'static str {
        match self {
            Self::NameGone => "a name is gone",
            Self::NameBack => "a name is back",
            Self::Shorter => "a file is shorter",
            Self::Longer => "a file is longer",
            Self::Zeros => "written bytes are zeros",
            Self::OlderBytes => "older bytes are back",
            Self::TornBlock => "a write is torn within a block",
        }
    }
}

/// The losses in any of the outcomes.
pub(super) fn among(before: &Files, outcomes: impl IntoIterator<Item = Files>) -> BTreeSet<Loss> {
    let mut losses = BTreeSet::new();
    for after in outcomes {
        for path in before.keys().chain(after.keys().filter(|path| !before.contains_key(*path))) {
            match (before.get(path), after.get(path)) {
                (_, None) => losses.extend([Loss::NameGone]),
                (None, _) => losses.extend([Loss::NameBack]),
                (Some(Some(before)), Some(Some(after))) if before != after => {
                    losses.extend(of_file(before, after))
                }
                _ => {}
            }
        }
    }
    losses
}

fn of_file(before: &[u8], after: &[u8]) -> impl Iterator<Item = Loss> {
    let size = match after.len().cmp(&before.len()) {
        Ordering::Less => Some(Loss::Shorter),
        Ordering::Equal => None,
        Ordering::Greater => Some(Loss::Longer),
    };
    let changed = || before.iter().zip(after).filter(|(before, after)| before != after);
    let zeros = changed().any(|(_, after)| *after == 0).then_some(Loss::Zeros);
    let older = changed().any(|(_, after)| *after != 0).then_some(Loss::OlderBytes);
    // Each write has its own byte. It is torn where it has survived on only one side of a boundary.
    let is_torn = |at: usize| {
        let byte = before[at];
        byte != 0 && before[at - 1] == byte && (after[at - 1] == byte) != (after[at] == byte)
    };
    let sectors = (0..before.len().min(after.len())).step_by(SECTOR);
    let torn =
        sectors.filter(|at| !at.is_multiple_of(BLOCK as usize)).any(is_torn).then_some(Loss::TornBlock);
    [size, zeros, older, torn].into_iter().flatten()
}
