//! Exploration finds planted bugs, and reports nothing without them. Each counterexample saved in `explored/` is
//! replayed with and without its bug.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::fs;
use std::path::PathBuf;

use seedbed_testbed::explore::{Bounds, Ending, Exploration, Order, Outcome, Search, Trace};
use seedbed_testbed::replay::Saved;
use seedbed_testbed::{Bug, Bugs, registry};

fn counterexamples() -> Vec<(PathBuf, Trace)> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/explored");
    let files = fs::read_dir(folder).expect("the folder should be readable");
    let mut paths: Vec<PathBuf> =
        files.map(|file| file.expect("the folder entry should be readable").path()).collect();
    paths.sort();
    let load = |path: PathBuf| match Saved::load(&path).unwrap_or_else(|error| panic!("{error}")) {
        Saved::Exploration(trace) => (path, *trace),
        Saved::Run(_) => {
            panic!("{} should hold a model checker's counterexample, not a simulation run", path.display())
        }
    };
    paths.into_iter().map(load).collect()
}

#[test]
fn counterexamples_violate_the_same_invariant_on_replay() {
    let all = counterexamples();
    assert!(all.len() >= 10, "expected at least ten saved counterexamples");
    for (path, trace) in all {
        let ready = registry::explore(&trace.exploration).unwrap_or_else(|error| panic!("{error}"));
        let followed = ready.follow(&trace.actions);
        let path = path.display();
        match followed.ending {
            Ending::Broken { law, .. } => assert_eq!(law, trace.law, "{path}"),
            other => panic!("{path}: {other:?}"),
        }
        assert_eq!(
            followed.steps.len(),
            trace.actions.len(),
            "{path}: the violation should occur at the last action"
        );
    }
}

/// Without the bug, either an action of the counterexample is impossible or no invariant is violated.
#[test]
fn saved_traces_violate_no_invariant_once_the_planted_bug_is_removed() {
    for (path, mut trace) in counterexamples() {
        assert!(
            trace.exploration.bugs.0.is_some(),
            "{}: the counterexample should have a planted bug",
            path.display()
        );
        trace.exploration.bugs = Bugs::NONE;
        let ready = registry::explore(&trace.exploration).unwrap_or_else(|error| panic!("{error}"));
        let ending = ready.follow(&trace.actions).ending;
        assert!(!matches!(ending, Ending::Broken { .. }), "{}: {ending:?}", path.display());
    }
}

fn explore(protocol: &str, options: &str, bug: Option<Bug>, bounds: Bounds) -> Outcome {
    let options = serde_json::from_str(options).expect("the options should be a JSON object");
    let exploration = Exploration { protocol: protocol.to_owned(), options, bugs: Bugs(bug), bounds };
    let ready = registry::explore(&exploration).unwrap_or_else(|error| panic!("{error}"));
    ready.search(Search { order: Order::Breadth, threads: 1 }).finish()
}

const PLAIN: &str = r#"{"pre-vote": false, "check-quorum": false}"#;

#[test]
fn a_shortest_counterexample_is_found() {
    let bounds = Bounds { writes: 0, epochs: Some(1), ..Bounds::default() };
    let outcome = explore("raft", PLAIN, Some(Bug::VoteNotDurable), bounds.clone());
    let found = outcome.found.expect("a forgotten vote should let two leaders be elected");
    assert_eq!((found.law.as_str(), found.steps.len()), ("one-leader-per-term", 11));
    assert!(!outcome.complete);
    let healthy = explore("raft", PLAIN, None, Bounds { timers: 1, ..bounds });
    assert!(healthy.complete && healthy.found.is_none(), "{healthy:?}");
}

#[test]
fn exhaustive_search_of_raft_reaches_an_election_a_commit_and_a_reply() {
    let bounds = Bounds { timers: 1, crashes: 0, epochs: Some(1), ..Bounds::default() };
    let outcome = explore("raft", PLAIN, None, bounds);
    assert!(outcome.complete && outcome.found.is_none(), "{outcome:?}");
    for situation in ["leader-elected", "entry-committed", "write-answered"] {
        assert!(outcome.reached.contains(&situation), "{situation}: {:?}", outcome.reached);
    }
    assert_eq!(
        outcome.progress.unique, 1378,
        "the number of unique states changed; check how states are compared"
    );
}

/// VR keeps its log in memory, so a leader holds entries that are not in its journal.
#[test]
fn model_checker_reports_no_violation_for_the_in_memory_log_of_vr() {
    let bounds = Bounds { crashes: 0, depth: Some(9), ..Bounds::default() };
    let outcome = explore("vr", "{}", None, bounds);
    assert!(outcome.complete && outcome.found.is_none(), "{outcome:?}");
    assert!(outcome.reached.contains(&"led-twice"), "{:?}", outcome.reached);
}
