//! This test fills the table of declared bugs, so it needs a process of its own.

use seedbed_contract::bug::DeclareError;
use seedbed_contract::{Bug, Bugs};

#[test]
fn declaring_more_bugs_than_the_limit_fails() {
    for number in 0..Bug::DECLARED_MAX {
        let name = format!("bug-{number}").leak();
        let bug = Bug::declare(name, "a test bug").expect("declaring a bug below the limit should succeed");
        assert!(!bug.was_consulted() && Bugs(Some(bug)).has(bug) && bug.was_consulted());
    }
    assert_eq!(Bug::declare("extra", "a test bug"), Err(DeclareError::TooMany("extra")));
    assert_eq!(Bug::declare("bug-0", "a test bug").map(Bug::name), Ok("bug-0"));
    assert_eq!(Bug::all().count(), Bug::ALL.len() + Bug::DECLARED_MAX);
}
