//! Workloads whose calls do not depend on earlier answers.

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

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
