//! The laws of a fair comparison, for the built-in protocols, the template's and a chain.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rand::Rng;
use rand::seq::{IndexedRandom, SliceRandom};
use seedbed::sim::rng::{Keys, Purpose};
use seedbed::testbed::compare::{Cell, Conclusion, Outcome, RunFacts, Variants, fair_settings};
use seedbed::testbed::metrics::METRICS;
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::{RunContext, RunResult, Seed, Verdict, registry, run_spec};

use crate::chain;
use crate::own_protocols::enlist;

const WITH_LEADER: [&str; 6] = ["raft", "multi-paxos", "zab", "vr", "template", "chain"];
const LEADERLESS: [&str; 2] = ["abd", "paxos"];
const REGIONS: [&str; 5] = ["ireland", "canada", "california", "singapore", "sao-paulo"];

fn all_protocols() -> impl Iterator<Item = &'static str> {
    WITH_LEADER.into_iter().chain(LEADERLESS)
}

fn draws(case: u64) -> impl Rng {
    Keys::new(Seed(case)).stream(Purpose::new("fairness"), 0)
}

/// A scenario that only writes. `workload` adds keys to that table.
fn scenario(protocol: &str, nodes: u16, workload: &str, rest: &str) -> String {
    let write = if protocol == "paxos" { "decide" } else { "put" };
    format!(
        "name = 'law'\ncluster = {{ protocol = '{protocol}', nodes = {nodes}, clients = 12 }}\n\
         workload = [{{ keys = 5000, mix = {{ {write} = 1 }}, {workload} }}]\n{rest}"
    )
}

/// Three nodes in three regions, whose round trips are short enough for the default timeouts.
fn across_regions(protocol: &str, regions: &[&str], rest: &str) -> String {
    let net = format!(
        "budget.time = '4s'\nnet.nodes-in = {regions:?}\nnet.clients-in = ['a']\n\
         net.round-trips = {{ a = {{ b = '10ms', c = '60ms' }}, b = {{ c = '50ms' }} }}\n{rest}"
    );
    scenario(protocol, 3, "rate = 40, retry-after = '400ms'", &net)
}

fn parse(text: &str, set: &[String]) -> Scenario {
    enlist();
    Scenario::parse("law.toml", text, set).unwrap_or_else(|error| panic!("{error}"))
}

fn run(scenario: &Scenario, seed: u64) -> RunResult {
    let spec = scenario.spec(Seed(seed), None).unwrap_or_else(|error| panic!("{error}"));
    run_spec(&spec, RunContext::default())
}

/// Compares named scenarios as `seedbed compare` does, in all metrics.
fn compare(texts: &[(&str, String)], seeds: Range<u64>) -> (Variants, Conclusion) {
    let cells = |set: &[String]| {
        Vec::from_iter(texts.iter().map(|(_, text)| Cell { set: Vec::new(), scenario: parse(text, set) }))
    };
    let specs = |cells: &[Cell]| {
        let spec = |cell: &Cell| cell.scenario.spec(Seed(seeds.start), None).expect("the seed should plan");
        Vec::from_iter(cells.iter().map(spec))
    };
    let given = cells(&[]);
    let fair = cells(&fair_settings(&given, &specs(&given)));
    let results = |cell: &Cell| -> (Vec<_>, Vec<_>) {
        let runs = seeds.clone().map(|seed| run(&cell.scenario, seed));
        runs.map(|run| (Outcome::measured(&run), RunFacts::of(&run))).unzip()
    };
    let (outcomes, facts) = fair.iter().map(results).unzip();
    let names = texts.iter().map(|(name, _)| (*name).to_owned()).collect();
    let variants = Variants::new(names, outcomes).with_facts(facts);
    let conclusion = variants.conclude(&Vec::from_iter(0..METRICS.len()), false);
    let conclusion = conclusion.with_notes(&variants, &specs(&fair), &[]);
    (variants, conclusion)
}

