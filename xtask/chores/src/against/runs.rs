//! `cargo xtask bench --against`: the time and memory of whole runs and sweeps.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{ResourceUsage, measure_together, measure_with_orphans};
use crate::bench;
use crate::process::output;
use crate::release::{LATEST, build, checkout, program_of};

/// One kind of work: its name and the arguments of `seedbed` for it.
struct Workload {
    name: &'static str,
    arguments: Vec<String>,
    has_guests: bool,
}

impl Workload {
    fn measure(&self, programs: [&Path; 2], folder: &Path) -> io::Result<[ResourceUsage; 2]> {
        let [mut old, mut new] = programs.map(|program| {
            let mut command = Command::new(program);
            command.args(&self.arguments).current_dir(folder);
            command
        });
        // Switches between threads are much of the cost of guests, and a second run on their core would change that cost.
        if self.has_guests {
            Ok([measure_with_orphans(&mut old)?, measure_with_orphans(&mut new)?])
        } else {
            measure_together([old, new])
        }
    }
}

/// The workloads to compare. Both programs get the scenarios of `released`, which both can read.
fn workloads(root: &Path, released: &Path, scratch: &Path) -> io::Result<Vec<Workload>> {
    let idle = scratch.join("idle.toml");
    let busy = scratch.join("busy.toml");
    fs::write(&idle, bench::raft_scenario(0.0, 600))?;
    fs::write(&busy, bench::raft_scenario(100.0, 60))?;
    let scenario = |file: &str| released.join("scenarios").join(file);
    let run = |name, file: PathBuf| Workload {
        name,
        arguments: ["run", &file.to_string_lossy(), "--seed", "1"].map(str::to_owned).to_vec(),
        has_guests: false,
    };
    let sweep = |name, file: PathBuf, seeds| Workload {
        name,
        arguments: ["sweep", &file.to_string_lossy(), "--seeds", seeds, "--jobs", "1"]
            .map(str::to_owned)
            .to_vec(),
        has_guests: false,
    };
    let mut workloads = vec![
        run("Raft, 5 nodes, idle, 600 s", idle),
        run("Raft on LSM and NVMe, 100 writes/s, 60 s", busy),
        run("quickstart", scenario("quickstart.toml")),
        run("transactions' quickstart", scenario("percolator/quickstart.toml")),
        sweep("50 seeds of Raft's swarm", scenario("raft/swarm.toml"), "0..50"),
        sweep("50 seeds of ZAB's swarm", scenario("zab/swarm.toml"), "0..50"),
        sweep("5 seeds of the transactions' swarm", scenario("percolator/swarm.toml"), "0..5"),
    ];
    let mut etcd = run("three etcd servers without faults", scenario("real/etcd.toml"));
    etcd.arguments.extend(["--set", "swarm.on=0"].map(str::to_owned));
    let mariadb = sweep("20 seeds of MariaDB", root.join("xtask/cases/mariadb.toml"), "0..20");
    workloads.extend([etcd, mariadb].map(|it| Workload { has_guests: true, ..it }));
    Ok(workloads)
}

/// Builds `revision` and this tree. Prints this tree's time and memory as ratios to those of `revision`.
pub(crate) fn run(root: &Path, revision: &str, runs: usize, only: &[String]) -> io::Result<()> {
    let scratch = root.join("target/against");
    let (old, new) = (program_of(root, revision)?, build(root)?);
    // That is the latest release, unless the other commit is older.
    let commit = if Path::new(revision).is_file() { LATEST } else { revision };
    let base = output(Command::new("git").current_dir(root).args(["merge-base", LATEST, commit]))?;
    let mut workloads = workloads(root, &checkout(root, &base)?, &scratch)?;
    workloads.retain(|it| only.is_empty() || only.iter().any(|part| it.name.contains(part)));

    println!("this tree : {revision}, median (least to most) of {runs} pairs; below 1 is better");
    println!("{:<42} {:>8} {:>6} {:>22} {:>22}", "", "CPU ms", "MiB", "CPU time", "memory");
    for workload in workloads {
        let (name, pair) = (workload.name, || workload.measure([&old, &new], &scratch));
        // Warm the page cache with one unmeasured run of each binary.
        match pair() {
            // The program may be missing, or the other commit may be too old for it.
            Err(error) if workload.has_guests => {
                println!("{name:<42} is left out: {error}");
                continue;
            }
            warmed => warmed?,
        };
        let pairs = (0..runs).map(|_| pair()).collect::<io::Result<Vec<_>>>()?;
        let cpu = spread(pairs.iter().map(|[_, new]| new.cpu));
        let memory = spread(pairs.iter().map(|[_, new]| new.memory));
        let of_cpu = spread(pairs.iter().map(|[old, new]| new.cpu / old.cpu));
        let of_memory = spread(pairs.iter().map(|[old, new]| new.memory / old.memory));
        let ratio = |(least, median, most)| format!("{median:.2} ({least:.2} to {most:.2})");
        let (cpu, memory) = (cpu.1, memory.1);
        println!("{name:<42} {cpu:>8.0} {memory:>6.1} {:>22} {:>22}", ratio(of_cpu), ratio(of_memory));
    }
    Ok(())
}

/// The least, the median and the most.
fn spread(figures: impl Iterator<Item = f64>) -> (f64, f64, f64) {
    let mut figures: Vec<f64> = figures.collect();
    figures.sort_by(f64::total_cmp);
    (figures[0], figures[figures.len() / 2], figures[figures.len() - 1])
}
