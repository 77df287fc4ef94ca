//! `cargo xtask bench failures`: the CPU time from the start of a sweep of real programs to a shrunk failure.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fmt, fs, io};

use serde::Deserialize;
use tempfile::NamedTempFile;
use testbed::Verdict;
use testbed::scenario::KnownFinding;
use wait4::Wait4;

use super::geometric_mean;
use crate::cores::on_all_cores;
use crate::process::output;
use crate::release::{build, program_of};
use crate::shelf::{Failure, Search, prefer_programs, trophies};

/// Each example, with a part of its bug's signature.
const EXAMPLES: [(&str, &str); 3] =
    [("double-payment", "charged twice"), ("paused-lock", "linearizable"), ("lost-job", "a job was lost")];
const TROPHIES: [&str; 3] = ["sqlite-wal-reset", "etcd-14370", "redis-10737"];
/// The CPU time after which a sweep gives up.
const SWEEP_MAX: Duration = Duration::from_secs(1200);

struct Case {
    name: &'static str,
    /// The scenario and its flags.
    arguments: Vec<String>,
    programs: PathBuf,
    bug: Bug,
}

enum Bug {
    Signature(&'static str),
    Trophy(Box<KnownFinding>),
}

/// The JSON of `seedbed shrink`.
#[derive(Deserialize)]
struct Shrunk {
    after: Size,
}

#[derive(Default, Deserialize)]
struct Size {
    faults: u64,
    operations: u64,
    /// In nanoseconds.
    time: u64,
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "faults {}, operations {}, {:.1} s", self.faults, self.operations, self.time as f64 / 1e9)
    }
}

/// One program's way to one small failure.
struct Trial {
    sweep: Duration,
    shrink: Duration,
    size: Size,
}

impl Trial {
    fn seconds(&self) -> f64 {
        (self.sweep + self.shrink).as_secs_f64()
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} + {:.0} | {}", self.sweep.as_secs_f64(), self.shrink.as_secs_f64(), self.size)
    }
}

/// Tries as many ranges of fresh seeds as fit into `minutes` of CPU time, and at least one. Both programs get the same.
pub(crate) fn run(root: &Path, other: &str, minutes: u64, only: &[String]) -> io::Result<()> {
    let old = program_of(root, other)?;
    let new = build(root)?;
    let scratch = tempfile::tempdir_in(root.join("target"))?;
    let mut cases = cases(root, &new, scratch.path())?;
    cases.retain(|case| only.is_empty() || only.iter().any(|part| case.name.contains(part)));
    if cases.is_empty() {
        return Err(io::Error::other("no case has such a name; docs/results/measurements.md lists them"));
    }
    println!("CPU seconds of the sweep + the shrinking\n");
    println!(
        "| case | first seed | {other} | its result | this tree | its result | ratio |\n|---|---|---|---|---|---|---|"
    );
    let mut pairs = Vec::new();
    for ranges in 1_u32.. {
        pairs.extend(on_all_cores(&cases, |case| {
            let seed = fastrand::u32(..).into();
            let old = case.measure(root, &old, seed)?;
            let new = case.measure(root, &new, seed)?;
            println!("| `{}` | {seed} | {old} | {new} | {:.2} |", case.name, new.seconds() / old.seconds());
            Ok([old, new])
        })?);
        let spent: f64 = pairs.iter().flatten().map(Trial::seconds).sum();
        if spent + spent / f64::from(ranges) > 60.0 * minutes as f64 {
            break;
        }
    }
    let ratio = geometric_mean(pairs.iter().map(|[old, new]| new.seconds() / old.seconds()));
    println!("\ngeometric mean of {} ratios: {ratio:.2}; below 1 is better", pairs.len());
    let of_shrinking = geometric_mean(pairs.iter().map(|[old, new]| new.shrink.div_duration_f64(old.shrink)));
    println!("the same for the shrinking alone: {of_shrinking:.2}");
    println!("all results of {other}: {}", total(pairs.iter().map(|[old, _]| old)));
    println!("all results of this tree: {}", total(pairs.iter().map(|[_, new]| new)));
    Ok(())
}

fn total<'a>(trials: impl Iterator<Item = &'a Trial>) -> Size {
    trials.fold(Size::default(), |sum, Trial { size, .. }| Size {
        faults: sum.faults + size.faults,
        operations: sum.operations + size.operations,
        time: sum.time + size.time,
    })
}

fn cases(root: &Path, seedbed: &Path, scratch: &Path) -> io::Result<Vec<Case>> {
    let mut cases = Vec::new();
    for (name, signature) in EXAMPLES {
        let folder = scratch.join(name);
        output(Command::new(seedbed).arg("new").arg(&folder).args(["--from", &format!("examples/{name}")]))?;
        let arguments = vec![folder.join("scenario.toml").display().to_string()];
        // Debian's Python has psycopg.
        cases.push(Case { name, arguments, programs: "/usr/bin".into(), bug: Bug::Signature(signature) });
    }
    output(Command::new("go").args(["build", "jobs.go"]).current_dir(scratch.join("lost-job")))?;
    for name in TROPHIES {
        let trophies::Installed { arguments, programs, finding } = trophies::install(root, name)?;
        cases.push(Case { name, arguments, programs, bug: Bug::Trophy(Box::new(finding)) });
    }
    Ok(cases)
}

impl Case {
    fn measure(&self, root: &Path, seedbed: &Path, seed: u64) -> io::Result<Trial> {
        let replays = format!("{}-{}", self.name, fastrand::u32(..));
        let mut search = Search::new(root, seedbed, self.arguments.clone(), &replays);
        search.programs = Some(self.programs.clone());
        search.next_seed = seed;
        let failure = search.first(SWEEP_MAX, |failure| self.is_shown_by(failure))?;
        let failure =
            failure.ok_or_else(|| io::Error::other(format!("{} is not found in {search}", self.name)))?;

        let document = NamedTempFile::new()?;
        let mut shrink = Command::new(seedbed);
        prefer_programs(&mut shrink, &self.programs)?;
        shrink.arg("shrink").arg(&failure.replay).args(["--allow-commands", "--json", "--jobs", "1"]);
        let usage = shrink.stdout(document.reopen()?).stderr(Stdio::null()).spawn()?.wait4()?.rusage;
        let shrunk: Shrunk = serde_json::from_slice(&fs::read(&document)?)
            .map_err(|_| io::Error::other(format!("{shrink:?} gave no result")))?;
        Ok(Trial { sweep: search.cpu, shrink: usage.utime + usage.stime, size: shrunk.after })
    }

    fn is_shown_by(&self, failure: &Failure) -> bool {
        match &self.bug {
            Bug::Signature(part) => {
                matches!(&failure.run.verdict, Verdict::Violation(it) if it.signature.contains(part))
            }
            Bug::Trophy(finding) => failure.run.shows(finding),
        }
    }
}