/// The copy lists its regions in another order, and so has another node in the slow one.
#[test]
fn variant_does_not_beat_its_own_copy() {
    for (case, protocol) in (0..).zip(all_protocols()) {
        let mut regions = ["a", "b", "c"];
        regions.shuffle(&mut draws(case));
        let variant = |regions: [&str; 3], fault: &str| {
            let node = 1 + regions.iter().position(|region| *region == "c").expect("`c` is listed");
            let slow = format!(
                "fault = [{{ name = '{fault}', kind = 'slow-disk', at = '2s', for = '1s', target = 'n{node}', factor = 5 }}]"
            );
            across_regions(protocol, &regions, &slow)
        };
        let original = variant(regions, "slow");
        regions.rotate_left(1);
        let (_, conclusion) = compare(&[("original", original), ("copy", variant(regions, "other"))], 0..6);
        assert_eq!((conclusion.best, conclusion.unranked), Default::default(), "{protocol}");
    }
}

#[test]
fn order_of_variants_and_regions_changes_no_winner() {
    let winners = |case: u64| {
        let rng = &mut draws(case);
        let mut regions = ["a", "b", "c"];
        regions.rotate_left(case as usize);
        let mut protocols = Vec::from_iter(all_protocols());
        protocols.shuffle(rng);
        let texts = Vec::from_iter(protocols.iter().map(|it| (*it, across_regions(it, &regions, ""))));
        let (_, conclusion) = compare(&texts, 0..6);
        assert_eq!(conclusion.unranked, [""; 0], "{}", conclusion.sentence);
        let sets = conclusion.best.into_iter().map(|(metric, names)| (metric, BTreeSet::from_iter(names)));
        BTreeMap::from_iter(sets)
    };
    let first = winners(0);
    assert!(
        first.contains_key("bytes per operation") && first.contains_key("fsyncs per operation"),
        "{first:?}"
    );
    for case in 1..3 {
        assert_eq!(winners(case), first, "case {case}");
    }
}

#[test]
fn every_protocol_has_its_first_leader_where_the_seed_or_the_scenario_says() {
    let shares = |key: &str, seeds| {
        let text = |it| {
            across_regions(it, &["a", "b", "c"], "").replace("clients = 12", &format!("clients = 12{key}"))
        };
        let (variants, _) = compare(&WITH_LEADER.map(|it| (it, text(it))), seeds);
        let rounded =
            |variant| variants.leader_shares(variant).into_iter().map(|(zone, it)| format!("{zone} {it:.0}"));
        BTreeSet::from_iter((0..WITH_LEADER.len()).map(|variant| Vec::from_iter(rounded(variant)).join(", ")))
    };
    assert_eq!(Vec::from_iter(shares("", 0..3)), ["a 33, b 33, c 33"]);
    assert_eq!(Vec::from_iter(shares(", first-leader = 'c'", 0..3)), ["c 100"]);
    assert_eq!(Vec::from_iter(shares(", first-leader = 'n2'", 3..5)), ["b 100"]);
    assert!(shares(", first-leader = 'any'", 0..3).len() > 1, "ZAB and VR should choose other nodes");
}

/// Without the renumbering, the crash would always hit VR's leader, and never ZAB's.
#[test]
fn fault_of_a_named_node_hits_the_leader_equally_often_in_each_protocol() {
    let crash = "budget.time = '3s'\nfault = [{ kind = 'crash', at = '1500ms', target = 'n1', restart-after = '1s' }]";
    let texts = ["raft", "zab", "vr", "template"].map(|it| (it, scenario(it, 3, "rate = 100", crash)));
    let (variants, _) = compare(&texts, 0..6);
    let elections = METRICS.iter().position(|it| it.name == "elections").expect("the metric should exist");
    for outcomes in &variants.outcomes {
        assert_eq!(
            Vec::from_iter(outcomes.iter().map(|it| it.figures[elections])),
            [1.0, 0.0, 0.0, 1.0, 0.0, 0.0]
        );
    }
}

