//! Majority quorums.
//!
//! Testing for a quorum looks up every voter, and a round brings an answer from every voter. So a test on each answer
//! would make a round's cost quadratic. Replicas first count the answers, and test only if [`may_be_quorum`].

use std::collections::BTreeSet;

use contract::{Membership, NodeId};
use smallvec::SmallVec;

/// Whether `nodes` nodes are enough for a quorum. They may still be none: some may not vote, and a joint membership
/// needs the outgoing voters too.
pub(crate) fn may_be_quorum(membership: &Membership, nodes: usize) -> bool {
    nodes > membership.voters.len() / 2
}

/// Whether a set of nodes contains a quorum.
pub(crate) fn contains_quorum(membership: &Membership, nodes: &BTreeSet<NodeId>) -> bool {
    may_be_quorum(membership, nodes.len()) && membership.is_quorum(|voter| nodes.contains(&voter))
}

/// The highest value that a quorum has reached. A joint membership needs a quorum of each set of voters.
pub(crate) fn quorum_value<T: Copy + Ord>(membership: &Membership, reached: impl Fn(NodeId) -> T) -> T {
    let by_majority = |voters: &BTreeSet<NodeId>| {
        let mut values = SmallVec::<[T; 8]>::new();
        for voter in voters {
            values.push(reached(*voter));
        }
        values.sort_unstable();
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

    fn any_nodes(sizes: std::ops::Range<usize>) -> impl Strategy<Value = BTreeSet<NodeId>> {
        prop::collection::btree_set((1u16..=12).prop_map(NodeId), sizes)
    }

    fn any_membership() -> impl Strategy<Value = Membership> {
        let outgoing = prop_oneof![Just(BTreeSet::new()), any_nodes(1..10)];
        (any_nodes(1..12), outgoing).prop_map(|(voters, outgoing)| Membership {
            voters,
            outgoing,
            ..Membership::default()
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: "1".parse().expect("a number is a seed"), ..ProptestConfig::default() })]

        #[test]
        fn counting_first_finds_the_same_quorums(membership in any_membership(), others in any_nodes(0..10)) {
            // Each prefix of the voters is tried too, because one of them is the smallest possible quorum.
            let prefixes = (0..=membership.voters.len()).map(|size| membership.voters.iter().copied().take(size).collect());
            for nodes in prefixes.chain([others]) {
                prop_assert_eq!(contains_quorum(&membership, &nodes), membership.is_quorum(|voter| nodes.contains(&voter)));
            }
        }

        #[test]
        fn quorum_value_is_the_highest_that_passes_the_test_for_a_quorum(
            membership in any_membership(),
            values in prop::collection::vec(0u64..9, 12),
        ) {
            let reached = |node: NodeId| values[node.slot()];
            let highest = (0..9).rfind(|value| membership.is_quorum(|voter| reached(voter) >= *value));
            prop_assert_eq!(Some(quorum_value(&membership, reached)), highest);
        }
    }
}
