//! `cargo xtask bench bugs`: the CPU time until a sweep of a general swarm finds each planted bug of the other commit.

use std::io;
use std::path::Path;

use super::geometric_mean;
use crate::cores::on_all_cores;
use crate::kills::miss_reason;
use crate::kills::search::{Method, Target};
use crate::release::{build, program_of};

/// This tree's sweeps last so many times as long if the other commit has found the bug, so that bad luck loses none.
const PATIENCE: u64 = 5;
/// The distance between the first seeds of two sweeps. No sweep gets that far.
const SEED_STEP: u64 = 1 << 24;

/// One program's sweeps for one bug.
#[derive(Default)]
struct SearchTimes {
    /// CPU time. A sweep that gave up counts with its limit.
    seconds: Vec<f64>,
    has_find: bool,
}

impl SearchTimes {
    fn add(&mut self, found_after: Option<f64>, limit: u64) {
        self.seconds.push(found_after.unwrap_or(limit as f64));
        self.has_find |= found_after.is_some();
    }

    fn mean(&self) -> f64 {
        geometric_mean(self.seconds.iter().copied())
    }
}

struct BugTimes {
    bug: String,
    old: SearchTimes,
    new: SearchTimes,
}

/// Gives each program `runs` sweeps for each bug, on its own swarms. The seeds are fresh, so no swarm is tuned to them.
pub(crate) fn run(root: &Path, revision: &str, runs: usize, seconds: u64, only: &[String]) -> io::Result<()> {
    let (old, new) = (program_of(root, revision)?, build(root)?);
    let mut targets = Target::all(&old)?;
    targets.retain(|target| target.is_named_by(only));
    println!("CPU seconds, geometric mean of {runs} sweeps\n");
    println!("| bug | {revision} | this tree | ratio |\n|---|---|---|---|");
    let compare = |old_target: &Target, new_target: &Target| {
        let mut times = BugTimes {
            bug: old_target.bug.clone(),
            old: SearchTimes::default(),
            new: SearchTimes::default(),
        };
        for _ in 0..runs {
            // Bugs that shared their seeds would share their luck.
            let seed = u64::from(fastrand::u32(..)) * SEED_STEP;
            let search = |target: &Target, program, limit| target.search(program, Method::Sweep, seed, limit);
            let old_kill = search(old_target, &old, seconds)?;
            times.old.add(old_kill.as_ref().map(|kill| kill.seconds), seconds);
            // This tree is known to miss the bug. One sweep must show that the other commit misses it too.
            if !times.old.has_find && miss_reason(&times.bug).is_some() {
                return Ok(times);
            }
            let limit = if times.old.has_find { PATIENCE * seconds } else { seconds };
            let new_kill = search(new_target, &new, limit)?;
            if let (Some(kill), None) = (&old_kill, &new_kill) {
                eprintln!(
                    "warning: only {revision} finds `{}`, as `{}`, in the seeds from {seed}",
                    times.bug, kill.signature
                );
            }
            times.new.add(new_kill.map(|kill| kill.seconds), limit);
        }
        let [old, new] = [&times.old, &times.new]
            .map(|it| format!("{}{:.2}", if it.has_find { "" } else { "over " }, it.mean()));
        println!("| `{}` | {old} | {new} | {:.2} |", times.bug, times.new.mean() / times.old.mean());
        Ok(times)
    };
    let new_targets = Target::all(&new)?;
    let bugs = on_all_cores(&targets, |target| {
        let same = new_targets.iter().find(|it| it.bug == target.bug);
        compare(target, same.ok_or_else(|| io::Error::other(format!("this tree lacks `{}`", target.bug)))?)
    })?;
    println!("\n{}", summary(&bugs));
    Ok(())
}

fn summary(bugs: &[BugTimes]) -> String {
    let means = |finder: &str, is_found: fn(&&BugTimes) -> bool| {
        let found = Vec::from_iter(bugs.iter().filter(is_found));
        let [old, new] = [|bug: &&BugTimes| bug.old.mean(), |bug: &&BugTimes| bug.new.mean()]
            .map(|mean| geometric_mean(found.iter().map(mean)));
        format!(
            "{} bugs that {finder} finds: {new:.2} s against {old:.2} s, ratio {:.2}",
            found.len(),
            new / old
        )
    };
    let names = |is_listed: fn(&&BugTimes) -> bool| {
        let mut names = Vec::from_iter(bugs.iter().filter(is_listed).map(|bug| bug.bug.as_str()));
        names.sort_unstable();
        if names.is_empty() { "none".to_owned() } else { names.join(", ") }
    };
    format!(
        "{}\n{}\nlost: {}\ngained: {}",
        means("either commit", |bug| bug.old.has_find || bug.new.has_find),
        means("the other commit", |bug| bug.old.has_find),
        names(|bug| bug.old.has_find && !bug.new.has_find),
        names(|bug| !bug.old.has_find && bug.new.has_find),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn miss_counts_with_the_limit_and_gained_bug_counts_in_one_mean() {
        let times = |sweeps: Vec<Option<f64>>| {
            let mut times = SearchTimes::default();
            sweeps.into_iter().for_each(|found_after| times.add(found_after, 60));
            times
        };
        let bugs = [
            ("faster", vec![Some(2.0), Some(8.0)], vec![Some(0.3), Some(1.2)]),
            ("lost", vec![Some(16.0)], vec![None]),
            ("gained", vec![None], vec![Some(0.1)]),
            ("hidden", vec![None], vec![]),
        ]
        .map(|(bug, old, new)| BugTimes { bug: bug.to_owned(), old: times(old), new: times(new) });
        assert_eq!(
            summary(&bugs),
            "3 bugs that either commit finds: 1.53 s against 15.66 s, ratio 0.10\n\
             2 bugs that the other commit finds: 6.00 s against 8.00 s, ratio 0.75\nlost: lost\ngained: gained"
        );
    }
}
