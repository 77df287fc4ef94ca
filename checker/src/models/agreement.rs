//! Checks every model on small random histories against a brute-force search of all orders.
//!
//! The clients of a history work on one atomic object, and some outcomes stay unknown. In half of the histories, one
//! answer is replaced by the answer to another operation.

use contract::{ClientId, EventKind, History, OpId, Outcome, Time};

use super::Recorded;
use super::answer::{Answer, Datum};
use super::any_of::AnyOf;
use super::bank::{self, Bank};
use super::consensus::{self, Consensus};
use super::counter::{self, Counter};
use super::erased::{ErasableModel, ErasedOp, ErasedRet, ErasedState};
use super::keyed::{self, Keyed};
use super::lock::{self, Lock};
use super::log::{self, Log};
use super::queue::{self, Queue};
use super::register::{self, Register};
use super::set::{self, Set};
use super::unordered_queue::UnorderedQueue;
use super::versioned::{self, Versioned};
use crate::generate::Draw;
use crate::spec::DeterministicModel;
use crate::{Budget, Malformed, Spec, Verdict, judge};

const HISTORIES: u64 = 4_000;
const SIZE: HistorySize = HistorySize { clients: 3, operations: 7 };

/// The size of a generated history.
#[derive(Clone, Copy)]
pub(super) struct HistorySize {
    pub(super) clients: u32,
    pub(super) operations: usize,
}

/// The progress of a client's operation.
enum ClientState<O, R> {
    Idle,
    Waiting(OpId, O),
    Served(OpId, R),
}

/// Generates a linearizable history of an object. `ask` draws an operation, and `serve` applies it.
pub(super) fn history<S, O: Clone, R: Clone>(
    draw: &mut Draw,
    size: HistorySize,
    mut object: S,
    ask: impl Fn(&mut Draw) -> O,
    serve: impl Fn(&mut S, &O, &mut Draw) -> R,
) -> History<O, R> {
    let mut history = History::default();
    let mut clients: Vec<ClientState<O, R>> = (0..size.clients).map(|_| ClientState::Idle).collect();
    let is_idle = |client: &ClientState<O, R>| matches!(client, ClientState::Idle);
    while history.operations() < size.operations || !clients.iter().all(is_idle) {
        let now = Time(history.events().len() as u64);
        let slot = draw.below(size.clients) as usize;
        let id = ClientId(slot as u16);
        clients[slot] = match std::mem::replace(&mut clients[slot], ClientState::Idle) {
            ClientState::Idle if history.operations() < size.operations => {
                let op = ask(draw);
                ClientState::Waiting(history.invoke(now, id, op.clone()), op)
            }
            ClientState::Waiting(op_id, op) if draw.below(5) == 0 => {
                if draw.below(2) == 0 {
                    serve(&mut object, &op, draw);
                }
                history.complete(now, id, op_id, Outcome::Unknown);
                ClientState::Idle
            }
            ClientState::Waiting(op_id, op) => ClientState::Served(op_id, serve(&mut object, &op, draw)),
            ClientState::Served(op_id, ret) => {
                history.complete(now, id, op_id, Outcome::Ok(ret));
                ClientState::Idle
            }
            ClientState::Idle => ClientState::Idle,
        };
    }
    history
}

/// The history with one answer replaced by that to another operation.
pub(super) fn mutated<O: Clone, R: Clone>(history: &History<O, R>, draw: &mut Draw) -> History<O, R> {
    let answers: Vec<(OpId, R)> = history.events().iter().filter_map(answer).collect();
    if answers.is_empty() {
        return history.clone();
    }
    let mut pick = || &answers[draw.below(answers.len() as u32) as usize];
    let (broken, other) = (pick().0, pick().1.clone());
    let mut copy = History::default();
    for event in history.events() {
        match &event.kind {
            EventKind::Invoke(op) => drop(copy.invoke(event.time, event.client, op.clone())),
            EventKind::Return(Outcome::Ok(_)) if event.op == broken => {
                copy.complete(event.time, event.client, event.op, Outcome::Ok(other.clone()));
            }
            EventKind::Return(outcome) => {
                copy.complete(event.time, event.client, event.op, outcome.clone());
            }
        }
    }
    copy
}

fn answer<O, R: Clone>(event: &contract::Event<O, R>) -> Option<(OpId, R)> {
    match &event.kind {
        EventKind::Return(Outcome::Ok(ret)) => Some((event.op, ret.clone())),
        _ => None,
    }
}

