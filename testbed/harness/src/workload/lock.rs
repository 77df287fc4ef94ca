//! Locks built from compare-and-sets, as in the part `lock` of MIT 6.5840's `kvsrv1`.
//!
//! A lock is a key, missing at first. Later its value names the holder or marks it as free. A client polls until the
//! lock is free, then swaps in its own value. It holds the lock once it learns that this value is stored. It reads the
//! lock a random number of times, then releases it with another compare-and-set. After an unknown outcome it reads the
//! current value.
//!
//! # Mutual exclusion
//!
//! This follows from linearizability, which the checker verifies:
//!
//! - Values are unique and never deleted, so a replaced value never returns. A compare-and-set thus takes effect at
//!   most once, even if it arrives late or twice.
//! - Only the holder's release expects the holder's value. So that value stays for as long as the client holds the
//!   lock.
//! - Two holders at one moment would need two values at that moment.
//!
//! Two rules cover unknown outcomes. After an uncertain release, a client no longer holds the lock, and retries while
//! its value is stored. After an uncertain acquisition, it tries no other lock until it has held this one, which might
//! otherwise never be released.
//!
//! Releasing with `delete` would be wrong: a late delete takes the lock from the next holder.

use contract::kv::{Op, Ret};
use contract::{Bug, Bugs, Bytes, ClientId, Outcome, Seed};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};

use super::kv::unique_value;
use super::{Arrival, Workload};
use crate::history::records::SharedRecords;
use crate::observe;
use crate::spec::RunSpec;
use crate::spec::plan::WorkloadPlan;

/// The name of the workload.
pub const KIND: &str = "lock";
/// The operations that locks use.
pub(super) const OPERATIONS: &[&str] = &["get", "cas"];

/// The prefix of a free lock's value.
const FREE: &str = "free ";

/// A client's progress with its lock.
#[derive(Clone, Debug, PartialEq, Eq)]
enum LockClientState {
    /// It has not chosen a lock.
    Idle,
    /// It wants the lock, and does not know its value.
    Polling,
    /// It wants the lock, and saw it free with this value, or missing.
    Acquiring(Option<Bytes>),
    /// It holds the lock with this value.
    Holding(Bytes),
    /// It has sent a release. `Some` means that its value is still stored.
    Releasing(Option<Bytes>),
}

/// One client's operations.
pub struct LockClient {
    client: ClientId,
    draws: ChaCha8Rng,
    locks: u32,
    value_size: usize,
    made: u64,
    /// The current lock.
    lock: u32,
    state: LockClientState,
    bugs: Bugs,
}

impl LockClient {
    /// The operations of one client under a workload.
    pub fn new(seed: Seed, client: ClientId, plan: &WorkloadPlan, bugs: Bugs) -> Self {
        Self {
            client,
            draws: Keys::new(seed).stream(Purpose::new("workload"), u64::from(client.0)),
            locks: plan.keys,
            value_size: plan.value_size,
            made: 0,
            lock: 0,
            state: LockClientState::Idle,
            bugs,
        }
    }

    /// Returns the operation of an arrival, numbered from 0. Calls must be in ascending order. Skipped arrivals only
    /// postpone the client's next step.
    pub fn op(&mut self, arrival: u64) -> Op {
        assert!(arrival >= self.made, "operations must be generated in ascending order of arrival number");
        let (mut lock, mut stays) = (0, false);
        while self.made <= arrival {
            lock = self.draws.random_range(0..self.locks);
            stays = self.draws.random();
            self.made += 1;
        }
        match std::mem::replace(&mut self.state, LockClientState::Polling) {
            LockClientState::Idle => {
                self.lock = lock;
                self.read_lock()
            }
            LockClientState::Polling => self.read_lock(),
            LockClientState::Acquiring(free) => self.set(free, ""),
            LockClientState::Holding(mine) if stays => {
                self.state = LockClientState::Holding(mine);
                self.read_lock()
            }
            LockClientState::Holding(_) | LockClientState::Releasing(_)
                if self.bugs.has(Bug::LockDeletedBlindly) =>
            {
                self.state = LockClientState::Releasing(None);
                Op::Delete { key: lock_name(self.lock) }
            }
            LockClientState::Holding(mine) | LockClientState::Releasing(Some(mine)) => {
                self.state = LockClientState::Releasing(None);
                self.set(Some(mine), FREE)
            }
            LockClientState::Releasing(None) => {
                self.state = LockClientState::Releasing(None);
                self.read_lock()
            }
        }
    }

