//! The past of the nodes and keys that a violation is about.

use contract::{GroupId, Replica};
use run::report::Violation;

use super::factory::Watches;
use crate::transaction::monitor::StoreMonitor;

/// How many accused nodes are described.
const NODES_MAX: usize = 3;
/// How many milestones a node has in one group.
const MILESTONES_MAX: usize = 4;

pub(super) fn of<R: Replica>(
    violation: &Violation,
    watches: &Watches<R>,
    store: Option<&StoreMonitor>,
) -> Vec<String> {
    let all = watches.all();
    // A panic or a stop names no group.
    let is_of_group = all.iter().any(|watch| watch.has_finding());
    let groups =
        || (0..).map(GroupId).zip(all.iter()).filter(|(_, watch)| watch.has_finding() == is_of_group);
    let mut lines = Vec::new();
    for node in violation.subjects.nodes.iter().take(NODES_MAX) {
        let mut milestones = Vec::new();
        for (group, watch) in groups() {
            let place = if all.len() > 1 { format!("in {group}, ") } else { String::new() };
            milestones
                .extend(watch.milestones(*node).into_iter().map(|(at, line)| (at, format!("{place}{line}"))));
        }
        milestones.sort_by_key(|(at, _)| *at);
        lines.extend(
            milestones.drain(milestones.len().saturating_sub(MILESTONES_MAX)..).map(|(_, line)| line),
        );
    }
    if let Some((store, contested)) = store.zip(violation.subjects.contested.as_ref()) {
        lines.extend(store.describe(contested));
    }
    lines
}
