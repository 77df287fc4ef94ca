//! A sweep in a user's pipeline: settings, selection, JUnit, annotations, events and known runs.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::fs;

use serde_json::{Value, json};

use crate::command::{CommandOutput, IMPOSSIBLE, SCENARIO, TestDir};

/// About a third of its seeds fail, at line 8.
pub(crate) const FLAKY: &str = r#"name = "flaky"
tags = ["quick"]
budget.time = "1s"
[cluster]
nodes = { one_of = [1, 3, 3] }
clients = 1
[[expect]]
name = "replicated"
that = "peer-messages > 0"
"#;

/// Three scenarios in a folder, with their settings.
fn repository(name: &str) -> TestDir {
    let place = TestDir::new(name);
    place.write(
        "scenarios/seedbed.toml",
        "\u{feff}seeds = '0..12'\r\nout = '../runs'\r\njunit = '../junit.xml'\r\n",
    );
    place.write("scenarios/flaky.toml", FLAKY);
    place.write(
        "scenarios/more/rows.toml",
        format!("{SCENARIO}[[row]]\nname = 'a'\n[[row]]\nname = 'b'\ntags = ['quick']\n"),
    );
    place.write("scenarios/Cargo.toml", "[package]\nname = 'no-scenario'\n");
    place
}

/// The parts of a sweep's JSON that must not depend on how it was run.
pub(crate) fn results(sweep: &Value) -> Value {
    let tallies = sweep["scenarios"]
        .as_array()
        .expect("`scenarios` should be a JSON array")
        .iter()
        .map(|scenario| &scenario["tally"]);
    json!([sweep["digest"], sweep["seeds_done"], Vec::from_iter(tallies)])
}

