//! The highest value that a quorum has reached.

use std::collections::BTreeSet;

use contract::{Membership, NodeId};
use smallvec::SmallVec;

/// The highest value that a quorum has reached. A joint membership needs a quorum of each set of voters.
pub(super) fn quorum_value<T: Copy + Ord>(membership: &Membership, reached: impl Fn(NodeId) -> T) -> T {
    let by_majority = |voters: &BTreeSet<NodeId>| {
        let mut values = SmallVec::<[T; 8]>::new();
        for voter in voters {
            // Insert in order. `min` and `max` need no branch, which the processor would mispredict.
            let mut carried = reached(*voter);
            for value in &mut values {
                (*value, carried) = (carried.min(*value), carried.max(*value));
            }
            values.push(carried);
        }
        // Take the lower median: it is the highest value that a majority of the voters has reached.
        values.get(values.len().saturating_sub(1) / 2).copied()
    };
    let quorum_value = by_majority(&membership.voters).expect("a leader's membership must have a voter");
    // Joint consensus also needs a majority of the old voters (§6). Outside joint consensus, `outgoing` is empty.
    let outgoing = Some(&membership.outgoing).filter(|voters| !voters.is_empty());
    outgoing.and_then(by_majority).map_or(quorum_value, |outgoing| outgoing.min(quorum_value))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn nodes(numbers: std::ops::RangeInclusive<u16>) -> impl Iterator<Item = NodeId> {
        numbers.map(NodeId)
    }

    fn majority_of(mut values: Vec<u64>) -> u64 {
        values.sort_unstable_by(|a, b| b.cmp(a));
        values[values.len() / 2]
    }

    proptest! {
        #[test]
        fn highest_value_reached_by_a_majority_is_the_lower_median(values in prop::collection::vec(0u64..9, 1..10)) {
            let membership = Membership::of(nodes(1..=values.len() as u16));
            prop_assert_eq!(quorum_value(&membership, |node| values[node.slot()]), majority_of(values.clone()));
        }

        #[test]
        fn joint_consensus_uses_the_lower_of_both_majority_values(values in prop::collection::vec(0u64..9, 5)) {
            let joint = Membership { outgoing: nodes(3..=5).collect(), ..Membership::of(nodes(1..=3)) };
            let both = majority_of(values[..3].to_vec()).min(majority_of(values[2..].to_vec()));
            prop_assert_eq!(quorum_value(&joint, |node| values[node.slot()]), both);
        }
    }
}
