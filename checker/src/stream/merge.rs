//! Bounds the configurations that a stream carries from one stretch to the next.
//!
//! Configurations that differ only in their used operations of unknown outcome can multiply without bound. When a
//! refused compare-and-set reveals a write that nobody read, each candidate write adds a configuration. Those beyond a
//! limit are *merged* into one per state. It counts an operation as used only if all its members do, so it
//! over-approximates them.
//!
//! An order exists while an unmerged configuration remains. No order exists once no configuration remains. If only
//! merged ones remain, the verdict is unknown.

use crate::search::just_in_time::PrefixConfiguration;
use crate::spec::Spec;

/// Merges `reached` so that at most `most` unmerged configurations share a state and placed operations.
pub(crate) fn merge_configurations<S: Spec>(
    mut reached: Vec<PrefixConfiguration<S>>,
    most: usize,
) -> Vec<PrefixConfiguration<S>> {
    // Sort by the bit set `used`, read as one large number, so that a subset comes before its supersets. Higher bits
    // stand for newer writes of unknown outcome, so configurations that used only old writes come first. They are the
    // best to keep, because later reads are more likely to need the newer writes.
    reached.sort_by(|a, b| {
        let newest_first = || a.used.iter().rev().cmp(b.used.iter().rev());
        a.is_merged.cmp(&b.is_merged).then_with(newest_first)
    });
    let (mut kept, mut merged): (Vec<PrefixConfiguration<S>>, Vec<PrefixConfiguration<S>>) =
        (Vec::new(), Vec::new());
    for one in reached {
        let is_alike =
            |other: &PrefixConfiguration<S>| other.state == one.state && other.placed == one.placed;
        if kept.iter().any(|other| is_alike(other) && is_subset(&other.used, &one.used)) {
            continue;
        }
        if !one.is_merged && kept.iter().filter(|other| is_alike(other)).count() < most {
            kept.push(one);
        } else if let Some(other) = merged.iter_mut().find(|other| is_alike(other)) {
            other.used.iter_mut().zip(&one.used).for_each(|(word, other)| *word &= other);
        } else {
            merged.push(PrefixConfiguration { is_merged: true, ..one });
        }
    }
    kept.append(&mut merged);
    kept
}

fn is_subset(set: &[u64], of: &[u64]) -> bool {
    set.iter().zip(of).all(|(word, of)| word & !of == 0)
}

#[cfg(test)]
mod tests {
    use contract::kv::Op;

    use super::merge_configurations;
    use crate::models::kv::Kv;
    use crate::search::just_in_time::PrefixConfiguration;
    use crate::spec::Spec;

    fn store(value: &str) -> Kv {
        Kv::default()
            .step(&Op::Put { key: "k".into(), value: value.into() }, None)
            .expect("a put is valid in every state")
    }

    fn reached(value: &str, used: u64, is_merged: bool) -> PrefixConfiguration<Kv> {
        PrefixConfiguration { state: store(value), placed: vec![3], used: vec![used, 0], is_merged }
    }

    #[test]
    fn configurations_over_the_limit_are_merged_into_one_per_state() {
        let all = [("a", 0b110), ("a", 0b010), ("a", 0b001), ("a", 0b111), ("a", 0b1100), ("b", 0b100)];
        let all = all.map(|(value, used)| reached(value, used, false));
        let kept = merge_configurations(all.to_vec(), 1);
        let expected = [("a", 0b001, false), ("b", 0b100, false), ("a", 0b000, true)];
        assert_eq!(kept, expected.map(|(value, used, is_merged)| reached(value, used, is_merged)));
        // With a limit of three, nothing is merged. A configuration is still dropped if its set of used operations is a
        // superset of another's.
        let kept = merge_configurations(all.to_vec(), 3);
        let expected = [("a", 0b001), ("a", 0b010), ("b", 0b100), ("a", 0b1100)];
        assert_eq!(kept, expected.map(|(value, used)| reached(value, used, false)));
    }

    #[test]
    fn merged_flag_survives_a_second_merge() {
        let kept = merge_configurations(vec![reached("a", 0b11, true), reached("a", 0b110, true)], 16);
        assert_eq!(kept, [reached("a", 0b10, true)]);
        // A merged configuration is dropped if an unmerged one has the same state and used a subset of its operations.
        let kept = merge_configurations(vec![reached("a", 0b11, true), reached("a", 0b10, false)], 16);
        assert_eq!(kept, [reached("a", 0b10, false)]);
    }
}
