//! `cargo xtask kills`: counts the planted bugs that a sweep or a hunt of a general swarm finds.

pub(crate) mod search;

use std::io;
use std::path::{Path, PathBuf};

use self::search::{Kill, Method, Target};
use crate::cores::on_all_cores;

/// The bugs of version 0.2.0 come first in `seedbed list bugs`.
const RELEASED_BUGS: usize = 121;
/// The bugs that no general swarm shows, each with the reason.
const MISSES: &str = include_str!("misses.tsv");

#[derive(clap::Args)]
pub(crate) struct KillsArgs {
    /// When a sweep or a hunt gives up.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// The first seed of the sweeps, and the seed of the hunts.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Measure this `seedbed` and its built-in swarms, not a build of this tree.
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Only bugs with this in their names. They are searched even if they are known misses.
    only: Vec<String>,
}

struct Outcome {
    is_released: bool,
    sweep: Option<Kill>,
    hunt: Option<Kill>,
}

fn known_misses() -> impl Iterator<Item = (&'static str, &'static str)> {
    MISSES.lines().filter_map(|line| line.split_once('\t'))
}

/// Why no general swarm shows a bug, if that is known.
pub(crate) fn miss_reason(bug: &str) -> Option<&'static str> {
    known_misses().find(|(name, _)| *name == bug).map(|(_, reason)| reason)
}

pub(crate) fn run(root: &Path, args: &KillsArgs) -> io::Result<()> {
    let program = args.program.as_ref().map_or_else(|| crate::release::build(root), std::fs::canonicalize)?;
    let mut targets = Vec::from_iter(Target::all(&program)?.into_iter().enumerate());
    targets.retain(|(_, target)| target.is_named_by(&args.only));
    println!("| bug | swarm | sweep, CPU seconds | hunt, CPU seconds | finding, or why there is none |");
    println!("|---|---|---|---|---|");
    let outcomes = on_all_cores(&targets, |(index, target)| measure(&program, args, *index, target))?;
    println!("\n{}", summary(&outcomes));
    Ok(())
}

/// Searches for one bug in both ways, and prints its row.
fn measure(program: &Path, args: &KillsArgs, index: usize, target: &Target) -> io::Result<Outcome> {
    let reason = miss_reason(&target.bug);
    let search = |method| match reason {
        Some(_) if args.only.is_empty() => Ok(None),
        _ => target.search(program, method, args.seed, args.seconds),
    };
    let (sweep, hunt) = (search(Method::Sweep)?, search(Method::Hunt)?);
    let [swept, hunted] = [&sweep, &hunt]
        .map(|kill| kill.as_ref().map_or("–".to_owned(), |kill| format!("{:.1}", kill.seconds)));
    let finding = hunt.as_ref().or(sweep.as_ref()).map(|kill| kill.signature.as_str());
    let remark = finding.or(reason).unwrap_or("too rare for the time limit");
    println!("| `{}` | {} | {swept} | {hunted} | {remark} |", target.bug, target.swarm);
    Ok(Outcome { is_released: index < RELEASED_BUGS, sweep, hunt })
}

fn summary(outcomes: &[Outcome]) -> String {
    let lines = [("of 0.2.0", true), ("since then", false)].map(|(age, is_released)| {
        let group = || outcomes.iter().filter(|it| it.is_released == is_released);
        let count = |is_found: fn(&&Outcome) -> bool| group().filter(is_found).count();
        format!(
            "{} of the {} bugs {age} found: {} by sweeps, {} by hunts, {} by both",
            count(|it| it.sweep.is_some() || it.hunt.is_some()),
            group().count(),
            count(|it| it.sweep.is_some()),
            count(|it| it.hunt.is_some()),
            count(|it| it.sweep.is_some() && it.hunt.is_some()),
        )
    });
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use contract::Bug;

    use super::*;

    #[test]
    fn summary_counts_a_bug_once_whoever_finds_it() {
        let kill = |is_found: bool| is_found.then(|| Kill { signature: String::new(), seconds: 1.0 });
        let found = [(true, true, true), (true, false, true), (true, false, false), (false, true, false)];
        let outcomes = found.map(|(is_released, sweep, hunt)| Outcome {
            is_released,
            sweep: kill(sweep),
            hunt: kill(hunt),
        });
        assert_eq!(
            summary(&outcomes),
            "2 of the 3 bugs of 0.2.0 found: 1 by sweeps, 2 by hunts, 1 by both\n\
             1 of the 1 bugs since then found: 1 by sweeps, 0 by hunts, 0 by both"
        );
    }

    #[test]
    fn each_known_miss_names_a_planted_bug() {
        assert_eq!(known_misses().count(), MISSES.lines().count(), "a line has no tab");
        for (name, _) in known_misses() {
            assert!(Bug::ALL.iter().any(|(bug, ..)| bug.name() == name), "no bug is called `{name}`");
        }
    }
}
