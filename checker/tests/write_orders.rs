//! Tests the search for write orders on histories that are large, have no times, or need clause learning.

use seedbed_checker::Budget;
use seedbed_checker::formats::Recording;
use seedbed_checker::generate::Draw;
use seedbed_checker::isolation::registers::Action::{self, Read, Write};
use seedbed_checker::isolation::{Decision, IsolationLevel, Outcome, Question, Transaction, registers};
use seedbed_checker::models::TransactionModel;

type History = Vec<Transaction<Action>>;

fn decide(history: &History) -> Decision {
    registers::decide(history, Budget::default()).expect("the history should be well formed")
}

fn committed(process: u32, invoked: u64, returned: u64, actions: Vec<Action>) -> Transaction<Action> {
    Transaction { process, invoked, returned: Some(returned), outcome: Outcome::Committed, actions }
}

/// A history of a database with snapshot isolation. Most writes are blind, and of two writers the first commits.
fn snapshot_history(draw: &mut Draw, count: usize, processes: u32, keys: u32) -> History {
    // Per key, its value and when that was committed.
    let mut store: Vec<(Option<u64>, u64)> = vec![(None, 0); keys as usize];
    let mut running: Vec<Option<Transaction<Action>>> = vec![None; processes as usize];
    let (mut history, mut now) = (Vec::new(), 0);
    while history.len() < count {
        now += 1;
        let process = draw.below(processes);
        let Some(mut transaction) = running[process as usize].take() else {
            let mut chosen: Vec<u64> = (0..4).map(|_| u64::from(draw.below(keys))).collect();
            chosen.sort_unstable();
            chosen.dedup();
            let action = |key: u64| match draw.below(2) {
                0 => Read { key, value: store[key as usize].0 },
                _ => Write { key, value: now },
            };
            running[process as usize] =
                Some(committed(process, now, now, chosen.into_iter().map(action).collect()));
            continue;
        };
        transaction.returned = Some(now);
        let written = transaction.actions.iter().filter_map(|action| match action {
            Write { key, .. } => Some(*key as usize),
            Read { .. } => None,
        });
        if written.clone().all(|key| store[key].1 < transaction.invoked) {
            written.for_each(|key| store[key] = (Some(transaction.invoked), now));
            history.push(transaction);
        }
    }
    history
}

/// Lists a history process by process, as Cobra and PolySI keep theirs. The real times are lost.
fn without_times(mut history: History) -> History {
    history.sort_by_key(|transaction| transaction.process);
    for (time, transaction) in (0..).step_by(2).zip(&mut history) {
        (transaction.invoked, transaction.returned) = (time, Some(time + 1));
    }
    history
}

#[test]
fn valid_histories_without_times_are_decided() {
    for (seed, (processes, keys)) in (0..).zip([(5, 10), (10, 100), (20, 1_000), (150, 1_000)]) {
        let decision = decide(&without_times(snapshot_history(&mut Draw(seed), 600, processes, keys)));
        for level in [IsolationLevel::StrongSessionSnapshotIsolation, IsolationLevel::Causal] {
            assert_eq!(decision.satisfies(level), Some(true), "{processes} processes, {keys} keys: {level}");
        }
    }
}

/// The second transaction overwrites x of the first. The third sees the second's z, and still the old x.
#[test]
fn three_transaction_anomaly_is_found_among_100_000_valid_transactions() {
    const KEYS: u32 = 1_000;
    let mut history = snapshot_history(&mut Draw(1), 100_000, 10, KEYS);
    let [x, y, z] = [0, 1, 2].map(|key| u64::from(KEYS) + key);
    // Each also writes a common key, so that the three are no independent part.
    for (process, mut actions) in (10..).zip([
        vec![Write { key: x, value: 1 }, Write { key: y, value: 1 }],
        vec![Read { key: y, value: Some(1) }, Write { key: x, value: 2 }, Write { key: z, value: 2 }],
        vec![Read { key: z, value: Some(2) }, Read { key: x, value: Some(1) }],
    ]) {
        actions.push(Write { key: 0, value: u64::MAX - u64::from(process) });
        history.push(committed(process, 0, u64::MAX, actions));
    }
    let decision = decide(&history);
    for level in [IsolationLevel::ReadAtomic, IsolationLevel::SnapshotIsolation] {
        let mut culprits =
            decision.violation(level).expect("the level should be refuted").transactions.clone();
        culprits.sort_unstable();
        assert!(culprits.len() > 1 && culprits[0] >= 100_000, "{level}: {culprits:?}");
    }
}

