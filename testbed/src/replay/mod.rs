//! Replays: failed runs, saved so that they can be reproduced. `docs/reference/formats.md` describes the files.

mod bundles;
mod compat;
mod folder;
#[cfg(feature = "images")]
mod images;

use std::path::Path;

use bundle::Bundle;
use checker::formats::text;
use contract::Time;
use contract::placement::{GROUPS_MAX, SERVERS_MAX};
#[cfg(feature = "explore")]
use explore::Trace;
use run::saved::{Kind, refuse, save};
use run::spec::CommandSpec;
use run::spec::PlacementSpec;
use run::{RunContext, RunSpec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sim::Digest;

use crate::fingerprint::{Architecture, Fingerprints};
use crate::limits;
use crate::plan::{self, Branch};
use crate::registry::{self, Named};
use crate::report::{FindingKind, Fired, Report, Subjects, Verdict, Violation};
use crate::scenario::{KnownFinding, Source};
use crate::trail::{Recorder, Trail};

#[expect(deprecated, reason = "a released path")]
pub use crate::compat::{Replay, Saved};
pub use run::saved::{FORMAT, ReplayError, SPEC_FORMAT};

/// A reproducible run and its result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SavedRun {
    /// Always [`SPEC_FORMAT`]. A file of an older format is converted when it is read.
    pub(crate) format: u32,
    /// The version of Seedbed that wrote it.
    pub seedbed: String,
    /// The scenario that the spec was made from.
    pub scenario: Source,
    /// The description of the run.
    pub spec: RunSpec,
    /// The verdict of the run.
    pub verdict: Verdict,
    /// The [signature](Self::signature) of its violation, unless the verdict has the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) full_signature: Option<String>,
    /// When the run ended. Replays of 0.4.0 lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) simulated: Option<Time>,
    /// The things that its violation is about. They do not count when a run is compared with it.
    #[serde(default, skip_serializing_if = "Subjects::is_empty")]
    pub subjects: Subjects,
    /// Covers every event of the run.
    pub digest: Digest,
    /// The faults that fired, in order.
    pub fired: Vec<Fired>,
    /// Trace hashes that locate where a later run diverges.
    #[serde(default)]
    pub trail: Trail,
    /// The host, if the run has commands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprints: Option<Fingerprints>,
    /// The folder of the commands, relative to the file. It is set only while the file is written or read.
    #[serde(rename = "folder", default, skip_serializing_if = "Option::is_none")]
    pub(crate) relative_folder: Option<String>,
    #[serde(skip)]
    pub(crate) is_stray: bool,
}

impl SavedRun {
    /// The replay of a run that ended with `report`.
    pub fn new(scenario: Source, spec: RunSpec, report: &Report, trail: Trail) -> Self {
        let unrecorded = Self::unrecorded(scenario, spec, report.verdict.clone(), report.digest);
        Self { fired: report.fired.clone(), trail, ..unrecorded }
    }

    /// A replay for a caller with no time to [record](Self::record) one. It repeats the run, but cannot say why a
    /// later run differs.
    pub fn unrecorded(scenario: Source, spec: RunSpec, verdict: Verdict, digest: Digest) -> Self {
        let seedbed = env!("CARGO_PKG_VERSION").to_owned();
        Self {
            format: SPEC_FORMAT,
            seedbed,
            scenario,
            spec,
            verdict,
            full_signature: None,
            simulated: None,
            digest,
            fired: Vec::new(),
            trail: Trail::default(),
            fingerprints: None,
            relative_folder: None,
            is_stray: false,
            subjects: Subjects::default(),
        }
    }

    /// Carries out a run once more to make a replay of it.
    pub fn record(scenario: Source, spec: RunSpec) -> Self {
        Self::record_with_violation(scenario, spec, None).0
    }

    /// The same, with the whole violation of that run. See also [`RunContext::earlier_digest`].
    pub fn record_with_violation(
        scenario: Source,
        mut spec: RunSpec,
        earlier_digest: Option<Digest>,
    ) -> (Self, Option<Violation>) {
        let recorder = Recorder::default();
        let mut context = RunContext::tracing(Some(recorder.sink()));
        context.earlier_digest = earlier_digest;
        let run = registry::run_spec(&spec, context);
        // Only a real timer finds a busy loop, and a replay must not depend on one.
        if let Some(guests) = run.guests.as_ref().filter(|guests| guests.busy_loops != spec.busy_loops) {
            spec.busy_loops.clone_from(&guests.busy_loops);
            return Self::record_with_violation(scenario, spec, earlier_digest);
        }
        (Self::of_result(scenario, spec, &run, recorder.trail()), run.ending.violation().cloned())
    }

