//! An eventually consistent counter. Each final read must be the sum of all acknowledged adds, and of some of those
//! with an unknown outcome. Other reads are free.

use super::exchange::{Exchange, unlike};
use crate::formats::{FormatError, Kind, Record, Recording};
use crate::judge::{Exhausted, Resource, Verdict};
use crate::models::eventual_set::EVENTUAL;

/// Small deltas give few ranges of sums. Large ones may double their number with each add.
const RANGES_MAX: usize = 1 << 16;

fn number(record: &Record) -> Result<i128, FormatError> {
    record.value.as_i64().map(i128::from).ok_or_else(|| unlike(record, "a whole number"))
}

pub(super) fn judge(recording: &Recording, exchanges: &[Exchange<'_>]) -> Result<Verdict, FormatError> {
    // The sums of the subsets of the uncertain adds, as sorted inclusive ranges.
    let (mut certain, mut sums) = (recording.initial.as_i64().map_or(0, i128::from), vec![(0, 0)]);
    for exchange in exchanges {
        exchange.require(&["add", "read"])?;
        match (exchange.call.f.as_str(), exchange.outcome()) {
            ("add", Kind::Ok) => certain += number(exchange.call)?,
            ("add", Kind::Info) => sums = with_optional(sums, number(exchange.call)?),
            _ => {}
        }
        if sums.len() > RANGES_MAX {
            let operations = exchanges.len() as _;
            return Ok(Verdict::Unknown(Exhausted {
                what: Resource::Memory,
                steps: 0,
                linearized: 0,
                operations,
            }));
        }
    }
    for read in Exchange::final_reads(exchanges) {
        let value = number(read.end.expect("a final read is answered"))?;
        let candidate = sums.get(sums.partition_point(|(_, high)| certain + high < value));
        if candidate.is_none_or(|(low, _)| value < certain + low) {
            let rest =
                if sums == [(0, 0)] { "" } else { ", and no choice of the uncertain adds makes up the rest" };
            let claim =
                format!("is final and returned {value}, but the acknowledged adds sum up to {certain}{rest}");
            return Ok(read.breaks((EVENTUAL, "wrong-sum"), &claim, &[]));
        }
    }
    Ok(Verdict::Ok)
}

fn with_optional(mut sums: Vec<(i128, i128)>, delta: i128) -> Vec<(i128, i128)> {
    sums.extend(sums.clone().into_iter().map(|(low, high)| (low + delta, high + delta)));
    sums.sort();
    sums.dedup_by(|next, kept| {
        let touches = next.0 <= kept.1 + 1;
        if touches {
            kept.1 = kept.1.max(next.1);
        }
        touches
    });
    sums
}

pub(super) fn gap(exchanges: &[Exchange<'_>]) -> Option<&'static str> {
    Exchange::final_reads(exchanges).is_empty().then_some("no final read was answered")
}
