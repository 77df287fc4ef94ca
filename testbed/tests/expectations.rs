//! Expectations on a run's measures, and scenario rows.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use seedbed_testbed::plan::Plan;
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::{RunOptions, Seed, Verdict, run};

const TEXT: &str = r#"
name = "cut"
[cluster]
nodes = 3
[[fault]]
name = "alone"
kind = "partition"
at = "2s"
for = "2s"
groups = [["n1"], ["n2"], ["n3"]]
[budget]
time = "5s"
[[row]]
name = "quiet"
set = { "fault.alone.enabled" = false }
expect = [{ name = "never-silent", that = "answered >= 100", from = "2s", until = "4s" }]
[[row]]
name = "cut-off"
expect = [{ name = "nothing-without-a-majority", that = "answered == 0", from = "2100ms", until = "4s" }]
"#;

fn verdict(row: &str, set: &[&str]) -> Verdict {
    let set: Vec<String> = set.iter().map(|set| (*set).to_owned()).collect();
    let scenario = Scenario::parse_row("cut.toml", TEXT, &set, Some(row)).unwrap_or_else(|e| panic!("{e}"));
    run(&scenario.plan(Seed(3), None).expect("the scenario should yield a plan"), RunOptions::default())
        .report
        .verdict
}

#[test]
fn failed_expectation_is_reported_under_its_own_name() {
    assert_eq!(verdict("quiet", &[]), Verdict::Ok);
    assert_eq!(verdict("cut-off", &[]), Verdict::Ok);
    let Verdict::Violation(finding) = verdict("cut-off", &["fault.alone.enabled=false"]) else {
        panic!("`answered == 0` should fail without the partition")
    };
    assert_eq!(finding.signature, "expect/nothing-without-a-majority");
    assert!(finding.message.contains("expected answered == 0 from 2.1"), "{}", finding.message);
    let Verdict::Violation(finding) = verdict("quiet", &["fault.alone.enabled=true"]) else {
        panic!("`answered >= 100` should fail during the partition")
    };
    assert_eq!(finding.signature, "expect/never-silent");
}

/// An isolated leader loses its uncommitted entries. Both an overwrite and an explicit truncation record count.
#[test]
fn log_truncation_is_counted_for_raft_and_zab() {
    for protocol in ["raft", "zab"] {
        let text = format!(
            r#"
name = "overthrown"
[cluster]
nodes = 3
protocol = "{protocol}"
[[workload]]
rate = 500.0
mix = {{ put = 1.0 }}
[[fault]]
kind = "partition"
at = "2s"
for = "2s"
groups = [["@leader"], ["*"]]
[[expect]]
name = "cut"
that = "logs-truncated == 1"
[budget]
time = "6s"
"#
        );
        let scenario = Scenario::parse("overthrown.toml", &text, &[]).unwrap_or_else(|e| panic!("{e}"));
        let plan = scenario.plan(Seed(2), None).expect("the scenario should yield a plan");
        assert_eq!(run(&plan, RunOptions::default()).report.verdict, Verdict::Ok, "{protocol}");
    }
}

#[test]
fn each_row_of_a_scenario_file_parses_as_a_separate_scenario() {
    let rows = Scenario::parse_all("cut.toml", TEXT, &[]).expect("both rows should parse");
    let names: Vec<String> = rows.iter().map(Scenario::name).collect();
    assert_eq!(names, ["cut/quiet", "cut/cut-off"]);
    let again = rows[0].source().parse().expect("the row's source should parse again");
    assert_eq!(
        again.plan(Seed(1), None).expect("the scenario should yield a plan"),
        rows[0].plan(Seed(1), None).expect("the scenario should yield a plan")
    );
}

#[test]
fn default_row_runs_unless_another_is_selected() {
    let text = "name = 'x'\nrow = [{ name = 'a', default = false }, { name = 'b', default = true }]";
    let name = |row| Scenario::parse_row("x.toml", text, &[], row).expect("it has that row").name();
    assert_eq!([name(None), name(Some("a"))], ["x/b", "x/a"]);
    let error = Scenario::parse("x.toml", &text.replace("false", "true"), &[]).expect_err("two are too many");
    assert!(error.to_string().contains("the row `a` is the default already"), "{error}");
}

