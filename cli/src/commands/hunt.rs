//! `seedbed hunt`: runs the rounds of a search, and saves what it finds.

pub(crate) mod junit;
mod page;
mod points;
mod progress;
mod repeat;
mod share;
mod summary;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use clap::{Args, ValueHint};
use testbed::batch::Runner;
use testbed::hunt::{Hunt, HuntStage, Trial};
use testbed::replay::SavedRun;
use testbed::report::{Ending, Violation};
use testbed::scenario::Scenario;
use testbed::sweep::saved::ReplayFolder;
use testbed::sweep::{End, SavedReplays};
use testbed::twice::Difference;
use testbed::usual::Shift;
use testbed::variants;
use testbed::{RunSpec, Seed, Verdict};

use super::sweep::args::{RunSelectionArgs, option};
use crate::args::{JOBS_MAX, LimitArgs};
use crate::changes::ScenarioChanges;
use crate::exit::Exit;
use crate::interrupt;
use crate::limits::Limits;
use crate::problem::Problem;
use crate::stopwatch::Stopwatch;
use crate::term::Terminal;
use crate::text::{command_line, counted, one_line, span};
use crate::thread_pool::{ThreadPool, threads};
use crate::triage::{self, Lead, Search, TriageArgs, job_summary};
use crate::values::duration;
use crate::version::VERSION;
use progress::{HuntProgress, locked};
use share::SharedFolder;

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    /// Files, folders or built-in names
    #[arg(value_name = "SCENARIO", required = true, value_hint = ValueHint::AnyPath)]
    pub(super) scenarios: Vec<PathBuf>,
    /// The seed of the search
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(super) seed: u64,
    /// Stop after this time [default: 1m, unless --runs is given]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(super) time: Option<Duration>,
    /// Stop after this many runs
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) runs: Option<u64>,
    /// Stop after this many findings
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) max_failures: u32,
    /// The folder for replays
    #[arg(long, value_name = "DIR", default_value = "runs", value_hint = ValueHint::DirPath)]
    pub(super) out: PathBuf,
    /// Share the work through --out, to resume or to use several machines
    #[arg(long)]
    pub(super) share: bool,
    #[command(flatten)]
    pub(super) changes: ScenarioChanges,
    #[command(flatten)]
    pub(super) limits: LimitArgs,
    /// Parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    pub(super) jobs: Option<u16>,
    /// Print the result as JSON
    #[arg(long)]
    pub(super) json: bool,
    /// Show the evidence of every finding, and the points that are left
    #[arg(long, short)]
    pub(super) verbose: bool,
    #[command(flatten)]
    pub(super) triage: TriageArgs,
}

/// What `seedbed test` adds to a hunt. That hunt begins with a run without faults.
pub(super) struct TestOptions {
    /// The failures that are tried next.
    pub(super) saved: Vec<SavedRun>,
    pub(super) junit: PathBuf,
    /// The command that repeats the call, without its `--runs`.
    pub(super) words: Vec<String>,
}

impl TestOptions {
    /// The command that repeats a call with so many runs.
    fn repetition(&self, runs: u64) -> String {
        command_line(&[self.words.clone(), option("runs", [runs.max(1)])].concat())
    }
}

type NumberedTrial = (u64, Trial);

/// The results of a hunt so far.
#[derive(Default)]
struct HuntResults {
    runs: u64,
    /// Whether a run has followed the one without faults and those of saved failures.
    has_searched: bool,
    /// The runs of each scenario, by its name.
    runs_of: BTreeMap<String, u64>,
    found: Vec<HuntFinding>,
    /// How many runs had no verdict, and why the first had none.
    inconclusive: Option<(u64, String)>,
    /// The first of those with bad input.
    bad_input: Option<BadTrial>,
    /// Why a run without faults has not passed. That ends the search.
    calm_failure: Option<String>,
    /// The first message of each known finding, by its scenario and its name.
    known_messages: BTreeMap<(String, String), String>,
    met_bug: bool,
    /// The usual claims that have become rare, each with its scenario.
    shifts: Vec<(String, Shift)>,
    difference: Option<Difference>,
}

#[derive(serde::Serialize)]
struct BadTrial {
    scenario: String,
    /// The number of its run, from 1.
    run: u64,
    why: String,
}

/// The first failure with a given signature in one scenario.
struct HuntFinding {
    scenario: String,
    violation: Violation,
    /// The number of its run, from 1.
    run: u64,
    spec: RunSpec,
    /// The failing run with the fewest faults. It is the cheapest to shrink.
    simplest: RunSpec,
    /// The runs with this signature.
    failures: u64,
    kept: SavedReplays,
}

