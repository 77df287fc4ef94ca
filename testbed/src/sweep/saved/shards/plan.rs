//! The plan of a sharded sweep, and the layout of its folder.

use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use checker::formats::text;
use contract::Bug;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::FORMAT;
use crate::report::SITUATIONS;
use crate::scenario::{Scenario, Source};
use crate::spec::CommandSpec;
use crate::sweep::Work;
use crate::sweep::saved::{Draft, SweepError, fingerprint};

const PLAN_FILE: &str = "plan.json";
const PROGRAM_FOLDER: &str = "bin";
/// A plan has at most 100 000 shards. Kubernetes allows no more completions with a retry limit per index (KEP-3850).
const SHARDS_MAX: u64 = 100_000;

/// The content of [`PLAN_FILE`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(expecting = "struct Plan")]
struct ShardPlan {
    format: u32,
    /// The hash of this plan with this field empty.
    sha256: String,
    seedbed: String,
    /// The copy of the program, relative to the folder.
    program: String,
    program_sha256: String,
    scenarios_sha256: String,
    scenarios: Vec<Source>,
    seeds: String,
    bug: Option<Bug>,
    timeout: Option<Duration>,
    memory: Option<u64>,
    require_sometimes: bool,
    /// The names of the counts in a run record, for other readers.
    situations: Vec<String>,
    /// The seed indexes of each shard.
    shards: Vec<Range<u64>>,
}

impl ShardPlan {
    fn of(work: &Work, shard_seeds: u64, version: &str) -> Result<Self, SweepError> {
        if work.seeds.is_open() {
            return Err(SweepError::EndlessSeeds);
        }
        let seeds = work.seeds.len();
        let shards = seeds.div_ceil(shard_seeds);
        if shards > SHARDS_MAX {
            let shard_seeds_min = seeds.div_ceil(SHARDS_MAX);
            return Err(SweepError::TooManyShards { shards, limit: SHARDS_MAX, shard_seeds_min });
        }
        let start = |shard: u64| shard.saturating_mul(shard_seeds).min(seeds);
        let scenarios: Vec<Source> =
            work.scenarios.iter().map(|scenario| scenario.source().clone()).collect();
        let program = fingerprint::program_path()?;
        let plan = Self {
            format: FORMAT,
            sha256: String::new(),
            seedbed: version.to_owned(),
            program: format!("{PROGRAM_FOLDER}/{}", program.file_name().unwrap_or_default().display()),
            program_sha256: fingerprint::of_program()?,
            scenarios_sha256: fingerprint::of(&scenarios),
            scenarios,
            seeds: work.seeds.to_string(),
            bug: work.bug,
            timeout: work.timeout,
            memory: work.memory,
            require_sometimes: work.require_sometimes,
            situations: SITUATIONS.iter().map(|situation| situation.name.to_owned()).collect(),
            shards: (0..shards).map(|shard| start(shard)..start(shard + 1)).collect(),
        };
        Ok(Self { sha256: fingerprint::of(&plan), ..plan })
    }
}

/// A folder with the plan of a sharded sweep.
#[derive(Debug)]
pub struct ShardedSweep {
    folder: PathBuf,
    plan: ShardPlan,
}

impl ShardedSweep {
    /// Divides `work` into shards of `shard_seeds` seeds, and writes the plan and a copy of this program into `folder`.
    /// `version` is this program's version of Seedbed. Creating the same plan again changes nothing.
    ///
    /// # Errors
    /// If the seeds have no end or need too many shards, or if the folder is unwritable or holds another plan.
    ///
    /// # Panics
    /// If `shard_seeds` is 0.
    pub fn create(folder: &Path, work: &Work, shard_seeds: u64, version: &str) -> Result<Self, SweepError> {
        let sharded = Self { folder: folder.to_owned(), plan: ShardPlan::of(work, shard_seeds, version)? };
        if !sharded.plan_file().exists() {
            sharded.write(&fingerprint::program_path()?).map_err(SweepError::io(folder))?;
        }
        // Read the file back even after writing it: another process may have published its plan first.
        if Self::open(folder)?.id() != sharded.id() {
            return Err(SweepError::OtherPlan(sharded.plan_file()));
        }
        Ok(sharded)
    }

