//! Prepares a history for a checker: validates it and drops operations that carry no information.
//!
//! [`division`](crate::division) splits it into parts that are judged independently.

use std::cell::OnceCell;
use std::fmt::Display;

use contract::{ClientId, Event, EventKind, History, OpId, Outcome, Time};

use crate::spec::{Goals, Keys, Spec};

/// The end of an operation that has none: later than every event.
pub(crate) const NEVER: u32 = u32::MAX;

/// A history that no clients can have produced. Events are counted from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// Time ran backwards.
    #[error("event {event} happened before the event in front of it")]
    Backwards {
        /// Which event.
        event: usize,
    },
    /// An operation's number is beyond the number of operations.
    #[error("event {event} names {op}, but the history counts fewer operations")]
    Unnumbered {
        /// Which event.
        event: usize,
        /// Which operation.
        op: OpId,
    },
    /// An operation was invoked twice.
    #[error("event {event} invokes {op} a second time")]
    InvokedTwice {
        /// Which event.
        event: usize,
        /// Which operation.
        op: OpId,
    },
    /// A client invoked an operation while it waited for another.
    #[error("event {event} invokes {op} while {client} still waits for {open}")]
    Busy {
        /// Which event.
        event: usize,
        /// The client.
        client: ClientId,
        /// Which operation.
        op: OpId,
        /// The one that had not returned.
        open: OpId,
    },
    /// An operation returned that its client was not waiting for: it was never invoked, had returned
    /// before, or was another client's.
    #[error("event {event} returns {op} to {client}, who does not wait for it")]
    NotAwaited {
        /// Which event.
        event: usize,
        /// The client.
        client: ClientId,
        /// Which operation.
        op: OpId,
    },
    /// The history is longer than can be numbered.
    #[error("a history of {events} events is too long")]
    TooLong {
        /// How many events it has.
        events: usize,
    },
}

/// The time in which an operation may take effect: after the event `call` and before the event `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Interval {
    pub(crate) call: u32,
    pub(crate) end: u32,
}

/// An operation that took effect, or may have.
#[derive(Debug)]
pub struct Operation<'h, O: ?Sized, R: ?Sized> {
    /// Its number in the history.
    pub id: OpId,
    /// The client.
    pub client: ClientId,
    /// The request.
    pub op: &'h O,
    /// The answer. `None` if the outcome is unknown.
    pub ret: Option<&'h R>,
    /// When it was invoked.
    pub invoked: Time,
    /// When it was answered; [`Time::FAR`] if it never was.
    pub returned: Time,
    pub(crate) call: u32,
    pub(crate) end: u32,
}

/// An operation reduced to its times and its text.
pub(crate) type DisplayOperation<'h> = Operation<'h, dyn Display + 'h, dyn Display + 'h>;

impl<O: ?Sized, R: ?Sized> Clone for Operation<'_, O, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<O: ?Sized, R: ?Sized> Copy for Operation<'_, O, R> {}

impl<'h, O, R> Operation<'h, O, R> {
    /// Builds an operation from its invocation event and its return event, if any.
    pub(crate) fn between(events: &'h [Event<O, R>], Interval { call, end }: Interval) -> Self {
        let Event { op: id, client, time: invoked, kind: EventKind::Invoke(op) } = &events[call as usize]
        else {
            unreachable!("`Interval::call` must be the index of an invocation event")
        };
        let (ret, returned) = match events.get(end as usize) {
            Some(Event { time, kind: EventKind::Return(Outcome::Ok(ret)), .. }) => (Some(ret), *time),
            _ => (None, Time::FAR),
        };
        Self { id: *id, client: *client, op, ret, invoked: *invoked, returned, call, end }
    }
}

impl<'h, O: Display, R: Display> Operation<'h, O, R> {
    pub(crate) fn shown(&self) -> DisplayOperation<'h> {
        let Self { id, client, op, ret, invoked, returned, call, end } = *self;
        let ret = ret.map(|ret| ret as &dyn Display);
        Operation { id, client, op, ret, invoked, returned, call, end }
    }
}

impl<O: ?Sized, R: ?Sized> Operation<'_, O, R> {
    /// Whether it returned before `other` was invoked, so that it must take effect before it.
    pub fn precedes(&self, other: &Self) -> bool {
        self.end < other.call
    }

    /// Whether it was answered.
    pub fn is_answered(&self) -> bool {
        self.ret.is_some()
    }

    pub(crate) fn interval(&self) -> Interval {
        Interval { call: self.call, end: self.end }
    }
}

/// Operations that are judged together.
#[derive(Debug)]
pub struct Part<'h, S: Spec> {
    /// The keys that they touch, in order.
    pub keys: Vec<S::Key>,
    /// First those that were answered, in the order in which they returned; then the others, in the
    /// order in which they were invoked.
    pub operations: Vec<Operation<'h, S::Op, S::Ret>>,
    /// How many of them were answered.
    pub answered: usize,
    goals: OnceCell<Option<Goals<'h, S::Key>>>,
    blind: OnceCell<Vec<bool>>,
    continuation: HistoryContinuation,
    /// The history that the part is from, if it is known.
    events: &'h [Event<S::Op, S::Ret>],
}