    /// The replay of a finished run, whose busy loops are all in `spec`.
    pub(crate) fn of_result(scenario: Source, spec: RunSpec, run: &run::RunResult, trail: Trail) -> Self {
        let fingerprints = run.guests.as_ref().map(Fingerprints::of);
        let mut replay = Self { fingerprints, ..Self::new(scenario, spec, &run.report, trail) };
        if let Some(violation) = run.ending.violation() {
            replay.describe(violation, run.report.simulated);
        }
        replay
    }

    /// Adds the facts of a violation that its verdict lacks. `end` is the end of its run.
    pub(crate) fn describe(&mut self, violation: &Violation, end: Time) {
        let is_finer = violation.signature != violation.short_signature();
        self.full_signature = is_finer.then(|| violation.signature.clone());
        self.simulated = Some(end);
        self.subjects = (*violation.subjects).clone();
    }

    /// The [signature](Violation::signature) of its violation. A replay of 0.4.0 has only the short one.
    pub fn signature(&self) -> Option<&str> {
        let Verdict::Violation(finding) = &self.verdict else { return None };
        Some(self.full_signature.as_ref().unwrap_or(&finding.signature))
    }

    /// The commands that using this replay may run: those of its spec, and those of its scenario. A search for a
    /// similar run draws new specs from the scenario, so an edited file could hide commands there.
    pub fn commands(&self) -> Vec<CommandSpec> {
        let of_scenario = self.scenario.parse().ok().and_then(|scenario| scenario.commands().cloned());
        self.spec.system.commands.as_deref().cloned().into_iter().chain(of_scenario).collect()
    }

    /// Whether its violation fits a known finding.
    pub fn shows(&self, known: &KnownFinding) -> bool {
        let Verdict::Violation(finding) = &self.verdict else { return false };
        let mut signatures = self.full_signature.iter().chain([&finding.signature]);
        signatures.any(|signature| known.matches(signature, &self.subjects, &self.fired))
    }

    /// Whether a report has the saved digest and verdict.
    pub fn is_reproduced_by(&self, report: &Report) -> bool {
        report.digest == self.digest && self.fails_alike(report)
    }

    /// Whether a report has the saved verdict.
    ///
    /// A panic's signature holds its text and its file, and a refactoring may change both. So two panics after the same
    /// events count as the same verdict.
    pub fn fails_alike(&self, report: &Report) -> bool {
        let is_panic = |verdict: &Verdict| matches!(verdict, Verdict::Violation(it) if it.kind() == FindingKind::Assertion);
        let both_panic = is_panic(&self.verdict) && is_panic(&report.verdict);
        report.verdict.agrees(&self.verdict) || both_panic && report.digest == self.digest
    }

    /// Reads a file.
    ///
    /// # Errors
    /// If the file is unreadable, truncated, not a replay of a run, or in an unknown format version. If it holds commands.
    pub fn load(path: &Path) -> Result<Self, ReplayError> {
        match ReplayFile::load(path)? {
            ReplayFile::Run(run) => Ok(*run),
            #[cfg(feature = "explore")]
            ReplayFile::Exploration(_) => Err(ReplayError::NotARun { path: path.display().to_string() }),
        }
    }

    /// Writes the file. On failure, an existing file is unchanged.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), ReplayError> {
        if self.is_bundle() {
            return self.save_bundle(path);
        }
        let relative_folder = self.folder_relative_to(path);
        save_json(&Self { relative_folder, is_stray: false, ..self.clone() }, path)
    }

    /// Refuses commands that were saved on another kind of processor. Its programs, calls and addresses all differ.
    fn check_architecture(&self, path: &Path) -> Result<(), ReplayError> {
        let saved = self.fingerprints.as_ref().map(|fingerprints| fingerprints.architecture);
        let Some(saved) = saved.filter(|saved| *saved != Architecture::OF_HOST) else { return Ok(()) };
        let saved = saved.name();
        let own = Architecture::OF_HOST.name();
        let cause = format!(
            "its programs ran on {saved}, and this machine is {own}; replay it on {saved}, or sweep its scenario here"
        );
        Err(ReplayError::Io { path: path.display().to_string(), cause: std::io::Error::other(cause) })
    }

    /// Refuses a run that this version cannot carry out. `path` and `text` are those of its file.
    fn validate(self, path: &str, text: &str) -> Result<Self, ReplayError> {
        let spec = &self.spec;
        if let Some((what, name)) = unknown_name(spec) {
            return Err(ReplayError::UnknownName {
                path: path.to_owned(),
                what,
                name,
                seedbed: self.seedbed,
            });
        }
        if let Some(key) = key_out_of_range(spec) {
            return Err(error_at_key(path, text, key, format!("`{key}` is out of range")));
        }
        if let Some((key, excess)) = limits::excess_of(spec) {
            return Err(error_at_key(path, text, key, format!("{excess}, which cannot be run; lower it")));
        }
        if let (Some(_), Some(why)) = (&spec.sql, registry::why_no_sql(&spec.system.name)) {
            return Err(error_at_key(path, text, "sql", why.to_owned()));
        }
        if let Err(cause) = registry::check_system(&spec.system, Some(spec.founders().voters.len())) {
            return Err(ReplayError::Options {
                path: path.to_owned(),
                protocol: spec.system.to_string(),
                cause,
            });
        }
        Ok(self)
    }
}