impl HuntFinding {
    fn is_of(&self, hunt: &Hunt<'_>, violation: &Violation) -> bool {
        self.violation.signature == violation.signature && self.scenario == hunt.scenario().name()
    }
}

/// Runs the rounds of a hunt within the time and run limits.
struct HuntDriver<'a> {
    args: &'a HuntArgs,
    runner: Runner<'a>,
    share: Option<SharedFolder>,
    time: Option<Duration>,
    watch: Stopwatch,
    /// The reading of `watch` at which the search ends. The stages before it have none, or they could use up its time.
    deadline: Option<Duration>,
    progress: &'a Mutex<HuntProgress>,
    /// Whether it names each stage and each new failure on stderr.
    announces: bool,
}

pub(crate) fn run(args: &HuntArgs, term: &Terminal) -> Result<Exit, Problem> {
    let selection = RunSelectionArgs {
        scenarios: args.scenarios.clone(),
        changes: args.changes.clone(),
        ..RunSelectionArgs::default()
    };
    search(args, &selection.load()?.scenarios, None, term)
}

pub(super) fn search(
    args: &HuntArgs,
    scenarios: &[Scenario],
    test: Option<&TestOptions>,
    term: &Terminal,
) -> Result<Exit, Problem> {
    let folder = ReplayFolder::open(&args.out, VERSION)?;
    args.triage.prepare()?;
    let time = args.time.or(args.runs.is_none().then_some(Duration::from_secs(60)));
    let pool = ThreadPool::of(args.jobs);
    let limits = Limits::new(args.limits, threads(args.jobs))?;
    let runner = interrupt::runner(&pool).with_limits(move || limits.watch());
    let runner = runner.with_snapshots(limits.snapshots());
    let share = args.share.then(|| SharedFolder::open(args)).transpose()?;
    let watch = Stopwatch::start();
    let progress = Mutex::new(HuntProgress::start(args, term));
    let runner = runner.with_progress(|| locked(&progress).count_run());
    let announces = test.is_some();
    let mut driver =
        HuntDriver { args, runner, share, time, watch, deadline: None, progress: &progress, announces };
    let mut hunts: Vec<_> =
        scenarios.iter().map(|it| Hunt::new(it, args.changes.bug, Seed(args.seed))).collect();
    if let Some(test) = test {
        junit::begin(&test.junit)?;
        hunts.iter_mut().try_for_each(|hunt| hunt.open_with(&test.saved))?;
    }
    let mut results = HuntResults::default();
    let ended = driver.search(&mut hunts, &mut results, &folder);
    let took = driver.watch.elapsed();
    drop(driver);
    drop(progress);
    let search = Search {
        scenarios,
        bug: args.changes.bug,
        out: &args.out,
        args: &args.triage,
        jobs: args.jobs,
        limits: Some(limits),
        is_awaited: test.is_some(),
    };
    let triage = search.triage(results.leads(scenarios), term);
    let end = (*ended.as_ref().unwrap_or(&End::Refused), took);
    let exit = summary::show(args, &hunts, (&results, &triage), end, test, term);
    if let Some(test) = test {
        junit::write(&hunts, &results, exit, took, &test.junit)?;
    }
    let mut overview = page::overview(args, &hunts, &results, exit, took);
    // Without `--seed`, the words of the call would start another search.
    if let Some(test) = test {
        overview.reproduce = test.repetition(results.runs);
    }
    job_summary::write(&triage, &format!("{}: {}", overview.title, overview.verdict), term);
    args.triage.page.write(term, || triage::page::chapters(&triage, overview))?;
    ended.map(|_| exit)
}

