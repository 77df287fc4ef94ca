//! Every planted bug is shown to fail: by a replay, or by a test or golden script that names the bug.

use std::path::PathBuf;

use testbed::replay::SavedRun;
use testbed::{Bug, Verdict};

use super::{files, files_with_extension, read};

/// `tests` holds the texts of the tests and scripts.
fn complaints(replays: &[PathBuf], tests: &[String]) -> Vec<String> {
    let mut complaints = Vec::new();
    let mut replayed = Vec::new();
    for path in replays {
        match SavedRun::load(path) {
            Ok(replay) => match &replay.verdict {
                Verdict::Violation(_) => replayed.extend(replay.spec.bugs.0),
                _ => complaints.push(format!("{}: shows no violation", path.display())),
            },
            Err(error) => complaints.push(error.to_string()),
        }
    }
    for (bug, ..) in Bug::ALL.iter() {
        let names = [format!("Bug::{bug:?}"), format!("bug={bug}")];
        let is_tested = tests.iter().any(|text| names.iter().any(|name| contains_whole(text, name)));
        if !is_tested && !replayed.contains(bug) {
            complaints.push(format!("neither a replay nor a test shows the planted bug `{bug}`"));
        }
    }
    complaints
}

/// Whether `name` occurs in `text`, other than as the start of a longer name.
fn contains_whole(text: &str, name: &str) -> bool {
    text.match_indices(name)
        .any(|(at, _)| !text[at + name.len()..].starts_with(|c: char| c.is_alphanumeric() || c == '-'))
}

#[test]
fn every_planted_bug_has_a_replay_or_test() {
    let root = crate::root();
    let mut paths = files_with_extension("", "rs");
    paths.retain(|path| path.strip_prefix(root).is_ok_and(|path| path.iter().any(|part| part == "tests")));
    paths.extend(files("protocols/testscripts"));
    let mut tests: Vec<String> = paths.iter().map(|path| read(path)).collect();
    // Each bug named in `planted.tsv` counts as tested, because `testbed/tests/courses.rs` runs every line of that
    // file.
    let planted = read(&root.join("scenarios/course/planted.tsv"));
    tests.extend(planted.lines().filter_map(|line| Some(format!("bug={}", line.split('\t').nth(2)?))));
    assert_eq!(complaints(&files_with_extension("replays", "json"), &tests), [""; 0]);
}

#[test]
fn bug_without_replay_or_test_is_reported() {
    assert_eq!(complaints(&[], &[]).len(), Bug::ALL.len());
    let tests = ["plant(Bug::AckBeforeFsyncs)".to_owned(), "cluster bug=vote-not-durable nodes=3".to_owned()];
    assert_eq!(
        complaints(&[], &tests).len(),
        Bug::ALL.len() - 1,
        "a test should count for a bug only if it names that bug exactly"
    );
}
