//! Workloads on one object. The first client looks at all of it once more after the faults have healed.

use contract::{Outcome, Time};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{Call, CallContext, CallWorkload};
use crate::workload::{Arrival, FinalStep, Workload};

/// The first attempt may meet a connection that a fault has broken.
const FINAL_ATTEMPTS: u32 = 3;

type DrawFn = fn(&CallContext, &mut ChaCha8Rng) -> Call;

struct ObjectWorkload {
    context: CallContext,
    /// Draws an operation that adds or moves something.
    update: DrawFn,
    /// The operation that looks at the object during the load.
    look: fn() -> Call,
    /// The one that looks at it in the end.
    last_look: fn() -> Call,
    attempts_left: u32,
    is_ending: bool,
}

impl ObjectWorkload {
    fn with_reads(context: CallContext, update: DrawFn) -> Self {
        let attempts_left = if context.me.slot() == 0 { FINAL_ATTEMPTS } else { 0 };
        Self { context, update, look: Call::read, last_look: Call::read, attempts_left, is_ending: false }
    }
}

fn element(context: &CallContext) -> u64 {
    context.keys.borrow_mut().new_value()
}

pub(crate) fn set(context: CallContext) -> CallWorkload {
    Box::new(ObjectWorkload::with_reads(context, |context, _| Call::new("add", element(context))))
}

pub(crate) fn counter(context: CallContext) -> CallWorkload {
    Box::new(ObjectWorkload::with_reads(context, |_, rng| Call::new("add", rng.random_range(1..=5))))
}

pub(crate) fn log(context: CallContext) -> CallWorkload {
    Box::new(ObjectWorkload::with_reads(context, |context, _| Call::new("append", element(context))))
}

pub(crate) fn queue(context: CallContext) -> CallWorkload {
    Box::new(ObjectWorkload {
        look: || Call::new("dequeue", Value::Null),
        last_look: || Call::new("drain", Value::Null),
        ..ObjectWorkload::with_reads(context, |context, _| Call::new("enqueue", element(context)))
    })
}

pub(crate) fn bank(context: CallContext) -> CallWorkload {
    Box::new(ObjectWorkload::with_reads(context, |context, rng| {
        let accounts = context.plan().keys.max(2);
        let from = rng.random_range(0..accounts);
        let to = (from + rng.random_range(1..accounts)) % accounts;
        Call::new("transfer", json!({ "from": from, "to": to, "amount": rng.random_range(1..=5) }))
    }))
}

impl Workload<Call> for ObjectWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<Call> {
        let rng = &mut self.context.rng(arrival);
        Some(if rng.random_bool(self.context.plan().reads) {
            (self.look)()
        } else {
            (self.update)(&self.context, rng)
        })
    }

    fn learn(&mut self, _: &Call, outcome: &Outcome<Value>) {
        if self.is_ending && matches!(outcome, Outcome::Ok(_)) {
            self.attempts_left = 0;
        }
    }

    fn has_final_reads(&self) -> bool {
        self.attempts_left > 0
    }

    fn final_step(&mut self, _: Time) -> Option<FinalStep<Call>> {
        self.is_ending = true;
        self.attempts_left = self.attempts_left.checked_sub(1)?;
        Some(FinalStep::Perform((self.last_look)()))
    }
}
