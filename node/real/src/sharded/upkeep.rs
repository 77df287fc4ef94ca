//! The tasks of the scheduler's leader. Each is idempotent, so a deposed leader does no harm.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use transaction::{Database, RequestTimeout};

use super::HEARTBEAT;
use crate::local_node::{COMMAND_TIMEOUT, LocalNode};

/// The time for one step of a split. Its new group may first have to elect a leader.
const SPLIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for a read of the whole store.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(600);
/// A collection is followed by a pause of this many times its length.
const PAUSE_FACTOR: u32 = 10;

/// Starts the tasks of a sharded store, if the node has one.
pub(crate) fn start(node: &Rc<LocalNode>) {
    let Some(store) = node.sharded.clone() else { return };
    let (splitter, database, region_bytes) = (Rc::clone(node), store.database.clone(), store.region_bytes);
    node.env.run(async move {
        loop {
            sleep(HEARTBEAT / 2).await;
            if splitter.leads() {
                // After a timeout, the next round resumes the split.
                let _ = database.split_regions(region_bytes, database.now() + SPLIT_TIMEOUT).await;
            }
        }
    });
    let (collector, database, timeout) = (Rc::clone(node), store.database.clone(), store.transaction_timeout);
    node.env.run(async move {
        loop {
            let took = if collector.leads() { collect(&database, timeout).await.ok() } else { None };
            sleep(COMMAND_TIMEOUT.max(took.unwrap_or_default() * PAUSE_FACTOR)).await;
        }
    });
    node.env.run(async move { store.run_timers().await });
}

/// Removes the versions that no transaction can read any more. Returns how long the work took.
async fn collect(database: &Database, transaction_timeout: Duration) -> Result<Duration, RequestTimeout> {
    let safepoint = database.timestamp(database.now() + COMMAND_TIMEOUT).await?;
    // Every transaction that began below the safepoint ends meanwhile.
    sleep(2 * transaction_timeout).await;
    let began = Instant::now();
    database.collect_garbage(safepoint, &[], database.now() + SWEEP_TIMEOUT).await?;
    database.finish_collection(safepoint, COMMAND_TIMEOUT).await?;
    Ok(began.elapsed())
}