/// Writes a replay of any format, after checking that it reads back unchanged.
pub(crate) fn save_json<T: Serialize + DeserializeOwned + PartialEq>(
    replay: &T,
    path: &Path,
) -> Result<(), ReplayError> {
    save(path, &checked_json(replay))
}

fn checked_json<T: Serialize + DeserializeOwned + PartialEq>(replay: &T) -> String {
    let text = serde_json::to_string_pretty(replay).expect("a replay always serialises to JSON") + "\n";
    let read_back: T = serde_json::from_str(&text).expect("a replay's own JSON should parse");
    assert!(read_back == *replay, "the replay changed in a JSON round trip");
    text
}

/// The kind and the text of the first name in a spec that is not registered.
fn unknown_name(spec: &RunSpec) -> Option<(&'static str, String)> {
    // Replay format 2 encodes each branch point as a fault of kind `Branch`. Loading converts the valid ones, so any
    // such fault that remains is malformed.
    if let Some(malformed) = spec.faults().find(|fault| fault.action.kind == plan::Kind::Branch) {
        return Some(("branch", malformed.name.clone()));
    }
    let protocols = registry::protocols();
    let mut names: Vec<(&str, &[Named], &str)> = Vec::new();
    names.extend(
        spec.system
            .names()
            .filter(|_| spec.system.commands.is_none())
            .map(|name| ("protocol", &protocols[..], name)),
    );
    // Without the `built-in` feature there are no storage engines. Such a build runs only users' programs, which ignore
    // the engine name, so skip the check.
    if cfg!(feature = "built-in") {
        names.push(("engine", registry::ENGINES, &spec.engine.name));
    }
    names.push(("history check", registry::HISTORY_CHECKS, &spec.checks.history));
    names.extend(spec.workloads.iter().map(|workload| ("workload", registry::WORKLOADS, &*workload.kind)));
    names.extend(spec.checks.monitors.iter().map(|name| ("monitor", registry::MONITORS, &**name)));
    let (what, _, name) =
        names.into_iter().find(|(_, table, name)| table.iter().all(|known| known.name != *name))?;
    Some((what, name.to_owned()))
}

/// The JSON key of the first engine size, machine or branch that no scenario could have produced.
fn key_out_of_range(spec: &RunSpec) -> Option<&'static str> {
    let machine = spec.settings.machine.filter(|machine| !machine.is_valid()).map(|_| "machine");
    let branch = spec.branches().find(|branch| !Branch::PACES.contains(&branch.pace)).map(|_| "pace");
    let fits = |placement: PlacementSpec| {
        let groups = spec.transactions.as_ref().map_or(GROUPS_MAX, |store| store.shards);
        placement.heartbeat >= PlacementSpec::HEARTBEAT_MIN
            && groups < GROUPS_MAX
            && spec.world.nodes <= SERVERS_MAX
    };
    let placement = (!spec.placement.is_none_or(fits)).then_some("placement");
    let sql = (!spec.agrees_on_sql()).then_some(if spec.sql.is_some() { "sql" } else { "workloads" });
    let maelstrom = (!spec.agrees_on_maelstrom()).then_some("workloads");
    let services = (!spec.agrees_on_services()).then_some("commands");
    spec.engine.invalid_field().or(services).or(placement).or(sql).or(maelstrom).or(machine).or(branch)
}

/// An error that points at the first occurrence of a JSON key.
fn error_at_key(path: &str, text: &str, key: &str, cause: String) -> ReplayError {
    // A replay file embeds the scenario's text as a JSON string. Quotes are escaped in that string, so `find` cannot
    // match there by accident.
    let at = text.find(&format!("\"{key}\":")).unwrap_or(0);
    let line_start = text[..at].rfind('\n').map_or(0, |at| at + 1);
    ReplayError::NotAReplay {
        path: path.to_owned(),
        line: text[..at].matches('\n').count() + 1,
        column: text[line_start..at].chars().count() + 1,
        cause,
    }
}

