//! Isolation levels against their definitions: small random histories, and all orders that could explain them.
//!
//! `HISTORIES=200000 cargo test --release -p seedbed-checker --test checker orders` tries more of them.

use std::collections::BTreeSet;

use crate::database::{Database, Isolation, as_registers};
use seedbed_checker::Budget;
use seedbed_checker::generate::Draw;
use seedbed_checker::isolation::lists::{self, Action};
use seedbed_checker::isolation::{Decision, IsolationLevel, Outcome, Transaction, registers};

const KEYS: u64 = 2;

/// What keys hold: lists, or registers, which keep the last element.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum KeptValues {
    All,
    Last,
}

type DatabaseState = Vec<Vec<u64>>;

impl KeptValues {
    fn write(self, state: &mut DatabaseState, key: u64, value: u64) {
        if self == Self::Last {
            state[key as usize].clear();
        }
        state[key as usize].push(value);
    }

    /// Applies a transaction to the state, and returns whether all its reads match.
    fn fits(self, transaction: &Transaction<Action>, state: &mut DatabaseState) -> bool {
        transaction.actions.iter().all(|action| match action {
            Action::Append { key, value } => {
                self.write(state, *key, *value);
                true
            }
            // Check a read's result only if its transaction committed. Other transactions record no results.
            Action::Read { key, values } => {
                transaction.outcome != Outcome::Committed || state[*key as usize] == *values
            }
        })
    }
}

