//! Moves regions between groups to match the scheduler's map.
//!
//! The scheduler assigns part of a region to another group. Any mover can then finish the move, even several at once.
//! The old group freezes the part and returns its data, and the new group installs it. The scheduler records this, and
//! the old group drops the data. Each step is idempotent (MIT 6.5840, shardkv).

use std::time::Duration;

use contract::Time;
use protocols::percolator::{Op, Region, Ret, SCHEDULER, SchedulerOp, ShardOp};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use run::arrivals::exponential_delay;

use super::balance;
use super::database::{Database, RequestTimeout};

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
    database: Database,
    moves: RegionMovePolicy,
    every: Duration,
    quiet_from: Time,
    mut draws: ChaCha8Rng,
) {
    loop {
        let (pause, left) =
            (exponential_delay(every.as_secs_f64(), &mut draws), quiet_from.since(database.link.now()));
        // Wake up when the faults end, at the latest. A fault may have interrupted a region's move, and that region is
        // unavailable until this task finishes the move.
        database.link.sleep(if left.is_zero() { pause } else { pause.min(left) }).await;
        let at = database.store.layout.key(draws.random_range(0..database.store.layout.keys));
        let to = database.store.layout.shard(draws.random_range(0..database.store.layout.groups()));
        let until = database.link.now() + TIMEOUT;
        let regions = match moves {
            _ if database.link.now() >= quiet_from => {
                database.ask_for_regions(SchedulerOp::Regions, until).await
            }
            RegionMovePolicy::AtRandom => {
                database.ask_for_regions(SchedulerOp::Split { at, to }, until).await
            }
            RegionMovePolicy::Evenly { split_above } => {
                balance::even_out(&database, split_above, until).await
            }
        };
        for region in regions.unwrap_or_default() {
            if finish_move(&database, region, until).await.is_err() {
                break;
            }
        }
    }
}

/// Completes a region's pending move, if it has one.
async fn finish_move(database: &Database, region: Region, until: Time) -> Result<(), RequestTimeout> {
    let Region { span, version, group, moving_from } = region;
    let Some(from) = moving_from else { return Ok(()) };
    let ask = async |group, op| {
        database.link.ask(group, Op::Shard { version, op }, until).await.ok_or(RequestTimeout)
    };
    let content = match ask(from, ShardOp::Freeze { span: span.clone(), version }).await? {
        Ret::Content(content) => content,
        // Another mover has already finished this move.
        Ret::NotHere => return Ok(()),
        other => unreachable!("unexpected answer to Freeze: {other}"),
    };
    match ask(group, ShardOp::Install { span: span.clone(), version, content }).await? {
        Ret::Done => {}
        other => unreachable!("unexpected answer to Install: {other}"),
    }
    let moved = Op::Scheduler(SchedulerOp::Moved { start: span.start.clone(), version });
    database.link.ask(SCHEDULER, moved, until).await.ok_or(RequestTimeout)?;
    ask(from, ShardOp::Release { span, version }).await?;
    database.records.borrow_mut().counts.regions_moved += 1;
    Ok(())
}