#[test]
fn bytes_sent_and_written_are_at_least_the_payload_times_its_copies() {
    for (case, protocol) in (0..).zip(all_protocols().chain(all_protocols())) {
        let rng = &mut draws(case);
        let nodes = *[3, 5].choose(rng).expect("the list is not empty");
        let size: u64 = rng.random_range(1000..8000);
        let text =
            scenario(protocol, nodes, &format!("rate = 50, value-size = '{size}B'"), "budget.time = '2s'");
        let RunResult { report, measurements, .. } = run(&parse(&text, &[]), case);
        assert!(report.verdict == Verdict::Ok && report.operations.answered > 50, "{protocol}: {report:?}");
        // A client's last write may not have reached every node.
        let payload = (report.operations.answered - 12) * size;
        let copies = u64::from(nodes);
        assert!(report.seen.peer_bytes >= payload * (copies - 1), "{protocol}: {:?}", report.seen);
        assert!(!measurements.has_false_sizes(), "{protocol}");
        let is_durable = registry::find(protocol).is_some_and(|it| it.failures.stable_storage);
        assert!(
            !is_durable || report.world.disk_bytes_written >= payload * copies,
            "{protocol}: {:?}",
            report.world
        );
    }
}

/// Each write to two nodes crosses the link between them. Only a protocol without a leader uses both directions for that.
#[test]
fn no_link_carries_more_than_its_bandwidth() {
    for (case, protocol) in (0..).zip(all_protocols()) {
        let rng = &mut draws(case);
        let megabits: u64 = rng.random_range(2..6);
        let mut regions = REGIONS.choose_multiple(rng, 2);
        let [one, other] = [(); 2].map(|()| regions.next().expect("two were chosen"));
        let net = format!(
            "budget.time = '4s'\nnet = {{ bandwidth = '{megabits}Mbit', round-trips.{one}.{other} = '2ms' }}"
        );
        let text = scenario(
            protocol,
            2,
            "rate = 2000, value-size = '4KiB', retry-after = '1s', timeout = '3s'",
            &net,
        );
        // Many clients of Paxos spend the link on their retries.
        let clients = if protocol == "paxos" { 2 } else { 12 };
        let report = run(&parse(&text, &[format!("cluster.clients={clients}")]), case).report;
        let directions = if LEADERLESS.contains(&protocol) { 2 } else { 1 };
        let capacity = directions * megabits * 1_000_000 / 8 * 4;
        let carried = report.operations.answered * 4096;
        assert!(
            (capacity / 10..=capacity).contains(&carried),
            "{protocol} carried {carried} of {capacity} bytes"
        );
    }
}

#[test]
fn protocol_with_false_sizes_has_no_rank_where_bytes_count() {
    let conclude = |size: &str, net: &str| {
        let workload = format!("rate = 20, value-size = '{size}'");
        let rest = format!("budget.time = '2s'\n{net}");
        compare(&["raft", "chain"].map(|it| (it, scenario(it, 3, &workload, &rest))), 0..3).1
    };
    let limited = "net.bandwidth = '4Mbit'";
    assert_eq!(conclude("4KiB", limited).unranked, [""; 0]);
    // The default size exceeds the payload of a tiny value, and a constant is no default.
    let cases: [(chain::Sizing, _); 2] = [(size_of_val, "1B"), (|_| 100, "4KiB")];
    for (sizing, size) in cases {
        chain::SIZING.set(sizing);
        assert_eq!(conclude(size, limited).unranked, ["chain"], "{size}");
        let free = conclude(size, "");
        assert!(
            free.unranked.is_empty() && !free.best.contains_key("bytes per operation"),
            "{}",
            free.sentence
        );
    }
}

#[test]
fn template_suspects_its_leader_as_late_as_the_built_in_raft() {
    let crash = "budget.time = '8s'\nfault = [{ kind = 'crash', at = '4s', target = '@leader', restart-after = '3s' }]";
    let text = |it| {
        scenario(it, 3, "rate = 100", crash).replace("clients = 12", "clients = 12, suspect-after = '700ms'")
    };
    let (variants, _) = compare(&["raft", "template"].map(|it| (it, text(it))), 0..4);
    for variant in 0..2 {
        let outage = variants.fault_costs(variant)[0].outage_ms.mean;
        assert!((650.0..2000.0).contains(&outage), "{}: {outage} ms", variants.names[variant]);
    }
}
