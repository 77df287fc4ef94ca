//! The nearby runs of `seedbed replay --expect pass`.
//!
//! Almost any change to a program moves its events, so that the saved faults miss their moment. A pass of the saved run
//! alone therefore says little about the bug.
//!
//! A nearby run does not count as a pass if it has another signature, or if its faults no longer take effect.
//! `--report` and `--trace` show only the saved run.

use std::path::Path;

use clap::Args;
use serde_json::{Value, json};
use testbed::refresh::{Misses, NearbyRuns, search_nearby};
use testbed::replay::SavedRun;
use testbed::report::Ending;
use testbed::shrink::Effort;
use testbed::{RunResult, Verdict};

use crate::args::JOBS_MAX;
use crate::exit::Exit;
use crate::progress_line::ProgressLine;
use crate::show;
use crate::term::{OutputStream, Terminal};
use crate::text::{counted, one_line};
use crate::thread_pool::ThreadPool;

/// So many runs miss a failure that shows in a tenth of them with a chance of 1.5 %.
pub(crate) const RUNS: u64 = 40;

#[derive(Debug, Args)]
pub(crate) struct NearbyArgs {
    /// The most nearby runs to try; for Linux programs by default 40 with --expect pass, and 1000 with --refresh
    #[arg(long, value_name = "N")]
    nearby: Option<u64>,
    /// Number of parallel nearby runs; by default one per core
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    jobs: Option<u16>,
}

impl NearbyArgs {
    /// The effort that the user has asked for.
    pub(super) fn effort(&self) -> Option<Effort> {
        self.nearby.map(effort_of)
    }

    pub(super) fn workers(&self) -> ThreadPool {
        ThreadPool::of(self.jobs)
    }
}

/// An effort that only runs bound.
pub(crate) fn effort_of(runs: u64) -> Effort {
    Effort { runs, events: u64::MAX }
}

/// The nearby runs of one replay, and their conclusion.
pub(super) struct NearbyCheck {
    result: NearbyRuns,
    ending: Ending,
}

impl NearbyCheck {
    /// Searches if a saved failure passes `now`. That alone proves a change, even one that no fingerprint shows.
    pub(super) fn run(
        args: &NearbyArgs,
        (file, saved): (&Path, &SavedRun),
        now: &RunResult,
        term: &Terminal,
    ) -> Option<Self> {
        let runs = args.nearby.unwrap_or(if now.guests.is_some() { RUNS } else { 0 });
        let seems_fixed = matches!(saved.verdict, Verdict::Violation(_)) && now.ending == Ending::Passed;
        if runs == 0 || !seems_fixed {
            return None;
        }
        let mut progress = ProgressLine::new(term);
        let result = search_nearby(saved, now, effort_of(runs), &args.workers(), &mut |done| {
            progress.show(format!("{}: {done} of {}", file.display(), counted(runs, "nearby run")));
            true
        });
        Some(Self { ending: ending_of(&result), result })
    }

    pub(super) fn exit(&self) -> Exit {
        Exit::of(&self.ending)
    }

    pub(super) fn bad_input(&self) -> Option<&str> {
        self.result.misses.bad_input.as_deref()
    }

    fn verdict(&self) -> Verdict {
        self.ending.clone().into()
    }

    pub(super) fn text(&self, out: OutputStream, term: &Terminal) -> String {
        let NearbyRuns { found, runs, misses, .. } = &self.result;
        let mut text = match found {
            Some(found) => format!("nearby      run {runs} has the saved finding: {}\n", found.distance),
            None => format!(
                "nearby      {} without the saved finding\n{}",
                counted(*runs, "run"),
                describe(misses)
            ),
        };
        text += &show::evidence(&self.ending);
        if found.is_some() {
            text += "note        to save that run, use --refresh instead of --expect pass\n";
        }
        text + &format!("verdict     {}\n", show::verdict(&self.verdict(), out, term))
    }

    pub(super) fn json(&self) -> Value {
        let NearbyRuns { found, runs, misses, .. } = &self.result;
        let found = found.as_ref().map(|found| json!({ "distance": found.distance, "report": found.report }));
        json!({ "verdict": self.verdict(), "runs": runs, "misses": misses, "found": found })
    }
}

fn ending_of(result: &NearbyRuns) -> Ending {
    let what = match &result.found {
        Some(found) => return found.ending.clone(),
        None if !result.has_scenario => "the saved scenario is no longer valid, so no other seed was tried",
        // The other runs may have ended before the bug could show.
        None if result.misses.passed < result.runs.div_ceil(2) => "fewer than half of the nearby runs passed",
        None => return Ending::Passed,
    };
    Ending::Undecided(what.to_owned())
}

/// A line for each way in which runs have ended.
pub(super) fn describe(misses: &Misses) -> String {
    let counts = [
        (misses.passed, "passed"),
        (misses.idle, "met no fault"),
        (misses.inconclusive, "had no verdict"),
        (misses.known, "had a known finding"),
    ];
    let mut text = String::new();
    for (runs, what) in counts.into_iter().filter(|(runs, _)| *runs > 0) {
        text += &format!("{:12}{runs} {what}\n", "");
    }
    for (signature, runs) in &misses.other {
        text += &format!("{:12}{runs} had another finding: {}\n", "", one_line(signature));
    }
    text
}
