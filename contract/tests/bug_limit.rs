//! This test fills the table of declared bugs, so it needs a process of its own.

use seedbed_contract::bug::DeclareError;
use seedbed_contract::{Bug, Bugs};

#[test]
fn declaration_beyond_the_limit_is_refused() {
    for number in 0..Bug::DECLARED_MAX {
        let name = format!("bug-{number}").leak();
        let bug = Bug::declare(name, "a test bug").expect("the table should have room");
        assert!(!bug.was_consulted() && Bugs(Some(bug)).has(bug) && bug.was_consulted());
    }
    assert_eq!(Bug::declare("extra", "a test bug"), Err(DeclareError::TooMany("extra")));
    assert_eq!(Bug::declare("bug-0", "a test bug").map(Bug::name), Ok("bug-0"));
    assert_eq!(Bug::all().count(), Bug::ALL.len() + Bug::DECLARED_MAX);
}
