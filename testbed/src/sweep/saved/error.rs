//! The errors of a sweep's files.

use std::io;
use std::path::{Path, PathBuf};

use super::shards::FORMAT;
use crate::scenario::ScenarioError;
use crate::spec::MissingVariables;

/// Why the files of a sweep cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SweepError {
    /// A scenario in a plan is invalid.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A scenario in a plan needs variables that this process lacks.
    #[error(transparent)]
    Variables(#[from] MissingVariables),
    /// A file or folder cannot be read or written.
    #[error("{}: {cause}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The failure.
        cause: io::Error,
    },
    /// A folder does not take replays.
    #[error("{}: {cause}", folder.display())]
    NoRoomForReplays {
        /// The folder.
        folder: PathBuf,
        /// The failure.
        cause: io::Error,
    },
    /// A folder has no scenario file below it.
    #[error("{}: the folder holds no scenario", .0.display())]
    NoScenario(PathBuf),
    /// Seeds without an end cannot be divided into shards.
    #[error("a plan needs seeds with an end")]
    EndlessSeeds,
    /// A plan would have too many shards.
    #[error("{shards} shards are more than the limit of {limit}")]
    TooManyShards {
        /// The number of shards.
        shards: u64,
        /// The most shards that a plan may have.
        limit: u64,
        /// The fewest seeds per shard that stay within the limit.
        shard_seeds_min: u64,
    },
    /// This file already holds a different plan.
    #[error("{}: this plan has other scenarios, seeds or options, or another program", .0.display())]
    OtherPlan(PathBuf),
    /// A plan's file is missing, or is not a plan.
    #[error("{}: {cause}", path.display())]
    NotAPlan {
        /// The file.
        path: PathBuf,
        /// The failure to read or parse it.
        cause: io::Error,
    },
    /// A plan has another format version.
    #[error("{}: the plan has format {found}, not {FORMAT}", path.display())]
    OtherFormat {
        /// The plan's file.
        path: PathBuf,
        /// Its format.
        found: u64,
        /// The folder with the program that wrote it.
        program_folder: PathBuf,
    },
    /// The plan in this file does not match its hash.
    #[error("{}: the plan was edited or damaged", .0.display())]
    DamagedPlan(PathBuf),
    /// Another program wrote a plan.
    #[error("{}: another build made this plan (Seedbed {version})", path.display())]
    OtherProgram {
        /// The plan's file.
        path: PathBuf,
        /// That program's version of Seedbed.
        version: String,
        /// The plan's copy of that program.
        copy: PathBuf,
    },
    /// A shard's number is out of range.
    #[error("{}: there is no shard {shard}", folder.display())]
    NoSuchShard {
        /// The plan's folder.
        folder: PathBuf,
        /// The number.
        shard: u64,
        /// The number of shards in the plan.
        shards: u64,
    },
    /// This shard's file was written, but is not whole when it is read.
    #[error("{}: the file does not read back", .0.display())]
    ShardLost(PathBuf),
}

impl SweepError {
    /// Wraps an I/O error on `path`.
    pub(super) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        |cause| Self::Io { path: path.to_owned(), cause }
    }
}
