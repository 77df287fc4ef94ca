//! Built-in and declared bugs. Declarations last for the whole process, so each test uses names of its own.

use std::hash::{DefaultHasher, Hash, Hasher};

use seedbed_contract::bug::{DeclareError, UnknownBug};
use seedbed_contract::{Bug, Bugs};

fn declare(name: &'static str) -> Bug {
    Bug::declare(name, "a test bug").expect("the test bug should be accepted")
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[test]
fn built_in_bugs_keep_their_names_order_and_hashes() {
    for (index, (bug, name, about)) in (0_isize..).zip(Bug::ALL) {
        assert_eq!((bug.name(), bug.about(), name.parse()), (*name, *about, Ok(*bug)));
        assert_eq!(hash(bug), hash(index), "{bug} should hash as its index");
    }
    assert!(Bug::ALL.is_sorted_by_key(|(bug, ..)| bug));
    assert_eq!(format!("{:?}", Bugs(Some(Bug::AckBeforeFsync))), "Bugs(Some(AckBeforeFsync))");
}

#[test]
fn declared_bug_is_found_by_its_name() {
    assert_eq!("lost-vote".parse::<Bug>(), Err(UnknownBug("lost-vote".to_owned())));
    let bug = Bug::declare("lost-vote", "a restart forgets the vote")
        .expect("declaring a bug with an unused name should succeed");
    assert_eq!("lost-vote".parse(), Ok(bug));
    assert_eq!((bug.to_string().as_str(), bug.about()), ("lost-vote", "a restart forgets the vote"));
}

#[test]
fn bugs_serialize_as_their_plain_names() {
    for (bug, json) in [(Bug::VoteNotDurable, r#""vote-not-durable""#), (declare("saved-2"), r#""saved-2""#)]
    {
        assert_eq!(serde_json::to_string(&Bugs(Some(bug))).expect("a bug should serialize"), json);
        assert_eq!(serde_json::from_str::<Bugs>(json).expect("a bug should parse"), Bugs(Some(bug)));
    }
    let error =
        serde_json::from_str::<Bug>(r#""undeclared""#).expect_err("an undeclared bug should not parse");
    assert!(error.to_string().starts_with("unknown bug `undeclared`"), "{error}");
}

#[test]
fn bug_is_marked_as_consulted_only_when_queried_while_enabled() {
    let (planted, other) = (declare("planted"), declare("not-planted"));
    let bugs = Bugs(Some(planted));
    assert!(!bugs.has(other) && !bugs.has(Bug::AckBeforeFsync) && !Bugs::NONE.has(planted));
    assert!(!planted.was_consulted());
    assert!(bugs.has(planted) && Bugs(Some(Bug::HoleSkipped)).has(Bug::HoleSkipped));
    assert_eq!(Vec::from_iter(Bug::all().filter(|bug| bug.was_consulted())), [Bug::HoleSkipped, planted]);
}

#[test]
fn bugs_sort_hash_and_print_the_same_in_any_declaration_order() {
    let [z, a] = ["order-z", "order-a"].map(declare);
    assert!(a < z);
    let all = Vec::from_iter(Bug::all());
    assert!(all.is_sorted() && all.contains(&a) && all.contains(&z));
    assert!(Bug::ALL.iter().map(|(bug, ..)| bug).eq(&all[..Bug::ALL.len()]));
    assert_eq!(hash(a), hash((std::mem::discriminant(&a), "order-a")));
    assert_eq!(format!("{a:?}"), r#"Declared("order-a")"#);
}

#[test]
fn repeated_declaration_returns_the_same_bug() {
    let bugs = std::thread::scope(|scope| {
        let threads = [(); 4].map(|()| scope.spawn(|| declare("repeated")));
        threads.map(|thread| thread.join().expect("the thread that declares the bug should not panic"))
    });
    assert_eq!(bugs, [declare("repeated"); 4]);
}

#[test]
fn declaring_a_different_bug_under_a_used_name_fails() {
    assert_eq!(Bug::declare("hole-skipped", "another bug"), Err(DeclareError::NameTaken(Bug::HoleSkipped)));
    let first = declare("taken");
    let error = Bug::declare("taken", "another bug")
        .expect_err("declaring another bug with the same name should fail");
    assert_eq!(error, DeclareError::NameTaken(first));
    assert_eq!(error.to_string(), r#"the bug name `taken` is taken by "a test bug""#);
}

#[test]
fn malformed_name_or_description_is_refused() {
    for name in ["", "Lost", "lost vote", "lost_vote", "-lost", "lost-", "lost--vote", "a/b", "é"] {
        assert_eq!(Bug::declare(name, "a test bug"), Err(DeclareError::InvalidName(name)));
    }
    for about in ["", " ", "two\nlines"] {
        assert_eq!(Bug::declare("undescribed", about), Err(DeclareError::InvalidAbout("undescribed")));
    }
    assert!("undescribed".parse::<Bug>().is_err());
}