#[test]
fn exhausted_search_names_the_whole_budget() {
    let history = without_times(snapshot_history(&mut Draw(1), 600, 10, 100));
    let decision =
        registers::decide(&history, Budget { steps: 400 }).expect("the history should be well formed");
    assert_eq!(decision.satisfies(IsolationLevel::SnapshotIsolation), None);
    assert_eq!(decision.exhausted.map(|exhausted| exhausted.steps), Some(400));
}

#[test]
fn asking_for_one_level_gives_the_same_verdict_as_deciding_all() {
    let history = without_times(snapshot_history(&mut Draw(2), 200, 5, 10));
    let all = decide(&history);
    let recording =
        Recording::of_transactions(&history).expect("a process's transactions should not overlap");
    let model = TransactionModel::named("rw-register").expect("rw-register is a built-in model");
    for level in IsolationLevel::ALL.iter().copied() {
        let mut question = Question::default();
        question.level = Some(level);
        let decided = model.answer(&recording, question).expect("the history should be well formed");
        assert!(all.satisfies(level).is_some(), "{level} should be decided");
        assert_eq!(decided.decision.satisfies(level), all.satisfies(level), "{level}");
    }
}

/// A clause of a formula: three variables, each with the value that satisfies it.
type Clause = [(u32, bool); 3];

/// A history that is serializable if and only if the formula is satisfiable.
///
/// A *switch* is a key with two writers and a reader of each. Whichever writer is first, its reader precedes the other
/// writer. Each variable has a switch, and so has each literal. A false variable forces its literal's switch, and three
/// forced switches of a clause close a cycle. Pruning settles nothing here, so the solver has to.
fn history_of(variables: u32, clauses: &[Clause]) -> History {
    let switches = variables as usize + 3 * clauses.len();
    let mut history = History::new();
    for key in 0..switches as u64 {
        for value in [0, 1] {
            for action in [Write { key, value }, Read { key, value: Some(value) }] {
                history.push(committed(history.len() as u32, 0, 1, vec![action]));
            }
        }
    }
    let writer = |switch: usize, side: bool| 4 * switch + 2 * usize::from(side);
    let reader = |switch: usize, side: bool| writer(switch, side) + 1;
    let mut key = switches as u64;
    let mut order = |first: usize, second: usize| {
        history[first].actions.push(Write { key, value: 0 });
        history[second].actions.push(Read { key, value: Some(0) });
        key += 1;
    };
    for (first, clause) in (variables as usize..).step_by(3).zip(clauses) {
        for (at, (variable, value)) in clause.iter().copied().enumerate() {
            let (variable, literal) = (variable as usize, first + at);
            // A switch is true if its true writer is first. The literal cannot be true with the wrong variable.
            order(writer(variable, value), reader(literal, true));
            order(writer(literal, false), reader(variable, !value));
            order(writer(literal, true), reader(first + (at + 1) % 3, false));
        }
    }
    history
}

#[test]
fn solver_agrees_with_brute_force_on_encoded_formulas() {
    const VARIABLES: u32 = 6;
    let count: u64 =
        std::env::var("HISTORIES").map_or(40, |text| text.parse().expect("HISTORIES should be a number"));
    let mut satisfiable = 0;
    for seed in 0..count {
        let mut draw = Draw(seed);
        let mut literal = |_| (draw.below(VARIABLES), draw.below(2) == 0);
        let clauses: Vec<Clause> = (0..26).map(|_| std::array::from_fn(&mut literal)).collect();
        let holds =
            |values: u32, clause: &Clause| clause.iter().any(|(at, value)| (values >> at & 1 == 1) == *value);
        let expected = (0..1 << VARIABLES).any(|values| clauses.iter().all(|clause| holds(values, clause)));
        satisfiable += u64::from(expected);
        let decision = decide(&history_of(VARIABLES, &clauses));
        assert_eq!(decision.satisfies(IsolationLevel::Serializable), Some(expected), "seed {seed}");
    }
    assert!((count / 5..count * 4 / 5).contains(&satisfiable), "unbalanced sample: {satisfiable} of {count}");
}
