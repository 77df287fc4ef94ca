//! Runs and stops stateright's search.

use std::marker::PhantomData;
use std::sync::atomic::Ordering;

use contract::Replica;
use serde::Serialize;
use stateright::{Checker, HasDiscoveries, Model};

use crate::invariants::Invariant;
use crate::model::SystemModel;
use crate::trace::{Ending, Followed, Step, follow, shrink, texts};

/// The order in which states are visited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Breadth-first: finds a shortest counterexample on one thread. It needs about 400 bytes per state.
    Breadth,
    /// Depth-first: takes the least memory, 15 to 35 bytes per state. Its counterexample may be longer.
    Depth,
}

/// How to search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Search {
    /// The order. It is only approximate with more than one thread.
    pub order: Order,
    /// How many threads the caller allows the search.
    pub threads: usize,
}

/// The progress of a search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Progress {
    /// States reached, including repeats.
    pub states: u64,
    /// Distinct states reached.
    pub unique: u64,
    /// Actions on the longest path followed.
    pub depth: u64,
}

/// A broken invariant and its counterexample.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Found {
    /// The invariant.
    pub law: String,
    /// How the invariant was broken.
    pub message: String,
    /// The steps that lead to the violation.
    pub steps: Vec<Step>,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Outcome {
    /// The final counts.
    pub progress: Progress,
    /// Whether all states within the bounds were visited.
    pub complete: bool,
    /// The invariants checked.
    pub laws: Vec<&'static str>,
    /// Situations reached.
    pub reached: Vec<&'static str>,
    /// Situations not reached.
    pub missed: Vec<&'static str>,
    /// An invariant that does not hold.
    pub found: Option<Found>,
}

/// A search running in the background.
pub trait Running {
    /// The progress so far.
    fn progress(&self) -> Progress;
    /// Whether it is over.
    fn is_done(&self) -> bool;
    /// Asks the search to expand no more states.
    fn stop(&self);
    /// Waits for the end.
    fn finish(self: Box<Self>) -> Outcome;

    /// The outcome so far, without waiting for the queued states. `None` if only [`finish`](Self::finish) can tell it.
    fn partial_outcome(&self) -> Option<Outcome> {
        None
    }
}

/// Starts one of stateright's checkers. It ends at the first invariant that it sees broken.
pub(crate) fn start<R: Replica>(system: SystemModel<R>, search: Search) -> Box<dyn Running> {
    let builder = system.checker().threads(search.threads).finish_when(HasDiscoveries::AnyFailures);
    match search.order {
        Order::Breadth => {
            Box::new(SearchHandle { checker: builder.spawn_bfs(), search, system: PhantomData })
        }
        Order::Depth => Box::new(SearchHandle { checker: builder.spawn_dfs(), search, system: PhantomData }),
    }
}

fn progress<R: Replica>(checker: &impl Checker<SystemModel<R>>) -> Progress {
    Progress {
        states: checker.state_count() as u64,
        unique: checker.unique_state_count() as u64,
        // The `stateright` crate counts the states on a path, but we report its actions, which are one fewer.
        depth: (checker.max_depth() as u64).saturating_sub(1),
    }
}

/// The outcome of a search that has neither ended nor found anything.
fn open_outcome<R: Replica>(checker: &impl Checker<SystemModel<R>>) -> Outcome {
    let (reached, missed) = checker.model().situations();
    let profile = &checker.model().config.profile;
    let laws = Invariant::ALL.into_iter().filter(|it| it.applies_to(profile)).map(Invariant::name).collect();
    Outcome { progress: progress(checker), complete: false, laws, reached, missed, found: None }
}

struct SearchHandle<R: Replica, C> {
    checker: C,
    search: Search,
    system: PhantomData<R>,
}

impl<R: Replica, C: Checker<SystemModel<R>>> Running for SearchHandle<R, C> {
    fn progress(&self) -> Progress {
        progress(&self.checker)
    }

    fn is_done(&self) -> bool {
        self.checker.is_done()
    }

    fn stop(&self) {
        self.checker.model().stop.store(true, Ordering::Relaxed);
    }

    fn finish(self: Box<Self>) -> Outcome {
        let search = self.search;
        let checker = self.checker.join();
        let system = checker.model();
        let stopped = system.stop.swap(false, Ordering::Relaxed);
        let paths = Invariant::ALL.iter().filter_map(|invariant| checker.discovery(invariant.name()));
        let found = paths.map(|path| path.into_actions()).min_by_key(Vec::len).map(|actions| {
            let mut actions = texts(system, &actions);
            // Only a single-threaded breadth-first search guarantees a shortest counterexample. Shrink the result of
            // any other search.
            if search != (Search { order: Order::Breadth, threads: 1 }) {
                actions = shrink(system, actions);
            }
            let Followed { steps, ending } = follow(system, &actions);
            match ending {
                Ending::Broken { law, message } => Found { law, message, steps },
                ending @ (Ending::Holds | Ending::Impossible { .. }) => {
                    panic!(
                        "the counterexample did not replay, so the replica is not deterministic: {ending:?}"
                    )
                }
            }
        });
        Outcome { complete: !stopped && found.is_none(), found, ..open_outcome(&checker) }
    }

    fn partial_outcome(&self) -> Option<Outcome> {
        let is_broken =
            Invariant::ALL.iter().any(|invariant| self.checker.discovery(invariant.name()).is_some());
        (!is_broken).then(|| open_outcome(&self.checker))
    }
}
