//! Checks that the course scenarios detect bugs. With a row's planted bug, the recorded seed fails the listed check,
//! and without the bug it passes. A row that must reach a situation reaches it only without the bug. Each lab also
//! detects every planted bug of its topic. `cargo xtask scenarios` prints the tables.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::{Bug, Bugs, Report, RunOptions, Seed, Verdict, run, run_spec};

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../scenarios")
}

/// How often a run came to a situation.
fn reached(report: &Report, situation: &str) -> u64 {
    report
        .counts()
        .find(|(name, _)| *name == situation)
        .expect("the report should have a counter with the requested name")
        .1
}

const KV: &str = "course/kv.toml";
const RAFT: &str = "course/raft.toml";

// One test for each large file, so that the files are checked in parallel.
#[test]
fn kv_course_scenarios_detect_their_planted_bugs() {
    assert_rows_detect_bugs(|file| file == KV);
}

#[test]
fn raft_course_scenarios_detect_their_planted_bugs() {
    assert_rows_detect_bugs(|file| file == RAFT);
}

#[test]
fn course_scenarios_other_than_kv_and_raft_detect_their_planted_bugs() {
    assert_rows_detect_bugs(|file| ![KV, RAFT].contains(&file));
}

/// Checks that every row of the selected files detects its planted bug.
fn assert_rows_detect_bugs(is_selected: impl Fn(&str) -> bool) {
    let table =
        fs::read_to_string(folder().join("course/planted.tsv")).expect("the table should be readable");
    let mut seen = BTreeSet::new();
    for line in table.lines().skip(1) {
        let fields: Vec<&str> = line.split('\t').collect();
        let [file, row, bug, seed, shows] = fields[..] else { panic!("`{line}` should have five fields") };
        if !is_selected(file) {
            continue;
        }
        assert!(seen.insert((file, row)), "{file} {row} is listed twice in planted.tsv");
        let row = Some(row).filter(|row| *row != "-");
        let scenario = Scenario::load_row(&folder().join(file), &[], row);
        let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
        let bug = bug.parse().expect("the table should name a known bug");
        let mut plan = scenario
            .spec(Seed(seed.parse().expect("the seed should be a number")), Some(bug))
            .expect("the scenario should yield a plan");
        let with = run_spec(&plan, Default::default()).report;
        plan.bugs = Bugs::NONE;
        let without = run_spec(&plan, Default::default()).report;
        assert_eq!(without.verdict, Verdict::Ok, "{line}: the run should pass without the bug");
        match (with.verdict.clone(), shows.strip_prefix("reaches ")) {
            (Verdict::Ok, Some(situation)) => {
                let named = plan.checks.sometimes.iter().any(|sometimes| sometimes.situation == situation);
                assert!(named, "{line}: the scenario's `check.sometimes` should list `{situation}`");
                assert_eq!(reached(&with, situation), 0, "{line}");
                assert!(
                    reached(&without, situation) > 0,
                    "{line}: the run should reach `{situation}` without the bug"
                );
            }
            (Verdict::Violation(finding), _) => assert_eq!(finding.check, shows, "{line}"),
            (other, _) => panic!("{line}: {other}"),
        }
    }
    assert!(!seen.is_empty(), "planted.tsv has no line for the selected files");
}

#[test]
fn each_replication_lab_detects_the_planted_bugs_assigned_to_it() {
    assert_labs_detect_bugs(&["raft", "kvsrv", "kv", "rsm"]);
}

#[test]
fn each_transaction_lab_detects_the_planted_bugs_assigned_to_it() {
    assert_labs_detect_bugs(&["shards", "transactions"]);
}

/// The lines of `topics.tsv`: a lab, a planted bug, the file, row and seed that trigger it, and the failing check.
fn topics() -> Vec<[String; 6]> {
    let table = fs::read_to_string(folder().join("course/topics.tsv")).expect("the table should be readable");
    let fields = |line: &str| line.split('\t').map(str::to_owned).collect::<Vec<_>>().try_into();
    table
        .lines()
        .skip(1)
        .map(|line| fields(line).expect("a line of topics.tsv should have six fields"))
        .collect()
}

/// Checks that these labs detect each bug that `topics.tsv` assigns to them.
fn assert_labs_detect_bugs(labs: &[&str]) {
    for [lab, bug, file, row, seed, shows] in topics() {
        if !labs.contains(&lab.as_str()) {
            continue;
        }
        let row = Some(row.as_str()).filter(|row| *row != "-");
        let scenario =
            Scenario::load_row(&folder().join(file), &[], row).unwrap_or_else(|error| panic!("{error}"));
        let seed = Seed(seed.parse().expect("the seed should be a number"));
        let plan = scenario
            .plan(seed, Some(bug.parse().expect("the table should name a known bug")))
            .expect("the scenario should yield a plan");
        match run(&plan, RunOptions::default()).report.verdict {
            Verdict::Violation(finding) => assert_eq!(finding.check, shows, "{lab}: {bug}"),
            other => panic!(
                "{lab}: {bug} should cause a violation with seed {} of {}, got {other}",
                seed.0,
                scenario.name()
            ),
        }
    }
}

/// A new planted bug needs a line in `topics.tsv` that names its lab, or says why it has none.
#[test]
fn table_of_course_topics_lists_every_planted_bug_except_engine_bugs() {
    let topics = topics();
    for (bug, name, _) in Bug::ALL {
        let of: Vec<&str> = topics.iter().filter(|topic| topic[1] == *name).map(|topic| &*topic[0]).collect();
        if Bug::OF_ENGINES.contains(bug) {
            assert!(of.is_empty(), "engine bug {name} must not be in topics.tsv");
        } else {
            assert!(!of.is_empty(), "bug {name} is missing from scenarios/course/topics.tsv");
            assert!(
                of.len() == 1 || !of.contains(&"-"),
                "topics.tsv assigns bug {name} to a lab, but also marks it as having none"
            );
        }
    }
}
