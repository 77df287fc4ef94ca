//! What recording a run for its report costs.

use std::io;
use std::path::Path;

use cpu_time::ProcessTime;
use testbed::scenario::Scenario;
use testbed::show;
use testbed::timeline::Keep;
use testbed::{RunContext, Seed};

/// Prints the processor time of runs without and with a timeline, which take turns, and of making their pages.
pub(crate) fn bench(root: &Path, runs: usize) -> io::Result<()> {
    println!(
        "| Scenario | Events | Run, ms | Recording adds | Page, ms | Page, MB |\n|---|---|---|---|---|---|"
    );
    for name in ["quickstart", "percolator/quickstart", "raft/swarm", "zab/swarm"] {
        let scenario = Scenario::load(&root.join(format!("scenarios/{name}.toml")), &[]);
        let spec = scenario
            .and_then(|scenario| scenario.spec(Seed(0), None))
            .map_err(|error| io::Error::other(error.to_string()))?;
        let pair = |_| {
            let (plain, without) = timed(|| testbed::run_spec(&spec, RunContext::default()));
            let ((recorded, _), with) = timed(|| show::record(&spec, Keep::default(), None));
            assert_eq!(
                plain.report.digest, recorded.report.digest,
                "recording a timeline should not change the run's digest"
            );
            (with / without, without)
        };
        let mut pairs: Vec<(f64, f64)> = (0..runs.max(1)).map(pair).collect();
        pairs.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (ratio, without) = pairs[pairs.len() / 2];
        let (run, timeline) = show::record(&spec, Keep::default(), None);
        let events = timeline.events.len() + timeline.left_out;
        let (page, packing) = timed(|| {
            testbed::view::page::html(&[
                show::result_chapter(&spec, &run, String::new()).pack(Some(timeline), 1)
            ])
        });
        let (percent, size) = (100.0 * (ratio - 1.0), page.len() as f64 / 1e6);
        println!("| `{name}` | {events} | {without:.0} | {percent:.0} % | {packing:.0} | {size:.1} |");
    }
    Ok(())
}

/// Returns the result of `work` and its CPU time in milliseconds.
fn timed<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let start = ProcessTime::now();
    (work(), start.elapsed().as_secs_f64() * 1e3)
}
