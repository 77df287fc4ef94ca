//! Errors in a scenario's faults show their location and a fix.

use seedbed_testbed::scenario::Scenario;

/// The error text for an invalid scenario and its overrides.
fn refused(text: &str, set: &[&str]) -> String {
    let set: Vec<String> = set.iter().map(|text| (*text).to_owned()).collect();
    let error = Scenario::parse("x.toml", text, &set).expect_err("the scenario should be rejected");
    format!("\n{error}\n")
}

#[test]
fn partition_that_needs_more_nodes_than_exist_is_rejected() {
    let text = r#"
name = "x"
[cluster]
nodes = 3
[[fault]]
kind = "partition"
at = "10s"
for = "8s"
groups = [["n1", "n2", "n3"], ["*"]]
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:8:10: this needs 4 nodes, and there are 3
8 | groups = [["n1", "n2", "n3"], ["*"]]
  |          ^^^^^^^^^^^^^^^^^^^^^^^^^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn partition_of_single_node_cluster_is_rejected() {
    let text = r#"
name = "x"
[cluster]
nodes = 1
[[fault]]
kind = "partition"
at = "10s"
for = "8s"
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:5:8: a partition needs two nodes
5 | kind = "partition"
  |        ^^^^^^^^^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn misspelt_target_gets_a_suggestion() {
    let text = r#"
name = "x"
[[fault]]
kind = "crash"
at = "10s"
restart-after = "1s"
target = "@leadr"
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:6:10: `@leadr` names no node or client
6 | target = "@leadr"
  |          ^^^^^^^^
  = help: did you mean `@leader`?
"#;
    assert_eq!(errors, expected);
}

#[test]
fn fault_target_that_refers_to_a_missing_zone_or_condition_is_rejected() {
    let text = r#"
name = "x"
[[fault]]
kind = "crash"
at = "10s"
restart-after = "1s"
target = "@zone"
[[fault]]
kind = "crash"
at = "10s"
restart-after = "1s"
target = "@subject"
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:6:10: there are no zones
6 | target = "@zone"
  |          ^^^^^^^
  = help: name them, as in [net] zones = [["n1", "n2"], ["n3"]]
x.toml:11:10: `@subject` is the node that matches `when`, but this fault has no `when`
11 | target = "@subject"
   |          ^^^^^^^^^^
   = help: use it with `when`, or choose `@leader` or `@random`
"#;
    assert_eq!(errors, expected);
}

#[test]
fn fault_missing_required_keys_is_rejected() {
    let text = r#"
name = "x"
[[fault]]
kind = "crash"
at = "10s"
[[fault]]
kind = "partition"
at = "10s"
[[fault]]
kind = "crash"
restart-after = "1s"
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:2:1: the crash has no `restart-after`
2 | [[fault]]
  | ^^^^^^^^^
  = help: say when the node comes back, for example restart-after = "1s"
x.toml:5:1: the partition has no `for`
5 | [[fault]]
  | ^^^^^^^^^
  = help: say how long it lasts, for example for = "5s"
x.toml:8:1: the fault does not say when it strikes
8 | [[fault]]
  | ^^^^^^^^^
  = help: give it one of `at`, `every`, `when`
"#;
    assert_eq!(errors, expected);
}

#[test]
fn fault_with_two_triggers_is_rejected() {
    let text = r#"
name = "x"
[[fault]]
kind = "partition"
at = "10s"
for = "8s"
every = "5s"
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:6:9: the fault says more than once when it strikes
6 | every = "5s"
  |         ^^^^
  = help: keep one of `at`, `every`, `when`
"#;
    assert_eq!(errors, expected);
}

#[test]
fn fault_with_a_key_that_its_kind_does_not_take_is_rejected() {
    let text = r#"
name = "x"
[[fault]]
kind = "partition"
at = "10s"
for = "8s"
target = "n1"
probability = 0.5
[[fault]]
kind = "crash"
at = "10s"
restart-after = "1s"
for = "8s"
share = 0.5
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:6:10: `target` is the centre of a shape, but this partition has no shape
6 | target = "n1"
  |          ^^^^
  = help: for example groups = "isolate-one"
x.toml:7:15: `probability` belongs to a fault with `when`
7 | probability = 0.5
  |               ^^^
x.toml:12:7: a crash has no `for`
12 | for = "8s"
   |       ^^^^
   = help: it has target, restart-after
x.toml:13:9: a crash has no `share`
13 | share = 0.5
   |         ^^^
   = help: it has target, restart-after
"#;
    assert_eq!(errors, expected);
}

#[test]
fn misspelt_or_out_of_range_fault_settings_are_rejected() {
    let text = r#"
name = "x"
faults = "most"
[[fault]]
kind = "pause"
when = "leader-elcted && term > 2"
for = "1s"
[[fault]]
kind = "pause"
when = "node == n9"
for = "1s"
[[fault]]
kind = "partition"
at = "1s"
for = "1s"
groups = "brige"
[[fault]]
kind = "loss"
at = "1s"
for = "1s"
share = 2
direction = "hold"
[[fault]]
kind = "crash"
at = "1s"
restart-after = "1s"
target = ["@majority", "@majority"]
[check]
sometimes = ["crsh"]
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:2:10: unknown limit of faults `most`
2 | faults = "most"
  |          ^^^^^^
  = help: known: survivable, any
x.toml:5:8: unknown condition `leader-elcted`
5 | when = "leader-elcted && term > 2"
  |        ^^^^^^^^^^^^^^^^^^^^^^^^^^^
  = help: did you mean `leader-elected`?
x.toml:15:10: unknown shape of a partition `brige`
15 | groups = "brige"
   |          ^^^^^^^
   = help: did you mean `bridge`?
x.toml:20:9: 2 is not a share: 0 to 1
20 | share = 2
   |         ^
x.toml:28:14: unknown situation `crsh`
28 | sometimes = ["crsh"]
   |              ^^^^^^
   = help: did you mean `crash`?
"#;
    assert_eq!(errors, expected);
    let set = [
        "faults=any",
        "fault=[]",
        "check.sometimes=[]",
        "swarm={ at-once = 0 }",
        "net.zones=[[\"n1\", \"@leader\"], [\"n1\"]]",
    ];
    let errors = refused(&text[1..], &set);
    let expected = r#"
--set net.zones=[["n1", "@leader"], ["n1"]]: `@leader` cannot be in a zone; name a node such as n1
"#;
    assert!(
        errors.contains(expected.trim().rsplit(": ").next().expect("rsplit yields at least one part")),
        "{errors}"
    );
    assert!(errors.contains("n1 is in a zone already"), "{errors}");
    assert!(errors.contains("`at-once` must be at least 1"), "{errors}");
}

#[test]
fn faults_meant_for_user_programs_are_rejected_in_a_protocol_scenario() {
    let text = r#"
name = "x"
[[fault]]
kind = "chance"
at = "1s"
for = "1s"
target = "@leader"
[swarm]
kinds = ["crash", "upgrade"]
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:2:1: a chance needs the name of its point
2 | [[fault]]
  | ^^^^^^^^^
  = help: for seedbed::chance("short-batch") that is name = "short-batch"
x.toml:3:8: `chance` is for programs, and this cluster runs a protocol
3 | kind = "chance"
  |        ^^^^^^^^
  = help: name a program by `cluster.program`
x.toml:6:10: a chance cannot target the role `@leader`
6 | target = "@leader"
  |          ^^^^^^^^^
  = help: test the role in the program
x.toml:8:19: `upgrade` is for programs, and this cluster runs a protocol
8 | kinds = ["crash", "upgrade"]
  |                   ^^^^^^^^^
  = help: name a program by `cluster.program`
"#;
    assert_eq!(errors, expected);
}
