//! How soon the general swarms find the planted bugs. Each search is a process of its own, as a user would run it.

pub(crate) mod kills;
mod median;
pub(crate) mod race;

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;
use wait4::Wait4;

/// A run with transactions costs several times as much, and so a search gets this many times fewer.
const TRANSACTION_COST: u64 = 3;
/// How `seedbed` refuses a bug that a scenario cannot reach: `--program` may name an old build with other wording.
const OUT_OF_REACH: [&str; 2] = ["cannot reach it", "has nothing of that"];

/// Which program searches, and for what.
#[derive(clap::Args)]
pub(crate) struct BugSearchArgs {
    /// Measure this `seedbed` and its built-in swarms, not a build of this tree.
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Only bugs with this in their names.
    only: Vec<String>,
}

/// A planted bug, and the general swarm that runs its code.
struct BugToFind {
    program: PathBuf,
    bug: String,
    /// A built-in scenario, and its row.
    swarm: String,
}

/// A search that ended with its first finding, or at its limit.
struct SearchResult {
    /// What `--json` printed.
    document: Value,
    found: bool,
    /// Processor time.
    seconds: f64,
}

impl BugSearchArgs {
    fn targets(&self, root: &Path) -> io::Result<Vec<BugToFind>> {
        let program =
            self.program.as_ref().map_or_else(|| crate::release::build(root), std::fs::canonicalize)?;
        let bugs = crate::process::output(Command::new(&program).args(["list", "bugs"]))?;
        let target = |line: &str| {
            let (bug, places) = line.split_once(':')?.0.split_once(' ')?;
            let swarm = match places.trim() {
                "paxos, multi-paxos" => "multi-paxos/swarm".to_owned(),
                own @ ("multi-paxos" | "zab" | "vr" | "abd") => format!("{own}/swarm"),
                "percolator" | "transactions" => "percolator/swarm --row raft-lsm".to_owned(),
                "sql" => "sql/swarm --row lists".to_owned(),
                "btree" => "percolator/swarm --row raft-btree".to_owned(),
                _ => "raft/swarm".to_owned(),
            };
            let is_wanted = self.only.is_empty() || self.only.iter().any(|part| bug.contains(part));
            is_wanted.then(|| BugToFind { program: program.clone(), bug: bug.to_owned(), swarm })
        };
        Ok(bugs.lines().filter_map(target).collect())
    }
}

impl BugToFind {
    /// How many of its runs take about as long as so many runs without transactions.
    fn affords(&self, runs: u64) -> u64 {
        let has_transactions = self.swarm.starts_with("percolator") || self.swarm.starts_with("sql");
        if has_transactions { runs.div_ceil(TRANSACTION_COST) } else { runs }
    }

    /// Runs `seedbed COMMAND SWARM` on one thread. `None` if the swarm does not have the bug's component.
    fn search(&self, command: &str) -> io::Result<Option<SearchResult>> {
        let line = format!("{command} {} --bug {} --jobs 1 --max-failures 1 --json", self.swarm, self.bug);
        let (folder, errors) = (tempfile::tempdir()?, tempfile::NamedTempFile::new()?);
        let mut command = Command::new(&self.program);
        command.args(line.split(' ')).current_dir(&folder).stdout(Stdio::piped()).stderr(errors.reopen()?);
        let (mut child, mut out) = (command.spawn()?, Vec::new());
        child.stdout.take().expect("the child's stdout should be piped").read_to_end(&mut out)?;
        let (ended, errors) = (child.wait4()?, std::fs::read_to_string(errors)?);
        match ended.status.code() {
            Some(code @ (0 | 1 | 3)) => Ok(Some(SearchResult {
                document: serde_json::from_slice(&out)?,
                found: code == 1,
                seconds: (ended.rusage.utime + ended.rusage.stime).as_secs_f64(),
            })),
            Some(2) if OUT_OF_REACH.iter().any(|words| errors.contains(words)) => Ok(None),
            _ => Err(io::Error::other(format!("seedbed {line}: {}\n{errors}", ended.status))),
        }
    }
}