    /// Handles the outcome of an operation.
    pub fn learn(&mut self, op: &Op, outcome: &Outcome<Ret>) {
        let is_releasing = matches!(self.state, LockClientState::Releasing(_));
        self.state = match (op, outcome) {
            (Op::Get { .. }, Outcome::Ok(Ret::Value(value))) => match value {
                Some(value) if self.wrote(value) && is_releasing => {
                    LockClientState::Releasing(Some(value.clone()))
                }
                Some(value) if self.wrote(value) => LockClientState::Holding(value.clone()),
                // The lock's key does not hold this client's token: either the release took effect, or the store lost
                // the write.
                _ if is_releasing || self.inside().is_some() => LockClientState::Idle,
                Some(value) if !value.starts_with(FREE.as_bytes()) => LockClientState::Polling,
                free => LockClientState::Acquiring(free.clone()),
            },
            (Op::Cas { .. }, Outcome::Ok(Ret::Swapped(true))) if is_releasing => LockClientState::Idle,
            (Op::Delete { .. }, Outcome::Ok(_)) => LockClientState::Idle,
            (Op::Cas { value, .. }, Outcome::Ok(Ret::Swapped(true))) => {
                LockClientState::Holding(value.clone())
            }
            // This outcome does not reveal which client holds the lock. Keep the state until the next read.
            _ => return,
        };
    }

    /// The lock that the client holds, if any.
    pub fn inside(&self) -> Option<u32> {
        matches!(self.state, LockClientState::Holding(_)).then_some(self.lock)
    }

    /// Runs `work`, and records any lock that the client acquires or releases in it.
    pub(super) fn tracked<T>(&mut self, records: &SharedRecords, work: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.inside();
        let done = work(self);
        if self.inside() != before {
            let records = &mut *records.borrow_mut();
            if let Some(other) = records.lock_holders.record_change(self.client, self.inside()) {
                observe::shares_lock(&records.recorder(), self.client, other);
            }
        }
        done
    }

    fn read_lock(&self) -> Op {
        Op::Get { key: lock_name(self.lock) }
    }

    fn set(&self, expected: Option<Bytes>, prefix: &str) -> Op {
        let value = unique_value(prefix, self.client, self.made, self.value_size);
        Op::Cas { key: lock_name(self.lock), expected, value }
    }

    /// Whether a value names this client as the holder.
    fn wrote(&self, value: &Bytes) -> bool {
        value.starts_with(format!("{}.", self.client).as_bytes())
    }
}

/// The key of a lock. No other workload uses these keys: `l00`, `l01` …
fn lock_name(index: u32) -> Bytes {
    format!("l{index:02}").into_bytes().into()
}

struct LockWorkload {
    client: LockClient,
    records: SharedRecords,
}

pub(super) fn workload(spec: &RunSpec, me: ClientId, records: &SharedRecords) -> Box<dyn Workload<Op>> {
    let client = LockClient::new(spec.seed, me, spec.plan_of(me), spec.bugs);
    Box::new(LockWorkload { client, records: SharedRecords::clone(records) })
}

