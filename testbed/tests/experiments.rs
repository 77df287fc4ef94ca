//! The measures of experiments, and the settings that they respond to.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::kv::Op;
use contract::{Bytes, EventKind, Time};
use seedbed_testbed::compare::Outcome;
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::{RunContext, RunResult, Seed, Verdict, run_spec};

use crate::scenario_errors::refused;

const CLUSTER: &str = r#"
name = "cluster"
budget.time = "2s"
cluster = { nodes = 3, clients = 10 }
workload = [{ keys = 100, rate = 200, mix = { put = 1 } }]
"#;

const STORE: &str = r#"
name = "store"
budget.time = "3s"
cluster = { nodes = 1, protocol = "solo", clients = 8 }
engine = { cache = "16KiB", memtable = "32KiB" }
disk = { profile = "nvme-plp", page-cache = "64KiB" }
workload = [{ keys = 500, value-size = "1KiB", preload = "1s", rate = 200, mix = { get = 1 } }]
"#;

fn run(text: &str, set: &[&str]) -> RunResult {
    let set = Vec::from_iter(set.iter().map(|set| (*set).to_owned()));
    let scenario = Scenario::parse("x.toml", text, &set).unwrap_or_else(|error| panic!("{error}"));
    let spec = scenario.spec(Seed(1), None).expect("the scenario should yield a spec");
    let mut context = RunContext::default();
    context.keep_history = true;
    run_spec(&spec, context)
}

/// The values of some measures after the warm-up, in a run that must pass.
fn measure<const N: usize>(text: &str, set: &[&str], names: [&str; N]) -> [f64; N] {
    let run = run(text, set);
    assert_eq!((&run.report.verdict, run.measurements.includes_preload()), (&Verdict::Ok, false));
    names.map(|name| run.measurements.value(name).expect("the measure should exist"))
}

#[track_caller]
fn assert_near(value: f64, expected: f64, share: f64) {
    assert!((value / expected - 1.0).abs() <= share, "{value} should be about {expected}");
}

#[test]
fn disk_reads_take_time_only_if_the_page_cache_has_a_limit() {
    for engine in ["cluster.engine=lsm", "cluster.engine=btree"] {
        let names = ["read-amplification", "latency-p50-ms"];
        let [reads, median] = measure(STORE, &[engine, "disk.read=3ms", "workload.preload=2s"], names);
        assert!(reads > 0.7 && median > 3.0, "{engine}: {reads} reads, {median} ms");
        let [reads, median] = measure(STORE, &[engine, "disk.read=3ms", "disk.page-cache=64MiB"], names);
        assert!(reads == 0.0 && median < 1.0, "{engine}: {reads} reads, {median} ms");
    }
}

#[test]
fn compression_saves_space_and_filters_save_reads() {
    let space = |set| measure(STORE, &[set], ["space-amplification"])[0];
    let (plain, compressed) = (space("engine.compression=none"), space("engine.compression=lz4"));
    assert!((1.0..2.0).contains(&plain) && compressed < plain / 2.0, "{plain} and {compressed}");
    let reads = |bits| measure(STORE, &["cluster.engine=lsm-tiered", bits], ["read-amplification"])[0];
    assert!(reads("engine.filter-bits=0") > 1.5 * reads("engine.filter-bits=10"));
}

#[test]
fn response_time_includes_the_wait_at_an_overloaded_client() {
    // One client completes an operation every 10 ms, and gets one every 2 ms.
    let set = ["cluster.clients=1", "workload.rate=500", "net.latency=5ms", "disk.profile=ideal"];
    let names = ["latency-p99-ms", "response-max-ms", "offered", "completed", "dropped"];
    let [service, response, offered, completed, dropped] =
        measure(CLUSTER, &[&set[..], &["cluster.nodes=1", "cluster.protocol=solo"]].concat(), names);
    assert_near(service, 10.0, 0.01);
    assert_near(response, 1600.0, 0.05);
    assert_near(offered, 750.0, 0.1);
    assert_near(completed, 150.0, 0.02);
    assert_eq!(dropped, offered - completed);
}

#[test]
fn warm_up_leaves_out_the_first_election_and_changes_no_event() {
    let names = ["latency-max-ms", "longest-unavailable-ms", "elections"];
    let [slowest, outage, elections] = measure(CLUSTER, &["budget.warm-up=0s"], names);
    assert!(slowest > 100.0 && outage > 100.0 && elections == 1.0, "{slowest}, {outage}, {elections}");
    let [slowest, outage, elections] = measure(CLUSTER, &[], names);
    assert!(slowest < 50.0 && outage == 0.0 && elections == 0.0, "{slowest}, {outage}, {elections}");
    assert_eq!(run(CLUSTER, &["budget.warm-up=1s"]).report.digest, run(CLUSTER, &[]).report.digest);
}

