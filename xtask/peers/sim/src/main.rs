//! Simulators side by side: the same work in each, in one run, in CPU time of one process.
//!
//! *Ping-pong*: five nodes; every client of a node sends a request to the next node and waits for the
//! response before it sends another, over links that take 1 to 10 ms and lose nothing. *Timers*: 1000 tasks
//! of one node that sleep for about a millisecond each time. Only ratios within one run are meaningful.
//!
//! `cargo run --release -- [RUNS] [SYSTEM] [TABLE]`: medians of so many runs (7), of the systems with this text in their names.

mod madsim_peer;
mod moonpool_peer;
mod programs;
mod seedbed;
mod tcp;
mod turmoil_peer;
mod udp;

use std::process::Command;
use std::time::Duration;

use cpu_time::ProcessTime;

/// Nodes of a ping-pong.
const NODES: u16 = 5;
/// Tasks that sleep.
const SLEEPERS: u64 = 1000;

/// Runs a workload of the given size. Returns the units of work done, such as messages.
type Workload = fn(size: u64) -> u64;

/// One workload on one simulator.
struct Benchmark {
    system: &'static str,
    work: Workload,
    /// A size that takes long enough to measure.
    size: u64,
}

fn benchmarks() -> [(&'static str, Vec<Benchmark>); 6] {
    let benchmark = |system, work: Workload, size| Benchmark { system, work, size };
    [
        (
            "ping-pong, 5 nodes, 1 client each, ns per message",
            vec![
                benchmark("seedbed, typed", |rounds| seedbed::typed(1, rounds), 100_000),
                benchmark("seedbed, async tasks", |rounds| seedbed::tasks(1, rounds), 100_000),
                benchmark("seedbed, programs, UDP", |rounds| programs::datagrams(1, rounds), 50_000),
                benchmark(
                    "seedbed, programs on tokio, UDP",
                    |rounds| programs::datagrams_on_tokio(1, rounds),
                    20_000,
                ),
                benchmark("madsim 0.2.34, Endpoint::call", |rounds| madsim_peer::call(1, rounds), 20_000),
                benchmark("madsim 0.2.34, raw datagrams", |rounds| madsim_peer::datagrams(1, rounds), 20_000),
                benchmark("turmoil 0.7.2, UDP", |rounds| turmoil_peer::datagrams(1, rounds), 5_000),
            ],
        ),
        (
            "ping-pong, 5 nodes, 20 clients each, ns per message",
            vec![
                benchmark("seedbed, typed", |rounds| seedbed::typed(20, rounds), 5_000),
                benchmark("seedbed, async tasks", |rounds| seedbed::tasks(20, rounds), 5_000),
                benchmark("seedbed, programs, UDP", |rounds| programs::datagrams(20, rounds), 2_500),
                benchmark(
                    "seedbed, programs on tokio, UDP",
                    |rounds| programs::datagrams_on_tokio(20, rounds),
                    1_000,
                ),
                benchmark("madsim 0.2.34, Endpoint::call", |rounds| madsim_peer::call(20, rounds), 1_000),
                benchmark("madsim 0.2.34, raw datagrams", |rounds| madsim_peer::datagrams(20, rounds), 1_000),
                benchmark("turmoil 0.7.2, UDP", |rounds| turmoil_peer::datagrams(20, rounds), 1_000),
            ],
        ),
        (
            "ping-pong over connections, 5 nodes, 1 client each, ns per message",
            vec![
                benchmark("seedbed, programs", |rounds| programs::streams(1, rounds), 20_000),
                benchmark(
                    "seedbed, programs on tokio",
                    |rounds| programs::streams_on_tokio(1, rounds),
                    10_000,
                ),
                benchmark("turmoil 0.7.2", |rounds| turmoil_peer::streams(1, rounds), 5_000),
                benchmark("moonpool 0.8.0", |rounds| moonpool_peer::streams(1, rounds), 5_000),
            ],
        ),
        (
            "5 idle nodes, ns per simulated second",
            vec![
                benchmark("seedbed, programs", programs::idle, 20_000),
                benchmark("seedbed, programs on tokio", programs::idle_on_tokio, 5_000),
                benchmark("madsim 0.2.34", madsim_peer::idle, 10_000),
                benchmark("turmoil 0.7.2", turmoil_peer::idle, 60),
            ],
        ),
        (
            "600 short runs, ns per run",
            vec![
                benchmark("seedbed, programs, UDP", |runs| short(programs::datagrams, runs), 600),
                benchmark(
                    "seedbed, programs on tokio, UDP",
                    |runs| short(programs::datagrams_on_tokio, runs),
                    600,
                ),
                benchmark("seedbed, programs, connections", |runs| short(programs::streams, runs), 600),
                benchmark("madsim 0.2.34, raw datagrams", |runs| short(madsim_peer::datagrams, runs), 600),
                benchmark("turmoil 0.7.2, UDP", |runs| short(turmoil_peer::datagrams, runs), 600),
                benchmark("moonpool 0.8.0, connections", |runs| short(moonpool_peer::streams, runs), 600),
            ],
        ),
        (
            "1000 sleeping tasks, ns per timer",
            vec![
                benchmark("seedbed", seedbed::sleepers, 1_000),
                benchmark("seedbed, programs", programs::sleepers, 1_000),
                benchmark("madsim 0.2.34", madsim_peer::sleepers, 300),
                benchmark("turmoil 0.7.2, one host", turmoil_peer::sleepers, 300),
            ],
        ),
    ]
}

/// Runs `runs` ping-pongs of about a simulated second, each in a new world.
fn short(ping_pong: fn(u16, u64) -> u64, runs: u64) -> u64 {
    (0..runs).for_each(|_| assert!(ping_pong(1, 100) > 0));
    runs
}

/// A node that only wakes up ten times a second.
async fn doze<F: Future>(sleep: fn(Duration) -> F, seconds: u64) {
    for _ in 0..10 * seconds {
        sleep(Duration::from_millis(100)).await;
    }
}

/// Nanoseconds per unit.
fn measure(benchmark: &Benchmark) -> f64 {
    let start = ProcessTime::now();
    let units = (benchmark.work)(benchmark.size);
    start.elapsed().as_nanos() as f64 / units as f64
}

fn main() {
    let runs: usize = std::env::args()
        .nth(1)
        .map_or(7, |runs| runs.parse().expect("the first argument should be a number of runs"));
    let wanted = std::env::args().nth(2).unwrap_or_default();
    match std::env::args().nth(3) {
        Some(table) => {
            print_table(table.parse().expect("the third argument should be a table's index"), runs, &wanted)
        }
        // Each table gets a process. The heap that the short runs leave makes later tasks up to half as slow again.
        None => (0..benchmarks().len()).for_each(|table| {
            let program = std::env::current_exe().expect("the program should know its path");
            let status =
                Command::new(program).args([&runs.to_string(), &wanted, &table.to_string()]).status();
            assert!(status.is_ok_and(|status| status.success()), "table {table} failed");
        }),
    }
}

fn print_table(index: usize, runs: usize, wanted: &str) {
    let (what, benchmarks) = &mut benchmarks()[index];
    benchmarks.retain(|benchmark| benchmark.system.contains(wanted));
    if benchmarks.is_empty() {
        return;
    }
    println!("\n| {what} | median | least | times |\n|---|---|---|---|");
    // Interleave the systems' runs, so that a change in the machine's load affects all of them.
    let mut figures = vec![Vec::new(); benchmarks.len()];
    for _ in 0..runs.max(1) {
        benchmarks.iter().zip(&mut figures).for_each(|(benchmark, figures)| figures.push(measure(benchmark)));
    }
    figures.iter_mut().for_each(|figures| figures.sort_by(f64::total_cmp));
    let median = |figures: &[f64]| figures[figures.len() / 2];
    let ours = median(&figures[0]);
    for (benchmark, figures) in benchmarks.iter().zip(&figures) {
        let times = median(figures) / ours;
        println!("| {} | {:.0} | {:.0} | {times:.1} |", benchmark.system, median(figures), figures[0]);
    }
}