impl Workload<Op> for LockWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<Op> {
        Some(self.client.tracked(&self.records, |client| client.op(arrival.number)))
    }

    fn learn(&mut self, op: &Op, outcome: &Outcome<Ret>) {
        self.client.tracked(&self.records, |client| client.learn(op, outcome));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use rand::SeedableRng;

    use super::*;
    use crate::history::lock_holders::LockHolders;
    use crate::measure::counts::LockAcquisitionCounts;
    use crate::spec::plan::KvMix;

    const CLIENTS: u16 = 4;
    const LOCKS: u32 = 2;

    /// A sequential store. If `compares` is false, every compare-and-set succeeds.
    struct FakeKvStore {
        values: BTreeMap<Bytes, Bytes>,
        compares: bool,
    }

    impl FakeKvStore {
        fn apply(&mut self, op: &Op) -> Ret {
            match op {
                Op::Get { key } => Ret::Value(self.values.get(key).cloned()),
                Op::Cas { key, expected, value } => {
                    let swaps = !self.compares || self.values.get(key) == expected.as_ref();
                    if swaps {
                        self.values.insert(key.clone(), value.clone());
                    }
                    Ret::Swapped(swaps)
                }
                Op::Delete { key } => {
                    self.values.remove(key);
                    Ret::Done
                }
                other => panic!("unexpected operation in the lock workload: {other}"),
            }
        }
    }

    /// A client's operation in flight, and its answer once the store has applied it.
    type PendingOperation = Option<(Op, Option<Ret>)>;

    /// Clients step in any order. Each operation takes effect somewhere between its beginning and its end. Some are given up,
    /// with or without an effect, and these take effect at any later time, even again. Some arrivals are left out.
    fn lock_counts(seed: u64, bugs: Bugs, compares: bool) -> LockAcquisitionCounts {
        let plan = WorkloadPlan {
            kind: KIND.to_owned(),
            rate: 1.0,
            keys: LOCKS,
            mix: KvMix::of([0.5, 0.0, 0.0, 0.5, 0.0, 0.0, 0.0]),
            timeout: Duration::from_secs(1),
            retry_after: (Duration::ZERO, Duration::ZERO),
            value_size: 8,
            actions: (0, 0),
            reads: 0.0,
        };
        let mut draws = ChaCha8Rng::seed_from_u64(seed);
        let client = |id| (LockClient::new(Seed(seed), ClientId(id), &plan, bugs), 0, None);
        let mut clients: Vec<(LockClient, u64, PendingOperation)> = (1..=CLIENTS).map(client).collect();
        let mut store = FakeKvStore { values: BTreeMap::new(), compares };
        let (mut late, mut lock_holders) = (Vec::<Op>::new(), LockHolders::default());
        for _ in 0..4000 {
            if !late.is_empty() && draws.random_bool(0.1) {
                store.apply(&late[draws.random_range(0..late.len())]);
            }
            let (client, arrival, under_way) = &mut clients[draws.random_range(0..usize::from(CLIENTS))];
            let before = client.inside();
            let is_given_up = draws.random_bool(0.05);
            *under_way = match under_way.take() {
                None => {
                    *arrival += draws.random_range(1..3);
                    Some((client.op(*arrival), None))
                }
                Some((op, _)) if is_given_up => {
                    client.learn(&op, &Outcome::Unknown);
                    late.push(op);
                    None
                }
                Some((op, None)) => {
                    let ret = store.apply(&op);
                    Some((op, Some(ret)))
                }
                Some((op, Some(ret))) => {
                    client.learn(&op, &Outcome::Ok(ret));
                    None
                }
            };
            if client.inside() != before {
                lock_holders.record_change(client.client, client.inside());
            }
        }
        lock_holders.counts
    }

    #[test]
    fn lock_is_exclusive_despite_lost_and_repeated_requests() {
        for seed in 0..200 {
            let LockAcquisitionCounts { taken, shared } = lock_counts(seed, Bugs::NONE, true);
            assert_eq!(shared, 0, "seed {seed}");
            assert!(taken >= 50, "seed {seed}: locks were taken only {taken} times");
        }
    }

    #[test]
    fn mutual_exclusion_breaks_without_compare_and_set() {
        let shared =
            |bugs, compares| (0..20).map(|seed| lock_counts(seed, bugs, compares).shared).sum::<u64>();
        assert!(
            shared(Bugs::NONE, false) > 0,
            "a store whose compare-and-set always succeeds should break mutual exclusion"
        );
        assert!(
            shared(Bugs(Some(Bug::LockDeletedBlindly)), true) > 0,
            "releasing a lock with an unconditional delete should break mutual exclusion"
        );
    }
}