#[test]
fn catch_up_lasts_until_a_restarted_node_has_the_earlier_entries() {
    let crash = "[[fault]]\nkind = 'crash'\nat = '600ms'\ntarget = '@follower'\nrestart-after = '400ms'\n";
    let cut = "[[fault]]\nkind = 'partition'\nat = '500ms'\nfor = '1s'\ngroups = [['@follower'], ['*']]\n";
    let catch_up = |faults: &[&str]| measure(&[CLUSTER, &faults.concat()].concat(), &[], ["catch-up-ms"])[0];
    assert_eq!(catch_up(&[]), 0.0);
    assert!((1.0..200.0).contains(&catch_up(&[crash])), "{}", catch_up(&[crash]));
    let behind_a_cut = catch_up(&[&crash.replace("@follower", "n3"), &cut.replace("@follower", "n3")]);
    assert!((500.0..1000.0).contains(&behind_a_cut), "{behind_a_cut}");
}

#[test]
fn expectation_judges_a_percentile_within_its_window() {
    let verdict = |from: &str| {
        let expect = format!("[[expect]]\nname = 'quick'\nthat = 'response-p99-ms < 50'\nfrom = '{from}'");
        run(&format!("{CLUSTER}{expect}"), &[]).report.verdict
    };
    assert_eq!(verdict("1s"), Verdict::Ok);
    assert!(matches!(verdict("0s"), Verdict::Violation(finding) if finding.signature == "expect/quick"));
}

/// The operations of a run that begin within the preload, and the later ones.
fn operations(set: &[&str]) -> (Vec<Op>, Vec<Op>) {
    let set = [&["workload.value-size=16B", "workload.rate=2000"], set].concat();
    let (run, mut phases) = (run(STORE, &set), (Vec::new(), Vec::new()));
    assert_eq!(run.report.verdict, Verdict::Ok);
    for event in run.history.events() {
        if let EventKind::Invoke(op) = &event.kind {
            if event.time < Time(1_000_000_000) { &mut phases.0 } else { &mut phases.1 }.push(op.clone());
        }
    }
    phases
}

/// How often each key is read, or else written.
fn uses(ops: &[Op], of_reads: bool) -> BTreeMap<Bytes, u32> {
    let mut uses = BTreeMap::new();
    for op in ops {
        match op {
            Op::Get { key } if of_reads => *uses.entry(key.clone()).or_default() += 1,
            Op::Put { key, .. } if !of_reads => *uses.entry(key.clone()).or_default() += 1,
            _ => {}
        }
    }
    uses
}

#[test]
fn preload_writes_each_key_once_and_zipfian_reads_prefer_a_few() {
    let top_share = |distribution| {
        let (preload, rest) = operations(&[distribution]);
        assert_eq!((preload.len(), uses(&preload, false).len()), (500, 500));
        f64::from(uses(&rest, true).into_values().max().unwrap_or(0)) / rest.len() as f64
    };
    assert!(top_share("workload.distribution=uniform") < 0.01);
    // The weights of 500 ranks add up to 6.99.
    assert_near(top_share("workload.distribution=zipfian"), 1.0 / 6.99, 0.1);
}

#[test]
fn ycsb_d_inserts_keys_and_reads_the_latest() {
    let (preload, rest) = operations(&["workload.mix=ycsb-d"]);
    let (old, inserted, read) = (uses(&preload, false), uses(&rest, false), uses(&rest, true));
    assert!(inserted.iter().all(|(key, times)| *times == 1 && !old.contains_key(key)));
    assert_near(inserted.len() as f64 / rest.len() as f64, 0.05, 0.2);
    let of_new: u32 = read.iter().filter(|(key, _)| !old.contains_key(*key)).map(|(_, times)| times).sum();
    assert!(f64::from(of_new) > 0.5 * rest.len() as f64, "{of_new} of {}", rest.len());
}

#[test]
fn preload_that_outlasts_the_warm_up_is_inconclusive() {
    let short = ["disk.profile=hdd", "workload.preload=1ms", "budget.warm-up=1ms"];
    assert_eq!(Outcome::measured(&run(STORE, &[])).wrong, None);
    assert!(
        matches!(run(STORE, &short).report.verdict, Verdict::Inconclusive { what } if what.contains("preload"))
    );
    // A sweep may delay a preload with its faults. Only a comparison minds that.
    let paused = format!("{STORE}fault = [{{ kind = 'pause', at = '1ms', for = '2s', target = 'n1' }}]");
    let paused = run(&paused, &["workload.timeout=3s"]);
    assert!(paused.report.verdict == Verdict::Ok && Outcome::measured(&paused).wrong.is_some());
}

