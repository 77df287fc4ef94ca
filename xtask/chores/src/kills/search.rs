//! One search for one planted bug. It is a process of its own, as a user would run it.

use std::fs;
use std::io::{self, Read};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use wait4::Wait4;

const ENGINES_SWARM: &str = "engines/swarm";
const SQL_SWARM: &str = "sql/swarm --row lists";

/// A planted bug, and the general swarm that runs its code.
pub(crate) struct Target {
    pub(crate) bug: String,
    /// A built-in scenario, and its row.
    pub(crate) swarm: &'static str,
}

#[derive(Clone, Copy)]
pub(crate) enum Method {
    Sweep,
    Hunt,
}

/// The first finding of a search.
pub(crate) struct Kill {
    pub(crate) signature: String,
    /// Processor time.
    pub(crate) seconds: f64,
}

impl Target {
    /// The planted bugs of a `seedbed`, in its order.
    pub(crate) fn all(program: &Path) -> io::Result<Vec<Self>> {
        let bugs = crate::process::output(Command::new(program).args(["list", "bugs"]))?;
        let has_sql = bugs.lines().filter_map(places).any(|(_, places)| places == "sql");
        // An older version lacks that swarm.
        let scenarios = crate::process::output(Command::new(program).args(["list", "scenarios"]))?;
        let has_engines = scenarios.contains(ENGINES_SWARM);
        let target = |(bug, places)| Self::new(bug, places, has_sql, has_engines);
        Ok(bugs.lines().filter_map(places).map(target).collect())
    }

    /// Whether the bug's name contains one of the parts. No parts name every bug.
    pub(crate) fn is_named_by(&self, parts: &[String]) -> bool {
        parts.is_empty() || parts.iter().any(|part| self.bug.contains(part))
    }

    fn new(bug: &str, places: &str, has_sql: bool, has_engines: bool) -> Self {
        let swarm = match places {
            // The bug needs a deleted key, and `percolator/swarm` deletes none.
            _ if bug == "deletion-passed-over" && has_sql => SQL_SWARM,
            "multi-paxos" | "paxos, multi-paxos" => "multi-paxos/swarm",
            "engines" | "lsm" | "btree" | "btree-rollback" | "log" if has_engines => ENGINES_SWARM,
            "zab" => "zab/swarm",
            "vr" => "vr/swarm",
            "abd" => "abd/swarm",
            "percolator" | "transactions" => "percolator/swarm --row raft-lsm",
            "placement" | "sql" => SQL_SWARM,
            _ => "raft/swarm",
        };
        Self { bug: bug.to_owned(), swarm }
    }

    /// Searches on one thread, and so for at most `seconds` of processor time.
    pub(crate) fn search(
        &self,
        program: &Path,
        method: Method,
        seed: u64,
        seconds: u64,
    ) -> io::Result<Option<Kill>> {
        let command = match method {
            Method::Sweep => format!("sweep --seeds {seed}.."),
            Method::Hunt => format!("hunt --seed {seed}"),
        };
        let Self { bug, swarm } = self;
        let line = format!("{command} {swarm} --bug {bug} --for {seconds}s --jobs 1 --max-failures 1 --json");
        let (folder, errors) = (tempfile::tempdir()?, tempfile::NamedTempFile::new()?);
        let mut command = Command::new(program);
        command.args(line.split(' ')).current_dir(&folder).stdout(Stdio::piped()).stderr(errors.reopen()?);
        let (mut child, mut out) = (command.spawn()?, Vec::new());
        child.stdout.take().expect("the child's stdout should be piped").read_to_end(&mut out)?;
        let ended = child.wait4()?;
        if !matches!(ended.status.code(), Some(0 | 1 | 3)) {
            let errors = fs::read_to_string(errors)?;
            // An older swarm may lack the workload that the bug needs.
            if errors.contains("cannot reach it") {
                return Ok(None);
            }
            return Err(io::Error::other(format!("seedbed {line}: {}\n{errors}", ended.status)));
        }
        let seconds = (ended.rusage.utime + ended.rusage.stime).as_secs_f64();
        let Some(signature) = signature(&serde_json::from_slice(&out)?, method) else { return Ok(None) };
        if fails_without_bug(program, folder.path())? {
            eprintln!(
                "warning: `{signature}` occurs without the bug too, and does not count: seedbed {line}"
            );
            return Ok(None);
        }
        Ok(Some(Kill { signature, seconds }))
    }
}

/// Reads a line of `seedbed list bugs`: the bug, and the places that have it.
fn places(line: &str) -> Option<(&str, &str)> {
    line.split_once(':')?.0.split_once(' ').map(|(bug, places)| (bug, places.trim()))
}

/// Whether a search in this folder has saved a run that also fails on the correct code. A usual claim saves none.
fn fails_without_bug(program: &Path, folder: &Path) -> io::Result<bool> {
    let Some(saved) = fs::read_dir(folder.join("runs")).into_iter().flatten().next() else {
        return Ok(false);
    };
    let (mut replay, correct): (Value, _) =
        (serde_json::from_slice(&fs::read(saved?.path())?)?, folder.join("correct.json"));
    // Replay format 2 has a plan, and format 3 a spec.
    let run = if replay.get("spec").is_some() { "spec" } else { "plan" };
    replay[run]["bugs"] = Value::Null;
    fs::write(&correct, replay.to_string())?;
    let replayed = Command::new(program).args(["replay", "--expect", "pass"]).arg(correct).output()?;
    match replayed.status.code() {
        Some(code @ (0 | 1 | 3)) => Ok(code == 1),
        _ => Err(io::Error::other(String::from_utf8_lossy(&replayed.stderr))),
    }
}

/// A violation's signature, or a usual claim that has become rare.
fn signature(document: &Value, method: Method) -> Option<String> {
    let (violation, shifts) = match method {
        Method::Sweep => {
            let scenario = &document["scenarios"][0];
            let first = scenario["tally"]["findings"].as_object().and_then(|findings| findings.keys().next());
            (first.map(String::as_str), &scenario["unusual"])
        }
        Method::Hunt => (document["findings"][0]["finding"]["signature"].as_str(), &document["unusual"]),
    };
    violation.or(shifts[0]["usual"]["that"].as_str()).map(str::to_owned)
}
