//! Tests isolation levels on a catalogue of anomalies, on simulated databases, and against brute force.

use crate::database::{Database, Isolation, as_registers};
use seedbed_checker::Budget;
use seedbed_checker::generate::Draw;
use seedbed_checker::isolation::Order::{Data, Process, RealTime};
use seedbed_checker::isolation::lists::{self, Action};
use seedbed_checker::isolation::{AnomalyKind, Level, Malformed, Outcome, Report, Transaction, registers};

/// Parses one transaction per line: process, times, outcome and actions, as in `1 0-9 c: a1=10 r2=[3,4]`.
fn parse(text: &str) -> Vec<Transaction<Action>> {
    let number = |text: &str| text.parse::<u64>().unwrap_or_else(|_| panic!("`{text}` is not a number"));
    let action = |text: &str| {
        let (key, value) =
            text[1..].split_once('=').expect("an action should have the form aKEY=VALUE or rKEY=LIST");
        match text.as_bytes()[0] {
            b'a' => Action::Append { key: number(key), value: number(value) },
            b'r' => {
                let values = value.trim_matches(['[', ']']).split(',').filter(|value| !value.is_empty());
                Action::Read { key: number(key), values: values.map(number).collect() }
            }
            _ => panic!("the action `{text}` must start with `a` or `r`"),
        }
    };
    let transaction = |line: &str| {
        let (head, actions) = line.split_once(':').expect("a colon should precede the actions");
        let fields: Vec<&str> = head.split_whitespace().collect();
        let [process, times, outcome] = fields[..] else {
            panic!("`{head}` should have a process, times and an outcome")
        };
        let (invoked, returned) = times.split_once('-').expect("times should have the form FROM-TO");
        let outcome = match outcome {
            "c" => Outcome::Committed,
            "a" => Outcome::Aborted,
            _ => Outcome::Unknown,
        };
        Transaction {
            process: number(process) as u32,
            invoked: number(invoked),
            returned: (returned != "?").then(|| number(returned)),
            outcome,
            actions: actions.split_whitespace().map(action).collect(),
        }
    };
    text.lines().map(str::trim).filter(|line| !line.is_empty()).map(transaction).collect()
}

fn judge(transactions: &[Transaction<Action>]) -> Report {
    lists::judge(transactions).expect("the history should be well formed")
}

fn describe(text: &str) -> Vec<String> {
    judge(&parse(text)).anomalies.iter().map(ToString::to_string).collect()
}

/// All levels that hold.
fn holding(text: &str) -> Vec<Level> {
    let report = judge(&parse(text));
    Level::ALL.into_iter().filter(|level| report.holds(*level)).collect()
}

