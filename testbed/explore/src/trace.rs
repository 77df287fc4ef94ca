//! Saved counterexamples. Actions are stored as readable text, which also identifies them on replay.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use contract::{NodeId, Replica};
use serde::{Deserialize, Serialize};
use stateright::Model;

use crate::bounds::Exploration;
use crate::model::SystemModel;
use crate::search::Found;
use crate::state::{Action, SystemState};
use run::saved::{FORMAT, Kind, ReplayError, save};

/// A counterexample that can be replayed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Trace {
    /// The format of the file, which is that of replays.
    pub format: u32,
    kind: Kind,
    /// The version of Seedbed that wrote it.
    pub seedbed: String,
    /// What was explored.
    pub exploration: Exploration,
    /// The invariant that the last action breaks.
    pub law: String,
    /// How the invariant was broken.
    pub message: String,
    /// The actions, in order.
    pub actions: Vec<String>,
}

impl Trace {
    /// A trace of this version's format.
    pub fn new(exploration: Exploration, found: &Found) -> Self {
        let Found { law, message, steps } = found.clone();
        let actions = steps.into_iter().map(|step| step.action).collect();
        let seedbed = env!("CARGO_PKG_VERSION").to_owned();
        Self { format: FORMAT, kind: Kind::Exploration, seedbed, exploration, law, message, actions }
    }

    /// Writes a file that `testbed::replay::Saved::load` reads.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), ReplayError> {
        save(
            path,
            &(serde_json::to_string_pretty(self).expect("serializing a trace to JSON cannot fail") + "\n"),
        )
    }
}

/// An action that was carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// The action.
    pub action: String,
    /// The node's view afterwards, if the action belongs to one node.
    pub view: Option<String>,
}

/// How the replay of a trace ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// The last action that was carried out broke an invariant.
    Broken {
        /// The invariant's name.
        law: String,
        /// How the invariant was broken.
        message: String,
    },
    /// All actions were carried out, and all invariants hold.
    Holds,
    /// The next action is not possible there.
    Impossible {
        /// The actions that are possible instead.
        possible: Vec<String>,
    },
}

/// A trace that was followed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Followed {
    /// The steps executed.
    pub steps: Vec<Step>,
    /// Why the replay ended.
    pub ending: Ending,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.view {
            Some(view) => write!(f, "{:<64} {view}", self.action),
            None => f.write_str(&self.action),
        }
    }
}

/// The actions of a state, each with a unique text. Equal texts get a number.
fn labelled_actions<R: Replica>(system: &SystemModel<R>, state: &SystemState<R>) -> Vec<(String, Action<R>)> {
    let mut actions = Vec::new();
    system.actions(state, &mut actions);
    let mut named = Vec::new();
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    for action in actions {
        let text = action.to_string();
        let number = *seen.entry(text.clone()).and_modify(|number| *number += 1).or_insert(1);
        let text = if number > 1 { format!("{text} #{number}") } else { text };
        named.push((text, action));
    }
    named
}

fn start<R: Replica>(system: &SystemModel<R>) -> SystemState<R> {
    system.init_states().swap_remove(0)
}

/// Clears the pending invisible inputs, because a user may follow paths that a search prunes.
fn without_invisible<R: Replica>(state: SystemState<R>) -> SystemState<R> {
    SystemState { invisible: None, ..state }
}

fn step<R: Replica>(action: String, node: Option<NodeId>, after: &SystemState<R>) -> Step {
    Step { action, view: node.map(|node| after.nodes[node.slot()].view.to_string()) }
}

/// The texts of the actions of a path from the start.
pub(crate) fn texts<R: Replica>(system: &SystemModel<R>, actions: &[Action<R>]) -> Vec<String> {
    let mut state = start(system);
    let text = |action: &Action<R>| {
        let found = labelled_actions(system, &state).into_iter().find(|(_, other)| other == action);
        let (text, action) = found.expect("each action of a counterexample must be enabled in its state");
        state = without_invisible(
            system
                .next_state(&state, action)
                .expect("each action of a counterexample must have a successor state"),
        );
        text
    };
    actions.iter().map(text).collect()
}

/// Shrinks a counterexample from a search that is not strictly breadth-first. Removes actions while the same invariant
/// still breaks, and drops those that become impossible.
pub(crate) fn shrink<R: Replica>(system: &SystemModel<R>, actions: Vec<String>) -> Vec<String> {
    let law = |followed: &Followed| match &followed.ending {
        Ending::Broken { law, .. } => Some(law.clone()),
        Ending::Holds | Ending::Impossible { .. } => None,
    };
    let broken = law(&follow(system, &actions));
    let mut best = actions;
    let mut size = best.len() / 2;
    while size > 0 {
        let mut from = 0;
        let mut shorter = false;
        while from < best.len() {
            let rest = best.iter().take(from).chain(best.iter().skip(from + size)).cloned();
            let followed = follow_possible(system, rest);
            if law(&followed) == broken && followed.steps.len() < best.len() {
                best = followed.steps.into_iter().map(|step| step.action).collect();
                shorter = true;
            } else {
                from += size;
            }
        }
        // If this pass removed any actions, run another pass: a removal that failed earlier may work on the shorter
        // trace. Otherwise halve the chunk size.
        size = if shorter { size.min(best.len() / 2).max(1) } else { size / 2 };
    }
    best
}

/// Carries out those of the actions that are possible.
fn follow_possible<R: Replica>(system: &SystemModel<R>, actions: impl Iterator<Item = String>) -> Followed {
    let mut taken = Vec::new();
    let mut state = start(system);
    for text in actions {
        if state.broken.is_some() {
            break;
        }
        let found = labelled_actions(system, &state).into_iter().find(|(other, _)| *other == text);
        if let Some(next) = found.and_then(|(_, action)| system.next_state(&state, action))
            && system.within_boundary(&next)
        {
            state = without_invisible(next);
            taken.push(text);
        }
    }
    follow(system, &taken)
}

/// Executes actions, given by their texts.
pub(crate) fn follow<R: Replica>(system: &SystemModel<R>, actions: &[String]) -> Followed {
    follow_with(system, actions, |_, _| ()).0
}

/// Like `follow`, but passes each executed action and the state before it to `show`. Also returns the last state.
pub(crate) fn follow_with<R: Replica>(
    system: &SystemModel<R>,
    actions: &[String],
    mut show: impl FnMut(&SystemState<R>, &Action<R>),
) -> (Followed, SystemState<R>) {
    let mut state = start(system);
    let mut steps = Vec::new();
    let mut actions = actions.iter();
    loop {
        if let Some(broken) = &state.broken {
            let (law, message) = (broken.invariant.name().to_owned(), broken.message.clone());
            return (Followed { steps, ending: Ending::Broken { law, message } }, state);
        }
        let Some(text) = actions.next() else { return (Followed { steps, ending: Ending::Holds }, state) };
        let mut possible = labelled_actions(system, &state);
        let found = possible.iter().position(|(other, _)| other == text);
        let next = found.and_then(|index| {
            let (_, action) = possible.swap_remove(index);
            let next = system.next_state(&state, action.clone())?;
            show(&state, &action);
            Some((action.node(), next))
        });
        let Some((node, next)) = next else {
            let possible = possible.into_iter().map(|(text, _)| text).collect();
            return (Followed { steps, ending: Ending::Impossible { possible } }, state);
        };
        steps.push(step(text.clone(), node, &next));
        state = without_invisible(next);
    }
}
