//! Settles the write orders that leave no choice, in polynomial time.
//!
//! If one order of two runs would close a cycle, the other is forced. Its arrows may force further orders, so this
//! repeats. Cobra and PolySI test every pair of runs against a transitive closure. Here each run is tested only against
//! the last earlier run on each chain of the [`VectorClocks`], which keeps time and memory near linear.

use super::clocks::{ChainedWriter, VectorClocks, by_chain, last_writer};
use super::polygraph::{Polygraph, Run, RunPairs};

/// The limit on rounds. The solver finds whatever further rounds would.
const ROUNDS_MAX: usize = 16;
/// A round is the last if it forces fewer orders than one per this many runs.
const RUNS_PER_ORDER: usize = 512;

/// Adds the forced orders, and returns a topological order of the graph.
///
/// # Errors
/// The arrows of a cycle.
pub(super) fn prune(polygraph: &mut Polygraph) -> Result<Vec<u32>, Vec<u32>> {
    let mut order = polygraph.graph.sorted(&polygraph.hints)?;
    if polygraph.choices.is_empty() {
        return Ok(order);
    }
    let mut is_head = vec![false; polygraph.processes.len()];
    for run in polygraph.choices.iter().cloned().flatten() {
        is_head[(polygraph.runs[run as usize].begin / polygraph.moments) as usize] = true;
    }
    let mut forced = RunPairs::new();
    for _ in 0..ROUNDS_MAX {
        let Polygraph { graph, moments, processes, .. } = &*polygraph;
        let clocks = VectorClocks::new(graph, &order, *moments, processes, &is_head);
        let before = forced.all.len();
        for key in 0..polygraph.choices.len() {
            prune_key(polygraph, key, &clocks, &mut forced);
        }
        let added = forced.all.len() - before;
        if added > 0 {
            order = polygraph.graph.sorted(&polygraph.hints)?;
        }
        if added <= polygraph.runs.len() / RUNS_PER_ORDER {
            break;
        }
    }
    Ok(order)
}

fn prune_key(polygraph: &mut Polygraph, key: usize, clocks: &VectorClocks, forced: &mut RunPairs) {
    let (runs, moments) = (polygraph.choices[key].clone(), polygraph.moments);
    let head = |polygraph: &Polygraph, run: u32| polygraph.runs[run as usize].begin / moments;
    let mut writers: Vec<ChainedWriter> =
        runs.clone().filter_map(|run| clocks.writer(0, head(polygraph, run), run)).collect();
    writers.sort_unstable();
    let chains = by_chain(&writers);
    let mut earlier: Vec<u32> = Vec::new();
    for run in runs {
        let Run { last, exit, .. } = polygraph.runs[run as usize];
        let is_before = |a: u32, b: u32| clocks.precedes(head(polygraph, a), polygraph.runs[b as usize].last);
        for (chain, writers) in &chains {
            // Another run cannot follow this one if it begins before this one commits, or commits before a reader
            // of this one begins.
            let of_readers = clocks.rank_before(exit, *chain).saturating_sub(moments - 1);
            let rank = clocks.rank_before(last, *chain).max(of_readers);
            // Keep only the latest of the earlier runs. The others come before those.
            if let Some(other) = last_writer(writers, rank, run)
                && !earlier.iter().any(|kept| is_before(other, *kept))
            {
                earlier.retain(|kept| !is_before(*kept, other));
                earlier.push(other);
            }
        }
        for other in earlier.drain(..).filter(|other| forced.number([*other, run]).1) {
            let Run { begin, commit, .. } = polygraph.runs[other as usize];
            let path = if clocks.precedes(begin / moments, last) { (begin, last) } else { (commit, exit) };
            polygraph.force(other, run, Some(path));
        }
    }
}
