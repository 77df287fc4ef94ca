//! `cargo xtask bench bugs`: the CPU time until a sweep of a general swarm finds each planted bug of the other commit.

use std::io;
use std::path::Path;

use crate::cores::on_all_cores;
use crate::kills::miss_reason;
use crate::kills::search::{Method, Target};
use crate::release::{build, checkout};

/// A sweep gives up after this time, and counts with it.
const LIMIT_SECONDS: u64 = 60;
/// The distance between the first seeds of two sweeps. No sweep gets that far.
const SEED_STEP: u64 = 1 << 24;

/// The CPU seconds of one program's sweeps for one bug. `None` stands for a sweep that gave up.
#[derive(Default)]
struct SearchTimes(Vec<Option<f64>>);

impl SearchTimes {
    fn has_find(&self) -> bool {
        self.0.iter().any(Option::is_some)
    }

    fn mean(&self) -> f64 {
        geometric_mean(self.0.iter().map(|seconds| seconds.unwrap_or(LIMIT_SECONDS as f64)))
    }
}

struct BugTimes {
    bug: String,
    old: SearchTimes,
    new: SearchTimes,
}

fn geometric_mean(figures: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = figures.len() as f64;
    libm::exp(figures.map(libm::log).sum::<f64>() / count)
}

/// Gives each program `runs` sweeps for each bug, on its own swarms. The seeds are fresh, so no swarm is tuned to them.
pub(crate) fn run(root: &Path, revision: &str, runs: usize, only: &[String]) -> io::Result<()> {
    let (old, new) = (build(&checkout(root, revision)?)?, build(root)?);
    let first_seed = u64::from(fastrand::u32(..)) * SEED_STEP;
    let mut targets = Target::all(&old)?;
    targets.retain(|target| target.is_named_by(only));
    println!("seeds from {first_seed}; CPU seconds, geometric mean of {runs} sweeps\n");
    println!("| bug | {revision} | this tree | ratio |\n|---|---|---|---|");
    let compare = |old_target: &Target, new_target: &Target| {
        let mut times = BugTimes {
            bug: old_target.bug.clone(),
            old: SearchTimes::default(),
            new: SearchTimes::default(),
        };
        for seed in (0..runs as u64).map(|run| first_seed + run * SEED_STEP) {
            let search = |target: &Target, program| {
                let kill = target.search(program, Method::Sweep, seed, LIMIT_SECONDS)?;
                io::Result::Ok(kill.map(|kill| kill.seconds))
            };
            times.old.0.push(search(old_target, &old)?);
            // This tree is known to miss the bug. One sweep must show that the other commit misses it too.
            if !times.old.has_find() && miss_reason(&times.bug).is_some() {
                return Ok(times);
            }
            times.new.0.push(search(new_target, &new)?);
        }
        let (old, new) = (times.old.mean(), times.new.mean());
        println!("| `{}` | {old:.2} | {new:.2} | {:.2} |", times.bug, new / old);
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
    let found = Vec::from_iter(bugs.iter().filter(|bug| bug.old.has_find()));
    let [old, new] = [|bug: &&BugTimes| bug.old.mean(), |bug: &&BugTimes| bug.new.mean()]
        .map(|mean| geometric_mean(found.iter().map(mean)));
    let names = |is_listed: fn(&&BugTimes) -> bool| {
        let mut names = Vec::from_iter(bugs.iter().filter(is_listed).map(|bug| bug.bug.as_str()));
        names.sort_unstable();
        if names.is_empty() { "none".to_owned() } else { names.join(", ") }
    };
    format!(
        "{} bugs that the other commit finds: {new:.2} s against {old:.2} s, ratio {:.2}\nlost: {}\ngained: {}",
        found.len(),
        new / old,
        names(|bug| bug.old.has_find() && !bug.new.has_find()),
        names(|bug| !bug.old.has_find() && bug.new.has_find()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_bug_counts_with_the_limit_and_gained_bug_does_not_count() {
        let bugs = [
            ("faster", vec![Some(2.0), Some(8.0)], vec![Some(0.3), Some(1.2)]),
            ("lost", vec![Some(16.0)], vec![None]),
            ("gained", vec![None], vec![Some(0.1)]),
            ("hidden", vec![None], vec![]),
        ]
        .map(|(bug, old, new)| BugTimes {
            bug: bug.to_owned(),
            old: SearchTimes(old),
            new: SearchTimes(new),
        });
        assert_eq!(
            summary(&bugs),
            "2 bugs that the other commit finds: 6.00 s against 8.00 s, ratio 0.75\nlost: lost\ngained: gained"
        );
    }
}
