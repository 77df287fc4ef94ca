//! Workloads whose calls do not depend on earlier answers.

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{Call, CallContext, CallWorkload};
use crate::workload::{Arrival, Workload};

type DrawFn = fn(&CallContext, &mut ChaCha8Rng) -> Call;

struct StatelessWorkload {
    context: CallContext,
    draw: DrawFn,
}

impl Workload<Call> for StatelessWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<Call> {
        Some((self.draw)(&self.context, &mut self.context.rng(arrival)))
    }
}

/// The workload that draws each call with this function.
pub(super) fn drawing(context: CallContext, draw: DrawFn) -> CallWorkload {
    Box::new(StatelessWorkload { context, draw })
}

pub(crate) fn echo(context: CallContext) -> CallWorkload {
    drawing(context, |_, rng| Call::new("echo", format!("Please echo {}", rng.random_range(0..128))))
}

pub(crate) fn unique_ids(context: CallContext) -> CallWorkload {
    drawing(context, |_, _| Call::new("generate", Value::Null))
}

pub(crate) fn list_transactions(context: CallContext) -> CallWorkload {
    drawing(context, |context, rng| transaction("append", context, rng))
}

pub(crate) fn register_transactions(context: CallContext) -> CallWorkload {
    drawing(context, |context, rng| transaction("w", context, rng))
}

/// `write` names the action that writes.
fn transaction(write: &str, context: &CallContext, rng: &mut impl Rng) -> Call {
    let (least, most) = context.plan().actions;
    let length = rng.random_range(least.max(1)..=most.max(1));
    let action = |_| {
        if rng.random_bool(context.plan().reads) {
            return json!(["r", context.keys.borrow().key(rng), null]);
        }
        let (key, value) = context.keys.borrow_mut().write(rng);
        json!([write, key, value])
    };
    Call::new("txn", Vec::from_iter((0..length).map(action)))
}
