//! Finds out whether one test of a project's own suite depends on timing.
//!
//! ```text
//! a calm run → a survey of the threads' visits → varied runs → the least variation that fails
//! ```
//!
//! Such a test expects a healthy world, so nothing is lost and nothing is killed.

mod variation;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::{Address, Seed, Time};
use rand::Rng;
use run::{RunContext, RunResult, RunSpec};
use serde::{Deserialize, Serialize};
use sim::config::disk_profile;
use sim::rng::{Keys, Purpose};

pub use self::variation::{SHORT_STALL, STALL_BUDGET, Stall, Variation};
use crate::batch::RunLimits;
use crate::plan::Kind;
use crate::planning::node_fault::NodeFault;
use crate::report::{Ending, RunWarning, Violation};
use crate::scenario::{Scenario, ScenarioError};
use crate::spec::{StallPlaces, TestSpec};

/// A test that fails with so many seeds counts as failing in any calm run.
const CALM_SEEDS: u64 = 5;
/// Each stall of a failure is tried alone with so many seeds.
const SEEDS_OF_STALL: u64 = 4;
/// The limit of a calm run. It is also the default of `go test -timeout`.
const CALM_TIME: Duration = Duration::from_secs(600);
/// A varied run hangs if it takes twice as long as a calm one, and this time more.
const PATIENCE: Duration = Duration::from_secs(30);
/// Otherwise a test could make several files within the millisecond that names them.
const FILE_CALL_TIME: Duration = Duration::from_micros(100);
const SLOW_DISK: &str = "ebs-gp3";
/// The lengths that are tried in place of a stall's own.
const SHORTER_STALLS: [Duration; 7] = [
    Duration::from_micros(100),
    SHORT_STALL,
    Duration::from_millis(3),
    Duration::from_millis(6),
    Duration::from_millis(12),
    Duration::from_millis(24),
    Duration::from_millis(60),
];

/// One run of a test.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TimingTrial {
    /// The seed of its world.
    pub seed: Seed,
    /// Its difference from a calm run.
    pub variation: Variation,
    /// The time after which the test counts as hung.
    timeout: Duration,
}

/// The result of a test's calm runs.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Opening {
    /// The test has passed.
    Passes(Baseline),
    /// It has failed with each seed. This is the first.
    Fails(TimingTrial),
    /// It has no verdict, as the text says.
    Undecided(String),
}

/// A calm run that has passed.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Baseline {
    /// The test's lines.
    pub output: Vec<String>,
    /// The runs that are to follow.
    pub trials: Vec<TimingTrial>,
    /// The reasons why its threads cannot stall everywhere.
    pub warnings: BTreeSet<RunWarning>,
}

impl Baseline {
    /// Whether the survey has found a place at which a thread can stall.
    pub fn has_stalls(&self) -> bool {
        self.trials.iter().any(|trial| matches!(trial.variation, Variation::Stalls(_)))
    }
}

/// A run that fails, and would pass with less of its variation.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TimingFailure {
    /// The run.
    pub trial: TimingTrial,
    /// Its violation.
    pub violation: Violation,
    /// The time after which the test was stopped, if it hangs.
    pub hung_for: Option<Duration>,
    /// The test's lines.
    pub output: Vec<String>,
    /// The function and the line of each stall.
    pub sites: Vec<String>,
}

/// The runs of one test, which is the `run` of a scenario.
pub struct TimingSearch {
    /// It has no faults.
    spec: RunSpec,
    keys: Keys,
}

impl TimingSearch {
    /// # Errors
    /// If the scenario gives no run.
    pub fn new(scenario: &Scenario, seed: Seed) -> Result<Self, ScenarioError> {
        let mut spec = scenario.spec(seed, None)?;
        // The seed of each trial must also vary the start-up.
        spec.start_up_seed = None;
        spec.schedule.clear();
        spec.expectations.clear();
        spec.settings.hashed_folders = false;
        spec.settings.bytecode_stalls = false;
        spec.settings.file_call_time = Some(FILE_CALL_TIME);
        Ok(Self { spec, keys: Keys::new(seed) })
    }