fn writes(transaction: &Transaction<Action>) -> impl Iterator<Item = (u64, u64)> {
    transaction.actions.iter().filter_map(|action| match action {
        Action::Append { key, value } => Some((*key, *value)),
        Action::Read { .. } => None,
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OrderingConstraint {
    Free,
    Process,
    Real,
}

impl OrderingConstraint {
    fn is_before(self, a: &Transaction<Action>, b: &Transaction<Action>) -> bool {
        let is_before = a.returned.is_some_and(|returned| returned < b.invoked);
        match self {
            Self::Free => false,
            Self::Process => is_before && a.process == b.process,
            Self::Real => is_before,
        }
    }
}

/// Whether some order of starts and commits lets each transaction read the state at its start, without two concurrent
/// writers of a key. With `at_once`, each commit directly follows its start.
fn has_order(
    history: &[&Transaction<Action>],
    keep: KeptValues,
    time: OrderingConstraint,
    at_once: bool,
) -> bool {
    // A search state holds the set of started transactions, the set of committed ones, and the data.
    let mut open: Vec<(u32, u32, DatabaseState)> = vec![(0, 0, vec![Vec::new(); KEYS as usize])];
    let mut met: BTreeSet<(u32, u32, DatabaseState)> = open.iter().cloned().collect();
    let all = (1 << history.len()) - 1;
    while let Some((begun, committed, state)) = open.pop() {
        if committed == all {
            return true;
        }
        for (number, transaction) in history.iter().enumerate() {
            let bit = 1 << number;
            let next = if begun & bit == 0 {
                let is_due = |other: usize| {
                    committed & 1 << other != 0 || !time.is_before(history[other], transaction)
                };
                let is_free = |other: usize| {
                    begun & 1 << other == 0
                        || committed & 1 << other != 0
                        || writes(history[other])
                            .all(|(key, _)| writes(transaction).all(|(other, _)| key != other))
                };
                let mut after = state.clone();
                if !(0..history.len()).all(|other| is_due(other) && is_free(other))
                    || !keep.fits(transaction, &mut after)
                {
                    continue;
                }
                if at_once {
                    (begun | bit, committed | bit, after)
                } else {
                    (begun | bit, committed, state.clone())
                }
            } else if committed & bit == 0 {
                let mut after = state.clone();
                writes(transaction).for_each(|(key, value)| keep.write(&mut after, key, value));
                (begun, committed | bit, after)
            } else {
                continue;
            };
            if met.insert(next.clone()) {
                open.push(next);
            }
        }
    }
    false
}

/// Whether `will_do` accepts some permutation of the transactions.
fn any_order(count: usize, order: &mut Vec<usize>, will_do: &mut impl FnMut(&[usize]) -> bool) -> bool {
    if order.len() == count {
        return will_do(order);
    }
    (0..count).any(|next| {
        if order.contains(&next) {
            return false;
        }
        order.push(next);
        let found = any_order(count, order, will_do);
        order.pop();
        found
    })
}

/// The reads of committed transactions: the reader, its own earlier writes to the key, the key, and the result.
fn reads(history: &[Transaction<Action>]) -> impl Iterator<Item = (usize, Vec<u64>, u64, &Vec<u64>)> {
    history.iter().enumerate().filter(|(_, t)| t.outcome == Outcome::Committed).flat_map(|(reader, t)| {
        t.actions.iter().enumerate().filter_map(move |(index, action)| match action {
            Action::Read { key, values } => {
                let own = t.actions[..index].iter().filter_map(|action| match action {
                    Action::Append { key: other, value } if other == key => Some(*value),
                    _ => None,
                });
                Some((reader, own.collect(), *key, values))
            }
            Action::Append { .. } => None,
        })
    })
}

fn writer(history: &[Transaction<Action>], key: u64, value: u64) -> Option<usize> {
    history.iter().position(|transaction| writes(transaction).any(|write| write == (key, value)))
}

/// Whether the writes have an order and every read shows written values. `taken` marks the transactions that took
/// effect.
fn is_ordered(
    history: &[Transaction<Action>],
    taken: &[bool],
    keep: KeptValues,
    level: IsolationLevel,
) -> bool {
    let committed_only = level != IsolationLevel::ReadUncommitted;
    let exists = reads(history).all(|(reader, own, key, values)| {
        values.iter().enumerate().all(|(index, value)| {
            let is_later = |writer| writer == reader && !own.contains(value);
            !values[..index].contains(value)
                && writer(history, key, *value).is_some_and(|writer| !is_later(writer))
        })
    });
    let members: Vec<usize> = (0..history.len()).filter(|number| taken[*number]).collect();
    exists
        && any_order(members.len(), &mut Vec::new(), &mut |order| {
            let index = |number: usize| order.iter().position(|at| members[*at] == number);
            let list = |key: u64| {
                let in_order = order.iter().flat_map(|at| writes(&history[members[*at]]));
                in_order.filter(|(other, _)| *other == key).map(|(_, value)| value).collect::<Vec<_>>()
            };
            let fits_reads = reads(history).all(|(reader, own, key, values)| {
                let is_taken = |value: &&u64| {
                    index(writer(history, key, **value).expect("every read value has a writer")).is_some()
                };
                let of_others: Vec<u64> =
                    values.iter().copied().filter(|value| !own.contains(value)).collect();
                if committed_only {
                    // Under read committed, a read must not see a value that its writer later overwrote within the same
                    // transaction.
                    let is_whole = of_others.last().is_none_or(|last| {
                        let writer = writer(history, key, *last).expect("every read value has a writer");
                        writes(&history[writer]).filter(|(other, _)| *other == key).last()
                            == Some((key, *last))
                    });
                    let is_before = of_others.iter().all(|value| {
                        index(writer(history, key, *value).expect("every read value has a writer"))
                            .is_some_and(|at| Some(at) < index(reader))
                    });
                    if !is_whole || !is_before {
                        return false;
                    }
                }
                if keep == KeptValues::Last {
                    return true;
                }
                // Ignore elements whose transaction has an unknown outcome and is not in this order. Among the rest, no
                // committed element may follow an aborted one, because an abort removes its elements from the list.
                let may_have_aborted = |value: &u64| {
                    let writer = writer(history, key, *value).expect("every read value has a writer");
                    index(writer).is_none() && history[writer].outcome == Outcome::Unknown
                };
                let known: Vec<u64> =
                    values.iter().copied().filter(|value| !may_have_aborted(value)).collect();
                let lasting = known.iter().take_while(is_taken).count();
                known[lasting..].iter().all(|value| !is_taken(&value))
                    && list(key).starts_with(&known[..lasting])
            });
            let order: Vec<usize> = order.iter().map(|at| members[*at]).collect();
            fits_reads && is_commit_order(history, &order, keep, level)
        })
}

/// Whether an order that is read committed also has what a level between that and snapshot isolation adds.
fn is_commit_order(
    history: &[Transaction<Action>],
    order: &[usize],
    keep: KeptValues,
    level: IsolationLevel,
) -> bool {
    use IsolationLevel::{
        Causal, CausalCerone, MonotonicAtomicView, StrongReadCommitted, StrongSessionReadCommitted,
    };
    let time = match level {
        StrongSessionReadCommitted | Causal => OrderingConstraint::Process,
        StrongReadCommitted => OrderingConstraint::Real,
        _ => OrderingConstraint::Free,
    };
    let is_before = |a: usize, b: usize| time.is_before(&history[a], &history[b]);
    if (0..order.len()).any(|at| order[at..].iter().any(|later| is_before(*later, order[at]))) {
        return false;
    }
    if level < MonotonicAtomicView {
        return true;
    }
    // Per transaction, the set of those that it sees.
    let mut sees = vec![0_u32; history.len()];
    for (reader, _, key, values) in reads(history) {
        let writers = values.iter().filter_map(|value| writer(history, key, *value));
        let others: Vec<usize> = writers.filter(|writer| *writer != reader).collect();
        others.iter().for_each(|writer| sees[reader] |= 1 << writer);
        let is_own = keep == KeptValues::Last && others.len() < values.len();
        let is_missed = |seen: &&usize| {
            sees[reader] & 1 << **seen != 0 && writes(&history[**seen]).any(|(other, _)| other == key)
        };
        if level == MonotonicAtomicView && !is_own && order.iter().rfind(is_missed) != others.last() {
            return false;
        }
    }
    // From read atomic on, a transaction runs on the state that those it sees produce.
    level == MonotonicAtomicView
        || order.iter().all(|reader| {
            for other in order.iter().filter(|_| matches!(level, Causal | CausalCerone)) {
                if is_before(*other, *reader) || sees[*reader] & 1 << other != 0 {
                    sees[*reader] |= sees[*other] | 1 << other;
                }
            }
            let mut state = vec![Vec::new(); KEYS as usize];
            for seen in order.iter().filter(|seen| sees[*reader] & 1 << **seen != 0) {
                writes(&history[*seen]).for_each(|(key, value)| keep.write(&mut state, key, value));
            }
            keep.fits(&history[*reader], &mut state)
        })
}

/// Whether a history satisfies a level, by brute force.
fn keeps(history: &[Transaction<Action>], keep: KeptValues, level: IsolationLevel) -> bool {
    use IsolationLevel as Level;
    let unknown: Vec<usize> =
        (0..history.len()).filter(|at| history[*at].outcome == Outcome::Unknown).collect();
    (0..1 << unknown.len()).any(|chosen: u32| {
        let is_chosen = |number: usize| {
            unknown.iter().position(|at| *at == number).is_some_and(|at| chosen & 1 << at != 0)
        };
        let taken: Vec<bool> = (0..history.len())
            .map(|number| history[number].outcome == Outcome::Committed || is_chosen(number))
            .collect();
        let members: Vec<&Transaction<Action>> = history
            .iter()
            .zip(&taken)
            .filter(|(_, taken)| **taken)
            .map(|(transaction, _)| transaction)
            .collect();
        match level {
            _ if level < Level::SnapshotIsolation => is_ordered(history, &taken, keep, level),
            Level::SnapshotIsolation => has_order(&members, keep, OrderingConstraint::Free, false),
            Level::StrongSessionSnapshotIsolation => {
                has_order(&members, keep, OrderingConstraint::Process, false)
            }
            Level::StrongSnapshotIsolation => has_order(&members, keep, OrderingConstraint::Real, false),
            Level::RepeatableRead | Level::Serializable => {
                has_order(&members, keep, OrderingConstraint::Free, true)
            }
            Level::StrictSerializable => has_order(&members, keep, OrderingConstraint::Real, true),
            Level::StrongSessionSerializable => has_order(&members, keep, OrderingConstraint::Process, true),
            _ => panic!("{level} needs a definition here"),
        }
    })
}

/// A few transactions that read whatever was written at any time.
fn random(draw: &mut Draw) -> Vec<Transaction<Action>> {
    let count = 2 + draw.below(5) as usize;
    let mut next = 0;
    let mut lists: DatabaseState = vec![Vec::new(); KEYS as usize];
    let mut history: Vec<Transaction<Action>> = Vec::new();
    for number in 0..count {
        let outcome = match draw.below(12) {
            0 => Outcome::Aborted,
            1 | 2 => Outcome::Unknown,
            _ => Outcome::Committed,
        };
        let mut actions = Vec::new();
        for _ in 0..1 + draw.below(3) {
            let key = u64::from(draw.below(KEYS as u32));
            if draw.below(2) == 0 {
                actions.push(Action::Read { key, values: Vec::new() });
            } else {
                next += 1;
                lists[key as usize].push(next);
                actions.push(Action::Append { key, value: next });
            }
        }
        let invoked = u64::from(draw.below(8)) + 2 * number as u64;
        let returned = (outcome != Outcome::Unknown).then(|| invoked + 1 + u64::from(draw.below(8)));
        history.push(Transaction { process: number as u32, invoked, returned, outcome, actions });
    }
    // Sometimes move a transaction to an earlier process, if that process is idle by then.
    for number in 1..count {
        let before = draw.below(number as u32) as usize;
        let process = history[before].process;
        let invoked = history[number].invoked;
        let is_free = |other: &Transaction<Action>| {
            other.process != process || other.returned.is_some_and(|returned| returned < invoked)
        };
        if history.iter().all(is_free) {
            history[number].process = process;
        }
    }
    // Pick a version order for each key by swapping some adjacent writes. The reads generated below return prefixes of
    // this order.
    for list in &mut lists {
        for index in 1..list.len() {
            if draw.below(3) == 0 {
                list.swap(index - 1, index);
            }
        }
    }
    for action in history.iter_mut().flat_map(|transaction| &mut transaction.actions) {
        let Action::Read { key, values } = action else { continue };
        let list = &lists[*key as usize];
        let length = draw.below(list.len() as u32 + 1) as usize;
        *values = list[..length].to_vec();
        if draw.below(12) == 0 && length > 1 {
            values.swap(length - 2, length - 1);
        }
    }
    history
}

/// A line for each transaction.
fn history_text(history: &[Transaction<Action>]) -> String {
    let action = |action: &Action| match action {
        Action::Append { key, value } => format!(" w{key}={value}"),
        Action::Read { key, values } => format!(" r{key}={values:?}"),
    };
    let line = |transaction: &Transaction<Action>| {
        let Transaction { process, invoked, returned, outcome, actions } = transaction;
        format!(
            "{process} {invoked}-{returned:?} {outcome:?}:{}\n",
            actions.iter().map(action).collect::<String>()
        )
    };
    history.iter().map(line).collect()
}

fn compare(keep: KeptValues, decide: impl Fn(&[Transaction<Action>]) -> Decision) {
    let count: u64 =
        std::env::var("HISTORIES").map_or(3_000, |text| text.parse().expect("HISTORIES should be a number"));
    let databases = [
        Isolation::ReadUncommitted,
        Isolation::ReadCommitted,
        Isolation::Snapshot,
        Isolation::StaleSnapshot,
        Isolation::Serializable,
    ];
    let mut kept = [0; IsolationLevel::ALL.len()];
    for seed in 0..count {
        let mut draw = Draw(seed);
        let mut history = match seed % 8 {
            at @ 0..5 => {
                let mut history = Database::new(databases[at as usize], draw).run(5, KEYS);
                // Usually drop the final read of all keys, so that parts of the version order stay unknown.
                if seed % 3 > 0 {
                    history.pop();
                }
                history
            }
            _ => random(&mut draw),
        };
        if keep == KeptValues::Last {
            for action in history.iter_mut().flat_map(|transaction| &mut transaction.actions) {
                let Action::Read { values, .. } = action else { continue };
                *values = values.last().copied().into_iter().collect();
            }
        }
        let decision = decide(&history);
        for (index, level) in IsolationLevel::ALL.iter().copied().enumerate() {
            let expected = keeps(&history, keep, level);
            kept[index] += u64::from(expected);
            assert_eq!(
                decision.satisfies(level),
                Some(expected),
                "{keep:?} {seed}: {level}: {:?}\n{}",
                decision.report.anomalies,
                history_text(&history)
            );
        }
    }
    for (kept, level) in kept.iter().zip(IsolationLevel::ALL.iter().copied()) {
        let is_always = keep == KeptValues::Last && level == IsolationLevel::ReadUncommitted;
        assert!(
            (count / 20..count).contains(kept) || is_always,
            "unbalanced sample: {kept} of {count} histories satisfy {level}"
        );
    }
}

#[test]
fn isolation_verdicts_on_registers_match_the_definitions_of_the_levels() {
    compare(KeptValues::Last, |history| {
        registers::decide(&as_registers(history), Budget::default())
            .expect("the history should be well formed")
    });
}

#[test]
fn isolation_verdicts_on_lists_match_the_definitions_of_the_levels() {
    compare(KeptValues::All, |history| {
        lists::decide(history, Budget::default()).expect("the history should be well formed")
    });
}