/// Each case has a minimal history, its expected sentences, and the levels that hold.
#[test]
fn each_anomaly_has_the_expected_description_and_isolation_levels() {
    use Level::{
        ReadCommitted as RC, ReadUncommitted as RU, RepeatableRead as RR, Serializable as S,
        SnapshotIsolation as SI, StrongSessionSnapshotIsolation as Session,
        StrongSnapshotIsolation as Strong,
    };
    let none: &[Level] = &[];
    let cases: &[(&str, &str, &[&str], &[Level])] = &[
        ("nothing", "1 0-9 c: a1=1 r1=[1]\n2 10-19 c: r1=[1]", &[], &Level::ALL),
        ("garbage read", "1 0-9 c: r1=[7]", &["garbage read: T0 read 7 of 1, which nobody appended"], none),
        (
            "duplicate elements",
            "1 0-9 c: a1=1\n2 0-9 c: r1=[1,1]",
            &["duplicate elements: T1 read 1 of 1 twice in one list"],
            none,
        ),
        (
            "incompatible order",
            "1 0-9 c: a1=1\n2 0-9 c: a1=2\n3 0-9 c: r1=[1,2]\n4 0-9 c: r1=[2]",
            &["incompatible order: T2 read [1, 2] of 1, T3 read [2]"],
            none,
        ),
        (
            "dirty update",
            "1 0-9 a: a1=1\n2 0-9 c: a1=2\n3 0-9 c: r1=[1,2]",
            &[
                "dirty update: T1 appended 2 to 1 behind what T0, which aborted, had",
                "G1a: T2 read of 1 that T0, which aborted, had appended 1",
            ],
            none,
        ),
        (
            "G0",
            "1 0-9 c: a1=1 a2=1\n2 0-9 c: a1=2 a2=2\n3 0-9 c: r1=[1,2] r2=[2,1]",
            &["G0: T0 appended to 1 before T1 appended 2 to it; T1 appended to 2 before T0 appended 1 to it"],
            none,
        ),
        (
            "G1a",
            "1 0-9 a: a1=1\n2 0-9 c: r1=[1]",
            &["G1a: T1 read of 1 that T0, which aborted, had appended 1"],
            &[RU],
        ),
        (
            "G1b",
            "1 0-9 c: a1=1 a1=2\n2 0-9 c: r1=[1]",
            &["G1b: T1 read 1 when T0 had appended 1 to it, and it appended more later"],
            &[RU],
        ),
        (
            "G1c",
            "1 0-9 c: a1=1 r2=[2]\n2 0-9 c: a2=2 r1=[1]",
            &["G1c: T1 read of 1 what T0 appended: 1; T0 read of 2 what T1 appended: 2"],
            &[RU],
        ),
        ("internal", "1 0-9 c: a1=1 r1=[]", &["internal: T0 read [] of 1, having appended [1]"], &[RU, RC]),
        (
            "not repeated",
            "1 0-9 c: a1=1\n2 0-9 c: r1=[] r1=[1]",
            &[
                "internal: T1 read [1] of 1, and [] before",
                "G-single: T1 read 1 before T0 appended 1 to it; T1 read of 1 what T0 appended: 1",
            ],
            &[RU, RC],
        ),
        (
            "lost update",
            "1 0-9 c: r1=[] a1=1\n2 0-9 c: r1=[] a1=2\n3 0-9 c: r1=[1,2]",
            &[
                "lost update: T0 and T1 both read 0 elements of 1, and both appended to them",
                "G-single: T1 read 1 before T0 appended 1 to it; T0 appended to 1 before T1 appended 2 to it",
            ],
            &[RU, RC],
        ),
        (
            "read skew",
            "1 0-9 c: a1=1 a2=1\n2 0-9 c: r1=[] r2=[1]",
            &["G-single: T1 read 1 before T0 appended 1 to it; T1 read of 2 what T0 appended: 1"],
            &[RU, RC],
        ),
        (
            "long fork",
            "1 0-9 c: a1=1\n2 0-9 c: a2=2\n3 0-9 c: r1=[1] r2=[]\n4 0-9 c: r1=[] r2=[2]",
            &["G-nonadjacent: T2 read 2 before T1 appended 2 to it; T3 read of 2 what T1 appended: 2; \
               T3 read 1 before T0 appended 1 to it; T2 read of 1 what T0 appended: 1"],
            &[RU, RC],
        ),
        (
            "write skew",
            "1 0-9 c: r1=[] a2=1\n2 0-9 c: r2=[] a1=2\n3 10-19 c: r1=[2] r2=[1]",
            &["G2-item: T0 read 1 before T1 appended 2 to it; T1 read 2 before T0 appended 1 to it"],
            &[RU, RC, SI, Session, Strong],
        ),
        (
            "a process that reads an old snapshot",
            "1 0-1 c: a1=1\n1 2-3 c: r1=[]",
            &["G-single-process: T0 came before T1 in its process; T1 read 1 before T0 appended 1 to it"],
            &[RU, RC, SI, RR, S],
        ),
        (
            "an old snapshot",
            "1 0-1 c: a1=1\n2 2-3 c: r1=[]",
            &["G-single-realtime: T0 had returned when T1 was invoked; T1 read 1 before T0 appended 1 to it"],
            &[RU, RC, SI, Session, RR, S],
        ),
        (
            "a read of what comes later",
            "1 0-9 c: r1=[1] a1=1",
            &["garbage read: T0 read 1 of 1, and appended it only afterwards"],
            none,
        ),
        (
            "appends that nobody read, of which neither can come first",
            "1 0-9 c: r1=[] a2=1 a3=1\n2 0-9 c: r2=[] a1=2 a3=2",
            &[
                "G-single: T0 read 1 before T1 appended 2 to it; T1 appended to 3 before T0 appended 1 to it",
                "G2-item: T0 read 1 before T1 appended 2 to it; T1 read 2 before T0 appended 1 to it",
            ],
            &[RU, RC],
        ),
        (
            "an append of unknown outcome around another",
            "1 0-9 c: a1=1 r1=[2,1]\n2 0-? u: a1=2 a1=3",
            &[
                "G1b: T0 read 1 when T1 had appended 2 to it, and it appended more later",
                "G1c: T0 appended to 1 before T1 appended 3 to it; T1 appended to 1 before T0 appended 1 to it",
            ],
            &[RU],
        ),
        (
            "a process that went on after an unknown outcome",
            "1 0-1 c: a1=1\n1 2-? u: a2=2\n1 4-5 c: r1=[] r2=[2]",
            &["G-single-process: T0 came before T2 in its process; T2 read 1 before T0 appended 1 to it"],
            &[RU, RC, SI, RR, S],
        ),
        ("an outcome that was unknown", "1 0-? u: a1=1\n2 2-3 c: r1=[1]", &[], &Level::ALL),
        ("an outcome that may be", "1 0-? u: a1=1\n2 2-3 c: r1=[]", &[], &Level::ALL),
    ];
    for (name, text, expected, levels) in cases {
        assert_eq!(&describe(text)[..], *expected, "{name}");
        assert_eq!(&holding(text)[..], *levels, "{name}");
    }
    // Rerun each history with registers instead of lists. It must satisfy the same isolation levels, unless its anomaly
    // is visible only in lists.
    let has_lists_only = |name: &&str| {
        [
            "duplicate elements",
            "incompatible order",
            "dirty update",
            "G0",
            "an append of unknown outcome around another",
        ]
        .contains(name)
    };
    for (name, text, _, levels) in cases.iter().filter(|(name, ..)| !has_lists_only(name)) {
        let report =
            registers::judge(&as_registers(&parse(text))).expect("the history should be well formed");
        let holding: Vec<Level> = Level::ALL.into_iter().filter(|level| report.holds(*level)).collect();
        assert_eq!(
            &holding[..],
            *levels,
            "{name}: wrong isolation levels with registers: {:#?}",
            report.anomalies
        );
    }
}

