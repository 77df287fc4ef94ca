//! Feeds the audit by hand. The swarms show that it accepts the real store, and finds the planted bugs.

use contract::{Batch, Bytes, GroupId, Time};

use super::StoreAudit;
use crate::mvcc::{Timestamp, version_key};
use crate::percolator::layout::{
    CLOCKS_KEY, DATA, GroupClocks, LOCKS, Lock, LockKind, SPAN_TABLE_KEY, WRITES, WriteKind, WriteRecord,
    encode,
};
use crate::percolator::span_table::{SpanEntry, SpanState, SpanTable};
use crate::percolator::{RangeOp, Region, Ret, ShardOp, Span, StoreOp};

/// Applies one word of a script to a batch. The primary key is `a`, and each value is its start timestamp.
fn add(batch: &mut Batch, word: &str) {
    let parts = Vec::from_iter(word.split(' '));
    let at = |index: usize| Timestamp(parts[index].parse().expect("a timestamp"));
    let key = parts[1].as_bytes();
    let record = |kind| WriteRecord { kind, start: at(2), overlaps_rollback: false }.encoded();
    match parts[0] {
        "lock" | "async" => {
            let secondaries = (parts[0] == "async").then(|| vec!["b".into()]);
            let lock = Lock {
                kind: LockKind::Put,
                primary: "a".into(),
                start: at(2),
                expires: 0,
                for_update: Timestamp::ZERO,
                min_commit: at(2).next(),
                secondaries,
            };
            batch.put_in(LOCKS, key, lock.encoded());
            add(batch, &format!("value {} {}", parts[1], parts[2]));
        }
        "value" => batch.put_in(DATA, version_key(key, at(2)), parts[2]),
        "record" => batch.put_in(WRITES, version_key(key, at(3)), record(WriteKind::Put)),
        "commit" => {
            batch.delete_in(LOCKS, key);
            batch.put_in(WRITES, version_key(key, at(3)), record(WriteKind::Put));
        }
        "rollback" => {
            batch.delete_in(LOCKS, key);
            batch.put_in(WRITES, version_key(key, at(2)), record(WriteKind::Rollback { protected: true }));
        }
        "unlock" => batch.delete_in(LOCKS, key),
        "collect" => batch.delete_in(WRITES, version_key(key, at(2))),
        "safepoint" => {
            batch.put(CLOCKS_KEY, encode(&GroupClocks { safepoint: at(1), ..GroupClocks::default() }))
        }
        state => {
            let states =
                [("hold", SpanState::Held), ("freeze", SpanState::Frozen), ("drop", SpanState::Gone)];
            let (_, state) = states.into_iter().find(|(name, _)| *name == state).expect("a known word");
            let mut table = SpanTable::default();
            table.set(SpanEntry { span: Span::all(), version: at(1).0, state }, false);
            batch.put(SPAN_TABLE_KEY, encode(&table));
        }
    }
}

fn new_audit() -> StoreAudit {
    StoreAudit::new(&[Region { span: Span::all(), version: 1, group: GroupId(1), moving_from: None }])
}

/// The rule that the last line breaks. A line is an entry of group 1, or after `g2` of group 2, or an answer.
fn broken_rule(script: &str) -> Option<&'static str> {
    let mut audit = new_audit();
    let mut checked = Ok(());
    for line in script.split("; ") {
        assert_eq!(checked, Ok(()), "before `{line}` in `{script}`");
        let parts = Vec::from_iter(line.split(' '));
        let at = || Timestamp(parts[1].parse().expect("a timestamp"));
        let value = || parts.get(2).map(|value| Bytes::from(*value));
        let shard = |op| StoreOp::Shard { version: 1, op };
        checked = match parts[0] {
            "get" => audit.on_answer(
                &shard(ShardOp::Get { key: "a".into(), at: at(), noted: false }),
                &Ret::Value(value()).into(),
            ),
            "scan" => {
                let op = shard(ShardOp::Scan { span: Span::all(), at: at(), limit: 1, noted: false });
                audit.on_answer(
                    &op,
                    &Ret::Pairs(value().map(|value| ("a".into(), value)).into_iter().collect()).into(),
                )
            }
            "validate" => {
                let start = Timestamp(1);
                let op = RangeOp::Validate {
                    span: Span::all(),
                    start,
                    snapshot: start,
                    commit: at(),
                    noted: false,
                };
                audit.on_answer(&StoreOp::Range { version: 1, op }, &Ret::Done.into())
            }
            _ => {
                let (group, words) = line.strip_prefix("g2 ").map_or((1, line), |words| (2, words));
                let mut batch = Batch::default();
                words.split(", ").for_each(|word| add(&mut batch, word));
                audit.on_changes(Time::ZERO, GroupId(group), &batch)
            }
        };
    }
    checked.err().map(|breach| breach.rule)
}

