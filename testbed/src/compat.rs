//! The functions and types of version 0.2.0 that take or hold a [`Plan`]. Each converts, and calls its successor.
//!
//! `run::compat` has the conversions. Every item here is exported at its released path.

#![expect(deprecated, reason = "this file implements the deprecated items")]

use std::path::Path;

use ::run::compat::{Plan, Run, RunOptions, branches_of, system_of};
use ::run::limit::{Ask, Exceeded, Unfinished};
use contract::{Bug, Seed};
use serde::{Deserialize, Serialize};
use sim::Digest;
use timeline::{Keep, Timeline};
use view::page::Chapter;

use crate::explain::{Explanation, Resolution, explain_spec};
use crate::hunt::Hunt;
use crate::plan::Branch;
use crate::planning::branch::strikes;
use crate::registry::{self, Protocol};
use crate::replay::{FORMAT, ReplayError, ReplayFile, SPEC_FORMAT, SavedRun, save_json};
use crate::report::{Fired, Report, Subjects, Verdict, lasting};
use crate::scenario::{Scenario, ScenarioError, Source};
use crate::show::{self, Logging};
use crate::shrink::{DoesNotFail, Effort, Progress, ShrunkRun, Size, Workers, shrink_spec};
use crate::trail::Trail;
use crate::twice::Difference;

/// The records of a run's clients.
pub mod client {
    pub use run::records::Records;
}

/// The options and the result of running a [`Plan`].
pub mod run {
    pub use run::TraceSink;
    pub use run::compat::{Run, RunOptions};
    #[cfg(feature = "built-in")]
    pub use runner::run::{run_built_in_within, run_within};
}

/// [`run_spec`](crate::run_spec) for a plan.
///
/// # Panics
/// If the plan has an unregistered name.
#[deprecated(note = "use `run_spec`")]
pub fn run_plan(plan: &Plan, options: RunOptions) -> Run {
    registry::run_spec(&plan.into(), options.into()).into()
}

/// [`run_spec_within`](crate::run_spec_within) for a plan.
///
/// # Errors
/// If a limit was reached.
#[deprecated(note = "use `run_spec_within`")]
pub fn run_within(
    plan: &Plan,
    options: RunOptions,
    exceeded: &mut dyn FnMut() -> Option<Exceeded>,
) -> Result<Run, Unfinished> {
    registry::run_spec_within(&plan.into(), options.into(), exceeded).map(Run::from)
}

/// [`registry::find`] for [`Plan::protocol`]. Comma-separated program names denote versions of one program.
pub fn by_name(name: &str) -> Option<&'static Protocol> {
    registry::find(name).or_else(|| {
        let setup = registry::setup_of(&system_of(name, serde_json::Value::Null))?;
        // Ignore a failure to register: it means that another thread has just registered the same name.
        registry::try_enlist(registry::program(lasting(name), "versions of one program", setup));
        registry::find(name)
    })
}

impl Scenario {
    /// [`Scenario::spec`] as a plan.
    ///
    /// # Errors
    /// If the protocol refuses the options that this seed draws, or if a fault names a client.
    #[deprecated(note = "use `Scenario::spec`")]
    pub fn plan(&self, seed: Seed, bug: Option<Bug>) -> Result<Plan, ScenarioError> {
        if let Some(fault) = self.faults.iter().find(|fault| !fault.clients.is_empty()) {
            return Err(self.error_at(&fault.span, "a `Plan` cannot name clients; call `Scenario::spec`"));
        }
        self.spec(seed, bug).map(Plan::from)
    }

    /// [`Scenario::branch_spec`] for a plan.
    pub fn branch(&self, plan: &Plan, fired: &[Fired], branch: Branch) -> Plan {
        self.branch_after(&plan.into(), &strikes(fired, branches_of(fired)), branch).into()
    }
}

impl Hunt<'_> {
    /// [`Hunt::spec`] as a plan.
    ///
    /// # Errors
    /// If the protocol refuses the options that the trial's seed draws.
    pub fn plan(&self, number: u64) -> Result<Plan, ScenarioError> {
        self.spec(number).map(Plan::from)
    }
}

impl Difference {
    /// [`Difference::of_spec`] for a plan.
    pub fn of(plan: &Plan) -> Self {
        Self::of_spec(&plan.into())
    }
}

/// [`explain_spec`] for a plan.
///
/// # Errors
/// If the plan does not fail.
#[deprecated(note = "use `explain_spec`")]
pub fn explain(
    scenario: &Scenario,
    plan: &Plan,
    resolution: Resolution,
    workers: &dyn Workers,
    progress: impl FnMut(),
) -> Result<Explanation, DoesNotFail> {
    explain_spec(scenario, &plan.into(), resolution, workers, progress)
}

/// A [`ShrunkRun`] with a plan.
#[deprecated(note = "use `ShrunkRun`")]
pub struct Shrunk {
    /// The smallest plan that was found.
    pub plan: Plan,
    /// The report of its run.
    pub report: Report,
    /// The size of the original plan.
    pub before: Size,
    /// The size of the shrunk plan.
    pub after: Size,
    /// Runs tried.
    pub runs: u64,
    /// Whether shrinking ran out of effort or was stopped before reaching a minimum.
    pub cut_short: bool,
}

