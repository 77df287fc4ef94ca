//! The replicated service, with the list of applied entries as its state. The real service replays that list to rebuild
//! the store.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use contract::engine::Order;
use contract::kv::{Op, Ret};
use contract::{Batch, Bugs, Change, EngineError, Entry, Family, Range, ReadStore, Rejection, Service};
use protocols::KvService;

/// An in-memory store that lives for one answer.
#[derive(Default)]
struct MemoryStore(BTreeMap<(Family, Vec<u8>), Vec<u8>>);

impl MemoryStore {
    fn write(&mut self, batch: Batch) {
        for change in batch.changes {
            match change {
                Change::Put { family, key, value } => drop(self.0.insert((family, key), value)),
                Change::Delete { family, key } => drop(self.0.remove(&(family, key))),
                Change::DeleteRange { family, from, to } => {
                    self.0.retain(|(of, key), _| {
                        *of != family || *key < from || to.as_ref().is_some_and(|to| key >= to)
                    });
                }
            }
        }
    }
}

impl ReadStore for MemoryStore {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        Ok(self.0.get(&(family, key.to_vec())).cloned())
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<usize, EngineError> {
        let holds = |key: &[u8]| key >= range.from && range.to.is_none_or(|to| key < to);
        let held = self.0.iter().filter(|((family, key), _)| *family == range.family && holds(key));
        let mut held: Vec<_> = held.map(|((_, key), value)| (key, value)).collect();
        if range.order == Order::Descending {
            held.reverse();
        }
        held.truncate(limit);
        held.iter().for_each(|(key, value)| pair(key, value));
        Ok(held.len())
    }
}

/// Runs a future that never waits.
fn poll_once<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(done) => done,
        Poll::Pending => panic!("the service returned Pending on an in-memory store"),
    }
}

fn replay(entries: &[Entry], bugs: Bugs) -> (MemoryStore, Option<Result<Ret, Rejection>>) {
    let (mut service, mut store, mut answer) = (KvService { bugs }, MemoryStore::default(), None);
    for entry in entries {
        let mut batch = Batch::default();
        let applied = poll_once(service.apply(entry, &store, &mut batch));
        answer = Some(applied.expect("an in-memory store cannot fail"));
        store.write(batch);
    }
    (store, answer)
}

/// The answer to the last of the entries.
pub(crate) fn answer(entries: &[Entry], bugs: Bugs) -> Result<Ret, Rejection> {
    replay(entries, bugs).1.expect("`answer` requires at least one entry")
}

/// The answer to a read.
pub(crate) fn query(op: &Op, entries: &[Entry], bugs: Bugs) -> Ret {
    let (store, _) = replay(entries, bugs);
    poll_once(KvService { bugs }.query(op, &store)).expect("an in-memory store cannot fail")
}