#[test]
fn each_rule_refuses_its_breach_and_accepts_the_correct_twin() {
    let first = "lock a 2; commit a 2 3";
    let cases = [
        ("no-lost-update", "lock a 2", "lock a 3", "lock b 3"),
        ("no-lost-update", first, "lock a 1", "lock a 3"),
        ("lock-kept", "lock a 2", "unlock a", "rollback a 2"),
        ("lock-kept", "lock a 2", "record a 2 3", "commit a 2 3"),
        ("lock-kept", "lock a 2", "async a 2", "lock a 2"),
        ("atomic-commit", "lock a 2, lock b 2", "commit b 2 3", "commit a 2 3"),
        ("atomic-commit", "lock a 2, lock b 2; commit a 2 3", "rollback b 2", "commit b 2 3"),
        ("atomic-commit", "lock a 2, lock b 2; commit a 2 3", "commit b 2 4", "commit b 2 3"),
        ("atomic-commit", "async a 2", "commit a 2 3", "lock b 2; commit b 2 3"),
        ("atomic-commit", first, "lock b 2", "lock b 4"),
        (
            "atomic-commit",
            "lock a 2, lock b 2; commit a 2 3; lock a 4; commit a 4 5",
            "safepoint 9, collect a 3",
            "commit b 2 3; safepoint 9, collect a 3",
        ),
        (
            "versions-kept",
            first,
            "safepoint 9, collect a 3",
            "lock a 4; commit a 4 5; safepoint 9, collect a 3",
        ),
        ("versions-kept", first, "commit b 4 5", "value b 4, commit b 4 5"),
        ("rollback-kept", "rollback a 2", "collect a 2", "safepoint 3, collect a 2"),
        ("one-owner", first, "freeze 2; lock b 4", "freeze 2; collect a 3"),
        (
            "one-owner",
            first,
            "g2 hold 2, value a 2, record a 2 3",
            "freeze 2; g2 hold 2, value a 2, record a 2 3",
        ),
        ("whole-move", "lock a 2; freeze 2", "g2 hold 2", "g2 hold 2, lock a 2"),
        ("whole-move", "freeze 2", "drop 2", "g2 hold 2; drop 2"),
        (
            "versions-kept",
            "lock a 2; commit a 2 3; freeze 2",
            "g2 hold 2",
            "g2 hold 2, value a 2, record a 2 3",
        ),
        ("snapshot-read", first, "get 3", "get 3 2; get 2"),
        ("snapshot-read", first, "scan 2 2", "scan 3 2; scan 2"),
        ("snapshot-stable", "get 5; lock a 2", "commit a 2 5", "commit a 2 6"),
        ("snapshot-stable", "scan 5; lock a 2", "commit a 2 5", "commit a 2 6"),
        ("snapshot-stable", first, "validate 3", "validate 2"),
    ];
    for (rule, start, wrong, right) in cases {
        assert_eq!(broken_rule(&format!("{start}; {wrong}")), Some(rule), "{start}; {wrong}");
        assert_eq!(broken_rule(&format!("{start}; {right}")), None, "{start}; {right}");
    }
}

#[test]
fn latest_values_include_a_transaction_from_its_commit_point() {
    let values = |script: &str| {
        let mut audit = new_audit();
        for word in script.split("; ") {
            let mut batch = Batch::default();
            add(&mut batch, word);
            assert_eq!(audit.on_changes(Time::ZERO, GroupId(1), &batch), Ok(()), "{script}");
        }
        audit.latest_values().len()
    };
    assert_eq!(values("lock a 2; lock b 2"), 0);
    assert_eq!(values("lock a 2; lock b 2; commit a 2 3"), 2);
    assert_eq!(values("async a 2"), 0);
    assert_eq!(values("async a 2; lock b 2"), 2);
}
