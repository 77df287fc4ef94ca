//! Runs that hit a resource limit, and numbers that are too large to be run.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use contract::Time;
use seedbed_testbed::limits::{self, LIMITS};
use seedbed_testbed::replay::Replay;
use seedbed_testbed::scenario::{self, Scenario};
use seedbed_testbed::units::parse_bytes;
use seedbed_testbed::{Exceeded, RunOptions, Seed, Verdict, run, run_within};

const TEXT: &str = "name = \"small\"\n[budget]\ntime = \"20s\"\n[[workload]]\nkind = \"kv\"\n";
const LIMIT: Exceeded = Exceeded::Time(Duration::from_secs(1));

fn scenario(changes: &[&str]) -> Scenario {
    let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
    Scenario::parse("small.toml", TEXT, &changes).expect("the scenario should parse")
}

#[test]
fn resource_limit_stops_a_run_only_when_exceeded() {
    let plan = scenario(&[]).plan(Seed(7), None).expect("the scenario should yield a plan");
    let free = run(&plan, RunOptions::default()).report;
    let asked = Cell::new(0);
    let limited = run_within(&plan, RunOptions::default(), &mut || {
        asked.set(asked.get() + 1);
        None
    });
    let limited = limited.expect("a run within its limits should finish").report;
    assert_eq!((limited.digest, limited.verdict), (free.digest, free.verdict));

    let half = asked.replace(0) / 2;
    assert!(half > 2, "the limit should be polled repeatedly during the run");
    let ended = run_within(&plan, RunOptions::default(), &mut || {
        asked.set(asked.get() + 1);
        (asked.get() >= half).then_some(LIMIT)
    });
    let unfinished = ended.err().expect("the run should stop at its limit");
    assert_eq!((unfinished.limit, unfinished.is_over, asked.get()), (LIMIT, false, half));
    assert!(unfinished.simulated > Time::ZERO && unfinished.simulated < free.simulated);
}

const ONE: &str = "name = \"one\"
[cluster]
clients = 1
[budget]
time = \"1s\"
[[workload]]
rate = 1
[[fault]]
name = \"rot\"
kind = \"bit-rot\"
at = \"500ms\"
";
const SHARDED: &str = "name = \"one\"
[cluster]
clients = 1
[transactions]
[budget]
time = \"1s\"
[[workload]]
kind = \"list-append\"
keys = 1000
rate = 1
";

/// The complaints about a scenario with these overrides, each with its help.
fn refused(text: &str, changes: &[&str]) -> Vec<String> {
    let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
    let Err(error) = Scenario::parse("x.toml", text, &changes) else { return Vec::new() };
    let told =
        |one: &scenario::Diagnostic| format!("{}; {}", one.message, one.help.as_deref().unwrap_or("-"));
    error.diagnostics().iter().map(told).collect()
}

#[test]
fn maximum_is_accepted_and_larger_values_are_rejected() {
    for limit in LIMITS {
        let (section, key) = limit.field.split_once('.').expect("a limit's field has the form section.key");
        let sharded = section == "transactions" || key == "actions";
        let (text, path) = match section {
            "workload" if sharded => (SHARDED, format!("workload.list-append-1.{key}")),
            "workload" => (ONE, format!("workload.kv-1.{key}")),
            "fault" => (ONE, format!("fault.rot.{key}")),
            _ => (if sharded { SHARDED } else { ONE }, limit.field.to_owned()),
        };
        let more = match limit.shown().parse::<u64>() {
            Ok(most) => (most + 1).to_string(),
            Err(_) => format!(
                "\"{}B\"",
                parse_bytes(limit.shown()).expect("a limit should be a number or a size") + 1
            ),
        };
        let most = limit.most;
        assert_eq!(refused(text, &[&format!("{path}={most}")]), [""; 0], "{path}");
        for value in
            [more.clone(), format!("{{ min = {most}, max = {more} }}"), format!("{{ one_of = [{more}] }}")]
        {
            let told = refused(text, &[&format!("{path}={value}")]);
            let field = limit.field;
            assert_eq!(
                told,
                [format!("`{field}` is at most {}; write {most} or less", limit.shown())],
                "{value}"
            );
        }
    }
}

