//! Records in the format of Antithesis's SDKs, and the table of properties.

use super::{run, scenario, write};
use crate::binaries::has;
use crate::command::TestDir;

/// Takes an id, `assert_type`, `must_hit`, `hit` and `condition`.
const ASSERT: &str = r#"echo '{"antithesis_assert": {"id": "'"$1"'", "assert_type": "'$2'", "must_hit": '$3', "hit": '$4',
"condition": '$5', "location": {"file": "a.py", "begin_line": 7}, "details": {"sum": 9}}}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl"#;

fn asserting(name: &str) -> Option<TestDir> {
    let dir = scenario(name, "")?;
    dir.write("assert.sh", ASSERT);
    Some(dir)
}

#[test]
fn each_kind_decides_a_run_and_a_sweep() {
    let Some(dir) = asserting("kinds") else { return };
    for (record, status, of_run, of_sweep) in [
        ("always true true true", "held", 0, 0),
        ("always true true false", "failed", 1, 1),
        ("always true false false", "never-reached", 0, 3),
        ("always false true false", "failed", 1, 1),
        ("always false false false", "never-reached", 0, 0),
        ("sometimes true true true", "held", 0, 0),
        ("sometimes true true false", "never-true", 0, 3),
        ("sometimes true false false", "never-reached", 0, 3),
        ("reachability true true true", "held", 0, 0),
        ("reachability true false true", "never-reached", 0, 3),
        ("reachability false true false", "failed", 1, 1),
        ("reachability false false false", "held", 0, 0),
    ] {
        run(&dir, &format!("test.first = 'sh assert.sh p {record}'")).exits(of_run);
        let sweep = dir.line("sweep s.toml --seeds 0..2 --json").exits(of_sweep).json();
        let mut properties = sweep["scenarios"][0]["properties"].as_array().into_iter().flatten();
        assert_eq!(properties.find(|it| it["name"] == "p").expect(record)["status"], status, "{record}");
    }
}