/// Each case has a history, its first anomaly, and the levels that hold.
#[test]
fn register_version_order_is_inferred_from_process_order_and_real_time() {
    use Level::{
        ReadCommitted as RC, ReadUncommitted as RU, RepeatableRead as RR, Serializable as S,
        SnapshotIsolation as SI, StrongSessionSnapshotIsolation as Session,
        StrongSnapshotIsolation as Strong,
    };
    let cases: &[(&str, &str, &str, &[Level])] = &[
        (
            "an own write that is lost",
            "1 0-1 c: a1=2\n1 2-3 c: a1=3\n1 4-5 c: r1=[2]",
            "G-single-process: T1 came before T2 in its process; T2 read 1 before T1 wrote 3 to it",
            &[RU, RC, SI, RR, S],
        ),
        (
            "a stale read",
            "1 0-1 c: a1=2\n2 2-3 c: a1=3\n3 4-5 c: r1=[2]",
            "G-single-realtime: T1 had returned when T2 was invoked; T2 read 1 before T1 wrote 3 to it",
            &[RU, RC, SI, Session, RR, S],
        ),
        (
            "write skew behind a first transaction",
            "1 0-1 c: a1=1 a2=2\n2 2-9 c: r1=[1] a2=3\n3 2-9 c: r2=[2] a1=4",
            "G2-item: T1 read 1 before T2 wrote 4 to it; T2 read 2 before T1 wrote 3 to it",
            &[RU, RC, SI, Session, Strong],
        ),
        (
            "a read of half of what was written",
            "1 0-9 c: a1=1 a2=1\n2 0-9 c: a1=2 a2=2\n3 0-9 c: r1=[1] r2=[2]",
            "G-single: T2 read of 1 what T0 wrote: 1; T2 read 2 before T0 wrote 1 to it",
            &[RU, RC],
        ),
        ("writes that nobody read", "1 0-9 c: a1=1 a2=1\n2 0-9 c: a1=2 a2=2", "", &Level::ALL),
    ];
    for (name, text, sentence, levels) in cases {
        let decision = registers::decide(&as_registers(&parse(text)), Budget::default())
            .expect("the history should be well formed");
        let holding: Vec<Level> =
            Level::ALL.into_iter().filter(|level| decision.holds(*level) == Some(true)).collect();
        let first = decision.report.anomalies.first().map_or(String::new(), ToString::to_string);
        assert_eq!((&first[..], &holding[..]), (*sentence, *levels), "{name}");
    }
}