#[test]
fn errors_in_scenario_rows_and_expectations_give_their_source_location() {
    let error_of = |text: &str, row: Option<&str>| {
        Scenario::parse_row("x.toml", text, &[], row)
            .expect_err("the scenario should be rejected")
            .to_string()
    };
    assert!(error_of(TEXT, None).contains("the scenario has rows, and none is selected"));
    assert!(error_of(TEXT, Some("quite")).contains("did you mean `quiet`?"));
    let twice = format!("{TEXT}[[row]]\nname = \"quiet\"\n");
    assert!(error_of(&twice, Some("quiet")).contains("another row is named `quiet` too"));
    let claim = "name = \"x\"\n[[expect]]\nname = \"y\"\nthat = \"anwsered == 0\"\n";
    let error = error_of(claim, None);
    assert!(error.contains("x.toml:4") && error.contains("did you mean `answered`?"), "{error}");
    let path = "name = \"x\"\n[[row]]\nname = \"y\"\nset = { \"net.los\" = 0.1 }\n";
    let error = error_of(path, Some("y"));
    assert!(error.contains("x.toml:4") && error.contains("did you mean `loss`?"), "{error}");
}

/// The plan after applying a row's `set` and `--set` to a scenario that already sets the affected fields.
fn planned(row: &str, set: &[&str]) -> Plan {
    let text = format!(
        r#"
name = "x"
[cluster]
nodes = 3
options = {{ max-append-entries = 9 }}
[net]
latency = {{ uniform = {{ min = "1ms", max = "2ms" }} }}
loss = 0.1
[[workload]]
mix = {{ get = 1, put = 1 }}
[[fault]]
name = "down"
kind = "crash"
every = "1s"
restart-after = "100ms"
[check]
liveness = {{ after-heal = "3s", operations = 50 }}
[[row]]
name = "y"
{row}
"#
    );
    let set: Vec<String> = set.iter().map(|set| (*set).to_owned()).collect();
    let row = Scenario::parse_row("x.toml", &text, &set, Some("y")).unwrap_or_else(|error| panic!("{error}"));
    row.plan(Seed(0), None).expect("the scenario should yield a plan")
}

#[test]
fn all_spellings_of_an_override_path_are_equivalent() {
    for (path, value) in [
        ("cluster.options.pre-vote", "false"),
        ("cluster.options", "{ pre-vote = false }"),
        ("net.latency.uniform.max", "\"9ms\""),
        ("net.latency", "{ log-normal = { median = \"1ms\", p99 = \"9ms\" } }"),
        ("fault.down.restart-after", "{ min = \"1ms\", max = \"9ms\" }"),
        ("workload.kv-1.mix", "{ put = 1 }"),
        ("workload.kv-1.mix.put", "0.5"),
        ("check.liveness.operations", "7"),
    ] {
        let quoted = planned(&format!("set = {{ \"{path}\" = {value} }}"), &[]);
        assert_ne!(quoted, planned("", &[]), "overriding {path} should change the plan");
        let (section, field) = path.split_once('.').expect("the path should contain a dot");
        for row in [
            format!("set = {{ {path} = {value} }}"),
            format!("set.{path} = {value}"),
            format!("[row.set]\n{path} = {value}"),
            format!("[row.set.{section}]\n{field} = {value}"),
            format!("set = {{ {section} = {{ {field} = {value} }} }}"),
        ] {
            assert_eq!(planned(&row, &[]), quoted, "{row}");
        }
        for set in [format!("{path}={value}"), format!("{section}={{ {field} = {value} }}")] {
            assert_eq!(planned("", &[&set]), quoted, "--set {set}");
        }
    }
}

#[test]
fn override_clears_a_section_only_if_its_value_is_an_empty_table() {
    let liveness = |row: &str| planned(row, &[]).checks.liveness.is_some();
    assert!(liveness("set = { check = { stop-at-first = true } }"));
    assert!(!liveness("set = { check = {} }"));
}
