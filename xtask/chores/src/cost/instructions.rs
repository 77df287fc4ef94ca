//! The instructions that three fixed runs execute, counted by valgrind.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use super::record::Measurements;
use crate::{bench, release};

/// Builds the release binary, and returns the instruction count of each run.
pub(super) fn measure(root: &Path) -> io::Result<Measurements> {
    let program = release::build(root)?;
    let idle = root.join("target/idle.toml");
    fs::write(&idle, bench::raft_scenario(0.0, 120))?;
    let quickstart = root.join("scenarios/quickstart.toml");
    let transactions = root.join("scenarios/percolator/quickstart.toml");
    let runs =
        [("idle", idle, "120s"), ("quickstart", quickstart, "20s"), ("transactions", transactions, "10s")];
    runs.into_iter()
        .map(|(name, scenario, time)| Ok((name.to_owned(), count(&program, &scenario, time)?)))
        .collect()
}

/// Counts the instructions of one run that lasts the simulated `time`.
fn count(program: &Path, scenario: &Path, time: &str) -> io::Result<u64> {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"]);
    valgrind.arg(program).arg("run").arg(scenario);
    valgrind.args(["--seed", "1", "--set", &format!("budget.time={time}")]);
    let output = valgrind.output().map_err(|error| {
        io::Error::new(
            error.kind(),
            format!("valgrind, which counts instructions: {error} (Debian: apt-get install valgrind)"),
        )
    })?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    // The count is in a line such as "==123== I   refs:      1,234,567".
    let line = stderr.lines().find_map(|line| line.split_once("refs:"));
    let count = line.and_then(|(_, count)| count.trim().replace(',', "").parse().ok());
    count
        .filter(|_| output.status.success())
        .ok_or_else(|| io::Error::other(format!("{valgrind:?}: {}\n{stderr}", output.status)))
}
