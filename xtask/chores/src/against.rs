//! This tree beside another commit: both are built, and do the same work in turns in one run. So a ratio holds where the
//! machine is shared and its speed drifts.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use wait4::Wait4;

use crate::bench;

/// What one run of a program took.
#[derive(Clone, Copy)]
struct Took {
    /// Processor time, in milliseconds.
    cpu: f64,
    /// The most memory that the process held, in MiB.
    memory: f64,
}

/// One kind of work: its name and the arguments of `seedbed` for it.
struct Work {
    name: &'static str,
    arguments: Vec<String>,
}

/// What is compared. Both programs get the scenarios of the older tree, since it may not know newer keys.
fn works(older: &Path, scratch: &Path) -> io::Result<Vec<Work>> {
    let idle = scratch.join("idle.toml");
    let busy = scratch.join("busy.toml");
    fs::write(&idle, bench::raft_scenario(0.0, 600))?;
    fs::write(&busy, bench::raft_scenario(100.0, 60))?;
    let scenario = |file: &str| older.join("scenarios").join(file);
    let run = |name, file: PathBuf| Work {
        name,
        arguments: ["run", &file.to_string_lossy(), "--seed", "1"].map(str::to_owned).to_vec(),
    };
    let sweep = |name, file: PathBuf| Work {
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

/// Builds `revision` and this tree, and prints what this tree takes as a share of what the other takes.
pub(crate) fn run(root: &Path, revision: &str, runs: usize) -> io::Result<()> {
    let commit = output(Command::new("git").current_dir(root).args([
        "rev-parse",
        "--verify",
        "--quiet",
        &format!("{revision}^{{commit}}"),
    ]))
    .map_err(|_| io::Error::other(format!("`{revision}` is no commit of this repository")))?;
    let short = &commit[..12];
    let scratch = root.join("target/against");
    fs::create_dir_all(&scratch)?;
    let other = scratch.join(short);
    if !other.exists() {
        let add = ["worktree", "add", "--quiet", "--force", "--detach"];
        output(Command::new("git").current_dir(root).args(add).arg(&other).arg(&commit))?;
    }
    let (old, new) = (build(&other)?, build(root)?);

    println!("this tree : {short}, each pair in turn, median (least to most) of {runs}; below 1 is better");
    println!("{:<42} {:>8} {:>6} {:>22} {:>22}", "", "CPU ms", "MiB", "CPU time", "memory");
    for Work { name, arguments } in works(&other, &scratch)? {
        let once = |program: &Path| took(program, &arguments, &scratch);
        // What a first run reads from the disk is there for all others.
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

/// Builds `seedbed` of a tree, and tells where it is.
pub(crate) fn build(tree: &Path) -> io::Result<PathBuf> {
    let cargo = ["build", "--release", "--locked", "--quiet", "--package", "seedbed-cli"];
    let target = tree.join("target");
    let status =
        Command::new("cargo").args(cargo).arg("--target-dir").arg(&target).current_dir(tree).status()?;
    let program = target.join("release/seedbed");
    if status.success() {
        Ok(program)
    } else {
        Err(io::Error::other(format!("{}: {status}", tree.display())))
    }
}

fn took(program: &Path, arguments: &[String], scratch: &Path) -> io::Result<Took> {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(scratch).stdout(Stdio::null()).stderr(Stdio::null());
    let ended = command.spawn()?.wait4()?;
    if !ended.status.success() {
        let arguments = arguments.join(" ");
        return Err(io::Error::other(format!("{} {arguments}: {}", program.display(), ended.status)));
    }
    let cpu = (ended.rusage.utime + ended.rusage.stime).as_secs_f64() * 1e3;
    Ok(Took { cpu, memory: ended.rusage.maxrss as f64 / f64::from(1 << 20) })
}

/// What a command prints, without the end of the line.
pub(crate) fn output(command: &mut Command) -> io::Result<String> {
    let done = command.stderr(Stdio::inherit()).output()?;
    if !done.status.success() {
        return Err(io::Error::other(format!("{command:?}: {}", done.status)));
    }
    Ok(String::from_utf8_lossy(&done.stdout).trim_end().to_owned())
}
