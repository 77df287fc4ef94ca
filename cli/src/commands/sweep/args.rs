//! The flags of a sweep, and the words that repeat them in a command line.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum, ValueHint};
use testbed::scenario::Seeds;
use testbed::units::format_duration;

use crate::args::{JOBS_MAX, LimitArgs};
use crate::changes::ScenarioChanges;
use crate::commands::changed;
use crate::commands::shards::args::ShardCommand;
use crate::text::myself;
use crate::triage::TriageArgs;
use crate::values::duration;

/// The default of `--max-failures`.
pub(crate) const MAX_FAILURES: u32 = 10;

#[derive(Debug, Default, Args)]
#[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
#[command(subcommand_help_heading = "On many machines")]
pub(crate) struct SweepArgs {
    #[command(subcommand)]
    pub(crate) command: Option<ShardCommand>,
    #[command(flatten)]
    pub(crate) work: RunSelectionArgs,
    /// Stop after this time
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) time: Option<Duration>,
    /// Parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    pub(crate) jobs: Option<u16>,
    /// Give each run a new process, for programs whose statics break determinism
    #[arg(long)]
    pub(crate) isolate: bool,
    /// Stop after this many findings [default: 10]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) max_failures: Option<u32>,
    /// The folder for replays [default: runs]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) out: Option<PathBuf>,
    /// Add a bundle of each finding of Linux programs
    #[arg(long)]
    pub(crate) pack: bool,
    /// Save each result, and skip runs that are known
    #[arg(long, overrides_with = "fresh")]
    pub(crate) resume: bool,
    /// List the functions of Linux programs that never ran
    #[arg(long, conflicts_with = "resume")]
    pub(crate) coverage: bool,
    /// Do not resume, even with a seedbed.toml
    #[arg(long)]
    pub(crate) fresh: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Default, Args)]
pub(crate) struct RunSelectionArgs {
    /// Files, folders or built-in names [default: from seedbed.toml]
    #[arg(value_name = "SCENARIO", value_hint = ValueHint::AnyPath)]
    pub(crate) scenarios: Vec<PathBuf>,
    /// The seeds: 0..1000, or 3,7,20.., or 1000@TEXT
    #[arg(long, value_name = "A..B")]
    pub(crate) seeds: Option<Seeds>,
    /// Run only scenarios whose name contains this
    #[arg(long, value_name = "TEXT")]
    pub(crate) name: Vec<String>,
    /// Skip scenarios whose name contains this
    #[arg(long, value_name = "TEXT")]
    pub(crate) skip_name: Vec<String>,
    /// Run only scenarios with this tag
    #[arg(long, value_delimiter = ',')]
    pub(crate) tag: Vec<String>,
    /// Skip scenarios with this tag
    #[arg(long, value_name = "TAG", value_delimiter = ',')]
    pub(crate) skip_tag: Vec<String>,
    #[command(flatten)]
    pub(crate) changes: ScenarioChanges,
    #[command(flatten)]
    pub(crate) limits: LimitArgs,
    /// Exit with 3 if a `check.sometimes` is not reached
    #[arg(long)]
    pub(crate) require_sometimes: bool,
    /// Read these settings, not the nearest seedbed.toml
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) config: Option<PathBuf>,
    /// Ignore seedbed.toml
    #[arg(long, conflicts_with = "config")]
    pub(crate) no_config: bool,
}

#[derive(Debug, Default, Args)]
pub(crate) struct OutputArgs {
    /// Print a JSON document; --json=lines prints events
    #[arg(long, value_name = "FORM", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "document", hide_possible_values = true)]
    pub(crate) json: Option<JsonFormat>,
    /// Write a JUnit XML report
    #[arg(long, value_name = "FILE", value_parser = junit, value_hint = ValueHint::FilePath)]
    pub(crate) junit: Option<PathBuf>,
    /// List every scenario, situation and finding
    #[arg(long, short)]
    pub(crate) verbose: bool,
    #[command(flatten)]
    pub(crate) triage: TriageArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum JsonFormat {
    Document,
    Lines,
}

/// `--junit *.toml` must not overwrite a scenario.
pub(crate) fn junit(text: &str) -> Result<PathBuf, String> {
    if text.to_ascii_lowercase().ends_with(".toml") {
        return Err("this looks like a scenario; name the report, such as junit.xml".to_owned());
    }
    Ok(text.into())
}

/// `--name value` for each value.
pub(crate) fn option(name: &str, values: impl IntoIterator<Item: Display>) -> Vec<String> {
    let words = |value: String| match value.starts_with('-') {
        true => vec![format!("--{name}={value}")],
        false => vec![format!("--{name}"), value],
    };
    values.into_iter().flat_map(|value| words(value.to_string())).collect()
}

pub(crate) fn flag(name: &str, is_set: bool) -> Option<String> {
    is_set.then(|| format!("--{name}"))
}

impl SweepArgs {
    pub(super) fn out(&self) -> &Path {
        self.out.as_deref().unwrap_or(Path::new("runs"))
    }
}

impl RunSelectionArgs {
    /// The command that does this work with other seeds.
    pub(super) fn words(&self, seeds: &Seeds) -> Vec<String> {
        let mut words = vec![myself(), "sweep".to_owned()];
        words.extend(self.scenarios.iter().map(|path| path.display().to_string()));
        words.extend(option("seeds", [seeds]));
        words.extend(option("name", &self.name));
        words.extend(option("skip-name", &self.skip_name));
        words.extend(option("tag", &self.tag));
        words.extend(option("skip-tag", &self.skip_tag));
        words.extend(option("row", &self.changes.row));
        words.extend(changed(&self.changes));
        words.extend(flag("require-sometimes", self.require_sometimes));
        words.extend(option("timeout", self.limits.timeout.map(format_duration)));
        words.extend(option("memory", self.limits.memory.map(|bytes| format!("{bytes}B"))));
        words.extend(option("config", self.config.as_deref().map(Path::display)));
        words.extend(flag("no-config", self.no_config));
        words
    }
}

impl OutputArgs {
    pub(super) fn words(&self) -> Vec<String> {
        let mut words = option("junit", self.junit.as_deref().map(Path::display));
        words.extend(option("report", self.triage.page.path().map(Path::display)));
        words.extend(option("since", self.triage.since.as_deref().map(Path::display)));
        words.extend(flag("verbose", self.verbose));
        words.extend(flag("json", self.json == Some(JsonFormat::Document)));
        words.extend(flag("json=lines", self.json == Some(JsonFormat::Lines)));
        words
    }
}
