//! The steps of a counterexample in words. A saved counterexample names its actions by their `Display`, which is terser.

use std::collections::BTreeMap;

use contract::{NodeId, Replica, View};

use crate::bounds::NodeRequest;
use crate::model::SystemModel;
use crate::state::{Action, SystemState};
use crate::trace::follow_with;

/// One line for each action that is possible, with the parts of its node's state that it changes.
pub(crate) fn narrate<R: Replica>(system: &SystemModel<R>, actions: &[String]) -> Vec<String> {
    let views = |state: &SystemState<R>| Vec::from_iter(state.nodes.iter().map(|node| node.view));
    let mut steps = Vec::new();
    let mut states = Vec::new();
    let (_, last) = follow_with(system, actions, |before, action| {
        steps.push((in_words(action), action.node()));
        states.push(views(before));
    });
    states.push(views(&last));
    let mut shown: BTreeMap<NodeId, View> = BTreeMap::new();
    let line = |((words, node), after): ((String, Option<NodeId>), &Vec<View>)| {
        let Some(node) = node else { return words };
        let now = after[node.slot()];
        let changes = changes(shown.insert(node, now), now);
        if changes.is_empty() { words } else { format!("{words} → {}", changes.join(" ")) }
    };
    steps.into_iter().zip(&states[1..]).map(line).collect()
}

/// A node's first step shows its role, but not an empty log.
fn changes(before: Option<View>, now: View) -> Vec<String> {
    let mut changes = Vec::new();
    if before.is_none_or(|before| (before.role, before.epoch) != (now.role, now.epoch)) {
        changes.push(format!("{} {}", now.role, now.epoch));
    }
    let (last, commit) = before.map(|before| (before.last, before.commit)).unwrap_or_default();
    if last != now.last {
        changes.push(format!("last={}", now.last));
    }
    if commit != now.commit {
        changes.push(format!("commit={}", now.commit));
    }
    changes
}

fn in_words<R: Replica>(action: &Action<R>) -> String {
    match action {
        Action::Deliver { from, to, message, stays, .. } => {
            let copy = if *stays { "a copy of " } else { "" };
            format!("{to} receives {copy}{} from {from}", message.value)
        }
        Action::Hangup { index, from, to } => {
            let early = if index.is_none() { ", before all that was sent" } else { "" };
            format!("{to} sees its connection to {from} end{early}")
        }
        Action::Ask { id, request, node, again } => {
            let again = if *again { " again" } else { "" };
            match request {
                NodeRequest::Client(_) => format!("{node} receives {request}{again} from c{}", id.0),
                NodeRequest::Operator(_) => format!("{node} receives {request}{again} from operator"),
            }
        }
        Action::Fire { node, timer } => format!("{node}'s {timer:?} timer fires"),
        Action::Written { node } => format!("{node} completes its oldest write"),
        Action::Worked { node } => format!("{node}'s service takes a step"),
        Action::Flushed { node } => format!("{node} flushes its service"),
        Action::Disconnect { .. } | Action::Crash { .. } => action.to_string(),
    }
}
