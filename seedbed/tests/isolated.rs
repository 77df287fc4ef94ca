//! Sweeps that give each run a new process.

use std::sync::Once;
use std::sync::atomic::{AtomicU8, Ordering};

use seedbed::net::UdpSocket;
use seedbed::testbed::registry;
use seedbed::testbed::scenario::{Scenario, Seeds};
use seedbed::testbed::shrink::Workers;
use seedbed::testbed::sweep::{Sweep, Work, isolated};

struct OneWorker;

impl Workers for OneWorker {
    fn until(&self, jobs: usize, job: &(dyn Fn(usize) -> bool + Sync)) {
        (0..jobs).any(job);
    }
}

/// Registers a program that sends the value of a static.
fn register() {
    static REGISTERED: Once = Once::new();
    static RUNS: AtomicU8 = AtomicU8::new(0);
    let program = registry::program("isolated", "", |bed| {
        bed.servers(async |_| {
            println!("{{}}");
            let runs = RUNS.fetch_add(1, Ordering::Relaxed);
            UdpSocket::bind("0.0.0.0:0").await?.send_to(&[runs], "n1:1").await.map(drop)
        });
    });
    REGISTERED.call_once(|| registry::enlist(program));
}

#[test]
#[ignore = "a sweep runs it in a process of its own"]
fn child() {
    register();
    assert!(isolated::is_child(), "only a sweep should start this test");
    isolated::serve(|_, _| Box::new(|| None)).expect("the sweep should send a request");
}

/// Returns how many runs passed, were not deterministic, and did not finish.
fn sweep(child: Option<&str>) -> [usize; 3] {
    register();
    let scenario = Scenario::parse("x.toml", "name = \"x\"\n[cluster]\nprogram = \"isolated\"", &[]);
    let mut work = Work::new(vec![scenario.expect("the scenario is valid")], Seeds::range(0, 3));
    if let Some(child) = child {
        work.isolation.push(std::env::current_exe().expect("the test binary should have a path").into());
        work.isolation.extend(["--ignored", "--exact", "--nocapture", child].map(Into::into));
    }
    let mut sweep = Sweep::new(&work);
    sweep.run_until_failure(&OneWorker).expect("every seed is valid");
    let totals = &sweep.scenarios[0];
    [totals.tally.ok as usize, totals.unstable.len(), totals.unfinished.len()]
}

#[test]
fn program_with_a_static_repeats_only_in_new_processes() {
    assert_eq!(sweep(None)[1], 1);
    assert_eq!(sweep(Some("isolated::child")), [3, 0, 0]);
    assert_eq!(sweep(Some("no such test")), [0, 0, 3]);
}
