//! `cargo xtask race`: processor seconds to the first finding, uniform seeds against a hunt.
//!
//! Searches are limited in runs, not in time. So the same build finds the same on any machine, however busy.

use std::io;
use std::path::Path;

use super::median::Median;
use super::{BugToFind, SearchResult};

/// Bugs for which sweeps needed over 300 seeds in the median, or found nothing. Those that no general swarm can show are
/// left out: they need an expectation, a single step by hand, or the restart of a node whose disk is damaged.
const RARE: &[&str] = &[
    "vote-not-durable",
    "old-term-committed",
    "change-before-own-commit",
    "read-quorum-too-small",
    "short-read-as-end",
    "tag-not-durable",
    "promise-forgotten",
    "any-accepted-adopted",
    "recovery-from-any-view",
    "new-leader-acked-early",
    "epoch-before-history",
    "lower-epoch-accepted",
    "ballot-reused",
    "dead-votes-counted",
    "lease-ignores-drift",
    "lease-from-answer",
    "torn-page-believed",
    "collected-before-resolved",
    "stale-vote-counts",
    "read-error-as-end",
    "checksum-ignored",
    "rename-not-synced",
    "recovery-not-durable",
];

/// Repetitions start this many seeds apart. None has the seeds that chose the bugs.
const APART: u64 = 1_000_000_000;
/// A bug counts as rare if its median is beyond so many uniform seeds.
const BEYOND: f64 = 300.0;
/// Fewer rare bugs than this decide nothing.
const ENOUGH: usize = 20;

#[derive(clap::Args)]
pub(crate) struct SweepVersusHuntArgs {
    /// How often each bug is searched in each way.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(6..=1000))]
    repetitions: u64,
    /// After how many seeds a sweep gives up.
    #[arg(long, default_value_t = 70)]
    seeds: u64,
    /// After how many runs a hunt gives up.
    #[arg(long, default_value_t = 3000)]
    runs: u64,
    #[command(flatten)]
    subject: super::BugSearchArgs,
}

impl SweepVersusHuntArgs {
    /// Returns whether the hunt takes at most a fifth in the median of enough rare bugs, and is clearly slower for no bug.
    pub(crate) fn run(&self, root: &Path) -> io::Result<bool> {
        let mut targets = self.subject.targets(root)?;
        targets.retain(|it| !self.subject.only.is_empty() || RARE.contains(&it.bug.as_str()));
        println!("medians of {}, with 95 % confidence intervals\n", self.repetitions);
        println!("| bug | sweeps found | seeds | CPU seconds | hunts found | CPU seconds | ratio |");
        println!("|---|---|---|---|---|---|---|");
        let (mut ratios, mut slower) = (Vec::new(), 0);
        for target in &targets {
            let (sweeps, hunts) = self.search(target)?;
            let runs =
                |it: &SearchResult| it.document["scenarios"][0]["tally"]["runs"].as_f64().unwrap_or(0.0);
            let seeds = Median::pooled(sweeps.iter().map(|it| (it.found, runs(it))));
            let uniform = Median::pooled(sweeps.iter().map(|it| (it.found, it.seconds)));
            let hunt =
                Median::ranked(hunts.iter().map(|it| (it.found, it.seconds)), self.repetitions as usize);
            // `ratio` is the time that `hunt` needs to find the bug, divided by the time that `sweep` needs. If most
            // hunts gave up without finding the bug, the ratio is infinite, regardless of the sweeps' results.
            let ratio = if hunt.is_bound { f64::INFINITY } else { hunt.value / uniform.value };
            let shown = match (hunt.is_bound, uniform.is_bound) {
                (true, _) => "–".to_owned(),
                (_, is_bound) => format!("{}{ratio:.2}", if is_bound { "<" } else { "" }),
            };
            let found = |searches: &[SearchResult]| {
                format!("{} of {}", searches.iter().filter(|it| it.found).count(), searches.len())
            };
            let cells = [
                found(&sweeps),
                seeds.shown(0),
                uniform.with_interval(0),
                found(&hunts),
                hunt.with_interval(1),
            ];
            println!("| `{}` | {} | {shown} |", target.bug, cells.join(" | "));
            slower += usize::from(uniform.high.is_some_and(|high| hunt.low > high));
            ratios.extend((seeds.value > BEYOND).then_some(ratio));
        }
        ratios.sort_by(f64::total_cmp);
        let median =
            *ratios.get(ratios.len() / 2).ok_or_else(|| io::Error::other("none of the bugs is rare"))?;
        println!("\n{} bugs need over {BEYOND} seeds; their median ratio is {median:.2}", ratios.len());
        println!("the hunt is clearly slower for {slower}");
        println!("to pass: at least {ENOUGH} such bugs, a ratio of at most 0.2, and none slower");
        Ok(ratios.len() >= ENOUGH && median <= 0.2 && slower == 0)
    }

    /// The two take turns, so that a drift in the machine's speed affects both. Hunts end early if further ones could
    /// change neither their median nor its interval.
    fn search(&self, target: &BugToFind) -> io::Result<(Vec<SearchResult>, Vec<SearchResult>)> {
        let search = |command: String| {
            let searched = target.search(&command)?;
            searched.ok_or_else(|| io::Error::other(format!("{} cannot reach {}", target.swarm, target.bug)))
        };
        let (mut sweeps, mut hunts) = (Vec::new(), Vec::<SearchResult>::new());
        for seed in (1..=self.repetitions).map(|number| number * APART) {
            sweeps.push(search(format!("sweep --seeds {seed}..{}", seed + target.affords(self.seeds)))?);
            let gave_up = hunts.iter().filter(|it| !it.found).count();
            if !Median::is_beyond_limit(gave_up, self.repetitions as usize) {
                hunts.push(search(format!("hunt --seed {seed} --runs {}", target.affords(self.runs)))?);
            }
        }
        Ok((sweeps, hunts))
    }
}