#[test]
fn loaded_run_has_every_key_and_its_whole_time_on_any_disk() {
    let text = format!("{STORE}fault = [{{ kind = 'pause', at = '2s', for = '1ms', target = 'n1' }}]");
    let loaded = |disk| {
        let set =
            ["workload.preload=true", "cluster.nodes=3", "cluster.protocol=raft", "workload.timeout=100ms"];
        let run = run(&text, &[&set[..], &[disk]].concat());
        assert_eq!(run.report.verdict, Verdict::Ok);
        let early = run.history.events().iter().filter(|event| event.time <= run.load_start);
        let written = early.filter(|event| matches!(event.kind, EventKind::Return(contract::Outcome::Ok(_))));
        assert_eq!(written.count(), 500);
        assert_eq!(run.spec_time(run.faults.faults[0].at), Time(2_000_000_000));
        assert_eq!(run.spec_time(run.report.simulated), Time(3_000_000_000));
        let arrivals = run.history.events().iter().filter(|event| matches!(event.kind, EventKind::Invoke(_)));
        (run.load_start, arrivals.map(|event| run.spec_time(event.time)).nth(500))
    };
    let (fast, slow) = (loaded("disk.profile=nvme-plp"), loaded("disk.profile=hdd"));
    assert!(slow.0 > fast.0 && fast.1 > Some(Time::ZERO), "{fast:?} and {slow:?}");
    assert_eq!(fast.1, slow.1, "the first operation of the load should arrive at the same time");
}

#[test]
fn slow_operations_are_no_outage_but_a_stopped_server_is() {
    let slow = [
        "cluster.nodes=1",
        "cluster.protocol=solo",
        "net.latency=150ms",
        "workload.rate=3",
        "budget.time=30s",
    ];
    let slow = [&slow[..], &["workload.retry-after=5s", "workload.timeout=5s"]].concat();
    let names = ["unavailable-ms", "outage-ms"];
    assert_eq!(measure(CLUSTER, &slow, names), [0.0, 0.0]);
    let paused = format!("{CLUSTER}fault = [{{ kind = 'pause', at = '10s', for = '3s', target = 'n1' }}]");
    for outage in measure(&paused, &slow, names) {
        assert_near(outage, 3000.0, 0.2);
    }
    assert_eq!(run(CLUSTER, &slow).report.availability.total, Duration::ZERO);
}

#[test]
fn slow_disk_of_one_node_matters_only_if_every_quorum_has_it() {
    let median =
        |set: &[&str]| measure(CLUSTER, &[set, &["workload.rate=20"]].concat(), ["latency-p50-ms"])[0];
    let one = median(&["disk.nodes.n3=hdd", "cluster.first-leader=n1"]);
    let two = median(&["disk.nodes={ n2 = 'hdd', n3 = 'hdd' }", "cluster.first-leader=n1"]);
    assert!(one < 4.0 && two > 2.0 * one, "{one} and {two} ms");
}

#[test]
fn client_in_another_zone_pays_the_round_trip() {
    let median = |net: &[&str]| {
        let solo = ["cluster.nodes=1", "cluster.protocol=solo", "disk.profile=ideal", "workload.rate=20"];
        measure(CLUSTER, &[&solo, net, &["workload.retry-after=1s"]].concat(), ["latency-p50-ms"])[0]
    };
    let aws = |clients| median(&["net.regions=aws", "net.nodes-in=['singapore']", clients]);
    assert_near(aws("net.clients-in=['canada']"), 206.0, 0.02);
    assert!(aws("net.clients-in=['singapore']") < 2.0);
    let own = ["net.round-trips={ a = { b = '40ms' } }", "net.nodes-in=['b']", "net.clients-in=['a']"];
    assert_near(median(&own), 40.0, 0.02);
}

#[test]
fn mistakes_in_experiments_name_their_remedy() {
    for (set, remedy) in [
        (&["net.regions=aws", "net.nodes-in=['irland']"][..], "ireland"),
        (&["net.round-trips={ a = { b = '1ms', c = '1ms' } }"], "add round-trips.b.c"),
        (&["net.clients-in=['a']"], "give `regions` or `round-trips`"),
        (&["disk.read-ahead=1MiB"], "give `page-cache`, too"),
        (&["disk.page-cache=1KiB"], "at least 64KiB"),
        (&["workload.mix=ycsb-g"], "ycsb-"),
        (&["disk.nodes.n4=hdd"], "unknown node `n4`"),
        (&["cluster.first-leader=n3", "cluster.learners=1"], "no node that can lead"),
        (&["net.regions=aws", "cluster.first-leader=irland"], "ireland"),
        (&["compare.vary=disk.profile"], "give `values`, too"),
    ] {
        let error = refused(CLUSTER, set);
        assert!(error.contains(remedy), "{error}");
    }
}
