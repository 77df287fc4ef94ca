//! A sweep's counts agree with its exit code, in every output.

use serde_json::json;

use crate::command::{ROOT, TestDir};

/// No request of the row `deaf` arrives. The row `idle` sends none.
pub(crate) const ROWS: &str = r#"name = "rows"
budget.time = "1s"
cluster = { nodes = 3, clients = 1 }
[[row]]
name = "busy"
[[row]]
name = "idle"
set = { workload = [{ rate = 0.0001 }] }
[[row]]
name = "deaf"
set = { "net.loss" = 1 }
"#;

fn rows(name: &str) -> TestDir {
    let dir = TestDir::new(name);
    dir.write("rows.toml", ROWS);
    dir
}

#[test]
fn run_that_invokes_nothing_is_ok() {
    let dir = rows("verdicts-idle");
    let ran = dir.line("sweep rows.toml --skip-name deaf --seeds 0..2 --junit j.xml").exits(0);
    assert_eq!(ran.field("  4 ok,"), "0 violations, 0 inconclusive");
    assert!(!dir.read("j.xml").contains("<error"));
    dir.line("sweep plan rows.toml --row idle --seeds 0..2 --out r").exits(0);
    dir.line("sweep shard r --index 0").exits(0);
    assert_eq!(dir.line("sweep merge r --json").exits(0).json()["exit_code"], 0);
}

#[test]
fn runs_that_get_no_answer_count_as_inconclusive() {
    let dir = rows("verdicts-deaf");
    // The second sweep reads the records of the first.
    for known in [0, 6] {
        let ran = dir.line("sweep rows.toml --seeds 0..2 --resume --json --junit j.xml").exits(3);
        assert!(ran.err.contains("  4 ok, 0 violations, 2 inconclusive\n"), "{}", ran.err);
        let (sweep, junit) = (ran.json(), dir.read("j.xml"));
        let deaf = &sweep["scenarios"][2]["tally"];
        assert_eq!(json!([sweep["known"], sweep["exit_code"]]), json!([known, 3]));
        assert_eq!(
            json!([deaf["ok"], deaf["inconclusive"], deaf["inconclusive_seeds"]]),
            json!([0, 2, [0, 1]])
        );
        assert!(
            junit.contains("errors=\"1\"") && junit.contains("0 ok, 0 violations, 2 inconclusive"),
            "{junit}"
        );
    }
}

#[test]
fn counts_name_the_other_causes_of_an_inconclusive_sweep() {
    let dir = rows("verdicts-other");
    let missed = "sweep rows.toml --row busy --seeds 0 --set check.sometimes=['crash']";
    assert_eq!(dir.line(missed).exits(0).field("  1 ok,"), "0 violations, 0 inconclusive");
    assert_eq!(
        dir.line(&format!("{missed} --require-sometimes")).exits(3).field("  1 ok,"),
        "0 violations, 0 inconclusive; 1 required situation not reached"
    );
    let ran = dir.line("sweep small.toml --seeds 0 --set budget.time=1000s --timeout 1ms").exits(3);
    assert_eq!(ran.field("  0 ok,"), "0 violations, 0 inconclusive, 1 not finished");
    assert!(ran.out.starts_with("small: 1 run in "), "{}", ran.out);
}

#[test]
fn sharded_sweep_from_before_the_field_idle_opens() {
    let folder = format!("{ROOT}cli/tests/sweep-format-1");
    let status = TestDir::new("verdicts-old").run(&["sweep", "status", &folder, "--json"]).exits(0).json();
    assert_eq!(json!([status["done"], status["runs"], status["damaged"]]), json!([1, 2, []]));
}

#[test]
fn isolated_sweep_gives_the_same_results_and_replays() {
    let dir = TestDir::new("isolated-sweep");
    let sweep = |flags: &str| {
        let out = dir
            .line(&format!("sweep quickstart --seeds 0..3 --set check.liveness.operations=1000000 {flags}"))
            .exits(1)
            .out;
        out.lines().find(|line| line.contains("digest")).expect("the summary has a digest").to_owned()
    };
    assert_eq!(sweep("--isolate --out isolated"), sweep("--out shared"));
    let replays = std::fs::read_dir(dir.0.join("isolated")).expect("the sweep has made the folder").flatten();
    let name = replays
        .map(|it| it.file_name().to_string_lossy().into_owned())
        .find(|name| name.starts_with("quickstart-"));
    let name = name.expect("the sweep has saved a replay");
    assert_eq!(dir.read(&format!("isolated/{name}")), dir.read(&format!("shared/{name}")));
}