impl HuntDriver<'_> {
    fn search(
        &mut self,
        hunts: &mut [Hunt<'_>],
        results: &mut HuntResults,
        folder: &ReplayFolder,
    ) -> Result<End, Problem> {
        let mut stage = None;
        loop {
            if interrupt::is_requested() {
                return Ok(End::Interrupted);
            }
            if let Some(end) =
                results.end(self.args).or(is_over(self.deadline, self.watch).then_some(End::Time))
            {
                return Ok(end);
            }
            // All scenarios finish a stage before the next begins. Then all get equal work.
            let hunt = hunts.iter_mut().min_by_key(|hunt| (hunt.stage(), hunt.events()));
            let hunt = hunt.expect("a hunt has at least one scenario");
            if stage.replace(hunt.stage()) != Some(hunt.stage()) {
                self.begin(hunt.stage());
            }
            let mut taken = Vec::new();
            for (number, trial) in self.round(hunt, results)? {
                if results.end(self.args).is_none() {
                    results.add(hunt, number, &trial, folder)?;
                    taken.push(trial);
                }
            }
            hunt.learn(taken);
            let shifts =
                hunts.iter().flat_map(|hunt| hunt.shifts().map(|shift| (hunt.scenario().name(), shift)));
            results.shifts = shifts.collect();
            locked(self.progress).set_runs(results.runs);
        }
    }

    fn begin(&mut self, stage: HuntStage) {
        if stage == HuntStage::Search {
            self.deadline = self.time.map(|time| self.watch.elapsed().saturating_add(time));
            locked(self.progress).set_deadline(self.deadline);
        }
        if self.announces {
            self.announce(stage);
        }
    }

    fn announce(&self, stage: HuntStage) {
        let text = match (stage, self.time, self.args.runs) {
            (HuntStage::Calm, ..) => "running once without faults".to_owned(),
            (HuntStage::Earlier, ..) => "trying the saved failures".to_owned(),
            (_, Some(time), _) => format!("searching for {}", span(time)),
            (_, None, runs) => format!("searching for {}", counted(runs.unwrap_or_default(), "run")),
        };
        locked(self.progress).say(&text);
    }

    /// The trials of a round, by number. The last ones are missing if the search ends.
    fn round(&self, hunt: &Hunt<'_>, results: &HuntResults) -> Result<Vec<NumberedTrial>, Problem> {
        let round = hunt.round();
        let wanted =
            (round.end - round.start).min(self.args.runs.map_or(u64::MAX, |runs| runs - results.runs));
        let Self { deadline, watch, progress, announces, .. } = *self;
        let show_failures = |trial: &Trial| {
            let mut progress = locked(progress);
            let signatures = progress.count_failures(hunt, trial);
            if announces {
                signatures.iter().for_each(|signature| progress.say(&format!("failure: {signature}")));
            }
        };
        let is_late = || is_over(deadline, watch);
        let (mut trials, later) = match &self.share {
            Some(share) => share.round(hunt, wanted, &self.runner, &is_late)?,
            None => {
                let needs_one_more = results.findings() + 1 == self.args.max_failures as usize;
                let is_last = |trial: &Trial| needs_one_more && results.has_new_violation(hunt, trial);
                let numbers = (round.start..round.start + wanted).take_while(|_| !is_late());
                let mut trials = Vec::new();
                let read = |numbered: NumberedTrial| {
                    show_failures(&numbered.1);
                    trials.push(numbered);
                };
                let later = run_trials(&self.runner, hunt, numbers, is_last, read)?;
                (trials, later)
            }
        };
        // A cancelled trial must not hide the findings of later ones.
        trials.extend(later.into_iter().filter(|(_, trial)| results.has_new_violation(hunt, trial)));
        trials.iter().for_each(|(_, trial)| show_failures(trial));
        Ok(trials)
    }
}

fn is_over(deadline: Option<Duration>, watch: Stopwatch) -> bool {
    deadline.is_some_and(|deadline| watch.elapsed() >= deadline)
}

/// Runs the trials with these numbers, and passes them to `read` in order. Returns those that follow a cancelled one.
fn run_trials(
    runner: &Runner<'_>,
    hunt: &Hunt<'_>,
    numbers: impl Iterator<Item = u64> + Send,
    is_last: impl Fn(&Trial) -> bool + Sync,
    read: impl FnMut(NumberedTrial) + Send,
) -> Result<Vec<NumberedTrial>, Problem> {
    let end = runner.in_order(
        numbers,
        |number, limits| hunt.run_within(*number, limits).map(|trial| (*number, trial)),
        |(_, trial)| is_last(trial),
        read,
    )?;
    Ok(end.unread.into_values().collect())
}

