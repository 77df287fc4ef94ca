//! Where the leaders of a comparison's variants were.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Variants;
use super::wording::{grouped, listed};

/// A sentence names this many places.
const PLACES_MAX: usize = 5;
/// Two variants were led from other places if a larger percentage of their time does not match.
const MISMATCH_MAX: f64 = 10.0;

impl Variants {
    /// The percentage of the time in which a variant's leader was in each zone, or at each of the scenario's nodes.
    /// Empty if it has no leader, or all nodes are alike.
    pub fn leader_shares(&self, variant: usize) -> BTreeMap<&str, f64> {
        let mut lengths = BTreeMap::<&str, Duration>::new();
        for (place, length) in self.facts[variant].iter().flat_map(|run| &run.leaders) {
            *lengths.entry(place).or_default() += *length;
        }
        let sum: Duration = lengths.values().sum();
        lengths.into_iter().map(|(place, length)| (place, 100.0 * length.div_duration_f64(sum))).collect()
    }

    /// One sentence for each set of ranked variants whose leaders were in the same places.
    pub(super) fn leader_sentences(&self) -> Vec<String> {
        let places = |variant: usize| {
            let mut shares = Vec::from_iter(self.leader_shares(variant));
            shares.sort_by(|one, other| other.1.round().total_cmp(&one.1.round()));
            let (named, others) = shares.split_at(shares.len().min(PLACES_MAX));
            let mut texts =
                Vec::from_iter(named.iter().map(|(place, share)| format!("{place} {share:.0} %")));
            texts.extend((!others.is_empty()).then(|| format!("{} more", others.len())));
            (texts.join(", "), self.names[variant].clone())
        };
        let led = self.ranked().into_iter().map(places).filter(|(places, _)| !places.is_empty());
        let sentence =
            |(places, names): (String, Vec<String>)| format!("Leaders of {}: {places}.", listed(&names));
        grouped(led).into_iter().map(sentence).collect()
    }

    /// Whether both variants had leaders, and in other places.
    pub(super) fn are_led_apart(&self, variant: usize, other: usize) -> bool {
        let [shares, others] = [variant, other].map(|it| self.leader_shares(it));
        let excess = shares.iter().map(|(place, share)| (share - others.get(place).unwrap_or(&0.0)).max(0.0));
        !others.is_empty() && excess.sum::<f64>() > MISMATCH_MAX
    }
}
