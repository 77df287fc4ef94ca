//! One hunt on several machines, through a folder.
//!
//! A round is divided into parts. A worker claims a part with an empty file, runs it and publishes its trials. Every
//! worker reads all parts before the next round. A claim only saves work: a part that stays missing is run again. So
//! workers may join or die at any time.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use testbed::hunt::{Hunt, Trial};
use testbed::shrink::Workers;
use testbed::sweep::saved::{Draft, fingerprint};

use super::{HuntArgs, RunTrial};
use crate::interrupt;
use crate::problem::Problem;
use crate::stopwatch::Stopwatch;

/// The number of trials in one part, which is one file.
const TRIALS_PER_PART: u64 = 32;
/// How long a worker waits for the parts of others, once it has nothing else to do.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(10);

pub(super) struct SharedFolder {
    folder: PathBuf,
    /// A hash of every input that determines the trials, except the scenario.
    search: String,
}

impl SharedFolder {
    pub(super) fn open(args: &HuntArgs) -> Result<Self, Problem> {
        let search = (
            fingerprint::of_program()?,
            args.seed,
            args.changes.bug,
            args.limits.timeout,
            args.limits.memory,
        );
        Ok(Self { folder: args.out.join("hunts"), search: fingerprint::of(&search) })
    }

    /// Returns at least the first `wanted` trials of the round, or fewer if `should_stop` returns true.
    pub(super) fn round(
        &self,
        hunt: &Hunt<'_>,
        wanted: u64,
        workers: &dyn Workers,
        run: &RunTrial<'_>,
        should_stop: &(dyn Fn() -> bool + Sync),
    ) -> Result<Vec<Trial>, Problem> {
        let (source, round) = (hunt.scenario().source(), hunt.round());
        let name = fingerprint::of(&(&self.search, &source.text, &source.set, &source.row));
        let folder = self.folder.join(&name[..16]).join(round.start.to_string());
        fs::create_dir_all(&folder).map_err(|error| Problem::Write(folder.clone(), error))?;
        let parts: Vec<_> = (round.start..round.start + wanted).step_by(TRIALS_PER_PART as usize).collect();
        let path = |first: u64| folder.join(format!("{first}.json"));
        let failed = OnceLock::new();
        let run_missing = |is_mine: &(dyn Fn(&Path) -> bool + Sync)| {
            workers.until(parts.len(), &|part| {
                let (first, path) = (parts[part], path(parts[part]));
                if !should_stop() && failed.get().is_none() && !path.exists() && is_mine(&path) {
                    let trials: Result<Option<Vec<_>>, _> =
                        (first..round.end.min(first + TRIALS_PER_PART)).map(run).collect();
                    let Some(trials) = trials.transpose() else { return true };
                    let published = trials
                        .and_then(|it| publish(&path, &it).map_err(|error| Problem::Write(path, error)));
                    let _ = published.map_err(|problem| failed.set(problem));
                }
                false
            });
        };
        // The runs of a round are split into parts. A worker claims a part by creating a file. First run each part that
        // this worker can claim.
        run_missing(&|path| File::create_new(path.with_extension("claim")).is_ok());
        // Then wait for the results of the parts that other workers claimed. After a timeout, assume that those
        // workers have died, and run the missing parts here.
        let waited = Stopwatch::start();
        run_missing(&|path| {
            while !path.exists() && waited.elapsed() < CLAIM_TIMEOUT && !interrupt::is_requested() {
                #[expect(
                    clippy::disallowed_methods,
                    reason = "workers on other machines can only be observed by polling"
                )]
                std::thread::sleep(POLL);
            }
            !path.exists()
        });
        failed.into_inner().map_or(Ok(()), Err)?;
        let done = parts.into_iter().map(path).take_while(|path| !should_stop() || path.exists());
        Ok(done.map(|path| read(&path)).collect::<Result<Vec<_>, _>>()?.concat())
    }
}

fn publish(path: &Path, trials: &[Trial]) -> io::Result<()> {
    let mut draft = Draft::of(path)?;
    draft.write_all(&serde_json::to_vec(trials)?)?;
    draft.publish().map(drop)
}

fn read(path: &Path) -> Result<Vec<Trial>, Problem> {
    let bytes = fs::read(path).map_err(|error| Problem::Read(path.to_owned(), error))?;
    serde_json::from_slice(&bytes).map_err(|error| {
        Problem::refused(
            format!("{}: the file is damaged: {error}", path.display()),
            "delete it; the hunt repeats its runs",
        )
    })
}