/// An unfinished search must list the levels that it leaves undecided.
#[test]
fn isolation_levels_are_reported_undecided_when_the_budget_runs_out() {
    let history = as_registers(&run(Isolation::Snapshot, 3, 60, 5));
    let decision =
        registers::decide(&history, Budget { steps: 80 }).expect("the history should be well formed");
    assert!(!decision.undecided.is_empty() && decision.exhausted.is_some());
    for level in Level::ALL {
        let is_open = decision.undecided.contains(&level);
        assert_eq!(decision.holds(level).is_none(), is_open, "{level}");
        assert!(!is_open || decision.report.holds(level), "{level} is both undecided and refuted");
    }
}

#[test]
fn violations_found_by_the_register_checker_are_confirmed_by_the_list_checker() {
    let levels = [
        Isolation::ReadUncommitted,
        Isolation::ReadCommitted,
        Isolation::Snapshot,
        Isolation::StaleSnapshot,
        Isolation::Serializable,
    ];
    let (mut in_lists, mut in_registers) = (0, 0);
    for seed in 0..10_000 {
        let history = run(levels[seed as usize % 5], seed, 12, 3);
        let lists = judge(&history);
        let registers = registers::judge(&as_registers(&history)).expect("the history should be well formed");
        for level in Level::ALL {
            assert!(
                registers.holds(level) || !lists.holds(level),
                "{seed}: {level}: {:#?}\n{history:#?}",
                registers.anomalies
            );
        }
        in_lists += u32::from(!lists.holds(Level::StrictSerializable));
        in_registers += u32::from(!registers.holds(Level::StrictSerializable));
    }
    assert!(
        in_registers * 2 > in_lists,
        "too few violations were found with registers: {in_registers}, against {in_lists} with lists"
    );
}

#[test]
fn list_of_strongest_isolation_levels_omits_implied_weaker_levels() {
    use Level::{ReadCommitted, Serializable, StrictSerializable, StrongSessionSnapshotIsolation};
    let strongest = |text: &str| judge(&parse(text)).strongest();
    assert_eq!(strongest("1 0-9 c: a1=1"), [StrictSerializable]);
    assert_eq!(strongest("1 0-9 c: r1=[7]"), []);
    assert_eq!(strongest("1 0-9 c: a1=1 r1=[]"), [ReadCommitted]);
    assert_eq!(
        strongest("1 0-1 c: a1=1\n2 2-3 c: r1=[]"),
        [StrongSessionSnapshotIsolation, Serializable],
        "neither level includes the other, so both should be listed"
    );
    for (a, b) in Level::ALL.into_iter().flat_map(|a| Level::ALL.map(|b| (a, b))) {
        let kinds = [AnomalyKind::G0, AnomalyKind::G1c, AnomalyKind::GSingle, AnomalyKind::G2Item];
        let all = kinds.into_iter().flat_map(|kind| [Data, Process, RealTime].map(|order| (kind, order)));
        let forbids_all =
            all.into_iter().all(|(kind, order)| a.forbids(kind, order) || !b.forbids(kind, order));
        // Without predicate reads, repeatable read and serializability forbid the same anomalies. `includes` still
        // treats serializability as strictly stronger, so this pair is an exception.
        let is_same = (a, b) == (Level::RepeatableRead, Serializable);
        assert_eq!(a.includes(b), forbids_all && !is_same, "wrong answer to whether {a} includes {b}");
    }
    assert_eq!(Level::named("strong-session-snapshot-isolation"), Some(StrongSessionSnapshotIsolation));
    assert_eq!(StrictSerializable.to_string(), "strict serializable");
}

/// A ring in which each transaction reads what the one before it appended, all at the same time.
fn ring(count: usize) -> Vec<Transaction<Action>> {
    let transaction = |number: usize| {
        let before = (number + count - 1) % count;
        let actions = vec![
            Action::Append { key: number as u64, value: 1 },
            Action::Read { key: before as u64, values: vec![1] },
        ];
        let process = number as u32;
        Transaction { process, invoked: 0, returned: Some(1), outcome: Outcome::Committed, actions }
    };
    (0..count).map(transaction).collect()
}

