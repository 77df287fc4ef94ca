//! One hunt on several machines, through a folder.
//!
//! A round is divided into parts. A worker claims a part with an empty file, runs it and publishes its trials. Every
//! worker reads all parts before the next round. A claim only saves work: a part that stays missing is run again. So
//! workers may join or die at any time.

use std::fs::{self, File};
use std::io::{self, Write};
use std::mem;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use testbed::batch::Runner;
use testbed::hunt::{Hunt, Trial};
use testbed::sweep::saved::{Draft, fingerprint};

use super::{HuntArgs, NumberedTrial, run_trials};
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

    /// Returns at least the first `wanted` trials of the round, or fewer if the hunt is late or interrupted. The
    /// second list has the trials that have ended here, but follow a missing one.
    pub(super) fn round(
        &self,
        hunt: &Hunt<'_>,
        wanted: u64,
        runner: &Runner<'_>,
        is_late: &(dyn Fn() -> bool + Sync),
    ) -> Result<(Vec<NumberedTrial>, Vec<NumberedTrial>), Problem> {
        let (source, round) = (hunt.scenario().source(), hunt.round());
        let name = fingerprint::of(&(&self.search, &source.text, &source.set, &source.row));
        let folder = self.folder.join(&name[..16]).join(round.start.to_string());
        fs::create_dir_all(&folder).map_err(|error| Problem::Write(folder.clone(), error))?;
        let parts: Vec<_> = (round.start..round.start + wanted).step_by(TRIALS_PER_PART as usize).collect();
        let path = |first: u64| folder.join(format!("{first}.json"));
        let part = |first: u64| first..round.end.min(first + TRIALS_PER_PART);
        let should_stop = || interrupt::is_requested() || is_late();
        let failed = OnceLock::new();
        let mut own = Vec::new();
        let mut run_missing = |is_mine: &(dyn Fn(&Path) -> bool + Sync)| {
            // The runner asks for the next number only when a worker is free. So a part is claimed just before it runs.
            let open = parts.iter().copied().take_while(|_| !should_stop() && failed.get().is_none());
            let numbers =
                open.filter(|first| !path(*first).exists() && is_mine(&path(*first))).flat_map(part);
            let mut trials = Vec::new();
            let add = |(number, trial): NumberedTrial| {
                let first = number - (number - round.start) % TRIALS_PER_PART;
                own.push((number, trial.clone()));
                trials.push(trial);
                if number + 1 == part(first).end
                    && let Err(error) = publish(&path(first), &mem::take(&mut trials))
                {
                    failed.get_or_init(|| Problem::Write(path(first), error));
                }
            };
            let unread = run_trials(runner, hunt, numbers, |_| false, add)?;
            own.extend(unread);
            Ok::<_, Problem>(())
        };
        // The runs of a round are split into parts. A worker claims a part by creating a file. First run each part that
        // this worker can claim.
        run_missing(&|path| File::create_new(path.with_extension("claim")).is_ok())?;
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
        })?;
        failed.into_inner().map_or(Ok(()), Err)?;
        let done = parts.into_iter().map(path).take_while(|path| !should_stop() || path.exists());
        let trials = done.map(|path| read(&path)).collect::<Result<Vec<_>, _>>()?.concat();
        let missing = round.start + trials.len() as u64;
        // Only a signal may leave a gap before a trial. Otherwise the result would depend on the other machines.
        own.retain(|(number, _)| *number >= missing && interrupt::is_requested());
        own.sort_by_key(|(number, _)| *number);
        Ok((round.zip(trials).collect(), own))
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