/// An operation, its answer, and the events between which it took effect.
type TimedOperation<'h, O, R> = (&'h O, Option<&'h R>, usize, usize);

/// Whether some order explains all answers.
pub(super) fn has_order<S: Spec>(history: &History<S::Op, S::Ret>, initial: &S) -> bool {
    let mut operations: Vec<TimedOperation<'_, S::Op, S::Ret>> = Vec::new();
    for (at, event) in history.events().iter().enumerate() {
        match &event.kind {
            EventKind::Invoke(op) => operations.push((op, None, at, usize::MAX)),
            EventKind::Return(Outcome::Ok(ret)) => {
                let operation = &mut operations[event.op.0 as usize];
                (operation.1, operation.3) = (Some(ret), at);
            }
            EventKind::Return(_) => {}
        }
    }
    can_go_on(initial, &operations)
}

fn can_go_on<S: Spec>(state: &S, left: &[TimedOperation<'_, S::Op, S::Ret>]) -> bool {
    if left.iter().all(|(_, ret, ..)| ret.is_none()) {
        return true;
    }
    let first_end =
        left.iter().map(|(.., end)| *end).min().expect("at least one operation should remain to be ordered");
    (0..left.len()).filter(|next| left[*next].2 < first_end).any(|next| {
        let (op, ret, ..) = left[next];
        state.step(op, ret).is_some_and(|after| {
            let rest: Vec<_> = left[..next].iter().chain(&left[next + 1..]).copied().collect();
            can_go_on(&after, &rest)
        })
    })
}

/// Converts a history to the type-erased model.
fn erase<O, R>(
    history: &History<O, R>,
    hide_op: impl Fn(&O) -> ErasedOp,
    hide_ret: impl Fn(&O, &R) -> ErasedRet,
) -> History<ErasedOp, ErasedRet> {
    let mut asked = Vec::new();
    let mut erased = History::default();
    for event in history.events() {
        match &event.kind {
            EventKind::Invoke(op) => {
                asked.push(op);
                erased.invoke(event.time, event.client, hide_op(op));
            }
            EventKind::Return(outcome) => {
                let outcome = match outcome {
                    Outcome::Ok(ret) => Outcome::Ok(hide_ret(asked[event.op.0 as usize], ret)),
                    Outcome::Fail => Outcome::Fail,
                    Outcome::Unknown => Outcome::Unknown,
                };
                erased.complete(event.time, event.client, event.op, outcome);
            }
        }
    }
    erased
}

/// Compares the judge with brute force on random histories of a model.
fn agree<S>(
    initial: &S,
    ask: impl Fn(&mut Draw) -> S::Op,
    serve: impl Fn(&mut S, &S::Op, &mut Draw) -> S::Ret,
) where
    S: ErasableModel<Op: Clone, Ret: Clone>,
{
    agree_by(initial, ask, serve, |history| {
        let erased =
            erase(history, |op| ErasedOp::of::<S>(op.clone()), |op, ret| ErasedRet::of::<S>(op, ret.clone()));
        judge(&erased, &ErasedState::of(initial.clone()), Budget::default())
    });
}

fn agree_by<S>(
    initial: &S,
    ask: impl Fn(&mut Draw) -> S::Op,
    serve: impl Fn(&mut S, &S::Op, &mut Draw) -> S::Ret,
    judge: impl Fn(&History<S::Op, S::Ret>) -> Result<Verdict, Malformed>,
) where
    S: Spec<Op: Clone, Ret: Clone>,
{
    let mut broken = 0;
    for seed in 0..HISTORIES {
        let mut draw = Draw(seed);
        let sound = history(&mut draw, SIZE, initial.clone(), &ask, &serve);
        let history = if seed % 2 == 0 { sound } else { mutated(&sound, &mut draw) };
        let verdict = judge(&history).expect("the generated history should be well formed");
        let shown = || history.events().iter().map(|event| format!("\n{event}")).collect::<String>();
        match (has_order(&history, initial), &verdict) {
            (true, Verdict::Ok) => {}
            (false, Verdict::Violation(_)) if seed % 2 == 1 => broken += 1,
            (expected, verdict) => {
                panic!("seed {seed}: brute force says {expected}, the checker says {verdict}{}", shown())
            }
        }
    }
    assert!(
        broken > HISTORIES / 20,
        "the generator should produce more invalid histories, got only {broken}"
    );
}

/// The object's own answer.
fn own<S: DeterministicModel>(object: &mut S, op: &S::Op, _draw: &mut Draw) -> S::Ret {
    object.invoke(op)
}

/// The object's own answer, or only that it was done.
fn own_or_done<S: DeterministicModel<Ret = Answer>>(object: &mut S, op: &S::Op, draw: &mut Draw) -> Answer {
    match object.invoke(op) {
        Answer::Flag(_) | Answer::Value(_) if draw.below(3) == 0 => Answer::Done,
        ret => ret,
    }
}

fn item(draw: &mut Draw) -> Datum {
    match draw.below(3) {
        0 => Datum::from("x"),
        number => Datum::from(i64::from(number)),
    }
}

fn register_op(draw: &mut Draw) -> register::Op {
    let mut number = || i64::from(draw.below(3));
    match number() {
        0 => register::Op::Read,
        1 => register::Op::Write(number()),
        _ => register::Op::Cas { old: number(), new: number() },
    }
}

fn queue_op(draw: &mut Draw) -> queue::Op {
    if draw.below(2) == 0 { queue::Op::Dequeue } else { queue::Op::Enqueue(item(draw)) }
}

#[test]
fn register_model_agrees_with_brute_force() {
    agree(&Register::default(), register_op, own);
}

#[test]
fn keyed_registers_agree_with_brute_force() {
    let ask = |draw: &mut Draw| keyed::Op { key: item(draw), op: register_op(draw) };
    let serve = |objects: &mut Keyed<Register>, op: &keyed::Op<register::Op>, _: &mut Draw| {
        let rets = match op.op {
            register::Op::Read => {
                (-1..3).map(|n| register::Ret::Value(Some(n).filter(|n| *n >= 0))).collect()
            }
            register::Op::Write(_) => vec![register::Ret::Done],
            register::Op::Cas { .. } => vec![register::Ret::Swapped(true), register::Ret::Swapped(false)],
        };
        let mut possible = rets.into_iter().filter_map(|ret| Some((objects.step(op, Some(&ret))?, ret)));
        let (after, ret) =
            possible.next().expect("one of the candidate results should be legal for the register");
        *objects = after;
        ret
    };
    agree_by(&Keyed::all(Register(Some(1))), ask, serve, |history| {
        let hide =
            |op: &keyed::Op<register::Op>| ErasedOp::of_key(op.key.clone(), ErasedOp::of::<Register>(op.op));
        let erased = erase(history, hide, |op, ret| ErasedRet::of::<Register>(&op.op, *ret));
        judge(&erased, &ErasedState::by_key(ErasedState::of(Register(Some(1)))), Budget::default())
    });
}

#[test]
fn consensus_model_agrees_with_brute_force() {
    let ask = |draw: &mut Draw| match draw.below(3) {
        0 => consensus::Op::Read,
        1 => consensus::Op::Write(item(draw)),
        _ => consensus::Op::Propose(item(draw)),
    };
    agree(&Consensus::default(), ask, own);
}

#[test]
fn counter_model_agrees_with_brute_force() {
    let ask = |draw: &mut Draw| match draw.below(3) {
        0 => counter::Op::Read,
        1 => counter::Op::Add(i64::from(draw.below(4)) - 1),
        _ => counter::Op::AddAndGet(i64::from(draw.below(4)) - 1),
    };
    agree(&Counter(3), ask, own);
}

#[test]
fn set_model_agrees_with_brute_force() {
    let ask = |draw: &mut Draw| match draw.below(4) {
        0 => set::Op::Read,
        1 => set::Op::Add(item(draw)),
        2 => set::Op::Remove(item(draw)),
        _ => set::Op::Contains(item(draw)),
    };
    let serve = |set: &mut Set, op: &set::Op, draw: &mut Draw| match op {
        set::Op::Contains(_) => set.invoke(op),
        _ => own_or_done(set, op, draw),
    };
    agree(&Set::default(), ask, serve);
}

#[test]
fn queue_model_agrees_with_brute_force() {
    agree(&Queue::default(), queue_op, own);
}

#[test]
fn unordered_queue_agrees_with_brute_force() {
    let serve = |queue: &mut AnyOf<UnorderedQueue>, op: &queue::Op, draw: &mut Draw| {
        let mut rets = vec![Answer::Done, Answer::Value(None)];
        let items = [Datum::from("x"), Datum::from(1), Datum::from(2)];
        rets.extend(items.into_iter().map(|item| Answer::Value(Some(item))));
        rets.rotate_left(draw.below(5) as usize);
        let mut possible = rets.into_iter().filter_map(|ret| Some((queue.step(op, Some(&ret))?, ret)));
        let (after, ret) =
            possible.next().expect("one of the candidate results should be legal for the queue");
        *queue = after;
        ret
    };
    agree(&AnyOf::certain(UnorderedQueue::default()), queue_op, serve);
}

#[test]
fn lock_model_agrees_with_brute_force() {
    let ask = |draw: &mut Draw| {
        let name = if draw.below(4) == 0 { None } else { Some(item(draw)) };
        if draw.below(2) == 0 { lock::Op::Acquire(name) } else { lock::Op::Release(name) }
    };
    agree(&Lock::default(), ask, own);
}

#[test]
fn log_model_agrees_with_brute_force() {
    let ask = |draw: &mut Draw| match draw.below(3) {
        0 => log::Op::Read,
        1 => log::Op::ReadAt(draw.below(3)),
        _ => log::Op::Append(item(draw)),
    };
    let serve = |log: &mut Log, op: &log::Op, draw: &mut Draw| match op {
        log::Op::Append(_) => own_or_done(log, op, draw),
        _ => log.invoke(op),
    };
    agree(&Log::default(), ask, serve);
}

/// The first of these answers that the object can give.
fn possible<S: Spec>(object: &mut S, op: &S::Op, rets: Vec<S::Ret>) -> S::Ret {
    let mut possible = rets.into_iter().filter_map(|ret| Some((object.step(op, Some(&ret))?, ret)));
    let (after, ret) =
        possible.next().expect("one of the candidate results should be legal in the model's state");
    *object = after;
    ret
}

#[test]
fn versioned_register_agrees_with_brute_force() {
    let ask = |draw: &mut Draw| {
        let version = Some(u64::from(draw.below(4))).filter(|version| *version < 3);
        match draw.below(3) {
            0 => versioned::Op::Read,
            1 => versioned::Op::Write { version, value: item(draw) },
            _ => versioned::Op::Cas { version, old: Some(item(draw)), new: item(draw) },
        }
    };
    let serve = |register: &mut Versioned, op: &versioned::Op, draw: &mut Draw| {
        let values = [None, Some(Datum::from("x")), Some(Datum::from(1)), Some(Datum::from(2))];
        let mut rets: Vec<versioned::Ret> =
            (0..8).map(|version| versioned::Ret::Done(Some(version))).collect();
        for version in 0..8 {
            let seen =
                |value: &Option<Datum>| versioned::Ret::Seen { version: Some(version), value: value.clone() };
            rets.extend(values.iter().skip(usize::from(version > 0)).map(seen));
        }
        rets.push(versioned::Ret::Refused);
        if draw.below(3) == 0 {
            rets.insert(0, versioned::Ret::Done(None));
        }
        possible(register, op, rets)
    };
    agree(&Versioned::default(), ask, serve);
}

#[test]
fn bank_model_agrees_with_brute_force() {
    let ask = |draw: &mut Draw| match draw.below(2) {
        0 => bank::Op::Read,
        _ => {
            let mut account = || Datum::from(i64::from(draw.below(2)));
            bank::Op::Transfer { from: account(), to: account(), amount: 1 + i64::from(draw.below(2)) }
        }
    };
    let serve = |bank: &mut Bank, op: &bank::Op, _: &mut Draw| {
        // The two accounts always total 20.
        let balances = |first| {
            let both = [(0, first), (1, 20 - first)];
            both.map(|(account, balance)| (Datum::from(account), Some(balance))).to_vec()
        };
        let reads = (0..=20).map(|first| bank::Ret::Balances(balances(first)));
        possible(bank, op, reads.chain([bank::Ret::Done]).collect())
    };
    agree(
        &Bank::initial(&serde_json::json!({"0": 10, "1": 10})).expect("the initial balances should parse"),
        ask,
        serve,
    );
    // If the initial balances are unknown, the first read fixes them.
    let serve_unknown = |bank: &mut Bank, op: &bank::Op, draw: &mut Draw| match op {
        bank::Op::Read if bank.known().is_none() => {
            let balances = [(0, 7), (1, 13)].map(|(account, balance)| (Datum::from(account), Some(balance)));
            possible(bank, op, vec![bank::Ret::Balances(balances.to_vec())])
        }
        _ => serve(bank, op, draw),
    };
    agree(&Bank::default(), ask, serve_unknown);
}