/// A chord adds one short cycle to a large ring.
#[test]
fn shortest_cycle_is_reported() {
    for (count, chord) in [(60, 40), (3_000, 1_700), (20_000, 17_777)] {
        let mut history = ring(count);
        let describe = |history: &[Transaction<Action>]| {
            let report = judge(history);
            let [anomaly] = &report.anomalies[..] else {
                panic!("expected exactly one anomaly: {:#?}", report.anomalies)
            };
            (anomaly.kind, anomaly.transactions.clone())
        };
        let (kind, transactions) = describe(&history);
        assert_eq!(
            (kind, transactions.len()),
            (AnomalyKind::G1c, count),
            "the reported anomaly should be a G1c cycle through all the transactions"
        );
        let reads = |key: usize, values| Action::Read { key: key as u64, values };
        history[chord].actions.push(reads(chord + 4, vec![1]));
        let (kind, mut transactions) = describe(&history);
        transactions.sort_unstable();
        let expected: Vec<u32> = (0..5).map(|number| (chord + number) as u32).collect();
        assert_eq!((kind, transactions), (AnomalyKind::G1c, expected));
    }
}

/// The short cycle with one anti-dependency comes after many long ones.
#[test]
fn shortest_g_single_cycle_is_reported() {
    for (count, long) in [(60, 30), (3_000, 1_500)] {
        let mut history = ring(count);
        history[0].actions.pop();
        let misses = |key: usize| Action::Read { key: key as u64, values: vec![] };
        let chord = long + 16;
        for (key, reader) in (1..=20).zip(&mut history[long + 1..]) {
            reader.actions.push(misses(key));
        }
        let shortest = |history: &[Transaction<Action>]| {
            let singles = judge(history).anomalies.into_iter().filter(|a| a.kind == AnomalyKind::GSingle);
            singles.map(|anomaly| anomaly.transactions.len()).min()
        };
        assert_eq!(shortest(&history), Some(long + 1));
        history[chord + 4].actions.push(misses(chord));
        assert_eq!(shortest(&history), Some(5));
    }
}

#[test]
fn malformed_transaction_histories_are_rejected() {
    let describe =
        |text: &str| lists::judge(&parse(text)).expect_err("the malformed history should be rejected");
    let (key, value, first, second) = (1, 5, 0, 1);
    assert_eq!(
        describe("1 0-9 c: a1=5\n2 0-9 c: a1=5"),
        Malformed::WrittenTwice { key, value, first, second }
    );
    assert_eq!(describe("1 5-3 c: a1=5"), Malformed::EndsBeforeItBegins(0));
}

/// A history of a database that runs at a level; at the end everything is read.
fn run(isolation: Isolation, seed: u64, transactions: usize, keys: u64) -> Vec<Transaction<Action>> {
    Database::new(isolation, Draw(seed)).run(transactions, keys)
}

#[test]
fn model_databases_satisfy_their_isolation_level_but_not_a_stronger_one() {
    for (isolation, level, next) in [
        (Isolation::ReadUncommitted, Level::ReadUncommitted, Level::ReadCommitted),
        (Isolation::ReadCommitted, Level::ReadCommitted, Level::SnapshotIsolation),
        (Isolation::Snapshot, Level::StrongSnapshotIsolation, Level::Serializable),
        (Isolation::StaleSnapshot, Level::SnapshotIsolation, Level::StrongSnapshotIsolation),
        (Isolation::Serializable, Level::StrictSerializable, Level::StrictSerializable),
    ] {
        let mut broken = 0;
        for seed in 0..10_000 {
            let history = run(isolation, seed, 12, 3);
            let report = judge(&history);
            assert!(
                report.holds(level),
                "seed {seed}: the {isolation:?} database violates its own level: {:#?}\n{history:#?}",
                report.anomalies
            );
            broken += u32::from(!report.holds(next));
        }
        let expected = if level == next { 0..1 } else { 1_000..10_001 };
        assert!(
            expected.contains(&broken),
            "{isolation:?}: {broken} of 10 000 histories violate {next}, expected {expected:?}"
        );
    }
}

/// Snapshot isolation allows two transactions to each read a key that the other writes.
#[test]
fn write_skew_is_the_only_anomaly_under_snapshot_isolation() {
    let mut skews = 0;
    for seed in 0..500 {
        for anomaly in judge(&run(Isolation::Snapshot, seed, 12, 3)).anomalies {
            assert_eq!(anomaly.kind, AnomalyKind::G2Item, "{seed}: {anomaly}");
            skews += 1;
        }
    }
    assert!(skews > 50, "only {skews} write skews in 500 histories");
}

/// Whether `each` accepts some permutation of the numbers below `count`.
fn any_order(count: usize, each: &mut impl FnMut(&[usize]) -> bool) -> bool {
    fn extend(order: &mut Vec<usize>, count: usize, each: &mut impl FnMut(&[usize]) -> bool) -> bool {
        if order.len() == count {
            return each(order);
        }
        (0..count).any(|next| {
            if order.contains(&next) {
                return false;
            }
            order.push(next);
            let is_one = extend(order, count, each);
            order.pop();
            is_one
        })
    }
    extend(&mut Vec::new(), count, each)
}