    fn seed(&self, number: u64) -> Seed {
        Seed(self.keys.stream(Purpose::new("timing"), number).random::<u32>().into())
    }

    /// The spec of a run.
    pub fn spec(&self, trial: &TimingTrial) -> RunSpec {
        let mut spec = self.spec.clone();
        spec.world.seed = trial.seed;
        spec.until = Time::ZERO + 2 * trial.timeout;
        spec.quiet_from = spec.until;
        let test = test_of(&mut spec);
        test.timeout = trial.timeout;
        test.limits_run = true;
        match &trial.variation {
            Variation::Calm => {}
            Variation::Stalls(stalls) => {
                for Stall { place, from, visit, length } in stalls.iter().cloned() {
                    add_stall(&mut spec, StallPlaces::Once { place, visit }, from, length);
                }
            }
            Variation::SplitWrites => spec.settings.splits_loopback = true,
            Variation::ShuffledListings => spec.settings.hashed_folders = true,
            Variation::SlowDisk => {
                let persistence = spec.world.disk.persistence;
                spec.world.disk = disk_profile(SLOW_DISK).expect("the profile is built in");
                spec.world.disk.persistence = persistence;
            }
        }
        spec
    }

    /// Runs the test in a calm world, and plans its varied runs.
    pub fn open(&self, limits: &RunLimits<'_>) -> Opening {
        let calm =
            |number| TimingTrial { seed: self.seed(number), variation: Variation::Calm, timeout: CALM_TIME };
        for number in 0..CALM_SEEDS {
            let mut run = match limits.run(&self.spec(&calm(number)), keeping_output()) {
                Ok(run) => run,
                Err(unfinished) => return Opening::Undecided(unfinished.to_string()),
            };
            match &run.ending {
                Ending::Passed => {}
                // A test that hangs would take long with each seed.
                Ending::Violation(_) if has_hung(&run, &calm(number)) => break,
                Ending::Violation(_) => continue,
                _ => return Opening::Undecided(run.report.verdict.to_string()),
            }
            let mut baseline = self.baseline(&mut run, calm(number).seed, limits);
            if number > 0 {
                baseline.trials.insert(0, calm(0));
            }
            return Opening::Passes(baseline);
        }
        Opening::Fails(calm(0))
    }

    fn baseline(&self, calm: &mut RunResult, seed: Seed, limits: &RunLimits<'_>) -> Baseline {
        let duration = calm.report.simulated.since(calm.load_start);
        let timeout = 2 * duration + PATIENCE;
        let mut spec = self.spec(&TimingTrial { seed, variation: Variation::Calm, timeout });
        add_stall(&mut spec, StallPlaces::Survey, Time::ZERO, SHORT_STALL);
        let mut visits = BTreeMap::new();
        let mut warnings = BTreeSet::new();
        match limits.run(&spec, RunContext::default()) {
            Ok(survey) => {
                visits = survey.guests.map(|guests| guests.visits).unwrap_or_default();
                warnings = survey.warnings;
                warnings.retain(|it| matches!(it, RunWarning::OpaqueJava | RunWarning::OpaquePython));
            }
            Err(_) => _ = warnings.insert(RunWarning::NoStall),
        }
        let plan = variation::plan(&visits, duration, &mut self.keys.stream(Purpose::new("variations"), 0));
        let trial = |(number, variation)| TimingTrial { seed: self.seed(number), variation, timeout };
        Baseline {
            output: self.output(calm),
            trials: (CALM_SEEDS..).zip(plan).map(trial).collect(),
            warnings,
        }
    }

    /// Whether the test fails in a run. `None` if the run has no verdict.
    pub fn fails(&self, trial: &TimingTrial, limits: &RunLimits<'_>) -> Option<bool> {
        match limits.run(&self.spec(trial), RunContext::default()).ok()?.ending {
            Ending::Passed => Some(false),
            Ending::Violation(_) => Some(true),
            _ => None,
        }
    }

