//! `seedbed compare` without `--vary`, its conclusions and its tables.

use serde_json::json;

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
    let compared = dir.line(line).exits(1);
    let conclusion = &compared.json()["conclusion"];
    assert_eq!((&conclusion["unranked"], &conclusion["best"]), (&json!(["hdd"]), &json!({})));
    let first = compared.err.lines().nth(2).unwrap_or_default();
    assert!(
        first.starts_with("hdd has no rank, because 2 of 2 runs failed: the preload"),
        "{}",
        compared.err
    );
    assert!(compared.err.contains("  disk.flush: "), "{}", compared.err);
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