/// Applies a transaction's actions to the lists, and returns whether all its reads match.
fn fits(actions: &[Action], lists: &mut [Vec<u64>]) -> bool {
    actions.iter().all(|action| match action {
        Action::Append { key, value } => {
            lists[*key as usize].push(*value);
            true
        }
        Action::Read { key, values } => lists[*key as usize] == *values,
    })
}

fn is_serializable(history: &[Transaction<Action>], keys: usize, in_real_time: bool) -> bool {
    let committed: Vec<_> = history.iter().filter(|t| t.outcome == Outcome::Committed).collect();
    any_order(committed.len(), &mut |order| {
        let mut lists = vec![Vec::new(); keys];
        let is_in_time = |at: usize| {
            let earlier = &order[..at];
            earlier.iter().all(|earlier| {
                committed[order[at]].returned.is_none_or(|returned| committed[*earlier].invoked <= returned)
            })
        };
        (!in_real_time || (0..order.len()).all(is_in_time))
            && order.iter().all(|at| fits(&committed[*at].actions, &mut lists))
    })
}

/// Tries all orders of starts and commits. A transaction reads the state at its start. It commits only if no other has
/// changed its written keys since then.
fn is_snapshot_isolated(history: &[Transaction<Action>], keys: usize) -> bool {
    let committed: Vec<_> = history.iter().filter(|t| t.outcome == Outcome::Committed).collect();
    let count = committed.len();
    any_order(2 * count, &mut |order| {
        let mut lists = vec![Vec::<u64>::new(); keys];
        let mut snapshots: Vec<Option<Vec<Vec<u64>>>> = vec![None; count];
        order.iter().all(|step| {
            let (at, commits) = (step / 2, step % 2 == 1);
            if !commits {
                snapshots[at] = Some(lists.clone());
                return true;
            }
            let Some(snapshot) = snapshots[at].clone() else { return false };
            let mut after = snapshot.clone();
            if !fits(&committed[at].actions, &mut after) {
                return false;
            }
            for key in 0..keys {
                if after[key] != snapshot[key] {
                    if lists[key] != snapshot[key] {
                        return false;
                    }
                    lists[key].clone_from(&after[key]);
                }
            }
            true
        })
    })
}

#[test]
fn serializability_agrees_with_brute_force() {
    let levels =
        [Isolation::ReadCommitted, Isolation::Snapshot, Isolation::StaleSnapshot, Isolation::Serializable];
    let (mut serializable, mut strict, mut judged) = (0, 0, 0);
    for seed in 0..4_000 {
        let history = run(levels[seed as usize % 4], seed, 5, 2);
        let report = judge(&history);
        for (in_real_time, level, count) in
            [(false, Level::Serializable, &mut serializable), (true, Level::StrictSerializable, &mut strict)]
        {
            let expected = is_serializable(&history, 2, in_real_time);
            assert_eq!(
                report.holds(level),
                expected,
                "{seed}: {level}: {:#?}\n{history:#?}",
                report.anomalies
            );
            *count += u32::from(expected);
        }
        judged += 1;
    }
    assert!(
        (judged / 4..judged).contains(&serializable),
        "unbalanced sample: {serializable} of {judged} are serializable"
    );
    assert!(
        (judged / 5..serializable).contains(&strict),
        "unbalanced sample: {strict} of {judged} histories are strictly serializable"
    );
}

#[test]
fn snapshot_isolation_agrees_with_brute_force() {
    let levels = [Isolation::ReadCommitted, Isolation::Snapshot, Isolation::StaleSnapshot];
    let (mut isolated, mut judged) = (0, 0);
    for seed in 0..600 {
        let history = run(levels[seed as usize % 3], seed, 3, 2);
        let report = judge(&history);
        let expected = is_snapshot_isolated(&history, 2);
        let holds = report.holds(Level::SnapshotIsolation);
        assert_eq!(holds, expected, "{seed}: {:#?}\n{history:#?}", report.anomalies);
        isolated += u32::from(expected);
        judged += 1;
    }
    assert!(
        (judged / 4..judged).contains(&isolated),
        "unbalanced sample: {isolated} of {judged} histories are snapshot isolated"
    );
}
