//! The chores that need the product: measurements, the manual and packaging.
//!
//! `cargo xtask --help` lists them.

mod against;
mod bench;
mod bench_nodes;
mod bugs;
mod catch_up;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod conformance;
mod cores;
mod cost;
mod coverage;
mod dist;
#[cfg(target_os = "linux")]
mod ext4;
#[cfg(target_os = "linux")]
mod fleet;
mod histories;
mod kills;
mod labs;
mod laws;
mod manual;
mod matrix;
mod pages;
mod peers;
mod process;
mod published;
#[cfg(target_os = "linux")]
mod real;
mod release;
#[cfg(test)]
mod repository_tests;
mod scenarios;
#[cfg(target_os = "linux")]
mod shelf;
mod soak;
mod sql_bench;
mod sqllogictest;
mod upgrade;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand};

// Link the global allocator of the `seedbed` binary, so that the benchmarks use it too.
use allocator as _;

#[derive(Parser)]
#[command(about = "Chores of the repository", bin_name = "cargo xtask")]
#[command(
    after_help = "`cargo xtask tidy` checks the rules that the compiler cannot. It builds none of the product."
)]
struct Arguments {
    #[command(subcommand)]
    chore: Chore,
}

#[derive(Subcommand)]
enum Chore {
    /// Compare the simulated devices, or the storage engines, with their known properties.
    Laws {
        /// What to compare.
        #[arg(value_enum, default_value_t)]
        of: laws::MeasuredComponent,
    },
    /// Compare the simulated ext4 with the kernel's, on loop devices. This needs root.
    #[cfg(target_os = "linux")]
    Ext4(ext4::Ext4Args),
    /// Run test suites of CPython and Go natively and supervised, and compare. The native runs need root.
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    Conformance(conformance::ConformanceArgs),
    /// Check that each kind of fault exposes a planted bug and spares correct code.
    Matrix {
        /// How many seeds.
        #[arg(long, default_value_t = 500)]
        seeds: u64,
        /// Which kinds; all by default.
        kinds: Vec<String>,
    },
    /// Measure the speed of the simulator.
    Bench {
        /// What to measure; by default this simulator alone.
        #[arg(value_enum, default_value_t)]
        what: bench::Suite,
        /// How often each figure is measured; the median is printed.
        #[arg(long, default_value_t = 7)]
        runs: usize,
        /// Build another commit too, and compare the whole program with it in one run. `bugs` and `build` default to
        /// version 0.2.0, the others to `HEAD`. But for `build`, the path of a built `seedbed` will do.
        #[arg(long, value_name = "REV")]
        against: Option<String>,
        /// How many rows the storage engines have.
        #[arg(long, default_value_t = 1_000_000)]
        rows: u64,
        /// With `bugs`: when a sweep gives up.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// With `failures`: the CPU time of both programs together.
        #[arg(long, default_value_t = 45)]
        minutes: u64,
        /// With `bugs`, `failures`, `searches`, or `world` against a commit: only rows with this in their names.
        #[arg(long, value_name = "TEXT")]
        only: Vec<String>,
    },
    /// Compare the release build's instruction counts with their record, and report each crate's code size.
    Cost {
        /// Record the instruction counts instead.
        #[arg(long)]
        write: bool,
    },
    /// Sweep every scenario with fresh seeds. Exits with 1 on a finding.
    Soak(soak::SoakArgs),
    /// Shrink lost writes of unmodified Redis and etcd, and sweep their correct versions. This takes half an hour.
    #[cfg(target_os = "linux")]
    Real(real::RealArgs),
    /// Install and sweep the real systems that the scenarios of `real/` run.
    #[cfg(target_os = "linux")]
    Shelf(shelf::ShelfArgs),
    /// Stop a real follower while 300 MB are written, and check that it catches up under load.
    CatchUp,
    /// Upgrade real servers from Seedbed 0.2.0, one node at a time, and read every write back.
    Upgrade {
        /// The older `seedbed`; by default that release is built.
        #[arg(long, value_name = "PROGRAM")]
        from: Option<PathBuf>,
    },
    /// Count the seeds that it takes to find each planted bug in its replay's scenario.
    Bugs {
        /// How many seeds are tried at most, in each of five ranges.
        #[arg(long, default_value_t = 10_000)]
        seeds: u64,
        /// Only bugs with this in their names; all by default.
        only: Vec<String>,
    },
    /// Count the planted bugs that sweeps and hunts of the general swarms find, with the processor seconds for each.
    Kills(kills::KillsArgs),
    /// Count the lines of protocols, nodes and engines that the general swarms do not reach.
    Coverage(coverage::CoverageArgs),
    /// Print each test of the courses, its scenario, and a bug that makes it fail.
    Scenarios {
        #[command(flatten)]
        judging: labs::LabCheckArgs,
    },
    /// Run the examples of the manual, and check its outputs, tables and links.
    Manual(manual::ManualArgs),
    /// Try sharded sweeps under a private Slurm, against schemas, and with a million seeds.
    #[cfg(target_os = "linux")]
    Fleet {
        /// Which trial.
        #[arg(value_enum, default_value_t)]
        trial: fleet::ClusterTest,
    },
    /// Make the pictures of reports that the manual shows.
    Picture,
    /// Record the replays again after their digests have changed.
    Replays,
    /// Pack the program as an archive, a Debian package and a wheel.
    Dist,
    /// Print the licences of the program's dependencies.
    Licences {
        /// The platform, such as aarch64-apple-darwin.
        target: String,
    },
    /// Reproduce published results and compare.
    Published,
    /// Run the scripts of sqllogictest through `seedbed sql`, and compare the results.
    Sqllogictest {
        /// Scripts, or folders of them.
        #[arg(required = true)]
        paths: Vec<PathBuf>,
    },
    /// Judge the histories of a folder and compare the verdicts with its expected.tsv.
    Histories {
        /// The folder.
        folder: PathBuf,
    },
}

