//! Transactions as calls. Each is a list of actions, and an action is a name, a key and a value.

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{Call, CallContext, CallWorkload};
use crate::history::written::WrittenKey;
use crate::workload::{Arrival, Workload};

/// Draws the actions of a transaction.
type DrawFn = fn(&TransactionWorkload, &mut ChaCha8Rng) -> Vec<Value>;

struct TransactionWorkload {
    context: CallContext,
    /// The name of the action that writes.
    write: &'static str,
    draw: DrawFn,
}

pub(crate) fn lists(context: CallContext) -> CallWorkload {
    Box::new(TransactionWorkload { context, write: "append", draw: TransactionWorkload::any_actions })
}

pub(crate) fn registers(context: CallContext) -> CallWorkload {
    Box::new(TransactionWorkload { context, write: "w", draw: TransactionWorkload::any_actions })
}

/// Reads two lists, and appends to one of them.
pub(crate) fn skew(context: CallContext) -> CallWorkload {
    let draw: DrawFn = |workload, rng| {
        let append = workload.write(rng);
        vec![json!(["r", append[1], null]), workload.read(rng), append]
    };
    Box::new(TransactionWorkload { context, write: "append", draw })
}

/// Reads two lists, or appends to one.
pub(crate) fn fork(context: CallContext) -> CallWorkload {
    let draw: DrawFn = |workload, rng| match rng.random_bool(workload.context.plan().reads) {
        true => vec![workload.read(rng), workload.read(rng)],
        false => vec![workload.write(rng)],
    };
    Box::new(TransactionWorkload { context, write: "append", draw })
}

impl TransactionWorkload {
    fn read(&self, rng: &mut ChaCha8Rng) -> Value {
        json!(["r", self.context.keys.borrow().key(rng), null])
    }

    fn write(&self, rng: &mut ChaCha8Rng) -> Value {
        let (key, value) = self.context.keys.borrow_mut().write(rng);
        json!([self.write, key, value])
    }

    /// A transaction of `list-append` or `rw-register`. The workload's `reads` is the chance that each step is a read.
    fn any_actions(&self, rng: &mut ChaCha8Rng) -> Vec<Value> {
        let plan = self.context.plan();
        let (least, most) = plan.actions;
        let length = rng.random_range(least.max(1)..=most.max(1));
        (0..length)
            .map(|_| if rng.random_bool(plan.reads) { self.read(rng) } else { self.write(rng) })
            .collect()
    }
}

impl Workload<Call> for TransactionWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<Call> {
        Some(Call::new("txn", (self.draw)(self, &mut self.context.rng(arrival))))
    }

    fn written_keys(&self, call: &Call) -> Vec<WrittenKey> {
        let writes = call.value.as_array().into_iter().flatten().filter(|action| action[0] == self.write);
        writes.filter_map(|action| action[1].as_u64()).map(WrittenKey::Number).collect()
    }

    fn read_of(&self, key: &WrittenKey) -> Option<Call> {
        let WrittenKey::Number(key) = *key else { return None };
        (self.context.plan().reads > 0.0).then(|| Call::new("txn", json!([["r", key, null]])))
    }
}
