//! Collects garbage in TiKV's order. It picks a safepoint below which no transaction still runs, and resolves all older
//! locks. Then each data group drops the versions that can no longer be read.

use std::time::Duration;

use contract::Time;
use protocols::percolator::{Ret, ShardOp, Timestamp};
use rand_chacha::ChaCha8Rng;
use run::arrivals::exponential_delay;

use super::bugs;
use super::database::{Database, RequestTimeout};

/// How long one collection may take before it is left to the next one.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Collects garbage until the faults end. A transaction that has run for its `lifetime` has ended.
pub(crate) async fn run(
    database: Database,
    every: Duration,
    lifetime: Duration,
    quiet_from: Time,
    mut draws: ChaCha8Rng,
) {
    while database.link.now() < quiet_from {
        database.link.sleep(exponential_delay(every.as_secs_f64(), &mut draws)).await;
        let asked = database.timestamp(database.link.now() + TIMEOUT).await;
        let Ok(safepoint) = asked else { continue };
        // Wait until all transactions that began below the safepoint have ended.
        if !bugs::skips_safepoint_wait(database.bugs) {
            database.link.sleep(lifetime).await;
        }
        if collect(&database, safepoint, database.link.now() + TIMEOUT).await.is_ok() {
            database.records.borrow_mut().counts.collections += 1;
        }
    }
}

async fn collect(database: &Database, safepoint: Timestamp, until: Time) -> Result<(), RequestTimeout> {
    // Resolve all locks before collecting garbage. Resolving a lock needs the commit record of its transaction's
    // primary key, and garbage collection may delete that record.
    if !bugs::skips_lock_resolution(database.bugs) {
        database.resolve_all(until).await?;
    }
    for group in database.store.layout.all_shards() {
        loop {
            match database.ask_group(group, ShardOp::Collect { safepoint }, until).await? {
                Ret::Done => break,
                Ret::Locked(lock) => database.wait_for(lock, until).await?,
                other => unreachable!("unexpected answer to Collect: {other}"),
            }
        }
    }
    Ok(())
}
