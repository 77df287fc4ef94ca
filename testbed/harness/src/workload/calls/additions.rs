//! Workloads that add to a set or a counter, and read it. Each client reads it once more after the faults have healed.

use std::ops::Range;

use contract::Time;
use rand::Rng;

use super::{Call, CallContext, CallWorkload};
use crate::workload::{Arrival, FinalStep, Workload};

enum Addition {
    /// A new element, by the call with this name.
    Element(&'static str),
    /// An amount in this range.
    Amount(Range<i32>),
}

struct AdditionWorkload {
    context: CallContext,
    addition: Addition,
    final_read: Option<Call>,
}

fn adding(context: CallContext, addition: Addition) -> CallWorkload {
    Box::new(AdditionWorkload { context, addition, final_read: Some(Call::read()) })
}

pub(crate) fn broadcast(context: CallContext) -> CallWorkload {
    adding(context, Addition::Element("broadcast"))
}

pub(crate) fn set(context: CallContext) -> CallWorkload {
    adding(context, Addition::Element("add"))
}

pub(crate) fn growing_counter(context: CallContext) -> CallWorkload {
    adding(context, Addition::Amount(0..5))
}

pub(crate) fn counter(context: CallContext) -> CallWorkload {
    adding(context, Addition::Amount(-5..5))
}

impl Workload<Call> for AdditionWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<Call> {
        let mut rng = self.context.rng(arrival);
        if rng.random_bool(self.context.plan().reads) {
            return Some(Call::read());
        }
        Some(match &self.addition {
            Addition::Element(f) => Call::new(f, self.context.keys.borrow_mut().new_value()),
            Addition::Amount(range) => Call::new("add", rng.random_range(range.clone())),
        })
    }

    fn has_final_reads(&self) -> bool {
        true
    }

    fn final_step(&mut self, _: Time) -> Option<FinalStep<Call>> {
        self.final_read.take().map(FinalStep::Perform)
    }
}
