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
use crate::plan::WorkloadPlan;

/// The name of the workload.
pub const KIND: &str = "lock";
/// The operations that locks use.
pub(super) const OPERATIONS: &[&str] = &["get", "cas"];

/// The prefix of a free lock's value.
const FREE: &str = "free ";

/// A client's progress with its lock.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Stage {
    /// It has not chosen a lock.
    Outside,
    /// It wants the lock, and does not know its value.
    Looks,
    /// It wants the lock, and saw it free with this value, or missing.
    Tries(Option<Bytes>),
    /// It holds the lock with this value.
    Inside(Bytes),
    /// It has sent a release. `Some` means that its value is still stored.
    Leaves(Option<Bytes>),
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
    stage: Stage,
    bugs: Bugs,
}

impl LockClient {
    /// The operations of one client under a plan's workload.
    pub fn new(seed: Seed, client: ClientId, plan: &WorkloadPlan, bugs: Bugs) -> Self {
        Self {
            client,
            draws: Keys::new(seed).stream(Purpose::new("workload"), u64::from(client.0)),
            locks: plan.keys,
            value_size: plan.value_size,
            made: 0,
            lock: 0,
            stage: Stage::Outside,
            bugs,
        }
    }

    /// Returns the operation of an arrival, numbered from 0. Calls must be in ascending order. Skipped arrivals only
    /// postpone the client's next step.
    pub fn op(&mut self, arrival: u64) -> Op {
        assert!(arrival >= self.made, "arrivals are asked for in their order");
        let (mut lock, mut stays) = (0, false);
        while self.made <= arrival {
            lock = self.draws.random_range(0..self.locks);
            stays = self.draws.random();
            self.made += 1;
        }
        match std::mem::replace(&mut self.stage, Stage::Looks) {
            Stage::Outside => {
                self.lock = lock;
                self.look()
            }
            Stage::Looks => self.look(),
            Stage::Tries(free) => self.set(free, ""),
            Stage::Inside(mine) if stays => {
                self.stage = Stage::Inside(mine);
                self.look()
            }
            Stage::Inside(_) | Stage::Leaves(_) if self.bugs.has(Bug::LockDeletedBlindly) => {
                self.stage = Stage::Leaves(None);
                Op::Delete { key: lock_name(self.lock) }
            }
            Stage::Inside(mine) | Stage::Leaves(Some(mine)) => {
                self.stage = Stage::Leaves(None);
                self.set(Some(mine), FREE)
            }
            Stage::Leaves(None) => {
                self.stage = Stage::Leaves(None);
                self.look()
            }
        }
    }

    /// Handles the outcome of an operation.
    pub fn learn(&mut self, op: &Op, outcome: &Outcome<Ret>) {
        let leaves = matches!(self.stage, Stage::Leaves(_));
        self.stage = match (op, outcome) {
            (Op::Get { .. }, Outcome::Ok(Ret::Value(value))) => match value {
                Some(value) if self.wrote(value) && leaves => Stage::Leaves(Some(value.clone())),
                Some(value) if self.wrote(value) => Stage::Inside(value.clone()),
                // It has left, or the store has put it out.
                _ if leaves || self.inside().is_some() => Stage::Outside,
                Some(value) if !value.starts_with(FREE.as_bytes()) => Stage::Looks,
                free => Stage::Tries(free.clone()),
            },
            (Op::Cas { .. }, Outcome::Ok(Ret::Swapped(true))) if leaves => Stage::Outside,
            (Op::Delete { .. }, Outcome::Ok(_)) => Stage::Outside,
            (Op::Cas { value, .. }, Outcome::Ok(Ret::Swapped(true))) => Stage::Inside(value.clone()),
            // Whose value stands has to be read.
            _ => return,
        };
    }

    /// The lock that the client holds, if any.
    pub fn inside(&self) -> Option<u32> {
        matches!(self.stage, Stage::Inside(_)).then_some(self.lock)
    }

    fn look(&self) -> Op {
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

/// Locks are keys of their own, which no other workload knows: `l00`, `l01` …
fn lock_name(place: u32) -> Bytes {
    format!("l{place:02}").into_bytes().into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use rand::SeedableRng;

    use super::*;
    use crate::counts::LockCounts;
    use crate::plan::KvMix;
    use crate::visitors::Visitors;

    const CLIENTS: u16 = 4;
    const LOCKS: u32 = 2;

    /// A store of one moment after the other. Whether it compares before it sets is up to the test.
    struct Store {
        values: BTreeMap<Bytes, Bytes>,
        compares: bool,
    }

    impl Store {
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
                other => panic!("a lock has no use for {other}"),
            }
        }
    }

    /// What a client has asked for, and the answer once the store has one.
    type UnderWay = Option<(Op, Option<Ret>)>;

    /// Clients step in any order. Each operation takes effect somewhere between its beginning and its end. Some are given up,
    /// with or without an effect, and these take effect at any later time, even again. Some arrivals are left out.
    fn visits(seed: u64, bugs: Bugs, compares: bool) -> LockCounts {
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
        let mut clients: Vec<(LockClient, u64, UnderWay)> = (1..=CLIENTS).map(client).collect();
        let mut store = Store { values: BTreeMap::new(), compares };
        let (mut late, mut visitors) = (Vec::<Op>::new(), Visitors::default());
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
                visitors.moved(before, client.inside());
            }
        }
        visitors.counts
    }

    #[test]
    fn nobody_meets_anybody_inside_whatever_is_lost_late_or_repeated() {
        for seed in 0..200 {
            let LockCounts { taken, shared } = visits(seed, Bugs::NONE, true);
            assert_eq!(shared, 0, "seed {seed}");
            assert!(taken >= 50, "seed {seed}: locks were taken {taken} times only");
        }
    }

    #[test]
    fn clients_meet_where_the_store_or_a_client_does_not_compare() {
        let shared = |bugs, compares| (0..20).map(|seed| visits(seed, bugs, compares).shared).sum::<u64>();
        assert!(shared(Bugs::NONE, false) > 0, "the store sets without a look");
        assert!(shared(Bugs(Some(Bug::LockDeletedBlindly)), true) > 0, "who leaves deletes the lock");
    }
}
