//! `cargo xtask bench searches`: the CPU time of sweeps and hunts of servers with a slow start-up.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use wait4::Wait4;

use super::{geometric_mean, side_by_side};
use crate::release::{build, program_of};
use crate::shelf::{catalogue, install, prefer_programs};

const SWEEP: &str = "sweep --seeds 0..40";
const HUNT: &str = "hunt --seed 0 --runs 24";

struct Case {
    name: &'static str,
    search: &'static str,
    /// The scenario and its flags. Each program has its own version of a built-in scenario.
    arguments: &'static str,
    /// The system of the shelf that it needs. The other programs come from Debian.
    system: Option<&'static str>,
}

const ZOOKEEPER: &str = "real/zookeeper --row restarts";
const SHOP: &str = "examples/double-payment/scenario.toml --set service.api.environment.FIXED=yes";
const CASES: [Case; 6] = [
    Case { name: "sweep of ZooKeeper", search: SWEEP, arguments: ZOOKEEPER, system: Some("zookeeper") },
    Case {
        name: "sweep of Consul",
        search: SWEEP,
        arguments: "xtask/cases/consul.toml",
        system: Some("consul"),
    },
    Case { name: "sweep of the shop", search: SWEEP, arguments: SHOP, system: None },
    Case { name: "sweep of Django", search: SWEEP, arguments: "xtask/cases/django.toml", system: None },
    Case { name: "hunt of ZooKeeper", search: HUNT, arguments: ZOOKEEPER, system: Some("zookeeper") },
    Case { name: "hunt of etcd", search: HUNT, arguments: "real/etcd", system: None },
];

/// Both programs make the same number of runs, side by side.
pub(crate) fn run(root: &Path, other: &str, only: &[String]) -> io::Result<()> {
    let old = program_of(root, other)?;
    let new = build(root)?;
    println!("CPU seconds\n\n| case | {other} | this tree | ratio |\n|---|---|---|---|");
    let mut of_sweeps = Vec::new();
    for case in CASES.iter().filter(|it| only.is_empty() || only.iter().any(|part| it.name.contains(part))) {
        let programs = case.programs(root)?;
        let (before, after) =
            side_by_side(|| case.seconds(root, &old, &programs), || case.seconds(root, &new, &programs));
        let before = before?;
        let after = after?;
        println!("| {} | {before:.0} | {after:.0} | {:.2} |", case.name, after / before);
        of_sweeps.extend((case.search == SWEEP).then_some(after / before));
    }
    if !of_sweeps.is_empty() {
        println!(
            "\ngeometric mean of the sweeps: {:.2}; below 1 is better",
            geometric_mean(of_sweeps.into_iter())
        );
    }
    Ok(())
}

impl Case {
    fn programs(&self, root: &Path) -> io::Result<PathBuf> {
        // Debian's Python has Django and psycopg.
        let Some(system) = self.system else { return Ok("/usr/bin".into()) };
        Ok(install(&catalogue(root)?, system)?.programs())
    }

    fn seconds(&self, root: &Path, seedbed: &Path, programs: &Path) -> io::Result<f64> {
        let out = tempfile::tempdir()?;
        let mut command = Command::new(seedbed);
        prefer_programs(&mut command, programs)?;
        command.args(self.search.split(' ')).args(self.arguments.split(' ')).current_dir(root);
        command.args(["--jobs", "1", "--max-failures", "1000", "--out"]).arg(out.path());
        let ended = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?.wait4()?;
        // A finding is no failure of the benchmark.
        if !matches!(ended.status.code(), Some(0 | 1)) {
            return Err(io::Error::other(format!("{command:?}: {}", ended.status)));
        }
        Ok((ended.rusage.utime + ended.rusage.stime).as_secs_f64())
    }
}