impl HuntResults {
    fn leads<'a>(&self, scenarios: &'a [Scenario]) -> Vec<Lead<'a>> {
        let lead =
            |HuntFinding { scenario, violation, spec, simplest, failures, kept, .. }: &HuntFinding| Lead {
                scenario: scenarios
                    .iter()
                    .find(|it| it.name() == *scenario)
                    .expect("a finding has a scenario"),
                signature: violation.signature.clone(),
                short_signature: violation.short_signature().to_owned(),
                violation: Some(violation.clone()),
                summary: summary::explanation(violation),
                spec: spec.clone(),
                simpler_spec: (simplest != spec).then(|| simplest.clone()),
                further_specs: Vec::new(),
                failures: *failures,
                runs: self.runs_of[scenario],
                seeds: Vec::new(),
                // A hunt chooses its faults by their results, so their shares prove nothing.
                likelier: Vec::new(),
                replay: kept.first().cloned(),
                save_error: kept.lost.as_ref().map(|lost| lost.error.clone()),
                command: None,
            };
        self.found.iter().map(lead).collect()
    }

    /// Variants of one error count once.
    fn findings(&self) -> usize {
        variants::count(self.found.iter().map(|finding| (&finding.scenario, Some(&finding.violation))))
    }

    fn end(&self, args: &HuntArgs) -> Option<End> {
        let is_full = self.findings() + self.shifts.len() >= args.max_failures as usize
            || self.difference.is_some()
            || self.calm_failure.is_some();
        is_full.then_some(End::Failures).or((args.runs == Some(self.runs)).then_some(End::Done))
    }

    fn has_new_violation(&self, hunt: &Hunt<'_>, trial: &Trial) -> bool {
        trial.with_sequels().any(|run| self.new_violation(hunt, run).is_some())
    }

    /// A trial's violation, unless it is known, or the scenario already has one with the same signature.
    fn new_violation(&self, hunt: &Hunt<'_>, trial: &Trial) -> Option<Violation> {
        let Ending::Violation(violation) = trial.ending() else { return None };
        let is_same = |it: &HuntFinding| it.is_of(hunt, &violation);
        (trial.known_finding.is_none() && !self.found.iter().any(is_same)).then_some(violation)
    }

    fn add(
        &mut self,
        hunt: &Hunt<'_>,
        number: u64,
        trial: &Trial,
        folder: &ReplayFolder,
    ) -> Result<(), Problem> {
        self.runs += 1;
        *self.runs_of.entry(hunt.scenario().name()).or_default() += 1;
        self.met_bug |= trial.met_bug;
        self.has_searched |= hunt.stage() == HuntStage::Search;
        if let Verdict::Inconclusive { what } = &trial.verdict
            && !trial.is_too_short()
        {
            self.inconclusive.get_or_insert_with(|| (0, what.clone())).0 += 1;
        }
        let ending = trial.ending();
        if hunt.stage() == HuntStage::Calm {
            self.calm_failure = match &trial.verdict {
                Verdict::Ok => None,
                Verdict::Violation(finding) => Some(one_line(&finding.message)),
                Verdict::Inconclusive { what } => Some(one_line(what)),
            };
        }
        if let Ending::BadInput(why) = &ending
            && self.bad_input.is_none()
        {
            self.bad_input =
                Some(BadTrial { scenario: hunt.scenario().name(), run: self.runs, why: why.clone() });
        }
        trial.with_sequels().try_for_each(|run| self.check_run(hunt, number, run, folder))
    }

    /// Keeps the finding of one run of a trial.
    fn check_run(
        &mut self,
        hunt: &Hunt<'_>,
        number: u64,
        trial: &Trial,
        folder: &ReplayFolder,
    ) -> Result<(), Problem> {
        let violation = self.new_violation(hunt, trial);
        if let (Verdict::Violation(finding), Some(name)) = (&trial.verdict, &trial.known_finding) {
            let key = (hunt.scenario().name(), name.clone());
            self.known_messages.entry(key).or_insert_with(|| one_line(&finding.message));
        }
        if let (Ending::Violation(again), None) = (trial.ending(), &trial.known_finding)
            && let Some(earlier) = self.found.iter_mut().find(|it| it.is_of(hunt, &again))
        {
            earlier.failures += 1;
            let spec = hunt.spec_of(number, trial)?;
            if spec.schedule.len() < earlier.simplest.schedule.len() {
                earlier.simplest = spec;
            }
        }
        match violation {
            Some(violation) => self.add_finding(hunt, hunt.spec_of(number, trial)?, trial, violation, folder),
            // Without a finding, only the first trial checks that runs repeat.
            None if number == 0 && trial.ending() == Ending::Passed => {
                let difference = repeat::difference(hunt.spec_of(number, trial)?, trial);
                self.difference = self.difference.take().or(difference);
            }
            None => {}
        }
        Ok(())
    }

    fn add_finding(
        &mut self,
        hunt: &Hunt<'_>,
        spec: RunSpec,
        trial: &Trial,
        violation: Violation,
        folder: &ReplayFolder,
    ) {
        let recording = repeat::record(hunt.scenario().source(), &spec, trial);
        self.difference = self.difference.take().or(recording.difference);
        // To save time, a trial does not trace the keys or the message behind its violation. The recording does.
        let explained = recording.violation.filter(|it| it.signature == violation.signature);
        let mut kept = SavedReplays::default();
        // Ignore a save error: the unsaved replay stays in `kept`, and the summary prints it.
        let _ = folder.keep_recorded(&mut kept, trial.digest, || spec.clone(), |_| Some(recording.replay));
        self.found.push(HuntFinding {
            scenario: hunt.scenario().name(),
            violation: explained.unwrap_or(violation),
            run: self.runs,
            simplest: spec.clone(),
            spec,
            failures: 1,
            kept,
        });
    }
}
