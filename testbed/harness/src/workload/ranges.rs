//! Range reads, and their check.
//!
//! A scan is recorded as a read of each register that it covered, absent ones too. A phantom is then an ordinary
//! anti-dependency, from a read of an absent register to its first write. So the checker of registers finds it (Adya,
//! *Weak Consistency*, 1999, §3.1: predicate reads). The order and the bounds of each answer are checked here.

use checker::isolation::registers::Action;
use contract::region::Span;
use contract::{Bytes, Order};
use rand::Rng;

use super::transactions::{Transaction, TransactionOutput, decode_number, register_name};
use crate::history::records::TransactionActions;
use crate::report::Finding;

/// The most registers in one range.
const WIDTH_MAX: u32 = 8;

/// A scan over the registers `first..=last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RangeRead {
    first: u32,
    last: u32,
    order: Order,
    limit: usize,
}

impl RangeRead {
    pub(super) fn draw(first: u32, keys: u32, draws: &mut impl Rng) -> Self {
        Self {
            first,
            last: first.saturating_add(draws.random_range(0..WIDTH_MAX)).min(keys - 1),
            order: if draws.random() { Order::Ascending } else { Order::Descending },
            limit: if draws.random() { usize::MAX } else { draws.random_range(1..=3) },
        }
    }

    /// The names of its registers, each with its number, in key order. That may differ from the order of numbers.
    fn registers(self) -> Vec<(Bytes, u32)> {
        let mut registers = Vec::from_iter((self.first..=self.last).map(|key| (register_name(key), key)));
        registers.sort_unstable();
        registers
    }

    fn span(self) -> Span {
        let registers = self.registers();
        let end = [&registers[registers.len() - 1].0[..], &[0]].concat();
        Span { start: registers[0].0.clone(), end: Some(end.into()) }
    }

    fn precedes(self, one: &Bytes, other: &Bytes) -> bool {
        if self.order == Order::Ascending { one < other } else { other < one }
    }

    /// Returns the reads that an answer stands for, or `None` if no state could give that answer.
    fn reads(self, pairs: &[(Bytes, Bytes)]) -> Option<Vec<Action>> {
        let (span, is_ordered) =
            (self.span(), pairs.is_sorted_by(|one, other| self.precedes(&one.0, &other.0)));
        if !is_ordered || pairs.len() > self.limit || !pairs.iter().all(|(key, _)| span.contains(key)) {
            return None;
        }
        // A full page says nothing about the keys after its last.
        let end = if pairs.len() == self.limit { pairs.last().map(|(key, _)| key) } else { None };
        let covered =
            self.registers().into_iter().filter(|(name, _)| end.is_none_or(|end| !self.precedes(end, name)));
        let value =
            |name: &Bytes| pairs.iter().find(|(key, _)| key == name).map(|(_, it)| decode_number(it.clone()));
        Some(covered.map(|(name, key)| Action::Read { key: key.into(), value: value(&name) }).collect())
    }
}

/// Runs the scans, and adds their reads to the transaction's writes.
pub(super) async fn run<T: Transaction>(
    scans: &[RangeRead],
    transaction: &mut T,
    output: &mut TransactionOutput,
) -> Result<(), T::Error> {
    let mut reads = Vec::new();
    for scan in scans {
        let pairs = transaction.scan_range(&scan.span(), scan.order, scan.limit).await?;
        match scan.reads(&pairs) {
            Some(more) => reads.extend(more),
            None => {
                let message = format!("a scan of {} breaks its order, its bounds or its limit", scan.span());
                let evidence = pairs.iter().map(|(key, value)| format!("{key} holds {value}")).collect();
                output.finding = Some(Finding::of_run("range-read", message, evidence));
            }
        }
    }
    if let TransactionActions::Registers(actions) = &mut output.actions {
        actions.extend(reads);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scan_reads_the_absent_registers_up_to_its_last_pair() {
        let reads = |order, limit, keys: &[u32]| {
            let pairs = Vec::from_iter(keys.iter().map(|key| (register_name(*key), "7".into())));
            RangeRead { first: 2, last: 5, order, limit }.reads(&pairs)
        };
        let of = |all: &[(u64, Option<u64>)]| {
            Some(Vec::from_iter(all.iter().map(|&(key, value)| Action::Read { key, value })))
        };
        assert_eq!(reads(Order::Ascending, 2, &[3]), of(&[(2, None), (3, Some(7)), (4, None), (5, None)]));
        assert_eq!(reads(Order::Ascending, 1, &[3]), of(&[(2, None), (3, Some(7))]));
        assert_eq!(reads(Order::Descending, 1, &[4]), of(&[(4, Some(7)), (5, None)]));
        for (limit, keys) in [(9, &[4, 3][..]), (9, &[3, 3]), (9, &[6]), (1, &[3, 4])] {
            assert_eq!(reads(Order::Ascending, limit, keys), None, "{keys:?}");
        }
    }
}
