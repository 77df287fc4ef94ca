//! `cargo xtask bench growth`: the cost of ten times the work.

use std::io;
use std::path::Path;
use std::process::Command;

use super::measure;
use crate::release::build;

/// Each job has a name, its arguments, and a last argument for the small size and for the large one.
const JOBS: [(&str, &str, [&str; 2]); 5] = [
    ("etcd without faults, 18 s and 180 s", "run real/etcd --set swarm.on=0 --set", ETCD_TIMES),
    ("etcd with faults, 18 s and 180 s", "run real/etcd --seed 1 --set", ETCD_TIMES),
    ("Raft's swarm, 200 and 2 000 seeds", "sweep raft/swarm --jobs 1 --seeds", ["0..200", "0..2000"]),
    ("Redis, 20 and 200 seeds", "sweep real/redis --jobs 1 --seeds", ["0..20", "0..200"]),
    ("MariaDB, 5 and 50 seeds", "sweep xtask/cases/mariadb.toml --jobs 1 --seeds", ["0..5", "0..50"]),
];
const ETCD_TIMES: [&str; 2] = ["budget.time=18s", "budget.time=180s"];

pub(crate) fn run(root: &Path) -> io::Result<()> {
    let seedbed = build(root)?;
    println!("{:<36} {:>21} {:>21}", "", "CPU seconds, ratio", "MiB, ratio");
    for (name, arguments, [small, large]) in JOBS {
        let cost =
            |size| measure(Command::new(&seedbed).current_dir(root).args(arguments.split(' ')).arg(size));
        let (small, large) = (cost(small)?, cost(large)?);
        let figures = |small: f64, large: f64| format!("{small:>7.1}{large:>7.1}{:>7.2}", large / small);
        println!(
            "{name:<36} {} {}",
            figures(small.cpu / 1e3, large.cpu / 1e3),
            figures(small.memory, large.memory)
        );
    }
    Ok(())
}
