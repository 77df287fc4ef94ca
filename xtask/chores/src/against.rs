//! Compares this tree with another commit. The two binaries alternate on the same work, so their ratio holds even when
//! the machine's speed drifts.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use wait4::Wait4;

use crate::bench;
use crate::release::{build, checkout};

/// The resources that one run of a program used.
#[derive(Clone, Copy)]
struct ResourceUsage {
    /// Processor time, in milliseconds.
    cpu: f64,
    /// The most memory that the process held, in MiB.
    memory: f64,
}

/// One kind of work: its name and the arguments of `seedbed` for it.
struct Workload {
    name: &'static str,
    arguments: Vec<String>,
}

/// The workloads to compare. Both programs get the scenarios of the older tree, since it may not know newer keys.
fn workloads(older: &Path, scratch: &Path) -> io::Result<Vec<Workload>> {
    let idle = scratch.join("idle.toml");
    let busy = scratch.join("busy.toml");
    fs::write(&idle, bench::raft_scenario(0.0, 600))?;
    fs::write(&busy, bench::raft_scenario(100.0, 60))?;
    let scenario = |file: &str| older.join("scenarios").join(file);
    let run = |name, file: PathBuf| Workload {
        name,
        arguments: ["run", &file.to_string_lossy(), "--seed", "1"].map(str::to_owned).to_vec(),
    };
    let sweep = |name, file: PathBuf| Workload {
        name,
        arguments: ["sweep", &file.to_string_lossy(), "--seeds", "0..50", "--jobs", "1"]
            .map(str::to_owned)
            .to_vec(),
    };
    Ok(vec![
        run("Raft, 5 nodes, idle, 600 s", idle),
        run("Raft on LSM and NVMe, 100 writes/s, 60 s", busy),
        run("quickstart", scenario("quickstart.toml")),
        run("transactions' quickstart", scenario("percolator/quickstart.toml")),
        sweep("50 seeds of Raft's swarm", scenario("raft/swarm.toml")),
        sweep("50 seeds of ZAB's swarm", scenario("zab/swarm.toml")),
    ])
}

/// Builds `revision` and this tree. Prints this tree's time and memory as ratios to those of `revision`.
pub(crate) fn run(root: &Path, revision: &str, runs: usize) -> io::Result<()> {
    let (other, scratch) = (checkout(root, revision)?, root.join("target/against"));
    let short = other.file_name().unwrap_or_default().to_string_lossy();
    let (old, new) = (build(&other)?, build(root)?);

    println!("this tree : {short}, each pair in turn, median (least to most) of {runs}; below 1 is better");
    println!("{:<42} {:>8} {:>6} {:>22} {:>22}", "", "CPU ms", "MiB", "CPU time", "memory");
    for Workload { name, arguments } in workloads(&other, &scratch)? {
        let once = |program: &Path| measure(program, &arguments, &scratch);
        // Warm the page cache with one unmeasured run of each binary.
        once(&old)?;
        once(&new)?;
        let pairs = (0..runs).map(|_| Ok((once(&old)?, once(&new)?))).collect::<io::Result<Vec<_>>>()?;
        let cpu = spread(pairs.iter().map(|(_, new)| new.cpu));
        let memory = spread(pairs.iter().map(|(_, new)| new.memory));
        let of_cpu = spread(pairs.iter().map(|(old, new)| new.cpu / old.cpu));
        let of_memory = spread(pairs.iter().map(|(old, new)| new.memory / old.memory));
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

fn measure(program: &Path, arguments: &[String], scratch: &Path) -> io::Result<ResourceUsage> {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(scratch).stdout(Stdio::null()).stderr(Stdio::null());
    let ended = command.spawn()?.wait4()?;
    if !ended.status.success() {
        let arguments = arguments.join(" ");
        return Err(io::Error::other(format!("{} {arguments}: {}", program.display(), ended.status)));
    }
    let cpu = (ended.rusage.utime + ended.rusage.stime).as_secs_f64() * 1e3;
    Ok(ResourceUsage { cpu, memory: ended.rusage.maxrss as f64 / f64::from(1 << 20) })
}
