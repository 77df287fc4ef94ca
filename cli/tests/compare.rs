//! `seedbed compare` without `--vary`, its conclusions and its tables.

use serde_json::{Value, json};

use crate::command::TestDir;

#[test]
fn built_in_comparison_runs_by_name_and_concludes() {
    let compared =
        TestDir::new("compare-built-in").line("compare wan --seeds 0..6 --set budget.time=12s --json");
    let compared = compared.exits(0);
    assert_eq!(compared.json()["conclusion"]["best"]["response p50"], json!(["one-region"]));
    assert!(compared.err.contains("one-region is best in response p50"), "{}", compared.err);
}

#[test]
fn scenario_without_variants_is_refused_with_the_built_in_names() {
    let said = TestDir::new("compare-nothing").line("compare small.toml").exits(2).err;
    assert!(said.contains("--vary") && said.contains("lsm-vs-btree"), "{said}");
}

#[test]
fn rising_rates_conclude_with_the_first_overload_and_fit_the_terminal() {
    let dir = TestDir::new("compare-load");
    dir.write(
        "load.toml",
        "name = 'load'\nbudget.time = '2s'\ncluster.clients = 2\nworkload = [{ mix = { put = 1 } }]",
    );
    let line = "compare load.toml --seeds 0..2 --json";
    let compared = dir.line_within(60, &format!("{line} --vary workload.rate=20,50,100,2000,3000")).exits(0);
    assert_eq!(compared.json()["conclusion"]["overload"], "2000");
    assert_eq!(compared.err.lines().find(|line| line.chars().count() > 60), None);
}

#[test]
fn noise_gets_no_recommended_seed() {
    let dir = TestDir::new("compare-noise");
    let compared = dir.line("compare small.toml --vary net.latency=200us,201us --seeds 0..4").exits(0);
    assert!(compared.out.contains("No variant is clearly better"), "{}", compared.out);
    assert!(!compared.out.contains("separates"), "{}", compared.out);
}

const STORE: &str = "name = 'store'\nbudget.time = '3s'\ncluster = { nodes = 1, protocol = 'solo', clients = 8 }\n\
                     workload = [{ keys = 1000, rate = 100 }]";

#[test]
fn variant_whose_preload_is_too_slow_gets_no_rank_before_the_table() {
    let dir = TestDir::new("compare-unranked");
    dir.write("store.toml", STORE);
    let line =
        "compare store.toml --seeds 0..2 --set workload.preload=500ms --vary disk.profile=nvme,hdd --json";
    let compared = dir.line(line).exits(3);
    let conclusion = &compared.json()["conclusion"];
    assert_eq!((&conclusion["unranked"], &conclusion["best"]), (&json!(["hdd"]), &json!({})));
    let first = compared.err.lines().nth(2).unwrap_or_default();
    assert!(
        first.starts_with("hdd has no rank, because 2 of 2 runs were inconclusive: the preload"),
        "{}",
        compared.err
    );
    assert!(compared.err.contains("  disk.flush: "), "{}", compared.err);
    dir.line(&line.replace("500ms", "true")).exits(0);
}

#[test]
fn compared_engines_have_equal_memory_and_a_conclusion_for_each_disk() {
    let dir = TestDir::new("compare-engines");
    dir.write("store.toml", STORE);
    let line = "compare store.toml --seeds 0..2 --vary cluster.engine=lsm,btree --vary disk.profile=nvme,hdd";
    let out = dir.line(line).exits(0).out;
    for part in [
        "Each engine has 2.00 MiB of memory.",
        "  engine.cache: 1MiB for lsm; 2MiB for btree\n",
        "\nWith disk.profile=nvme:\n",
        "\nWith disk.profile=hdd:\n",
    ] {
        assert!(out.contains(part), "`{part}` is missing in:\n{out}");
    }
    assert!(!out.contains("amplification"), "a few kilobytes say nothing about it:\n{out}");
    let out = dir.line(&format!("{line} --set engine.memtable=64KiB")).exits(0).out;
    assert!(out.contains("memory differs: btree has 8.00 MiB, lsm has 1.06 MiB."), "{out}");
}