    /// Workers run a copy of the program, so a rebuild cannot disturb the sweep. The plan is written last.
    fn write(&self, program: &Path) -> io::Result<()> {
        let path = self.folder.join(self.program());
        let mut copy = Draft::of(&path)?;
        io::copy(&mut File::open(program)?, &mut copy)?;
        copy.set_permissions(fs::metadata(program)?.permissions())?;
        if !copy.publish()? && fs::read(&path)? != fs::read(program)? {
            return Err(io::Error::other(format!(
                "{} is another program; give a new folder",
                self.program()
            )));
        }
        let mut plan = Draft::of(&self.plan_file())?;
        plan.write_all(&serde_json::to_vec_pretty(&self.plan)?)?;
        plan.publish().map(drop)
    }

    /// Reads the plan in a folder.
    ///
    /// # Errors
    /// If the plan is missing or damaged, or has another format.
    pub fn open(folder: &Path) -> Result<Self, SweepError> {
        let path = folder.join(PLAN_FILE);
        let not_a_plan = |cause| SweepError::NotAPlan { path: path.clone(), cause };
        let malformed = |error| not_a_plan(io::Error::other(error));
        let value: Value =
            serde_json::from_str(&text::read(&path).map_err(not_a_plan)?).map_err(malformed)?;
        // Check the format version first, because a file of another version may not deserialise as `ShardPlan`.
        if let Some(found) = value["format"].as_u64().filter(|format| *format != u64::from(FORMAT)) {
            return Err(SweepError::OtherFormat { path, found, program_folder: folder.join(PROGRAM_FOLDER) });
        }
        let mut plan: ShardPlan = serde_json::from_value(value).map_err(malformed)?;
        let sha256 = std::mem::take(&mut plan.sha256);
        if fingerprint::of(&plan) != sha256 {
            return Err(SweepError::DamagedPlan(path));
        }
        Ok(Self { folder: folder.to_owned(), plan: ShardPlan { sha256, ..plan } })
    }

    /// The planned work.
    ///
    /// # Errors
    /// If another program wrote the plan, because its runs could differ from this program's. If a variable of
    /// a scenario is not set.
    pub fn work(&self) -> Result<Work, SweepError> {
        let (plan, path) = (&self.plan, self.plan_file());
        if fingerprint::of_program()? != plan.program_sha256 {
            let (version, copy) = (plan.seedbed.clone(), self.folder.join(self.program()));
            return Err(SweepError::OtherProgram { path, version, copy });
        }
        let scenarios: Vec<Scenario> = plan.scenarios.iter().map(Source::parse).collect::<Result<_, _>>()?;
        scenarios.iter().filter_map(Scenario::commands).try_for_each(CommandSpec::require_variables)?;
        Ok(Work {
            scenarios,
            seeds: plan.seeds.parse().map_err(io::Error::other).map_err(SweepError::io(&path))?,
            bug: plan.bug,
            timeout: plan.timeout,
            memory: plan.memory,
            require_sometimes: plan.require_sometimes,
            isolation: Vec::new(),
            functions: None,
        })
    }

    /// The shared folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The file that holds the plan.
    pub fn plan_file(&self) -> PathBuf {
        self.folder.join(PLAN_FILE)
    }

    /// The plan's SHA-256 hash, in hexadecimal.
    pub fn id(&self) -> &str {
        &self.plan.sha256
    }

    /// The copy of the program, relative to the folder.
    pub fn program(&self) -> &str {
        &self.plan.program
    }

    /// The memory limit of one run, in bytes.
    pub fn memory(&self) -> Option<u64> {
        self.plan.memory
    }

    /// The number of shards.
    pub fn shards(&self) -> u64 {
        self.plan.shards.len() as u64
    }

    pub(super) fn version(&self) -> &str {
        &self.plan.seedbed
    }

    pub(super) fn seed_indexes(&self, shard: u64) -> Range<u64> {
        self.plan.shards[shard as usize].clone()
    }

    pub(super) fn runs(&self, shard: u64) -> u64 {
        let indexes = self.seed_indexes(shard);
        (indexes.end - indexes.start).saturating_mul(self.plan.scenarios.len() as u64)
    }

    pub(super) fn records_file(&self, shard: u64) -> PathBuf {
        self.folder.join(format!("rows/{shard}.jsonl"))
    }

    /// This file exists if two runs of the shard had different digests.
    pub(super) fn conflict_file(&self, shard: u64) -> PathBuf {
        self.records_file(shard).with_extension("conflict")
    }
}
