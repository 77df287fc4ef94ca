//! `cargo xtask bench nodes`: the cost of an event on a small and on a large cluster.

use std::io;

use testbed::scenario::Scenario;
use testbed::{RunContext, Seed, Verdict};

use crate::bench::{median, nanoseconds};

const SMALL: u16 = 5;
const LARGE: u16 = 101;

/// Each case has a protocol, its number of keys, and its simulated times on the small and on the large cluster. The
/// times give each run about a million events.
const CASES: [(&str, u32, [&str; 2]); 6] = [
    ("raft", 100, ["240s", "12s"]),
    ("multi-paxos", 100, ["240s", "12s"]),
    ("zab", 100, ["240s", "12s"]),
    ("vr", 100, ["320s", "16s"]),
    // A decided key needs no message, so Paxos gets enough keys that most are new.
    ("paxos", 100_000, ["80s", "400ms"]),
    ("abd", 100, ["160s", "8s"]),
];

/// Prints the CPU time of an event in runs without faults and with the default checks.
pub(crate) fn run(runs: usize) -> io::Result<()> {
    if runs == 0 {
        return Err(io::Error::other("--runs must be at least 1"));
    }
    println!("{:<14} {SMALL:>4} nodes {LARGE:>4} nodes {:>7}", "ns per event", "ratio");
    for (protocol, keys, [small_time, large_time]) in CASES {
        let small = cost(protocol, keys, SMALL, small_time, runs)?;
        let large = cost(protocol, keys, LARGE, large_time, runs)?;
        println!("{protocol:<14} {small:>10.0} {large:>10.0} {:>7.2}", large / small);
    }
    Ok(())
}

/// The nanoseconds of CPU time per event: the median of several runs.
fn cost(protocol: &str, keys: u32, nodes: u16, time: &str, runs: usize) -> io::Result<f64> {
    let text = format!(
        r#"
        name = "nodes"
        cluster = {{ protocol = "{protocol}", nodes = {nodes}, clients = 5 }}
        workload = [{{ rate = 250, keys = {keys} }}]
        budget.time = "{time}"
        "#
    );
    let spec = Scenario::parse("nodes", &text, &[])
        .and_then(|scenario| scenario.spec(Seed(0), None))
        .map_err(|error| io::Error::other(error.to_string()))?;
    Ok(median(runs, || {
        let mut events = 0;
        let total = nanoseconds(|| {
            let report = testbed::run_spec(&spec, RunContext::default()).report;
            assert_eq!(report.verdict, Verdict::Ok, "the benchmarked run should pass its checks");
            events = report.world.events;
        });
        total / events as f64
    }))
}