#[test]
fn protocols_show_their_different_defaults_and_take_one_time_to_suspect_a_leader() {
    let dir = TestDir::new("compare-suspicion");
    let line = "compare small.toml --seeds 0 --vary cluster.protocol=raft,multi-paxos,vr,zab,abd";
    let out = dir.line(line).exits(0).out;
    let suspicion = "  cluster.suspect-after: 150ms to 300ms for raft, multi-paxos and vr; 400ms for zab\n";
    assert!(out.contains(suspicion) && out.contains("; 200 for vr\n"), "{out}");
    let out = dir.line(&format!("{line} --set cluster.suspect-after=100ms")).exits(0).out;
    assert!(out.contains(": 100ms to 200ms for raft, multi-paxos and vr; 100ms for zab\n"), "{out}");
    let run = "run small.toml --json --set cluster.suspect-after=150ms --set cluster.options.heartbeat-interval=9ms";
    let options = json!({ "election-timeout": ["150ms", "300ms"], "heartbeat-interval": "9ms" });
    assert_eq!(dir.line(run).exits(0).json()["plan"]["options"], options);
}

const FAILOVER: &str = "name = 'failover'\nbudget.time = '8s'\nworkload = [{ keys = 20, rate = 200 }]\n\
    cluster = { nodes = 3, clients = 20, suspect-after = '300ms' }\n\
    fault = [{ name = 'harmless', kind = 'pause', at = '2s', for = '1ms', target = '@follower' },\n\
             { name = 'death', kind = 'crash', at = '5s', target = '@leader', restart-after = '2s' }]";

/// The sentences of a comparison's notes.
fn notes(document: &Value) -> String {
    let notes = document["conclusion"]["notes"].as_array().expect("the notes should be a list");
    String::from_iter(notes.iter().map(|note| format!("{} {}\n", note["metrics"], note["text"])))
}

#[test]
fn each_listed_fault_has_its_own_outage_and_shows_over_time() {
    let dir = TestDir::new("compare-faults");
    dir.write("failover.toml", FAILOVER);
    let line = "compare failover.toml --vary cluster.protocol=raft,zab --seeds 0..8 --json --csv runs.csv";
    let compared = dir.line(line).exits(0);
    assert!(compared.err.contains("recovery from death"), "{}", compared.err);
    let raft = &compared.json()["cells"][0];
    let cost = |fault: usize, name: &str| raft["faults"][fault][name]["mean"].as_f64().expect("a mean");
    assert_eq!((cost(0, "outage_ms"), cost(0, "recovery_ms")), (0.0, 0.0));
    let (outage, recovery) = (cost(1, "outage_ms"), cost(1, "recovery_ms"));
    assert!(250.0 < outage && outage < recovery && recovery < 2000.0, "{outage} and {recovery}");
    let table = dir.read("runs.csv");
    let rows = Vec::from_iter(table.lines().map(|line| Vec::from_iter(line.split(','))));
    let column = rows[0].iter().position(|name| *name == "warm_outage_after_death").expect("a column");
    let outages = Vec::from_iter(rows[1..=8].iter().map(|row| row[column].parse::<f64>().expect("a number")));
    assert!((outages.iter().sum::<f64>() / 8.0 - outage).abs() < 1e-6, "{outages:?} and {outage}");
    assert_ne!(outages[0], outages[1], "each run should have its own outage");
    assert_eq!(raft["over_time"]["faults"], json!([[2.0, "harmless"], [5.0, "death"]]));
    let intervals = raft["over_time"]["intervals"].as_array().expect("the intervals should be a list");
    let idle =
        Vec::from_iter(intervals.iter().filter(|it| it["throughput"] == 0.0).map(|it| it["second"].as_f64()));
    assert!(idle.len() > 3 && idle.iter().all(|at| (Some(5.0)..Some(6.0)).contains(at)), "{idle:?}");
}