#[test]
fn exceeded_limit_error_points_at_the_value() {
    let text =
        "name = \"x\"\n[cluster]\nnodes = 65535\n[[workload]]\nkeys = 4294967295\ntimeout = \"1000001h\"\n";
    let error = Scenario::parse("x.toml", text, &[])
        .expect_err("values above their limits should be rejected")
        .to_string();
    let expected = "\
x.toml:3:9: `cluster.nodes` is at most 1000
3 | nodes = 65535
  |         ^^^^^
  = help: write 1000 or less
x.toml:5:8: `workload.keys` is at most 1000000
5 | keys = 4294967295
  |        ^^^^^^^^^^
  = help: write 1000000 or less
x.toml:6:11: `workload.timeout` is at most 1000000h
6 | timeout = \"1000001h\"
  |           ^^^^^^^^^^
  = help: write \"1000000h\" or less";
    assert_eq!(error.trim_end(), expected);
}

#[test]
fn settings_that_are_too_large_in_combination_are_rejected() {
    let told = |text, changes: &[&str]| refused(text, changes).concat();
    let lower = "lower one of these numbers";
    assert_eq!(
        told(SHARDED, &["cluster.nodes=100", "transactions.spares=200"]),
        format!("`nodes` × (1 + `shards` + `spares`) is more than 20000 replicas; {lower}")
    );
    assert_eq!(
        told(ONE, &["cluster.clients=21", "workload.kv-1.keys=1000000"]),
        format!("`clients` × `keys` is more than 20000000; {lower}")
    );
    assert_eq!(
        told(ONE, &["workload.kv-1.rate=1000", "workload.kv-1.value-size=\"16MiB\""]),
        format!("`rate` × `time` × (`value-size` + 256B) is more than 4GiB; {lower}")
    );
    assert_eq!(
        told(ONE, &["budget.time=\"100s\"", "swarm.every=\"1ms\""]),
        format!("`time` / `swarm.every` × kinds of faults is more than 1000000 faults; {lower}")
    );
}

#[test]
fn scenarios_with_large_but_allowed_values_run_successfully() {
    for (text, change) in [
        (ONE, "workload=[{ rate = 20, value-size = \"100KiB\", mix = { put = 1 } }]"),
        (SHARDED, "transactions.shards=16"),
    ] {
        let scenario =
            Scenario::parse("x.toml", text, &[change.to_owned()]).expect("the scenario should parse");
        let plan = scenario.plan(Seed(1), None).expect("the scenario should yield a plan");
        assert_eq!(run(&plan, RunOptions::default()).report.verdict, Verdict::Ok, "{change}");
    }
}

#[test]
fn replay_file_with_a_value_above_its_limit_is_rejected() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let text = std::fs::read_to_string(root.join("replays/ack-before-fsync.json"))
        .expect("the replay file should be readable");
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("too-much.json");
    for (key, more, told) in [
        ("nodes", "65535", "cluster.nodes is more than 1000"),
        ("keys", "4294967295", "workload.keys is more than 1000000"),
        ("value_size", "17000000", "workload.value-size is more than 16MiB"),
    ] {
        let plan = text.find("\"plan\": {").expect("the replay should contain a plan");
        let at = plan + text[plan..].find(&format!("\"{key}\": ")).expect("the plan should contain the key");
        let end = at + text[at..].find([',', '\n']).expect("a comma or newline should follow the value");
        let changed = format!("{}\"{key}\": {more}{}", &text[..at], &text[end..]);
        std::fs::write(&path, changed).expect("writing the edited replay should succeed");
        let error =
            Replay::load(&path).expect_err("values above their limits should be rejected").to_string();
        let line = text[..at].matches('\n').count() + 1;
        assert!(error.contains(&format!("too-much.json:{line}:")) && error.contains(told), "{error}");
    }
}

#[test]
fn schema_and_documentation_list_the_limits() {
    let schema = scenario::schema();
    let nodes = &schema["$defs"]["Cluster"]["properties"]["nodes"];
    assert_eq!(nodes["maximum"], 1000);
    assert_eq!(nodes["description"], "Number of servers. At most 1000.");
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/keys.md");
    let page = std::fs::read_to_string(page).expect("docs/reference/keys.md should be readable");
    assert!(
        page.contains(&limits::table()),
        "docs/reference/keys.md is out of date; run `cargo xtask manual --write`"
    );
}
