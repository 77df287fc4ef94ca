//! The output of a running sweep: a bar on a terminal, an occasional line elsewhere, and JSON events.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::json;
use testbed::replay::ReplayError;
use testbed::sweep::saved::Observer;
use testbed::sweep::{Sweep, SweepFinding};

use super::args::JsonFormat;
use super::finding;
use super::json::event;
use crate::interrupt;
use crate::stopwatch::Stopwatch;
use crate::term::{OutputStream, Terminal};
use crate::text::{count, counted, one_line, short, span};

const BAR_EVERY: Duration = Duration::from_millis(100);
const EVENT_EVERY: Duration = Duration::from_secs(1);
const LINE_EVERY: Duration = Duration::from_secs(30);

pub(crate) struct ProgressReporter {
    bar: ProgressBar,
    term: Terminal,
    json: Option<JsonFormat>,
    runs: Option<u64>,
    time: Option<Duration>,
    /// Runs that took no time, since they were known.
    skipped: u64,
    watch: Stopwatch,
    last_tick: Duration,
    /// A signature is announced once, however many scenarios have it.
    announced: BTreeSet<String>,
}

#[derive(Clone, Copy)]
pub(crate) struct RunCounts {
    pub(crate) runs: u64,
    pub(crate) violations: u64,
}

impl RunCounts {
    pub(super) fn of(sweep: &Sweep<'_>) -> Self {
        Self { runs: sweep.runs(), violations: sweep.violations() }
    }
}

impl ProgressReporter {
    /// The sweep ends after `runs` or after `time`.
    pub(crate) fn start(
        runs: Option<u64>,
        time: Option<Duration>,
        json: Option<JsonFormat>,
        term: &Terminal,
    ) -> Self {
        event(json, term, "start", json!({ "total": runs }));
        let target = if term.watched { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
        let bar = ProgressBar::with_draw_target(runs, target);
        let template = if runs.is_some() { "{bar:12} {wide_msg}" } else { "{spinner} {wide_msg}" };
        bar.set_style(
            ProgressStyle::with_template(template).expect("the progress bar template should parse"),
        );
        Self {
            bar,
            term: *term,
            json,
            runs,
            time,
            skipped: 0,
            watch: Stopwatch::start(),
            last_tick: Duration::ZERO,
            announced: BTreeSet::new(),
        }
    }

    pub(crate) fn set_time(&mut self, time: Option<Duration>) {
        self.time = time;
    }

    pub(super) fn skip(&mut self, runs: u64) {
        self.skipped = runs;
    }

    pub(crate) fn say(&self, line: &str) {
        let line = self.term.folder(OutputStream::Stderr).line(&one_line(line), 2);
        self.bar.suspend(|| self.term.write(OutputStream::Stderr, &format!("{line}\n")));
    }

    pub(crate) fn tick(&mut self, elapsed: Duration, counts: impl FnOnce() -> RunCounts) {
        let last = std::mem::replace(&mut self.last_tick, elapsed);
        let is_due =
            |every: Duration| elapsed.as_millis() / every.as_millis() > last.as_millis() / every.as_millis();
        if !is_due(BAR_EVERY) {
            return;
        }
        let counts @ RunCounts { runs, violations } = counts();
        if is_due(EVENT_EVERY) {
            let fields = json!({ "runs": runs, "total": self.runs, "violations": violations, "seconds": elapsed.as_secs_f64() });
            self.bar.suspend(|| event(self.json, &self.term, "progress", fields));
        }
        if self.term.watched {
            self.bar.set_position(runs);
            self.bar.set_message(self.message(counts, elapsed));
            self.bar.tick();
        } else if is_due(LINE_EVERY) {
            self.say(&format!("{}: {}", span(elapsed), self.message(counts, elapsed)));
        }
    }

    fn message(&self, RunCounts { runs, violations }: RunCounts, elapsed: Duration) -> String {
        let rate = (runs - self.skipped) as f64 / elapsed.as_secs_f64();
        let of = self.runs.map_or(String::new(), |all| format!(" of {}", count(all)));
        let mut text = format!("{}{of} runs, {}", count(runs), counted(violations, "violation"));
        let by_seeds = self.runs.filter(|_| rate > 0.0).map(|all| (all - runs) as f64 / rate);
        let by_time = self.time.map(|time| time.saturating_sub(elapsed).as_secs_f64());
        if let Some(left) = by_seeds.into_iter().chain(by_time).reduce(f64::min)
            && left > 0.0
        {
            text += &format!(", {} left", span(Duration::from_secs_f64(left.min(1e9))));
        }
        text + &format!(", {} runs/s", short(rate))
    }
}

impl Observer for ProgressReporter {
    fn on_finding(&mut self, found: SweepFinding<'_>) {
        let (scenario, signature, seed) = (found.scenario.name(), found.signature, found.group.first);
        let fields = json!({
            "scenario": scenario, "signature": found.details.short_signature, "full_signature": signature,
            "seed": seed, "message": found.group.message,
            "replay": found.details.replays.first().map(|path| path.to_string_lossy()),
            "reproduce": finding::command(&found),
        });
        self.bar.suspend(|| event(self.json, &self.term, "finding", fields));
        if self.announced.insert(signature.to_owned()) {
            self.say(&format!("finding: {signature} of {scenario} with seed {seed}"));
        }
    }

    fn on_replay_not_saved(&mut self, error: &ReplayError) {
        self.say(&format!("its replay could not be saved: {error}"));
    }

    fn on_record_not_saved(&mut self, file: &Path, error: &io::Error) {
        self.say(&format!("{}: {error}; further results are not saved for --resume", file.display()));
    }

    fn repeat(&mut self, run: Box<dyn FnOnce() + Send>) {
        interrupt::wait_for(run);
    }

    fn on_shard_merged(&mut self, sweep: &Sweep<'_>) {
        self.tick(self.watch.elapsed(), || RunCounts::of(sweep));
    }
}

impl Drop for ProgressReporter {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
