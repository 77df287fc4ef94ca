//! Checks the polynomial algorithms for queues, sets and logs against brute force. With distinct elements, they must
//! rarely or never leave a part to the search.

use contract::{EventKind, History, Outcome};

use super::agreement::{HistorySize, has_order, history, mutated};
use super::answer::{Answer, Datum};
use super::log::{self, Log};
use super::queue::{self, Queue};
use super::set::{self, Set};
use crate::division::split;
use crate::generate::Draw;
use crate::linearizability::{Search, Status};
use crate::spec::{Decided, DeterministicModel, Spec};

/// How many small histories are judged; `SHORTCUT_HISTORIES` sets another number, such as a million.
fn count() -> u64 {
    std::env::var("SHORTCUT_HISTORIES")
        .map_or(30_000, |text| text.parse().expect("SHORTCUT_HISTORIES should be a number"))
}

/// Judges random histories without a search and in full. Returns how many were broken, and how many left to a search.
fn compared<S>(
    initial: impl Fn(&mut Draw) -> S,
    ask: impl Fn(&mut Draw) -> S::Op,
    serve: impl Fn(&mut S, &S::Op, &mut Draw) -> S::Ret,
    is_kind: impl Fn(&S::Op, &S::Ret) -> bool,
) -> (u64, u64)
where
    S: Spec<Op: Clone, Ret: Clone>,
{
    let (mut broken, mut left) = (0, 0);
    for seed in 0..count() {
        let mut draw = Draw(seed ^ 0x0f1f0);
        let size = HistorySize { clients: 2 + draw.below(3), operations: 5 + draw.below(4) as usize };
        let initial = initial(&mut draw);
        let sound = history(&mut draw, size, initial.clone(), &ask, &serve);
        let history = if seed % 2 == 0 { sound } else { mutated(&sound, &mut draw) };
        // Skip histories in which the mutation gave an operation an answer of the wrong type.
        if !is_plausible(&history, &is_kind) {
            continue;
        }
        let shown = || history.events().iter().map(|event| format!("\n{event}")).collect::<String>();
        let expected = has_order(&history, &initial);
        let (mut is_ordered, mut is_decided) = (true, true);
        for part in &split(&history, &initial).expect("the history should be well formed") {
            match S::decided(part, &initial) {
                Some(Decided::Ordered(order)) => {
                    assert!(
                        part.is_explained(&initial, &order),
                        "seed {seed}: the fast check returned the invalid linearization {order:?}{}",
                        shown()
                    );
                }
                Some(Decided::Refuted { failing, reason, .. }) => {
                    is_ordered = false;
                    let reason = reason.or_else(|| S::reason(part, &initial, failing));
                    let (sentence, named) = reason.map_or_else(Default::default, |r| (r.sentence, r.named));
                    let mut search = Search::new(part, &initial);
                    assert_eq!(
                        search.run(u64::MAX),
                        Status::Refuted,
                        "seed {seed}: the full search should confirm the fast check's violation: {}{}",
                        sentence,
                        shown()
                    );
                    assert!(
                        failing >= search.front(),
                        "seed {seed}: the fast check blamed an operation that the full search can linearize: {}{}",
                        sentence,
                        shown()
                    );
                    assert!(named.iter().all(|id| id.0 < history.operations() as u32));
                }
                None => is_decided = false,
            }
        }
        if is_decided {
            assert_eq!(is_ordered, expected, "seed {seed}: the verdict differs from brute force{}", shown());
        }
        broken += u64::from(!expected);
        left += u64::from(!is_decided);
    }
    (broken, left)
}

/// Whether each answer is one that its operation can get.
fn is_plausible<O, R>(history: &History<O, R>, is_kind: impl Fn(&O, &R) -> bool) -> bool {
    let mut asked = Vec::new();
    history.events().iter().all(|event| match &event.kind {
        EventKind::Invoke(op) => {
            asked.push(op);
            true
        }
        EventKind::Return(Outcome::Ok(ret)) => is_kind(asked[event.op.0 as usize], ret),
        EventKind::Return(_) => true,
    })
}

fn is_queue_kind(op: &queue::Op, ret: &Answer) -> bool {
    matches!((op, ret), (queue::Op::Enqueue(_), Answer::Done) | (queue::Op::Dequeue, Answer::Value(_)))
}

/// An element that no other is equal to: the numbers drawn never repeat.
fn another(draw: &mut Draw) -> Datum {
    draw.below(2);
    Datum::Int(draw.0 as i64)
}

fn served(queue: &mut Queue, op: &queue::Op, _draw: &mut Draw) -> Answer {
    DeterministicModel::invoke(queue, op)
}

fn start(draw: &mut Draw) -> Queue {
    let mut queue = Queue::default();
    for _ in 0..draw.below(3) {
        served(&mut queue, &queue::Op::Enqueue(another(draw)), &mut Draw(0));
    }
    queue
}

