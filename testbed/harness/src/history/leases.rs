//! Lets the model `lock` judge locks that expire.
//!
//! A lease cannot end before its length has passed since its request. It may end at any later time. So the history gets
//! a release of unknown outcome at that moment, unless the lock was refused or released.

use std::rc::Rc;
use std::time::Duration;

use checker::formats::Kind;
use contract::{ClientId, Outcome, Time};
use serde_json::Value;

use super::records::Records;

/// The terms of a lock that expires.
#[derive(Clone, Copy, Debug)]
pub struct Lease {
    pub length: Duration,
    /// The client under whose name the history shows its expiry. It performs no operations.
    pub(crate) timekeeper: ClientId,
}

/// A lease that may be in force.
#[derive(Debug)]
pub(super) struct OpenLease {
    ends: Time,
    timekeeper: ClientId,
    key: Value,
    holder: Value,
}

impl Records {
    pub(crate) fn request_lease(&mut self, now: Time, lease: Lease, key: &Value, holder: &Value) {
        let Lease { length, timekeeper } = lease;
        self.leases.push(OpenLease {
            ends: now + length,
            timekeeper,
            key: key.clone(),
            holder: holder.clone(),
        });
    }

    /// Learns how an `acquire` or a `release` has ended.
    pub(crate) fn settle_lease(
        &mut self,
        client: ClientId,
        is_request: bool,
        holder: &Value,
        outcome: &Outcome<Value>,
    ) {
        let Some(place) = self.leases.iter().position(|lease| lease.holder == *holder) else { return };
        let is_granted = is_request && *outcome == Outcome::Ok(true.into());
        let key = if is_granted { self.leases[place].key.as_u64() } else { None };
        self.lock_holders.record_change(client, key.map(|key| key as u32));
        let is_free = match outcome {
            Outcome::Ok(answer) => *answer == !is_request,
            Outcome::Fail => is_request,
            Outcome::Unknown => false,
        };
        if is_free {
            self.leases.remove(place);
        }
    }

    /// Records the expiries up to now. The next event is early enough for that, because only the order of events counts.
    pub(super) fn expire_leases(&mut self, now: Time) {
        let expired = Vec::from_iter(self.leases.extract_if(.., |lease| lease.ends <= now));
        for OpenLease { timekeeper, key, holder, .. } in expired {
            self.recorder().with(|timeline| {
                timeline.invoke(now, timekeeper, Rc::new(format!("expire({key}, {holder})")));
                timeline.complete(now, timekeeper, timeline::Outcome::Unknown, None);
            });
            self.calls.add(now, timekeeper, Kind::Invoke, "release", [key, holder]);
            self.calls.add(now, timekeeper, Kind::Info, "", [Value::Null, Value::Null]);
        }
    }
}
