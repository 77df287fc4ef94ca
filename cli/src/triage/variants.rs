//! Joins the leads whose errors are [variants](testbed::variants) of each other.

use testbed::variants::{are_variants, differences};

use super::Lead;

/// A lead, and its less frequent variants.
pub(super) struct Variants<'a> {
    pub(super) lead: Lead<'a>,
    pub(super) others: Vec<Lead<'a>>,
}

/// Keeps the order of the leads.
pub(super) fn join(leads: Vec<Lead<'_>>) -> Vec<Variants<'_>> {
    let mut groups: Vec<Variants<'_>> = Vec::new();
    for lead in leads {
        match groups.iter_mut().find(|group| is_variant(&group.lead, &lead)) {
            Some(group) => group.others.push(lead),
            None => groups.push(Variants { lead, others: Vec::new() }),
        }
    }
    groups
}

fn is_variant(one: &Lead<'_>, other: &Lead<'_>) -> bool {
    let violations = one.violation.as_ref().zip(other.violation.as_ref());
    std::ptr::eq(one.scenario, other.scenario)
        && violations.is_some_and(|(one, other)| are_variants(one, other))
}

impl Variants<'_> {
    /// Whether a signature is one of these, or the lead's apart from the words that are known to be names.
    pub(super) fn covers(&self, signature: &str) -> bool {
        if self.others.iter().any(|other| other.signature == signature) {
            return true;
        }
        let own = &self.lead.signature;
        let names = self.others.iter().filter_map(|other| differences(own, &other.signature));
        let names = Vec::from_iter(names.flatten());
        differences(own, signature).is_some_and(|words| words.iter().all(|word| names.contains(word)))
    }
}