#[test]
fn remaining_differences_stand_beside_the_metrics_that_they_affect() {
    let dir = TestDir::new("compare-notes");
    dir.write("failover.toml", FAILOVER);
    let notes_of = |metric: &str, more: &str| {
        let metrics = format!("compare.metrics=['{metric}']");
        let words = ["compare", "failover.toml", "--seeds", "0..2", "--json", "--set", &metrics];
        notes(&dir.run(&[&words[..], &Vec::from_iter(more.split(' '))].concat()).exits(0).json())
    };
    let protocols = "--vary cluster.protocol=raft,zab,vr";
    let speed = notes_of("throughput", &format!("{protocols} --set net.loss=0.01"));
    assert!(speed.contains("log of vr is in memory") && speed.contains("streams of zab resend"), "{speed}");
    let elections = notes_of("elections", protocols);
    assert!(elections.contains("but after 300ms in zab") && elections.contains("init-limit"), "{elections}");
    assert!(!elections.contains("in memory") && !elections.contains("first variant"), "{elections}");
    let matrix = notes_of("elections", &format!("{protocols} --vary cluster.suspect-after=300ms,400ms"));
    assert!(matrix.contains("first variant, followers suspect"), "{matrix}");
    for (retry, is_told) in [("200ms", false), ("2s", true)] {
        let outage = notes_of("longest outage", &format!("{protocols} --set workload.retry-after={retry}"));
        assert_eq!(outage.contains("may outlast an election"), is_told, "{outage}");
    }
    assert_eq!(notes_of("throughput", "--vary cluster.protocol=raft,multi-paxos"), "");
    let engines = notes_of("throughput", "--vary engine.compression=none,lz4");
    assert!(engines.contains("any read reached a disk") && engines.contains("mostly padding"), "{engines}");
}

#[test]
fn regions_get_a_warm_up_for_their_election_and_show_their_leaders() {
    let dir = TestDir::new("compare-regions");
    dir.write(
        "wan.toml",
        "name = 'wan'\nbudget.time = '12s'\ncluster = { nodes = 3, clients = 9 }\nnet.regions = 'aws'\n\
         workload = [{ rate = 10 }]\ncompare.metrics = ['throughput']",
    );
    let line = "compare wan.toml --vary cluster.protocol=raft,zab --seeds 0..3 --json";
    let fair =
        dir.line(&format!("{line} --set cluster.suspect-after=1s --set workload.retry-after=1s")).exits(0);
    assert!(
        fair.err.contains("Leaders of raft and zab: california 33 %, canada 33 %, ireland 33 %."),
        "{}",
        fair.err
    );
    assert!(fair.err.contains("each variant has cluster.first-leader=random"), "{}", fair.err);
    assert_eq!(notes(&fair.json()), "");
    let careless = "--set cluster.suspect-after=130ms --set workload.retry-after=100ms --set cluster.first-leader=any \
                    --set budget.warm-up=1ms";
    let careless = notes(&dir.line(&format!("{line} {careless}")).exits(0).json());
    let leaderless =
        "--vary cluster.protocol=abd,solo --set cluster.first-leader=n1 --set workload.mix={put=1}";
    let leaderless =
        dir.line(&format!("compare wan.toml {leaderless} --set workload.rate=30 --seeds 0..2 --json"));
    assert!(leaderless.err.contains("Leaders of solo: ireland 100 %."), "{}", leaderless.err);
    let leaderless = notes(&leaderless.json());
    assert!(
        leaderless.contains("`resend-after` above 136ms") && leaderless.contains("free client"),
        "{leaderless}"
    );
    for part in ["different places", "suspect-after` above 136ms", "workload.retry-after", "budget.warm-up"] {
        assert!(careless.contains(part), "`{part}` is missing in:\n{careless}");
    }
}

