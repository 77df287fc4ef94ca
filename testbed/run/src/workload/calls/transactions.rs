//! Transactions as calls. Each is a list of actions, and an action is a name, a key and a value.

use rand::Rng;
use serde_json::json;

use super::{Call, CallContext, CallWorkload};
use crate::history::written::WrittenKey;
use crate::workload::{Arrival, Workload};

struct TransactionWorkload {
    context: CallContext,
    /// The name of the action that writes.
    write: &'static str,
}

pub(crate) fn lists(context: CallContext) -> CallWorkload {
    Box::new(TransactionWorkload { context, write: "append" })
}

pub(crate) fn registers(context: CallContext) -> CallWorkload {
    Box::new(TransactionWorkload { context, write: "w" })
}

impl Workload<Call> for TransactionWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<Call> {
        let context = &self.context;
        let rng = &mut context.rng(arrival);
        let (least, most) = context.plan().actions;
        let length = rng.random_range(least.max(1)..=most.max(1));
        let action = |_| {
            if rng.random_bool(context.plan().reads) {
                return json!(["r", context.keys.borrow().key(rng), null]);
            }
            let (key, value) = context.keys.borrow_mut().write(rng);
            json!([self.write, key, value])
        };
        Some(Call::new("txn", Vec::from_iter((0..length).map(action))))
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