fn main() -> ExitCode {
    let root = root();
    match Arguments::parse().chore {
        Chore::Matrix { seeds, kinds } => matrix::run(root, seeds, &kinds),
        Chore::Laws { of } => exit_code("laws", laws::run(root, of)),
        #[cfg(target_os = "linux")]
        Chore::Ext4(options) => exit_code("ext4", ext4::run(&options)),
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        Chore::Conformance(options) => exit_code("conformance", conformance::run(root, &options)),
        Chore::Cost { write } => exit_code("cost", cost::run(root, write)),
        #[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "`minutes` needs Linux"))]
        Chore::Bench { what, runs, rows, against, only, seconds, minutes } => {
            let peers = root.join("xtask/peers");
            let other = against.as_deref().unwrap_or(release::BASELINE);
            let measured = match what {
                bench::Suite::Bugs => against::bugs::run(root, other, runs, seconds, &only),
                bench::Suite::Build => against::build::run(root, other),
                bench::Suite::World if against.is_some() => against::runs::run(root, other, runs, &only),
                #[cfg(target_os = "linux")]
                bench::Suite::Failures => {
                    against::failures::run(root, against.as_deref().unwrap_or("HEAD"), minutes, &only)
                }
                #[cfg(target_os = "linux")]
                bench::Suite::Searches => {
                    against::searches::run(root, against.as_deref().unwrap_or("HEAD"), &only)
                }
                _ if against.is_some() => Err(std::io::Error::other(
                    "`--against` goes with `world`, `bugs`, `failures`, `searches` or `build`",
                )),
                bench::Suite::World => {
                    bench::run(runs);
                    Ok(())
                }
                bench::Suite::Growth => against::growth::run(root),
                bench::Suite::Nodes => bench_nodes::run(runs),
                bench::Suite::Recording => pages::bench(root, runs),
                bench::Suite::Peers => peers::run(&peers, runs),
                bench::Suite::Cluster => peers::cluster(root),
                bench::Suite::Sql => sql_bench::run(root, runs),
                bench::Suite::Storage => peers::storage(&peers, rows),
            };
            match measured {
                Ok(()) => ExitCode::SUCCESS,
                Err(error) => {
                    eprintln!("bench: {error}");
                    ExitCode::from(2)
                }
            }
        }
        Chore::Bugs { seeds, only } => exit_code("bugs", bugs::run_all(root, seeds, &only)),
        Chore::Kills(options) => exit_code("kills", kills::run(root, &options).map(|()| true)),
        Chore::Coverage(options) => exit_code("coverage", coverage::run(root, &options).map(|()| true)),
        Chore::Soak(options) => exit_code("soak", soak::run(root, &options)),
        #[cfg(target_os = "linux")]
        Chore::Real(options) => exit_code("real", real::run(root, &options)),
        #[cfg(target_os = "linux")]
        Chore::Shelf(options) => exit_code("shelf", shelf::run(root, &options)),
        Chore::CatchUp => exit_code("catch-up", catch_up::run(root).map_err(|error| error.to_string())),
        Chore::Upgrade { from } => {
            exit_code("upgrade", upgrade::run(root, from).map(|()| true).map_err(|error| error.to_string()))
        }
        Chore::Scenarios { judging } if judging.judge => exit_code("scenarios", labs::judge(root, &judging)),
        Chore::Scenarios { .. } => exit_code(
            "scenarios",
            scenarios::document(root).map(|text| {
                print!("{text}");
                true
            }),
        ),
        Chore::Manual(options) => exit_code("manual", manual::run(root, &options)),
        #[cfg(target_os = "linux")]
        Chore::Fleet { trial } => exit_code("fleet", fleet::run(root, trial).map(|()| true)),
        Chore::Picture => exit_code("picture", manual::pictures::run(root)),
        Chore::Dist => exit_code("dist", dist::run(root)),
        Chore::Licences { target } => exit_code("licences", dist::print_licences(root, &target)),
        Chore::Replays => exit_code("replays", bugs::renew(root)),
        Chore::Published => ExitCode::from(u8::from(!published::run())),
        Chore::Sqllogictest { paths } => exit_code("sqllogictest", sqllogictest::run(root, &paths)),
        Chore::Histories { folder } => exit_code("histories", histories::judge(&folder)),
    }
}

/// The repository's root folder.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("xtask/chores lies two levels below the root")
}

/// Returns 0 if the chore passed and 1 if it failed. Prints an error and returns 2.
fn exit_code(chore: &str, done: Result<bool, impl std::fmt::Display>) -> ExitCode {
    match done {
        Ok(passed) => ExitCode::from(u8::from(!passed)),
        Err(error) => {
            eprintln!("{chore}: {error}");
            ExitCode::from(2)
        }
    }
}