#[test]
fn sweep_writes_a_junit_report_ci_annotations_and_replay_files() {
    let place = repository("pipeline");
    let mut command = place.command(&["sweep"]);
    command.env("GITHUB_ACTIONS", "true").env("GITHUB_WORKSPACE", place.0.join(".."));
    let ran = CommandOutput::from(command.output().expect("seedbed should start")).exits(1);
    let annotation =
        ran.field("::error file=pipeline/scenarios/flaky.toml,line=8,title=expect/replicated in flaky::");
    let (replay, junit) = (ran.field("    replay:"), place.read("junit.xml"));
    assert!(annotation.contains(replay) && junit.contains(replay), "{annotation}\n{junit}");
    assert!(junit.contains(r#"<testsuites name="seedbed" tests="3" failures="1" errors="0""#), "{junit}");
    place.line(replay.trim_start_matches("seedbed")).exits(1).field("reproduced");

    let again = place.line("sweep").exits(1);
    assert_eq!(again.field("  skipped"), "36 known runs; --fresh repeats them");
    assert_eq!((again.field("  digest"), again.field("    replay:")), (ran.field("  digest"), replay));
    assert!(!again.out.contains("::error"), "{}", again.out);
    place.line("sweep --fresh --timeout 1us").exits(3);
    assert!(
        place.read("junit.xml").contains(r#"failures="0" errors="3""#),
        "unfinished runs should be JUnit errors"
    );

    place.write("scenarios/flaky.toml", FLAKY.replace("clients", "client"));
    CommandOutput::from(command.output().expect("seedbed should start"))
        .exits(2)
        .field("::error file=pipeline/scenarios/flaky.toml,line=6,");
    assert!(
        place.read("junit.xml").contains("refused or killed"),
        "a sweep that fails to start should still overwrite the previous report"
    );
}

#[test]
fn resumed_sweep_skips_only_runs_whose_inputs_are_unchanged() {
    let place = repository("known");
    let known = |flags: &str| {
        let sweep = |more| place.line(&format!("sweep --json --tag quick {flags} {more}")).json();
        let resumed = sweep("");
        assert_eq!(results(&resumed), results(&sweep("--fresh")), "{flags}");
        resumed["known"].clone()
    };
    place.line("sweep --timeout 1us").exits(3);
    for (flags, runs) in [
        ("--seeds 0..4", 0),
        ("--seeds 2..6", 4),
        ("--seeds 1,1", 2),
        ("--seeds 3@a", 0),
        ("--seeds 4@a", 6),
        ("--seeds 3@b", 0),
        ("--seeds 0..2 --set net.loss=0.01", 0),
        ("--seeds 0..2 --bug ack-before-fsync", 0),
    ] {
        assert_eq!(known(flags), runs, "{flags}");
    }
    place.write("scenarios/flaky.toml", FLAKY.replace("1s", "2s"));
    assert_eq!(known("--seeds 0..4"), 4, "--resume should reuse only the results of the unchanged scenario");
}

#[test]
fn resumed_sweep_recovers_from_a_torn_result_file_and_a_deleted_replay() {
    let place = TestDir::new("torn-row");
    let sweep =
        || place.line(&format!("sweep small.toml --seeds 0..3 --resume --json --set {IMPOSSIBLE}")).json();
    let first = sweep();
    let (file, replay) = (place.only_file("runs/known"), &first["scenarios"][0]["replays"]["liveness"]["0"]);
    let (records, replay) =
        (place.read(&file), place.0.join(replay.as_str().expect("a replay path should be a JSON string")));
    place.write(&file, &records[..records.len() - 9]);
    fs::remove_file(&replay).expect("the sweep should have saved the replay");
    for known in [2, 3] {
        let again = sweep();
        assert_eq!((results(&again), &again["known"]), (results(&first), &json!(known)));
    }
    assert!(replay.exists());
}

#[test]
fn sweep_totals_equal_the_sum_of_the_individual_run_reports() {
    let place = TestDir::new("rows-and-reports");
    for text in [FLAKY, "name = 't'\nbudget.time = '1s'\n[transactions]\n[[workload]]\nkind = 'bank'\n"] {
        let (scenario, mut tally) = (
            testbed::scenario::Scenario::parse("", text, &[]).expect(text),
            testbed::sweep::Tally::default(),
        );
        for seed in 0..6 {
            let plan = scenario.plan(testbed::Seed(seed), None).expect(text);
            tally.add(&testbed::run(&plan, Default::default()).report);
        }
        place.write("it.toml", text);
        assert_eq!(
            place.line("sweep it.toml --seeds 0..6 --json").json()["scenarios"][0]["tally"],
            json!(tally)
        );
    }
}

#[test]
fn filters_select_scenarios_and_reject_typos() {
    let place = repository("select");
    for (flags, names) in [
        ("--tag quick", json!(["flaky", "small/b"])),
        ("--skip-tag quick", json!(["small/a"])),
        ("--name small --skip-name /a", json!(["small/b"])),
        ("scenarios/seedbed.toml scenarios/flaky.toml", json!(["flaky"])),
    ] {
        let sweep = place.line(&format!("sweep --seeds 0 --json {flags}")).json();
        let swept = sweep["scenarios"]
            .as_array()
            .expect("`scenarios` should be a JSON array")
            .iter()
            .map(|it| it["scenario"].clone());
        assert_eq!(Value::from_iter(swept), names, "{flags}");
    }
    for (flags, why) in [
        ("--tag quik", "`quick`"),
        ("--name flakey", "`flaky`"),
        ("--name flaky --skip-tag quick", "select no scenario"),
        ("--no-config", "no scenario to sweep"),
        ("--junit scenarios/flaky.toml", "looks like a scenario"),
    ] {
        let error = place.line(&format!("sweep {flags}")).exits(2).err;
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn error_in_the_settings_file_shows_its_line_and_a_hint() {
    let place = TestDir::new("bad-settings");
    for (line, remedy) in [
        ("max_failures = 1", "`max-failures`"),
        ("seeds = 100", "seeds = \"0..1000\""),
        ("jobs = 0", "from 1 to 1024"),
        ("timeout = '5'", "timeout = \"30s\""),
        ("out = größe", "quoted"),
        ("junit = ''", "junit = \"junit.xml\""),
    ] {
        place.write("seedbed.toml", format!("# settings\n{line}\n"));
        let error = place.line("sweep").exits(2).err;
        assert!(error.contains("seedbed.toml:2:") && error.contains(remedy), "{error}");
    }
}

#[test]
fn sweep_summary_and_help_text_stay_short() {
    let place = TestDir::new("screen");
    let rows: String = (0..28).map(|row| format!("[[row]]\nname = 'r{row}'\n")).collect();
    place.write("rows.toml", format!("check.sometimes = ['crash']\n{FLAKY}{rows}"));
    let sweep = "sweep rows.toml --seeds 0 --set cluster.nodes=1 --max-failures 99";
    let ran = place.line(sweep).exits(1);
    assert!((ran.err.clone() + &ran.out).lines().count() <= 24, "{}{}", ran.err, ran.out);
    assert!(ran.out.ends_with("and 26 more findings; --verbose lists all\n"), "{}", ran.out);
    assert_eq!(place.line(&format!("{sweep} -v")).out.matches("  finding ").count(), 28);
    for line in ["run small.toml", "sweep small.toml --seeds 0"] {
        assert!(!place.line(line).out.contains("sector-torn"));
        assert!(place.line(&format!("{line} --verbose")).out.contains("sector-torn"));
    }
    let help = place.line("sweep --help").out;
    assert!(help.lines().count() < 50 && !help.contains("ack-before-fsync"), "{help}");
}

#[test]
fn escape_codes_in_names_never_reach_the_terminal() {
    let place = TestDir::new("escapes");
    let name = r"a\u001b[2J\u009b\u0007\n::error::<&";
    place.write("named.toml", FLAKY.replace("flaky", name).replace("3, 3", "1"));
    place.write("bad.toml", format!("name = 'x'\n\"{name}\u{9b}\" = 1\n"));
    let sweep = "sweep named.toml small.toml --seeds 0 --junit junit.xml";
    for line in [sweep, "run named.toml", "run bad.toml", "compare named.toml --vary net.loss=0 --seeds 0"] {
        let CommandOutput { out, err, .. } = place.line(line);
        let text = out + &err;
        assert!(text.contains("[2J") && !text.contains(['\x1b', '\u{9b}', '\x07']), "{text:?}");
        assert!(line != sweep || !text.contains("\n::error"), "{text}");
    }
    assert!(place.read("junit.xml").contains("&lt;&amp;"));
}

#[test]
fn compare_command_accepts_quoted_commas_and_escapes_formulas_in_csv_output() {
    let place = TestDir::new("cells");
    let vary = ["--vary", r#"about==1,+a,-a,@a,"x,\"y""#, "--vary", "net.loss={ min = 0, max = 0.01 }"];
    let ran = place
        .run(&[&["compare", "small.toml", "--seeds", "0", "--csv", "c.csv"][..], &vary].concat())
        .exits(0);
    assert!(!ran.out.contains("NaN"), "{}", ran.out);
    let records =
        csv::Reader::from_path(place.0.join("c.csv")).expect("compare should write c.csv").into_records();
    let cells: Vec<String> = records
        .map(|record| record.expect("all CSV lines should have the same number of fields")[0].to_owned())
        .collect();
    assert_eq!(
        cells,
        ["'=1", "'+a", "'-a", "'@a", r#""x,\"y""#].map(|it| format!("{it} {{ min = 0, max = 0.01 }}"))
    );
    assert!(place.line("compare small.toml --vary net.loss={min=0,1").exits(2).err.contains("unmatched"));
}