#[test]
fn failed_assertion_of_a_node_shows_its_place_and_details() {
    let Some(dir) = asserting("of-node") else { return };
    let keys = "cluster = { nodes = 1, command = \"sh -c 'sh {here}/assert.sh kept always true true false; sleep 9'\" }";
    has(
        &run(&dir, keys).exits(1).out,
        &["`kept` is false on n1", "property/kept", "at a.py:7", r#"{"sum":9}"#],
    );
}

#[test]
fn invalid_record_is_no_pass() {
    let Some(dir) = asserting("invalid") else { return };
    has(
        &run(&dir, "test.first = 'sh assert.sh p never true true true'").exits(2).out,
        &["invalid record", "never"],
    );
}

#[test]
fn every_output_of_a_sweep_has_the_properties() {
    let Some(dir) = asserting("outputs") else { return };
    write(
        &dir,
        "test.first = ['sh assert.sh <paid> sometimes true true false', 'sh assert.sh kept always true true true']",
    );
    let out = dir.line("sweep s.toml --seeds 0..3 --junit j.xml --report r.html").exits(3).out;
    has(&out, &["1 property missed", "never true 3 <paid>", "held 3 kept"]);
    let junit = dir.read("j.xml");
    has(&junit, &[r#"name="&lt;paid&gt;" classname="s"> <error message="never true""#, "held in 3 runs"]);
    has(&dir.line("hunt s.toml --runs 4").exits(3).out, &[r#"the property "<paid>" was never true"#]);
}

#[test]
fn only_the_merged_shards_need_to_reach_a_property() {
    let Some(dir) = asserting("shards") else { return };
    let draw = "$(($(od -An -N1 -tu1 /dev/urandom) % 2))";
    dir.write("coin.sh", format!("sh $1 side-{draw} sometimes true true true"));
    let declare = |side| format!("'sh assert.sh side-{side} sometimes true false false'");
    write(&dir, &format!("test.first = [{}, {}, 'sh coin.sh assert.sh']", declare(0), declare(1)));
    dir.line("sweep s.toml --seeds 0..1").exits(3);
    dir.line("sweep plan s.toml --seeds 0..8 --shard-seeds 1 --out shards").exits(0);
    for shard in 0..8 {
        dir.line(&format!("sweep shard shards --index {shard}")).exits(0);
    }
    has(&dir.line("sweep merge shards").exits(0).out, &["side-0", "side-1"]);
}

#[test]
fn assertion_does_not_hide_the_failure_of_a_slow_test() {
    let Some(dir) = asserting("slow-test") else { return };
    let keys = |record: &str, seconds: u32| {
        format!(
            "test.run = 'sh -c \"sleep {seconds}; exit 1\"'\n\
             service.a.command = 'sh -c \"sh {{here}}/assert.sh p {record} true true true; sleep 9999\"'"
        )
    };
    for record in ["reachability", "sometimes"] {
        run(&dir, &keys(record, 30)).exits(1);
        run(&dir, &keys(record, 999)).exits(3);
    }
    run(&dir, &keys("always", 3)).exits(1);
    has(&run(&dir, &keys("always", 999)).exits(0).out, &["not checked the exit of `test.run`"]);
}

#[test]
fn run_goes_on_after_a_failed_assertion() {
    let Some(dir) = asserting("goes-on") else { return };
    let fails = |name| format!("'sh assert.sh {name} always true true false'");
    let known = "[[known]]\nreason = 'r'\nsignature = 'property/cold'";
    let keys = format!("test.first = [{}, {}, {}, 'false']\n", fails("cold"), fails("lost"), fails("cold"));
    has(&run(&dir, &keys).exits(1).out, &["property/cold", "property/lost", "signature test/first"]);

    write(&dir, &format!("{keys}{known}"));
    let swept = &dir.line("sweep s.toml --seeds 0..2 --json").exits(1).json()["scenarios"][0];
    let findings = swept["tally"]["findings"].as_object().expect("a tally should have findings");
    assert_eq!(Vec::from_iter(findings.keys()), ["property/lost", "test/first"]);
    for signature in findings.keys() {
        let replay = swept["replays"][signature]["0"].as_str().expect(signature);
        has(&dir.line(&format!("replay {replay} --allow-commands")).exits(1).out, &["reproduced", signature]);
    }
    has(&dir.line("hunt s.toml --runs 2").exits(1).out, &["finding property/lost", "finding test/first"]);
    has(&dir.line("shrink s.toml --max-runs 2").exits(1).out, &["signature property/lost"]);

    // The other checks have passed in each run, so the known finding hides nothing.
    write(&dir, &format!("test.first = ['echo a is missing', {}]\n{known}", fails("cold")));
    let out = dir.line("sweep s.toml --seeds 0..2").exits(0).out;
    has(&out, &["2 with a known finding"]);
    assert!(!out.contains("did not fail, but printed"), "{out}");
}

#[test]
fn false_sometimes_gets_a_warning_unless_a_real_check_stands_beside_it() {
    let Some(dir) = asserting("only-sometimes") else { return };
    let sometimes = "'sh assert.sh p sometimes true true false'";
    for (keys, is_warned) in [
        (format!("test.run = {sometimes}"), true),
        (format!("test.finally = {sometimes}"), true),
        (format!("test.run = [{sometimes}, 'sh assert.sh q always true true true']"), false),
        (format!("test = {{ run = {sometimes}, finally = 'true' }}"), false),
    ] {
        let out = run(&dir, &keys).exits(0).out;
        assert_eq!(out.contains("such as `p` was false, which fails no run"), is_warned, "{out}");
    }
}

#[test]
fn unwritten_file_of_an_sdk_counts_only_without_any_assertion() {
    let Some(dir) = asserting("unwritten") else { return };
    let keys = |finally| {
        format!(
            "test = {{ run = 'sh -c \"sleep 99 >> $ANTITHESIS_SDK_LOCAL_OUTPUT\"', finally = '{finally}' }}"
        )
    };
    has(&run(&dir, &keys("true")).exits(0).out, &["before it wrote to /run/antithesis/sdk.jsonl"]);
    let out = run(&dir, &keys("sh assert.sh p always true true true")).exits(0).out;
    assert!(!out.contains("before it wrote"), "{out}");
}