#[test]
fn queue_histories_with_distinct_elements_are_checked_without_backtracking() {
    let ask = |draw: &mut Draw| match draw.below(2) {
        0 => queue::Op::Dequeue,
        _ => queue::Op::Enqueue(another(draw)),
    };
    let (broken, left) = compared(start, ask, served, is_queue_kind);
    assert!(broken > count() / 20, "the generator should produce more invalid histories, got only {broken}");
    assert_eq!(left, 0, "the fast check should decide every history without the full search");
}

/// With equal elements, the algorithm still finds most valid orders.
#[test]
fn queue_histories_with_duplicates_sometimes_fall_back_to_backtracking() {
    let ask = |draw: &mut Draw| match draw.below(2) {
        0 => queue::Op::Dequeue,
        _ => queue::Op::Enqueue(Datum::Int(i64::from(draw.below(2)))),
    };
    let (broken, left) = compared(|_| Queue::default(), ask, served, is_queue_kind);
    assert!(
        left > 0 && left < count() / 4,
        "some histories, but under a quarter, should need the full search; {left} did ({broken} were invalid)"
    );
}

#[test]
fn grow_only_set_histories_are_checked_without_backtracking() {
    let ask = |draw: &mut Draw| match draw.below(2) {
        0 => set::Op::Read,
        _ => set::Op::Add(Datum::Int(i64::from(draw.below(5)))),
    };
    let serve = |set: &mut Set, op: &set::Op, _: &mut Draw| match DeterministicModel::invoke(set, op) {
        Answer::Flag(_) => Answer::Done,
        mut items => {
            if let Answer::Items(items) = &mut items {
                items.sort_unstable();
            }
            items
        }
    };
    let start = |draw: &mut Draw| {
        let mut set = Set::default();
        if draw.below(2) == 0 {
            DeterministicModel::invoke(&mut set, &set::Op::Add(Datum::Int(1)));
        }
        set
    };
    let (broken, left) = compared(start, ask, serve, |op, ret| {
        matches!((op, ret), (set::Op::Add(_), Answer::Done) | (set::Op::Read, Answer::Items(_)))
    });
    assert!(broken > count() / 100, "the generator should produce more invalid histories, got only {broken}");
    assert_eq!(left, 0, "the fast check should decide every history without the full search");
}

#[test]
fn most_log_histories_with_distinct_elements_are_checked_without_backtracking() {
    let ask = |draw: &mut Draw| match draw.below(5) {
        0 => log::Op::Read,
        1 => log::Op::ReadAt(draw.below(4)),
        _ => log::Op::Append(another(draw)),
    };
    let serve = |log: &mut Log, op: &log::Op, draw: &mut Draw| match DeterministicModel::invoke(log, op) {
        Answer::Value(Some(_)) if matches!(op, log::Op::Append(_)) && draw.below(2) == 0 => Answer::Done,
        answer => answer,
    };
    let start = |draw: &mut Draw| {
        let mut log = Log::default();
        for _ in 0..draw.below(3) {
            DeterministicModel::invoke(&mut log, &log::Op::Append(another(draw)));
        }
        log
    };
    let (broken, left) = compared(start, ask, serve, |op, ret| match ret {
        Answer::Done => matches!(op, log::Op::Append(_)),
        Answer::Value(_) => *op != log::Op::Read,
        _ => *op == log::Op::Read,
    });
    assert!(broken > count() / 20, "the generator should produce more invalid histories, got only {broken}");
    assert!(left < count() / 3, "under a third of the histories should need the full search, but {left} did");
}

/// With a backlog of thousands of elements, a search would have to guess the order of all their enqueues.
#[test]
fn long_queue_histories_are_checked_without_backtracking() {
    let ask = |draw: &mut Draw| match draw.below(5) {
        0 | 1 => queue::Op::Dequeue,
        _ => queue::Op::Enqueue(another(draw)),
    };
    let judge = |history: &History<queue::Op, Answer>| {
        let initial = Queue::default();
        let parts = split(history, &initial).expect("the history should be well formed");
        let [part] = &parts[..] else {
            panic!("a single queue's history should not be split into partitions")
        };
        Queue::decided(part, &initial)
            .expect("the fast check should decide a queue history of distinct elements")
    };
    for seed in 0..20 {
        let mut draw = Draw(seed);
        let size = HistorySize { clients: 5, operations: 2_000 };
        let sound = history(&mut draw, size, Queue::default(), ask, served);
        assert!(matches!(judge(&sound), Decided::Ordered(_)), "seed {seed}");
        let broken = mutated(&sound, &mut draw);
        if is_plausible(&broken, is_queue_kind)
            && let Decided::Refuted { reason, .. } = judge(&broken)
        {
            assert!(
                !reason.expect("a queue violation should come with an explanation").named.is_empty(),
                "seed {seed}"
            );
        }
    }
}
