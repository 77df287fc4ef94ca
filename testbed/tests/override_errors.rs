//! Errors in `--set` overrides show their location and a fix.

use crate::scenario_errors::refused;

#[test]
fn malformed_override_paths_are_rejected() {
    let text = r#"
name = "x"
[[fault]]
name = "cut"
kind = "partition"
at = "10s"
for = "8s"
"#;
    let errors = refused(&text[1..], &["fault.cat.at=4s", "cluster.nodes", "fault.cut=3", "net..loss=1"]);
    let expected = r#"
--set:1:7: no fault is named `cat`
1 | fault.cat.at=4s
  |       ^^^
  = help: did you mean `cut`?
--set:1:1: an override is a path, `=` and a value
1 | cluster.nodes
  | ^^^^^^^^^^^^^
  = help: write it as --set net.loss=0.1
--set:1:7: say which field of the fault to set
1 | fault.cut=3
  |       ^^^
  = help: for example --set fault.cut.kind=…
--set:1:5: a path is made of names with dots between them
1 | net..loss=1
  |     ^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn unknown_names_in_overrides_get_suggestions() {
    let text = r#"
name = "x"
[[fault]]
name = "cut"
kind = "partition"
at = "10s"
for = "8s"
"#;
    let errors =
        refused(&text[1..], &["net.los=0.1", "fault.cut.att=4s", "cluster.protocol=zap", "nett.loss=5"]);
    let expected = r#"
--set:1:5: unknown key `los`
1 | net.los=0.1
  |     ^^^
  = help: did you mean `loss`?
--set:1:11: unknown key `att`
1 | fault.cut.att=4s
  |           ^^^
  = help: did you mean `at`?
--set:1:18: unknown protocol `zap`
1 | cluster.protocol=zap
  |                  ^^^
  = help: did you mean `zab`?
--set:1:1: unknown key `nett`
1 | nett.loss=5
  | ^^^^
  = help: did you mean `net`?
"#;
    assert_eq!(errors, expected);
}

#[test]
fn override_that_treats_a_number_as_a_table_is_rejected() {
    let text = r#"
name = "x"
[cluster]
nodes = 5
"#;
    let errors = refused(&text[1..], &["cluster.nodes.x=3"]);
    let expected = r#"
--set:1:15: `nodes` has no fields
1 | cluster.nodes.x=3
  |               ^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn malformed_override_value_is_rejected() {
    let text = r#"
name = "x"
"#;
    let errors = refused(&text[1..], &["cluster.nodes=many", "net.latency={min=1ms,max=2ms}"]);
    let expected = r#"
--set:1:18: string values must be quoted, expected literal string
1 | net.latency={min=1ms,max=2ms}
  |                  ^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn override_that_invalidates_a_line_of_the_file_is_reported_at_that_line() {
    let text = r#"
name = "x"
[[fault]]
kind = "partition"
at = "10s"
for = "8s"
groups = [["n4"], ["*"]]
"#;
    let errors = refused(&text[1..], &["cluster.nodes=3"]);
    let expected = r#"
x.toml:6:12: there is no node n4
6 | groups = [["n4"], ["*"]]
  |            ^^^^
  = help: the nodes are n1 to n3
"#;
    assert_eq!(errors, expected);
}