/// What follows the operations of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HistoryContinuation {
    /// Nothing.
    None,
    /// Operations that cannot be the first to observe a judged write. Each such write is observed, overwritten or lost
    /// within the part.
    Settled,
    /// Operations of which nothing is known.
    Open,
}

impl<'h, S: Spec> Part<'h, S> {
    pub(crate) fn new(
        keys: Vec<S::Key>,
        operations: Vec<Operation<'h, S::Op, S::Ret>>,
        answered: usize,
    ) -> Self {
        Self {
            keys,
            operations,
            answered,
            goals: OnceCell::new(),
            blind: OnceCell::new(),
            continuation: HistoryContinuation::None,
            events: &[],
        }
    }

    /// Attaches the history that the part comes from.
    pub(crate) fn with_history(self, events: &'h [Event<S::Op, S::Ret>]) -> Self {
        Self { events, ..self }
    }

    /// The failed operations, in return order. They belong to no order, but can explain a value that nothing else
    /// wrote.
    pub(crate) fn failed(&self) -> Vec<Operation<'h, S::Op, S::Ret>> {
        // `self.keys` can lack a key that only failed writes and multi-key reads touch. A failed write therefore also
        // counts if its key lies in the range of a multi-key operation.
        let wide = self.operations.iter().map(|operation| S::keys(operation.op));
        let wide: Vec<Keys<&S::Key>> = wide.filter(|keys| !matches!(keys, Keys::One(_))).collect();
        let is_here = |op: &S::Op| match S::keys(op) {
            Keys::One(key) => {
                self.keys.binary_search(key).is_ok()
                    || wide.iter().any(|keys| !keys.indices(&[key]).is_empty())
            }
            keys => !keys.indices(&self.keys).is_empty(),
        };
        let mut calls: Vec<u32> = Vec::new();
        let mut failed = Vec::new();
        for (at, event) in (0..).zip(self.events) {
            match &event.kind {
                // Operation ids follow invocation order, so `calls` is indexed by id.
                EventKind::Invoke(_) => {
                    calls.resize(calls.len().max(event.op.0 as usize + 1), at);
                    calls[event.op.0 as usize] = at;
                }
                EventKind::Return(Outcome::Fail) => {
                    let interval = Interval { call: calls[event.op.0 as usize], end: at };
                    let operation = Operation::between(self.events, interval);
                    if is_here(operation.op) {
                        failed.push(Operation { returned: event.time, ..operation });
                    }
                }
                EventKind::Return(_) => {}
            }
        }
        failed
    }

    /// A part with the `operations` at the sorted indices `chosen`.
    pub(crate) fn of(
        operations: &[Operation<'h, S::Op, S::Ret>],
        chosen: &[usize],
        keys: Vec<S::Key>,
    ) -> Self {
        let chosen: Vec<Operation<'h, S::Op, S::Ret>> = chosen.iter().map(|at| operations[*at]).collect();
        let answered = chosen.partition_point(Operation::is_answered);
        Self::new(keys, chosen, answered)
    }

    /// When each operation may take effect.
    pub(crate) fn intervals(&self) -> Vec<Interval> {
        self.operations.iter().map(Operation::interval).collect()
    }

    /// Per answered operation, whether it never changes the state.
    pub(crate) fn reads(&self) -> Vec<bool> {
        self.operations[..self.answered].iter().map(|o| S::is_read(o.op, o.ret)).collect()
    }

    /// [`Spec::goals`]; `None` if there may be more, because the history goes on.
    pub fn goals(&self) -> Option<&Goals<'h, S::Key>> {
        self.goals.get_or_init(|| Some(S::goals(self))).as_ref()
    }

    /// [`Spec::blind`] of the operation of unknown outcome at an index of the part.
    pub fn is_blind(&self, index: usize) -> bool {
        self.blind.get_or_init(|| S::blind(self))[index - self.answered]
    }

    /// Whether the history goes on after it.
    pub(crate) fn has_continuation(&self) -> bool {
        self.continuation != HistoryContinuation::None
    }

    /// Sets the part's future. If that may observe anything, [`Part::goals`] are unknown and [`Part::is_blind`] is
    /// false.
    pub(crate) fn with_continuation(self, continuation: HistoryContinuation) -> Self {
        if continuation == HistoryContinuation::Open {
            assert!(self.goals.set(None).is_ok(), "with_continuation() must be called before goals()");
            self.blind
                .set(vec![false; self.operations.len() - self.answered])
                .expect("with_continuation() must be called before is_blind()");
        }
        Self { continuation, ..self }
    }

    /// Whether an order of indices explains every answer, respects real time and repeats no operation. Takes linear
    /// time.
    pub(crate) fn is_explained(&self, initial: &S, order: &[u32]) -> bool {
        let mut state = initial.clone();
        let mut latest_call = 0;
        let mut left = vec![true; self.operations.len()];
        for at in order {
            let operation = &self.operations[*at as usize];
            latest_call = latest_call.max(operation.call);
            if operation.end < latest_call || !std::mem::replace(&mut left[*at as usize], false) {
                return false;
            }
            match state.step(operation.op, operation.ret) {
                Some(after) => state = after,
                None => return false,
            }
        }
        left[..self.answered].iter().all(|left| !left)
    }

    /// Its keys, as readable text.
    pub fn name(&self) -> String {
        let names: Vec<String> = self.keys.iter().map(ToString::to_string).collect();
        match names.split_last() {
            None => "no key".to_owned(),
            Some((only, [])) => only.clone(),
            Some((last, rest)) => format!("{} and {last}", rest.join(", ")),
        }
    }
}

