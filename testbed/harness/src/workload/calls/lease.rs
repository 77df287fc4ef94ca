//! The workload `lease`: locks that their holders release, or let expire.

use contract::{ClientId, Outcome};
use rand::Rng;
use serde_json::Value;

use super::{Call, CallContext, CallWorkload};
use crate::history::leases::Lease;
use crate::workload::{Arrival, Workload};

/// The share of a holder's turns in which it releases its lock. In the others it holds on.
const RELEASES: f64 = 0.3;

struct LeaseWorkload {
    context: CallContext,
    /// The release of the lock that it has taken.
    release: Option<Call>,
}

pub(crate) fn workload(context: CallContext) -> CallWorkload {
    Box::new(LeaseWorkload { context, release: None })
}

impl Workload<Call> for LeaseWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<Call> {
        let CallContext { spec, me, .. } = &self.context;
        let rng = &mut self.context.rng(arrival);
        if self.release.is_some() {
            return self.release.take_if(|_| rng.random_bool(RELEASES));
        }
        let plan = self.context.plan();
        Some(Call {
            key: rng.random_range(0..plan.keys).into(),
            lease: Some(Lease { length: plan.timeout, timekeeper: ClientId(spec.world.clients + 1) }),
            ..Call::new("acquire", format!("{me}.{}", arrival.number))
        })
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome<Value>) {
        if call.lease.is_some() && *outcome == Outcome::Ok(true.into()) {
            self.release = Some(Call { key: call.key.clone(), ..Call::new("release", call.value.clone()) });
        }
    }
}
