//! Moves regions between groups to match the scheduler's map.
//!
//! The scheduler assigns part of a region to another group. Any mover can then finish the move, even several at once.

use std::time::Duration;

use contract::Time;
use harness::arrivals::exponential_delay;
use harness::spec::PlacementSpec;
use protocols::percolator::SchedulerOp;
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::balance;
use super::store::StoreClient;

/// How long one move may take before it is left to the next one, or to others.
const TIMEOUT: Duration = Duration::from_secs(2);

/// How a mover chooses its moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RegionMovePolicy {
    /// At random.
    AtRandom,
    /// To balance the data groups. Large regions are split.
    Evenly { split_above: Option<u64> },
}

/// Splits and moves regions until the faults end, then finishes the pending moves.
pub(crate) async fn run(
    client: StoreClient,
    moves: RegionMovePolicy,
    every: Duration,
    quiet_from: Time,
    mut draws: ChaCha8Rng,
) {
    let (database, layout) = (&client.database, &client.store.layout);
    loop {
        let (pause, left) =
            (exponential_delay(every.as_secs_f64(), &mut draws), quiet_from.since(database.now()));
        // Wake up when the faults end, at the latest. A fault may have interrupted a region's move, and that region is
        // unavailable until this task finishes the move.
        database.sleep(if left.is_zero() { pause } else { pause.min(left) }).await;
        let at = layout.key(draws.random_range(0..layout.keys));
        let to = layout.shard(draws.random_range(0..layout.groups()));
        let until = database.now() + TIMEOUT;
        let regions = match moves {
            _ if database.now() >= quiet_from => database.ask_for_regions(SchedulerOp::Regions, until).await,
            RegionMovePolicy::AtRandom => {
                database.ask_for_regions(SchedulerOp::Split { at, to }, until).await
            }
            RegionMovePolicy::Evenly { split_above } => balance::even_out(&client, split_above, until).await,
        };
        for region in regions.unwrap_or_default() {
            if database.finish_move(region, until).await.is_err() {
                break;
            }
        }
    }
}

/// Splits large regions until the faults end, then finishes the pending splits.
pub(crate) async fn split(
    StoreClient { database, .. }: StoreClient,
    placement: PlacementSpec,
    quiet_from: Time,
) {
    loop {
        database.sleep(2 * placement.heartbeat).await;
        let region_bytes = if database.now() < quiet_from { placement.region_bytes } else { u64::MAX };
        // After a timeout, the next round resumes the split.
        let _ = database.split_regions(region_bytes, database.now() + TIMEOUT).await;
    }
}