/// [`shrink_spec`] for a plan.
///
/// # Errors
/// If the plan does not fail.
#[deprecated(note = "use `shrink_spec`")]
pub fn shrink(
    plan: &Plan,
    effort: Effort,
    workers: &dyn Workers,
    proceed: impl FnMut(Progress) -> bool,
) -> Result<Shrunk, DoesNotFail> {
    let ShrunkRun { spec, report, before, after, runs, cut_short, .. } =
        shrink_spec(&plan.into(), effort, workers, proceed)?;
    Ok(Shrunk { plan: spec.into(), report, before, after, runs, cut_short })
}

/// The arguments of [`show::record_within`], for a plan.
#[derive(Default)]
pub struct Recording {
    /// The events that are kept.
    pub keep: Keep,
    /// The lines that are logged.
    pub logging: Option<Logging>,
    /// The usual run options.
    pub options: RunOptions,
}

impl Recording {
    /// Runs a plan and records it.
    ///
    /// # Panics
    /// If the plan has an unregistered name.
    pub fn run(self, plan: &Plan) -> (Run, Timeline) {
        self.run_within(plan, &mut || None).expect("a run without limits always finishes")
    }

    /// Runs and records a plan within limits.
    ///
    /// # Errors
    /// If a limit was reached.
    pub fn run_within(self, plan: &Plan, exceeded: &mut Ask<'_>) -> Result<(Run, Timeline), Unfinished> {
        let (result, timeline) =
            show::record_within(&plan.into(), self.options.into(), self.keep, self.logging, exceeded)?;
        Ok((result.into(), timeline))
    }
}

/// [`show::run_chapter`] for a plan.
pub fn chapter(plan: &Plan, report: &Report, reproduce: String) -> Chapter {
    show::run_chapter(&plan.into(), report, reproduce)
}

/// A [`SavedRun`] in format 2, which holds a plan.
#[deprecated(note = "use `SavedRun`")]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Replay {
    /// [`FORMAT`].
    pub format: u32,
    /// The version of Seedbed that wrote it.
    pub seedbed: String,
    /// The scenario that the plan was made from.
    pub scenario: Source,
    /// The plan that was run.
    pub plan: Plan,
    /// The verdict of the run.
    pub verdict: Verdict,
    /// Covers every event of the run.
    pub digest: Digest,
    /// The faults that fired, in order.
    pub fired: Vec<Fired>,
    /// Trace hashes that locate where a later run diverges.
    #[serde(default)]
    pub trail: Trail,
}

impl From<Replay> for SavedRun {
    fn from(Replay { seedbed, scenario, plan, verdict, digest, fired, trail, .. }: Replay) -> Self {
        Self {
            format: SPEC_FORMAT,
            seedbed,
            scenario,
            spec: (&plan).into(),
            verdict,
            full_signature: None,
            simulated: None,
            digest,
            fired,
            trail,
            fingerprints: None,
            relative_folder: None,
            is_stray: false,
            subjects: Subjects::default(),
        }
    }
}

impl From<SavedRun> for Replay {
    fn from(SavedRun { seedbed, scenario, spec, verdict, digest, fired, trail, .. }: SavedRun) -> Self {
        Self { format: FORMAT, seedbed, scenario, plan: spec.into(), verdict, digest, fired, trail }
    }
}

impl Replay {
    /// The replay of a run that ended with `report`.
    pub fn new(scenario: Source, plan: Plan, report: &Report, trail: Trail) -> Self {
        SavedRun::new(scenario, (&plan).into(), report, trail).into()
    }

    /// Runs a plan once more to make a replay of it.
    pub fn record(scenario: Source, plan: Plan) -> Self {
        SavedRun::record(scenario, (&plan).into()).into()
    }

    /// Reads a file of format 2 or 3.
    ///
    /// # Errors
    /// As [`SavedRun::load`].
    pub fn load(path: &Path) -> Result<Self, ReplayError> {
        SavedRun::load(path).map(Self::from)
    }

    /// Writes the file in format 2. On failure, an existing file is unchanged.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), ReplayError> {
        save_json(self, path)
    }
}

/// A [`ReplayFile`] whose run holds a plan.
#[deprecated(note = "use `ReplayFile`")]
#[derive(Clone, Debug, PartialEq)]
pub enum Saved {
    /// A run.
    Run(Box<Replay>),
    /// The counterexample of an exploration.
    #[cfg(feature = "explore")]
    Exploration(Box<explore::Trace>),
}

impl Saved {
    /// Reads a file.
    ///
    /// # Errors
    /// As [`ReplayFile::load`].
    pub fn load(path: &Path) -> Result<Self, ReplayError> {
        Ok(match ReplayFile::load(path)? {
            ReplayFile::Run(run) => Self::Run(Box::new((*run).into())),
            #[cfg(feature = "explore")]
            ReplayFile::Exploration(trace) => Self::Exploration(trace),
        })
    }
}