/// States the limit in the error for deep nesting. `serde_json` tells that error from others only by its text.
fn with_nesting_limit(mut error: ReplayError) -> ReplayError {
    if let ReplayError::NotAReplay { cause, .. } = &mut error
        && cause == "recursion limit exceeded"
    {
        *cause = format!("objects and lists nest at most {} levels deep", limits::JSON_DEPTH_MAX);
    }
    error
}

/// The content of a replay file.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum ReplayFile {
    /// A run.
    Run(Box<SavedRun>),
    /// The counterexample of an exploration.
    #[cfg(feature = "explore")]
    Exploration(Box<Trace>),
}

impl ReplayFile {
    /// Reads a file.
    ///
    /// # Errors
    /// If the file is unreadable, truncated, of neither kind, or in an unknown format version. If it holds commands.
    pub fn load(path: &Path) -> Result<Self, ReplayError> {
        match Self::inspect(path)? {
            Self::Run(run) if !run.commands().is_empty() => Err(ReplayError::Options {
                path: path.display().to_string(),
                protocol: run.spec.system.to_string(),
                cause: "the file holds commands, which only `seedbed replay --allow-commands` runs"
                    .to_owned(),
            }),
            file => Ok(file),
        }
    }

    /// Reads a file that may hold [commands](SavedRun::commands). Running them trusts the file's author.
    ///
    /// Its variables get their present values. [`CommandSpec::require_variables`] names those that have none.
    ///
    /// # Errors
    /// If the file is unreadable, truncated, of neither kind, or in an unknown format version. If its commands ran on
    /// another kind of processor.
    pub fn load_with_commands(path: &Path) -> Result<Self, ReplayError> {
        let (mut file, bundle) = Self::read(path)?;
        match &mut file {
            Self::Run(run) => {
                run.check_architecture(path)?;
                if let Some(bundle) = bundle {
                    run.unpack(&bundle).map_err(|cause| bundles::refusal(path, cause))?;
                }
                run.look_up_variables();
            }
            #[cfg(feature = "explore")]
            Self::Exploration(_) => {}
        }
        Ok(file)
    }

    /// Reads a file whose commands will not run. The files of a bundle stay packed, so this writes nothing.
    ///
    /// # Errors
    /// As [`load_with_commands`](Self::load_with_commands).
    pub fn inspect(path: &Path) -> Result<Self, ReplayError> {
        Ok(Self::read(path)?.0)
    }

    fn read(path: &Path) -> Result<(Self, Option<Bundle>), ReplayError> {
        let name = path.display().to_string();
        if Bundle::is_one(path) {
            let bundle = Bundle::open(path).map_err(|cause| bundles::refusal(path, cause))?;
            return Ok((Self::parse(name, bundle.replay())?, Some(bundle)));
        }
        let text = text::read(path).map_err(|cause| ReplayError::Io { path: name.clone(), cause })?;
        let mut file = Self::parse(name, &text)?;
        match &mut file {
            Self::Run(run) => {
                run.renew_live_host();
                run.locate_folder(path);
                #[cfg(feature = "commands")]
                run.locate_shelf();
            }
            #[cfg(feature = "explore")]
            Self::Exploration(_) => {}
        }
        Ok((file, None))
    }

    fn parse(name: String, text: &str) -> Result<Self, ReplayError> {
        let not_a_replay = |error| with_nesting_limit(refuse(&name, &error));
        // Read only the header first: the format version determines how to parse the rest of the file.
        let Header { format, seedbed, kind } = serde_json::from_str(text).map_err(not_a_replay)?;
        let run: SavedRun = match (kind, format) {
            (Kind::Run, SPEC_FORMAT) => serde_json::from_str(text).map_err(not_a_replay)?,
            #[expect(deprecated, reason = "it is the layout of format 2")]
            (Kind::Run, FORMAT) => serde_json::from_str::<Replay>(text).map_err(not_a_replay)?.into(),
            #[cfg(feature = "explore")]
            (Kind::Exploration, FORMAT) => {
                return serde_json::from_str(text).map(Self::Exploration).map_err(not_a_replay);
            }
            #[cfg(not(feature = "explore"))]
            (Kind::Exploration, FORMAT) => return Err(ReplayError::NotARun { path: name }),
            (_, found) => return Err(ReplayError::OtherFormat { path: name, found, seedbed }),
        };
        Ok(Self::Run(Box::new(run.validate(&name, text)?)))
    }
}

/// The fields that identify a file's format and kind.
#[derive(Deserialize)]
struct Header {
    format: u32,
    #[serde(default)]
    seedbed: String,
    #[serde(default)]
    kind: Kind,
}
