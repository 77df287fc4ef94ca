//! Collects garbage in TiKV's order. It picks a safepoint below which no transaction still runs, and resolves all older
//! locks. Then each data group drops the versions that can no longer be read.

use std::time::Duration;

use contract::Time;
use harness::arrivals::exponential_delay;
use rand_chacha::ChaCha8Rng;

use super::bugs;
use super::store::StoreClient;

/// How long one collection may take before it is left to the next one.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Collects garbage until the faults end. A transaction that has run for its `lifetime` has ended.
pub(crate) async fn run(
    StoreClient { database, store, bugs, records, .. }: StoreClient,
    every: Duration,
    lifetime: Duration,
    quiet_from: Time,
    mut draws: ChaCha8Rng,
) {
    let groups: Vec<_> = store.layout.all_shards().collect();
    while database.now() < quiet_from {
        database.sleep(exponential_delay(every.as_secs_f64(), &mut draws)).await;
        let asked = database.timestamp(database.now() + TIMEOUT).await;
        let Ok(safepoint) = asked else { continue };
        // Wait until all transactions that began below the safepoint have ended.
        if !bugs::skips_safepoint_wait(bugs) {
            database.sleep(lifetime).await;
            store.expired_below.set(safepoint);
        }
        if database.collect_garbage(safepoint, &groups, database.now() + TIMEOUT).await.is_ok() {
            records.borrow_mut().counts.collections += 1;
        }
    }
}
