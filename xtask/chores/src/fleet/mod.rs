//! `cargo xtask fleet`: sharded sweeps, tried with real tools in a temporary folder.

mod cluster;
mod million;
mod schemas;
mod slurm;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use serde_json::Value;
use tempfile::TempDir;

use crate::process::output;
use crate::release::build;

/// A short run. About one seed in seven has no leader in time, so there are findings to merge.
const SCENARIO: &str = r#"name = "election"
budget.time = "400ms"
cluster = { nodes = 3, clients = 1 }
workload = [{ rate = 20.0, retry-after = "50ms" }]
expect = [{ name = "elected", that = "elections >= 1", until = "270ms" }]
"#;

#[derive(Clone, Copy, Default, clap::ValueEnum)]
pub(crate) enum ClusterTest {
    /// 200 shards under a private Slurm, while a task, a node and the controller are killed.
    #[default]
    Slurm,
    /// The JUnit file and the Kubernetes manifest against their schemas.
    Schemas,
    /// Memory, time and size for a million seeds.
    Million,
}

pub(crate) fn run(root: &Path, trial: ClusterTest) -> io::Result<()> {
    let mut sandbox = Sandbox { program: build(root)?, folder: TempDir::new()? };
    fs::write(sandbox.path("election.toml"), SCENARIO)?;
    let tried = match trial {
        ClusterTest::Slurm => slurm::run(&sandbox),
        ClusterTest::Schemas => schemas::run(&sandbox),
        ClusterTest::Million => million::run(&sandbox),
    };
    sandbox.folder.disable_cleanup(tried.is_err());
    tried.inspect_err(|_| eprintln!("the files stay in {}", sandbox.folder.path().display()))
}

/// The folder of a trial.
struct Sandbox {
    program: PathBuf,
    folder: TempDir,
}

impl Sandbox {
    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// A command whose words contain no spaces. Slurm's programs see only the trial's own cluster.
    fn command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        let name = words.next().expect("the command line should not be empty");
        let mut command = if name == "seedbed" { Command::new(&self.program) } else { Command::new(name) };
        for (variable, _) in std::env::vars_os() {
            if ["SLURM", "SBATCH", "SQUEUE", "SINFO", "SCANCEL"]
                .iter()
                .any(|it| variable.to_string_lossy().starts_with(it))
            {
                command.env_remove(variable);
            }
        }
        command.args(words).current_dir(&self.folder).env("SLURM_CONF", self.path("slurm.conf"));
        command
    }

    fn output(&self, line: &str) -> io::Result<String> {
        output(&mut self.command(line)).map_err(|error| io::Error::other(format!("`{line}`: {error}")))
    }

    /// The JSON of a command, whatever its exit code.
    fn json(&self, line: &str) -> io::Result<Value> {
        Ok(serde_json::from_slice(&self.command(line).arg("--json").output()?.stdout)?)
    }

    /// Checks that the rows have each of the seeds `0..seeds` once, without the program's reader. Returns their bytes.
    fn check_rows(&self, sweep: &str, shards: u64, seeds: u64) -> io::Result<usize> {
        let (mut seen, mut bytes) = (BTreeSet::new(), 0);
        for shard in 0..shards {
            let text = fs::read_to_string(self.path(&format!("{sweep}/rows/{shard}.jsonl")))?;
            bytes += text.len();
            for line in text.lines().rev().skip(1) {
                ensure(
                    seen.insert(serde_json::from_str::<Value>(line)?["seed"].as_u64()),
                    "a seed has two rows",
                )?;
            }
        }
        ensure(seen.into_iter().eq((0..seeds).map(Some)), "a seed has no row").map(|()| bytes)
    }
}

fn ensure(holds: bool, otherwise: &str) -> io::Result<()> {
    if holds { Ok(()) } else { Err(io::Error::other(otherwise)) }
}
