//! The remedy that is printed with each error of a sweep.

use testbed::scenario::suggest;
use testbed::spec::MissingVariables;
use testbed::sweep::SelectionError;
use testbed::sweep::saved::SweepError;

use crate::problem::Problem;
use crate::text::count;

impl From<SelectionError> for Problem {
    fn from(error: SelectionError) -> Self {
        let help = match &error {
            SelectionError::UnknownTag { tag, known } if known.is_empty() => {
                format!("add tags = [{tag:?}] to a scenario")
            }
            SelectionError::UnknownTag { tag: text, known } | SelectionError::UnknownName { text, known } => {
                suggest(text, known.iter().map(String::as_str))
            }
            _ => "leave one of them out".to_owned(),
        };
        Self::refused(error.to_string(), help)
    }
}

impl From<SweepError> for Problem {
    fn from(error: SweepError) -> Self {
        let what = error.to_string();
        let help = match error {
            SweepError::Scenario(error) => return error.into(),
            SweepError::Io { path, cause } => return Self::Read(path, cause),
            SweepError::NoRoomForReplays { folder, cause } => return Self::NoRoomForReplays(folder, cause),
            SweepError::TooManyShards { shards, limit, shard_seeds_min } => {
                let what = format!("{} shards are more than the limit of {}", count(shards), count(limit));
                return Self::refused(what, format!("give --shard-seeds {shard_seeds_min} or more"));
            }
            SweepError::NoScenario(_) => {
                "`seedbed new FILE.toml` writes one; for a planned sweep, use `sweep status` or `sweep merge`"
            }
            SweepError::Variables(_) => MissingVariables::REMEDY,
            SweepError::EndlessSeeds => "add --seeds 0..100000",
            SweepError::OtherPlan(_) => "nothing was changed; give a new folder with --out",
            SweepError::DamagedPlan(_) => "delete the file and repeat `seedbed sweep plan`",
            SweepError::OtherFormat { program_folder, .. } => {
                &format!("use the program in {}", program_folder.display())
            }
            SweepError::OtherProgram { copy, .. } => &format!("use that build's copy, {}", copy.display()),
            SweepError::NoSuchShard { shards, .. } => &format!("give an index from 0 to {}", shards - 1),
            SweepError::ShardLost(_) => "check the file system, and run the shard again",
            _ => "name a folder that `seedbed sweep plan --out DIR` wrote",
        };
        Self::refused(what, help)
    }
}