#[test]
fn early_retries_and_busy_clients_are_told_beside_the_fsyncs() {
    let dir = TestDir::new("compare-retries");
    dir.write(
        "retries.toml",
        "name = 'retries'\nbudget.time = '3s'\ncluster.clients = 4\nnet.latency = '10ms'\n\
         workload = [{ rate = 100, retry-after = '20ms' }]\ncompare.metrics = ['fsyncs per operation']",
    );
    let line = "compare retries.toml --vary cluster.nodes=3,7 --seeds 0..4 --json";
    let told = notes(&dir.line(line).exits(0).json());
    assert!(told.contains("workload.retry-after") && told.contains("free client"), "{told}");
}

#[test]
fn protocol_without_retries_loses_no_request_at_its_start() {
    let dir = TestDir::new("compare-start");
    dir.write("s.toml", "name = 's'\nbudget.time = '3s'\ncluster.clients = 4\nworkload = [{ rate = 100 }]");
    let compared =
        dir.line("compare s.toml --vary cluster.protocol=raft,abd --seeds 0..8 --json").exits(0).json();
    assert_eq!(compared["cells"][1]["metrics"]["total outage"]["value"]["mean"], 0.0, "{compared}");
}

#[test]
fn queue_that_outlasts_the_warm_up_decides_no_winner() {
    let dir = TestDir::new("compare-queue");
    dir.write(
        "queue.toml",
        "name = 'queue'\nbudget.time = '3s'\ncluster = { nodes = 3, clients = 8 }\ncpu.per-message = '300us'\n\
         workload = [{ rate = 450 }]\ncompare.metrics = ['response p99']",
    );
    for (warm_up, is_told) in [("600ms", true), ("2s", false)] {
        let line = format!(
            "compare queue.toml --vary cluster.protocol=raft,multi-paxos --set budget.warm-up={warm_up}"
        );
        let compared = dir.line(&format!("{line} --seeds 0..6")).exits(0);
        let text = compared.out + &compared.err;
        assert_eq!(text.contains("a queue from the start-up outlasts"), is_told, "{text}");
    }
}

#[test]
fn cache_that_large_pages_have_raised_is_told() {
    let dir = TestDir::new("compare-cache");
    dir.write(
        "pages.toml",
        "name = 'pages'\nbudget.time = '2s'\ncluster = { nodes = 1, protocol = 'solo', engine = 'btree' }\n\
         workload = [{ rate = 50 }]\ncompare.metrics = ['throughput']",
    );
    for (cache, is_told) in [("128KiB", true), ("512KiB", false)] {
        let line = format!("compare pages.toml --vary engine.page=4KiB,32KiB --set engine.cache={cache}");
        let told = notes(&dir.line(&format!("{line} --seeds 0..2 --json")).exits(0).json());
        assert_eq!(told.contains("32KiB needs a cache of 512KiB"), is_told, "{told}");
    }
}

#[test]
fn slower_variant_does_not_hide_an_outage_behind_its_own_threshold() {
    let dir = TestDir::new("compare-threshold");
    dir.write(
        "paused.toml",
        "name = 'paused'\nbudget.time = '6s'\ncluster = { nodes = 1, protocol = 'solo', clients = 100 }\n\
         workload = [{ rate = 100, retry-after = '2s', timeout = '3s' }]\n\
         fault = [{ kind = 'pause', at = '3s', for = '400ms', target = 'n1' }]\ncompare.metrics = ['total outage']",
    );
    let compared =
        dir.line("compare paused.toml --vary net.latency=1ms,150ms --seeds 0..3 --json").exits(0).json();
    assert_eq!(compared["conclusion"]["best"], json!({}));
    assert!(notes(&compared).contains("count as no outage"), "{}", notes(&compared));
}

