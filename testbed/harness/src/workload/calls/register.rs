//! The workload `lin-kv`. Maelstrom writes the values 0 to 4. Here each value is new, so more stale reads show.

use contract::Outcome;
use rand::Rng;
use serde_json::Value;

use super::{Call, CallContext, CallWorkload};
use crate::history::written::WrittenKey;
use crate::workload::{Arrival, Workload};

struct RegisterWorkload {
    context: CallContext,
}

pub(crate) fn workload(context: CallContext) -> CallWorkload {
    Box::new(RegisterWorkload { context })
}

impl Workload<Call> for RegisterWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<Call> {
        let plan = self.context.plan();
        let mut keys = self.context.keys.borrow_mut();
        let mut rng = self.context.rng(arrival);
        let key = rng.random_range(0..u64::from(plan.keys.max(1)));
        let call = if rng.random_bool(plan.reads) {
            Call::read()
        } else if rng.random_ratio(1, 3) {
            Call::new("write", keys.new_value())
        } else {
            let to = keys.new_value();
            let from = match keys.latest.get(&key) {
                Some(latest) if rng.random_ratio(3, 4) => *latest,
                _ => rng.random_range(0..=to),
            };
            Call::new("cas", [from, to])
        };
        Some(Call { key: key.into(), ..call })
    }

    fn written_keys(&self, call: &Call) -> Vec<WrittenKey> {
        if call.is_read {
            return Vec::new();
        }
        Vec::from_iter(call.key.as_u64().map(WrittenKey::Number))
    }

    fn read_of(&self, key: &WrittenKey) -> Option<Call> {
        let WrittenKey::Number(key) = *key else { return None };
        (self.context.plan().reads > 0.0).then(|| Call { key: key.into(), ..Call::read() })
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome<Value>) {
        let held = match (call.f, outcome) {
            ("read", Outcome::Ok(value)) => value,
            ("write", Outcome::Ok(_)) => &call.value,
            ("cas", Outcome::Ok(Value::Bool(true))) => &call.value[1],
            _ => return,
        };
        if let Some((key, value)) = call.key.as_u64().zip(held.as_u64()) {
            self.context.keys.borrow_mut().latest.insert(key, value);
        }
    }
}
