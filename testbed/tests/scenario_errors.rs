//! Errors in a scenario show their location and a fix.

use seedbed_testbed::scenario::Scenario;

/// The error text for an invalid scenario and its overrides.
pub(crate) fn refused(text: &str, set: &[&str]) -> String {
    let set: Vec<String> = set.iter().map(|text| (*text).to_owned()).collect();
    let error = Scenario::parse("x.toml", text, &set).expect_err("the scenario should be rejected");
    format!("\n{error}\n")
}

#[test]
fn invalid_toml_syntax_is_rejected() {
    let text = r#"
[net
loss = 0.1
[cluster]
nodes =
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:1:5: unclosed table, expected `]`
1 | [net
  |     ^
x.toml:4:8: string values must be quoted, expected literal string
4 | nodes =
  |        ^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn duplicate_toml_key_is_rejected() {
    let text = r#"
name = "x"
name = "y"
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:2:1: duplicate key
2 | name = "y"
  | ^^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn scenario_without_a_name_is_rejected() {
    let text = r#"
[net]
loss = 0.1
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:1:1: `name` is missing
1 | [net]
  | ^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn unknown_keys_get_a_suggestion() {
    let text = r#"
name = "x"
[net]
los = 0.1
[nett]
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:1: unknown key `los`
3 | los = 0.1
  | ^^^
  = help: did you mean `loss`?
x.toml:4:2: unknown key `nett`
4 | [nett]
  |  ^^^^
  = help: did you mean `net`?
"#;
    assert_eq!(errors, expected);
}

#[test]
fn unknown_names_get_a_suggestion() {
    let text = r#"
name = "x"
[cluster]
protocol = "rafft"
engine = "rocks"
[net]
profile = "lann"
[disk]
profile = "nvm"
[[workload]]
kind = "kw"
[check]
history = "lineariseable"
monitors = ["log-matchin"]
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:12: unknown protocol `rafft`
3 | protocol = "rafft"
  |            ^^^^^^^
  = help: did you mean `raft`?
x.toml:4:10: unknown engine `rocks`
4 | engine = "rocks"
  |          ^^^^^^^
  = help: known: lsm, lsm-tiered, btree, btree-rollback, log
x.toml:6:11: unknown network profile `lann`
6 | profile = "lann"
  |           ^^^^^^
  = help: did you mean `lan`?
x.toml:8:11: unknown disk profile `nvm`
8 | profile = "nvm"
  |           ^^^^^
  = help: did you mean `nvme`?
x.toml:10:8: unknown workload `kw`
10 | kind = "kw"
   |        ^^^^
   = help: did you mean `kv`?
x.toml:12:11: unknown history check `lineariseable`
12 | history = "lineariseable"
   |           ^^^^^^^^^^^^^^^
   = help: did you mean `linearizable`?
x.toml:13:13: unknown monitor `log-matchin`
13 | monitors = ["log-matchin"]
   |             ^^^^^^^^^^^^^
   = help: did you mean `log-matching`?
"#;
    assert_eq!(errors, expected);
}

#[test]
fn unknown_fault_and_condition_get_suggestions() {
    let text = r#"
name = "x"
[[fault]]
kind = "partitoin"
[[fault]]
kind = "crash"
when = "leader-electd"
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:8: unknown fault `partitoin`
3 | kind = "partitoin"
  |        ^^^^^^^^^^^
  = help: did you mean `partition`?
x.toml:6:8: unknown condition `leader-electd`
6 | when = "leader-electd"
  |        ^^^^^^^^^^^^^^^
  = help: did you mean `leader-elected`?
"#;
    assert_eq!(errors, expected);
}

#[test]
fn unknown_operation_in_a_workload_mix_gets_a_suggestion() {
    let text = r#"
name = "x"
[[workload]]
mix = { gett = 1 }
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:9: unknown key `gett`
3 | mix = { gett = 1 }
  |         ^^^^
  = help: did you mean `get`?
"#;
    assert_eq!(errors, expected);
}

#[test]
fn quantities_without_units_are_rejected() {
    let text = r#"
name = "x"
[engine]
memtable = 64
[clock]
skew = "5 sec"
[check]
liveness = { after-heal = "5" }
[budget]
time = 5
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:12: `64` has no unit
3 | memtable = 64
  |            ^^
  = help: the units are B, KiB, MiB, GiB, kB, MB, GB; for example "64KiB"
x.toml:5:8: `sec` is not a unit
5 | skew = "5 sec"
  |        ^^^^^^^
  = help: the units are ns, us, ms, s, m, h
x.toml:7:27: `5` has no unit
7 | liveness = { after-heal = "5" }
  |                           ^^^
  = help: the units are ns, us, ms, s, m, h; for example "5s"
x.toml:9:8: `5` has no unit
9 | time = 5
  |        ^
  = help: the units are ns, us, ms, s, m, h; for example "5s"
"#;
    assert_eq!(errors, expected);
}

#[test]
fn numbers_out_of_range_are_rejected() {
    let text = r#"
name = "x"
[cluster]
clients = 70_000
[net]
loss = -0.1
[[workload]]
rate = 0
keys = 2.5
[[fault]]
kind = "crash"
when = "leader-elected"
probability = 1.5
restart-after = "-1s"
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:11: `cluster.clients` is at most 50000
3 | clients = 70_000
  |           ^^^^^^
  = help: write 50000 or less
x.toml:5:8: -0.1 is not a share: 0 to 1
5 | loss = -0.1
  |        ^^^^
x.toml:7:8: 0 is not a rate: more than 0, at most 1000000 per second
7 | rate = 0
  |        ^
x.toml:8:8: expected a whole number, found a number with a fraction
8 | keys = 2.5
  |        ^^^
x.toml:12:15: 1.5 is not a share: 0 to 1
12 | probability = 1.5
   |               ^^^
x.toml:13:17: `-1s` is negative
13 | restart-after = "-1s"
   |                 ^^^^^
   = help: write a duration such as "50ms"
"#;
    assert_eq!(errors, expected);
}

#[test]
fn zero_nodes_or_clients_are_rejected() {
    let text = r#"
name = "x"
[cluster]
nodes = 0
clients = { min = 0, max = 3 }
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:9: a cluster has at least one node
3 | nodes = 0
  |         ^
x.toml:4:11: a run needs at least one client
4 | clients = { min = 0, max = 3 }
  |           ^^^^^^^^^^^^^^^^^^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn workload_whose_operation_weights_sum_to_zero_is_rejected() {
    let text = r#"
name = "x"
[[workload]]
mix = { get = 0, put = 0 }
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:7: the weights of a mix sum to 0
3 | mix = { get = 0, put = 0 }
  |       ^^^^^^^^^^^^^^^^^^^^
  = help: give at least one operation a weight, for example { get = 1 }
"#;
    assert_eq!(errors, expected);
}

#[test]
fn workload_without_a_client_is_rejected() {
    let text = r#"
name = "x"
[cluster]
clients = 1
[[workload]]
[[workload]]
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:5:1: there is no client for this workload, `clients` is 1
5 | [[workload]]
  | ^^^^^^^^^^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn malformed_random_ranges_and_choices_are_rejected() {
    let text = r#"
name = "x"
[cluster]
nodes = { one_of = [] }
clients = { min = 3 }
[net]
loss = { min = 0.2, max = 0.1 }
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:20: a draw needs something to choose from
3 | nodes = { one_of = [] }
  |                    ^^
x.toml:4:11: a draw is either { min = a, max = b } or { one_of = [a, b, …] }
4 | clients = { min = 3 }
  |           ^^^^^^^^^^^
x.toml:6:8: the draw's `min` is above its `max`
6 | loss = { min = 0.2, max = 0.1 }
  |        ^^^^^^^^^^^^^^^^^^^^^^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn latency_median_above_p99_is_rejected() {
    let text = r#"
name = "x"
[net]
latency = { log-normal = { median = "5ms", p99 = "1ms" } }
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:11: `median` is above `p99`
3 | latency = { log-normal = { median = "5ms", p99 = "1ms" } }
  |           ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn malformed_latency_distributions_are_rejected() {
    let text = r#"
name = "x"
[net]
latency = { uniforn = { min = "1ms", max = "2ms" } }
[disk]
read = { uniform = { min = "5ms" } }
write = true
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:13: unknown key `uniforn`
3 | latency = { uniforn = { min = "1ms", max = "2ms" } }
  |             ^^^^^^^
  = help: did you mean `uniform`?
x.toml:5:20: `max` is missing
5 | read = { uniform = { min = "5ms" } }
  |                    ^^^^^^^^^^^^^^^
x.toml:6:9: expected a duration such as "50ms", found true or false
6 | write = true
  |         ^^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn unknown_protocol_option_gets_a_suggestion() {
    let text = r#"
name = "x"
[cluster]
options = { election-timeot = ["1s", "2s"] }
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:3:13: unknown option `election-timeot` of raft
3 | options = { election-timeot = ["1s", "2s"] }
  |             ^^^^^^^^^^^^^^^
  = help: did you mean `election-timeout`?
"#;
    assert_eq!(errors, expected);
}

#[test]
fn option_of_the_wrong_type_is_rejected() {
    let text = r#"
name = "x"
[cluster.options]
election-timeout = ["1s", "2s"]
heartbeat-interval = 50
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:4:22: invalid type: integer `50`, expected a string
4 | heartbeat-interval = 50
  |                      ^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn conflicting_protocol_options_are_rejected() {
    let text = r#"
name = "x"
[cluster.options]
snapshot-entries = 20
keep-entries = 50
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:4:16: keep-entries: 50 must be below snapshot-entries, 20
4 | keep-entries = 50
  |                ^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn randomly_chosen_protocol_options_that_conflict_are_rejected() {
    let text = r#"
name = "x"
[cluster.options]
snapshot-entries = 20
keep-entries = { one_of = [50, 60] }
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:2:1: keep-entries: 50 must be below snapshot-entries, 20
2 | [cluster.options]
  | ^^^^^^^^^^^^^^^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn values_of_the_wrong_type_are_rejected() {
    let text = r#"
name = 5
about = []
net = 3
fault = { kind = "crash" }
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:1:8: expected a string, found an integer
1 | name = 5
  |        ^
x.toml:2:9: expected a string, found a list
2 | about = []
  |         ^^
x.toml:3:7: expected a table, found an integer
3 | net = 3
  |       ^
x.toml:4:9: expected a list, found a table
4 | fault = { kind = "crash" }
  |         ^^^^^^^^^^^^^^^^^^
  = help: several tables of one name are written with two brackets, as in [[fault]]
"#;
    assert_eq!(errors, expected);
}

#[test]
fn error_columns_count_characters_not_bytes() {
    let text = r#"
name = "äöü"
net = { profile = "lan", loss = "ü" } # ß
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:2:33: expected a number, found a string
2 | net = { profile = "lan", loss = "ü" } # ß
  |                                 ^^^
"#;
    assert_eq!(errors, expected);
}

#[test]
fn workload_that_does_not_match_the_transaction_settings_is_rejected() {
    let text = r#"
name = "x"
[[workload]]
kind = "bank"
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:2:1: `bank` is a workload of transactions
2 | [[workload]]
  | ^^^^^^^^^^^^
  = help: add a table [transactions]
"#;
    assert_eq!(errors, expected);

    let text = r#"
name = "x"
cluster = { protocol = "abd" }
check = { history = "linearizable" }
[transactions]
shards = 9
[[workload]]
kind = "kv"
"#;
    let errors = refused(&text[1..], &["transactions.commit=optimist"]);
    let expected = r#"
--set:1:21: `optimist` is not a commit mode
1 | transactions.commit=optimist
  |                     ^^^^^^^^
  = help: did you mean `optimistic`?
"#;
    assert_eq!(errors, expected);
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:4:1: abd replicates no shards
4 | [transactions]
  | ^^^^^^^^^^^^^^
  = help: choose a protocol that keeps a log, for example `cluster.protocol = "raft"`
x.toml:4:1: transactions are judged by an isolation level
4 | [transactions]
  | ^^^^^^^^^^^^^^
  = help: leave `check.history` out, or name a level
x.toml:5:10: there are fewer keys than shards
5 | shards = 9
  |          ^
  = help: raise `keys` of the workload
x.toml:6:1: `kv` is not a workload of transactions
6 | [[workload]]
  | ^^^^^^^^^^^^
  = help: those are list-append, rw-register, write-skew, long-fork, bank, timestamps, range-read
"#;
    assert_eq!(errors, expected);
    let errors = refused("name = \"x\"", &["check.history=serializable"]);
    assert!(
        errors.contains("`check.history` is serializable, which applies only to transactions"),
        "{errors}"
    );
}

#[test]
fn lock_workload_is_rejected_without_cas_or_with_custom_operations() {
    let text = r#"
name = "x"
cluster = { protocol = "abd" }
[[workload]]
kind = "lock"
mix = { cas = 1 }
"#;
    let errors = refused(&text[1..], &[]);
    let expected = r#"
x.toml:4:8: abd does not serve get and cas
4 | kind = "lock"
  |        ^^^^^^
  = help: choose a protocol that keeps a log, for example `cluster.protocol = "raft"`
x.toml:5:7: `lock` has operations of its own
5 | mix = { cas = 1 }
  |       ^^^^^^^^^^^
  = help: leave `mix` out
"#;
    assert_eq!(errors, expected);
    assert!(
        refused(&text[1..], &["cluster.protocol=raft"]).starts_with("\nx.toml:5:7"),
        "Raft supports cas, so the first error should be the one about `mix`"
    );
}
