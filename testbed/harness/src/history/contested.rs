//! Finds the keys on which the transactions of an anomaly meet.

use std::collections::BTreeSet;

use checker::isolation::{Transaction, lists, registers};
use contract::Time;

use crate::report::ContestedKeys;

/// An action of a transaction.
pub(super) trait KeyAction {
    const IS_OF_LIST: bool;
    /// Its key, and whether it writes.
    fn access(&self) -> (u64, bool);
}

impl KeyAction for lists::Action {
    const IS_OF_LIST: bool = true;

    fn access(&self) -> (u64, bool) {
        let (Self::Append { key, .. } | Self::Read { key, .. }) = self;
        (*key, matches!(self, Self::Append { .. }))
    }
}

impl KeyAction for registers::Action {
    const IS_OF_LIST: bool = false;

    fn access(&self) -> (u64, bool) {
        let (Self::Write { key, .. } | Self::Read { key, .. }) = self;
        (*key, matches!(self, Self::Write { .. }))
    }
}

pub(super) fn contested_keys<'a, A: KeyAction + 'a>(
    involved: impl Iterator<Item = &'a Transaction<A>> + Clone,
) -> ContestedKeys {
    let accesses = || involved.clone().flat_map(|transaction| transaction.actions.iter().map(A::access));
    let users = |key: u64| {
        involved.clone().filter(|it| it.actions.iter().any(|action| action.access().0 == key)).count()
    };
    let written = accesses().filter(|(_, writes)| *writes).map(|(key, _)| key);
    let mut numbers = BTreeSet::from_iter(written.filter(|key| users(*key) > 1));
    // A single transaction can show an anomaly, as by a value that nobody wrote.
    if numbers.is_empty() {
        numbers.extend(accesses().map(|(key, _)| key));
    }
    let until = involved.clone().map(|it| it.returned.map_or(Time::FAR, Time)).max().unwrap_or(Time::FAR);
    ContestedKeys { are_lists: A::IS_OF_LIST, numbers, until }
}