    /// Leaves out and shortens what a failure does not need. `None` if the failure does not repeat.
    pub fn explain(&self, mut trial: TimingTrial, limits: &RunLimits<'_>) -> Option<TimingFailure> {
        while let Some(simpler) = self.simpler_failure(&trial, limits) {
            trial = simpler;
        }
        let mut run = limits.run(&self.spec(&trial), keeping_output()).ok()?;
        let violation = run.ending.violation()?.clone();
        let output = self.output(&mut run);
        let hung_for = has_hung(&run, &trial).then_some(trial.timeout);
        let stalls = run.guests?.stalls;
        let mut sites = Vec::new();
        if let Variation::Stalls(planned) = &trial.variation {
            for Stall { place, .. } in planned {
                let site =
                    stalls.iter().find(|stall| stall.place == *place).and_then(|stall| stall.site.clone());
                sites.push(site.unwrap_or_else(|| place.to_string()));
            }
        }
        Some(TimingFailure { trial, violation, hung_for, output, sites })
    }

    fn simpler_failure(&self, trial: &TimingTrial, limits: &RunLimits<'_>) -> Option<TimingTrial> {
        let simpler = simplifications(&trial.variation);
        let mut trials =
            Vec::from_iter(simpler.into_iter().map(|variation| TimingTrial { variation, ..trial.clone() }));
        // A stall may be left only because it gives another the right order of threads. So may another seed.
        if let Variation::Stalls(stalls) = &trial.variation
            && stalls.len() > 1
        {
            for (number, stall) in (0..SEEDS_OF_STALL * stalls.len() as u64).zip(stalls.iter().cycle()) {
                let variation = Variation::Stalls(vec![stall.clone()]);
                trials.push(TimingTrial { seed: self.seed(number), variation, ..*trial });
            }
        }
        trials.into_iter().find(|simpler| self.fails(simpler, limits) == Some(true))
    }

    fn output(&self, run: &mut RunResult) -> Vec<String> {
        let machine = Address::Node(test_of(&mut self.spec.clone()).node);
        let lines = run.guests.as_mut().and_then(|guests| guests.output.remove(&machine));
        lines.into_iter().flatten().map(|(_, line)| line).collect()
    }
}

fn has_hung(run: &RunResult, trial: &TimingTrial) -> bool {
    run.report.simulated.since(run.load_start) >= trial.timeout
}

fn keeping_output() -> RunContext {
    let mut context = RunContext::default();
    context.keep_disks = true;
    context
}

fn test_of(spec: &mut RunSpec) -> &mut TestSpec {
    let test = spec.system.commands.as_mut().and_then(|commands| commands.test.as_mut());
    test.expect("the scenario of a suite has a test")
}

fn add_stall(spec: &mut RunSpec, places: StallPlaces, from: Time, length: Duration) {
    spec.settings.bytecode_stalls = true;
    let stall = NodeFault::new(Kind::ThreadStall, test_of(spec).node, from, spec.until.since(from));
    let number = spec.schedule.len() + 1;
    NodeFault { places: Some(places), by: Some(length), ..stall }.add_to(spec, "stall", number);
}

/// The variations with less of this one, the least first.
fn simplifications(variation: &Variation) -> Vec<Variation> {
    let mut simpler = if *variation == Variation::Calm { Vec::new() } else { vec![Variation::Calm] };
    let Variation::Stalls(stalls) = variation else { return simpler };
    if stalls.len() > 1 {
        for index in 0..stalls.len() {
            let mut fewer = stalls.clone();
            fewer.remove(index);
            simpler.push(Variation::Stalls(fewer));
        }
    }
    for (index, stall) in stalls.iter().enumerate() {
        for length in SHORTER_STALLS.into_iter().filter(|length| *length < stall.length) {
            let mut shorter = stalls.clone();
            shorter[index].length = length;
            simpler.push(Variation::Stalls(shorter));
        }
    }
    simpler
}
