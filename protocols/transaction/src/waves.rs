//! Divides the keys of a large transaction into bounded requests. A *wave* is the requests that are in flight at once.

use contract::{Bytes, Time};
use futures::future::join_all;
use protocols::percolator::ShardOp;

use crate::database::{Database, RegionAnswers};
use crate::error::RequestTimeout;

/// The most bytes of keys and values in one request.
pub(crate) const REQUEST_BYTES_MAX: usize = 512 << 10;
/// The most batches in one wave.
const WAVE_BATCHES_MAX: usize = 4;

/// Batches of keys. Each becomes one request for each of its regions.
pub(crate) type Wave = Vec<Vec<Bytes>>;

impl Database {
    /// Divides keys into waves, in order. `bytes` gives a key's share of a request.
    pub(crate) fn divide(
        &self,
        keys: impl IntoIterator<Item = Bytes>,
        bytes: impl Fn(&Bytes) -> usize,
    ) -> Vec<Wave> {
        let mut batches = Wave::new();
        let mut batch_bytes = 0;
        for key in keys {
            let key_bytes = bytes(&key);
            batch_bytes += key_bytes;
            match batches.last_mut() {
                Some(batch) if batch.len() < self.batch_keys() && batch_bytes <= REQUEST_BYTES_MAX => {
                    batch.push(key)
                }
                _ => {
                    batches.push(vec![key]);
                    batch_bytes = key_bytes;
                }
            }
        }
        batches.chunks(WAVE_BATCHES_MAX).map(<[_]>::to_vec).collect()
    }

    /// Divides keys that are to be locked. Unless they fit in one batch, the primary has the first wave to itself: a reader
    /// that finds the primary unlocked rolls the transaction back.
    pub(crate) fn primary_first(
        &self,
        primary: &Bytes,
        keys: &[Bytes],
        bytes: impl Fn(&Bytes) -> usize,
    ) -> Vec<Wave> {
        if keys.len() <= self.batch_keys() && keys.iter().map(&bytes).sum::<usize>() <= REQUEST_BYTES_MAX {
            return vec![vec![keys.to_vec()]];
        }
        let others = keys.iter().filter(|key| *key != primary).cloned();
        std::iter::once(vec![vec![primary.clone()]]).chain(self.divide(others, bytes)).collect()
    }

    /// Sends all requests of a wave at once.
    pub(crate) async fn ask_wave(
        &self,
        wave: &Wave,
        op: impl Fn(Vec<Bytes>) -> ShardOp,
        until: Time,
    ) -> Result<RegionAnswers, RequestTimeout> {
        let mut answered = RegionAnswers::new();
        for answers in join_all(wave.iter().map(|batch| self.ask_regions(batch, &op, until))).await {
            answered.extend(answers?);
        }
        Ok(answered)
    }
}