/// The operations of a history without those that failed: first those that were answered, in order of
/// return, then the others in order of invocation.
pub(crate) fn operations<O, R>(history: &History<O, R>) -> Result<Vec<Operation<'_, O, R>>, Malformed> {
    let mut operations = Vec::with_capacity(history.operations());
    walk(history, |interval| operations.push(Operation::between(history.events(), interval)))?;
    Ok(operations)
}

/// The keys of operations that touch single ones, in order.
pub(crate) fn single_keys<S: Spec>(operations: &[Operation<'_, S::Op, S::Ret>]) -> Vec<S::Key> {
    let key = |operation: &Operation<'_, S::Op, S::Ret>| match S::keys(operation.op) {
        Keys::One(key) => Some(key.clone()),
        Keys::Range { .. } | Keys::All => None,
    };
    let mut keys: Vec<S::Key> = operations.iter().filter_map(key).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// Validates a history, and calls `visit` for each operation in the order of [`operations`].
pub(crate) fn walk<O, R>(history: &History<O, R>, mut visit: impl FnMut(Interval)) -> Result<(), Malformed> {
    let events = history.events();
    if events.len() >= NEVER as usize {
        return Err(Malformed::TooLong { events: events.len() });
    }
    let mut is_seen = vec![false; history.operations()];
    // For each client: the operation that it is waiting for, and the index of that operation's invocation event.
    let mut awaited: Vec<Option<(OpId, u32)>> = Vec::new();
    let mut unknown: Vec<u32> = Vec::new();
    let mut now = Time::ZERO;
    for (at, event) in events.iter().enumerate() {
        let (op, client) = (event.op, event.client);
        if event.time < now {
            return Err(Malformed::Backwards { event: at });
        }
        now = event.time;
        let Some(is_seen) = is_seen.get_mut(op.0 as usize) else {
            return Err(Malformed::Unnumbered { event: at, op });
        };
        if awaited.len() <= client.0 as usize {
            awaited.resize(client.0 as usize + 1, None);
        }
        let awaited = &mut awaited[client.0 as usize];
        match (&event.kind, *awaited) {
            (EventKind::Invoke(_), _) if *is_seen => {
                return Err(Malformed::InvokedTwice { event: at, op });
            }
            (EventKind::Invoke(_), Some((open, _))) => {
                return Err(Malformed::Busy { event: at, client, op, open });
            }
            (EventKind::Invoke(_), None) => {
                *is_seen = true;
                *awaited = Some((op, at as u32));
            }
            (EventKind::Return(outcome), Some((open, call))) if open == op => {
                *awaited = None;
                match outcome {
                    Outcome::Ok(_) => visit(Interval { call, end: at as u32 }),
                    Outcome::Unknown => unknown.push(call),
                    Outcome::Fail => {}
                }
            }
            (EventKind::Return(_), _) => return Err(Malformed::NotAwaited { event: at, client, op }),
        }
    }
    unknown.extend(awaited.into_iter().flatten().map(|(_, call)| call));
    unknown.sort_unstable();
    unknown.into_iter().for_each(|call| visit(Interval { call, end: NEVER }));
    Ok(())
}

#[cfg(test)]
mod tests {
    use contract::kv::{Op, Ret};
    use contract::{ClientId, History, Time};

    use super::{HistoryContinuation, Part, operations};
    use crate::models::kv::Kv;

    /// An unobserved write is blind, unless later operations may observe it.
    #[test]
    fn unread_write_counts_as_observable_if_the_history_may_continue() {
        let mut history = History::<Op, Ret>::default();
        history.invoke(Time(1), ClientId(1), Op::Put { key: "k".into(), value: "a".into() });
        let part = || {
            Part::<Kv>::new(
                vec!["k".into()],
                operations(&history).expect("the history should be well formed"),
                0,
            )
        };
        let properties =
            |part: Part<'_, Kv>| (part.has_continuation(), part.goals().is_some(), part.is_blind(0));
        assert_eq!(properties(part()), (false, true, true));
        assert_eq!(properties(part().with_continuation(HistoryContinuation::None)), (false, true, true));
        assert_eq!(properties(part().with_continuation(HistoryContinuation::Settled)), (true, true, true));
        assert_eq!(properties(part().with_continuation(HistoryContinuation::Open)), (true, false, false));
    }
}