#[test]
fn table_of_runs_comes_with_the_unit_of_each_column() {
    let dir = TestDir::new("compare-units");
    dir.line("compare small.toml --vary net.loss=0 --seeds 0 --csv runs.csv").exits(0);
    let (runs, units) = (dir.read("runs.csv"), dir.read("runs.units.csv"));
    let columns = Vec::from_iter(units.lines().skip(1).filter_map(|line| line.split(',').next()));
    assert_eq!(runs.lines().next(), Some(&*columns.join(",")));
    assert!(units.contains("\nlatency_p50,ms,whole run\n") && units.contains("\nwarm_dropped,%,"), "{units}");
}

#[test]
fn overflow_pages_are_named_where_they_decide_the_space() {
    let dir = TestDir::new("compare-overflow");
    dir.write("store.toml", format!("{STORE}\ncompare.metrics = ['space amplification']"));
    let line =
        "compare store.toml --seeds 0 --json --vary cluster.engine=lsm,btree --set workload.preload=true";
    let notes_at =
        |size| notes(&dir.line(&format!("{line} --set workload.value-size={size}")).exits(0).json());
    assert_eq!(notes_at("900B"), "");
    assert!(notes_at("1KiB").contains("a page of its own"), "{}", notes_at("1KiB"));
}

/// The slow server is paused for 300 ms. The fast one is paused for two seconds.
const PAUSES: &str = "name = 'pauses'\ncluster = { nodes = 1, protocol = 'solo', clients = 20 }\n\
    workload = [{ rate = 100, timeout = '4s' }]\nbudget.warm-up = '500ms'\n\
    fault = [{ name = 'gc', kind = 'pause', at = '2s', for = '300ms', target = 'n1' }]\n\
    compare = { metrics = ['service p99', 'response p99'], seeds = 4 }\n\
    row = [{ name = 'slow', set.net.latency = '10ms' }, { name = 'fast', set.fault.gc.for = '2s' }]";

#[test]
fn length_of_the_run_reverses_no_winner() {
    let dir = TestDir::new("compare-length");
    dir.write("pauses.toml", PAUSES);
    let at =
        |length: &str| dir.line(&format!("compare pauses.toml --json --set budget.time={length}")).exits(0);
    // The run ends during the long pause, whose operations have no answer yet.
    for short in [at("4s"), at("6s")] {
        assert_eq!(short.json()["conclusion"]["best"], json!({}), "{}", short.err);
        assert!(short.err.contains("service p99: slow is ahead with the faults, but fast"), "{}", short.err);
    }
    assert_eq!(at("40s").json()["conclusion"]["best"]["service p99"], json!(["fast"]));
}

#[test]
fn first_election_decides_no_percentile() {
    let dir = TestDir::new("compare-early");
    dir.write("store.toml", format!("{STORE}\ncompare.metrics = ['response p99']"));
    let line =
        "compare store.toml --seeds 0..12 --set cluster.nodes=3 --vary cluster.protocol=raft,zab --json";
    let early = dir.line(&format!("{line} --set budget.warm-up=100ms")).exits(0);
    assert_eq!(early.json()["conclusion"]["best"], json!({}), "{}", early.err);
    assert!(early.err.contains("the first election outlasts"), "{}", early.err);
}

#[test]
fn reads_of_an_lsm_tree_get_a_note_unless_the_run_compacts() {
    let dir = TestDir::new("compare-cycle");
    let line = "compare lsm-vs-btree --seeds 0 --json --set budget.time=2s --set workload.keys=4000";
    let notes_with = |mix| {
        notes(&dir.line(&format!("{line} --set workload.rate=4000 --set workload.mix={mix}")).exits(0).json())
    };
    assert!(notes_with("ycsb-c").contains("whole cycle of compactions"), "{}", notes_with("ycsb-c"));
    assert_eq!(notes_with("{get=0.1,put=0.9}"), "");
}
