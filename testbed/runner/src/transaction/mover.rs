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
use run::arrivals::gap;

use super::balance;
use super::database::{Database, Unanswered};
use crate::session::Wire;

/// How long one move may take before it is left to the next one, or to others.
const PATIENCE: Duration = Duration::from_secs(2);

/// How a mover chooses its moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moves {
    /// At random.
    AtRandom,
    /// To balance the shards. Large regions are split.
    Evenly { split_above: Option<u64> },
}

/// Splits and moves regions until the faults end, then finishes the pending moves.
pub(crate) async fn run<M: Wire>(
    database: Database<M>,
    moves: Moves,
    every: Duration,
    quiet_from: Time,
    mut draws: ChaCha8Rng,
) {
    loop {
        let (pause, left) = (gap(every.as_secs_f64(), &mut draws), quiet_from.since(database.link.now()));
        // What the faults have interrupted is taken up once they end: nobody can reach those keys until then.
        database.link.sleep(if left.is_zero() { pause } else { pause.min(left) }).await;
        let at = database.store.layout.key(draws.random_range(0..database.store.layout.keys));
        let to = database.store.layout.shard(draws.random_range(0..database.store.layout.groups()));
        let until = database.link.now() + PATIENCE;
        let regions = match moves {
            _ if database.link.now() >= quiet_from => {
                database.ask_for_regions(SchedulerOp::Regions, until).await
            }
            Moves::AtRandom => database.ask_for_regions(SchedulerOp::Split { at, to }, until).await,
            Moves::Evenly { split_above } => balance::even_out(&database, split_above, until).await,
        };
        for region in regions.unwrap_or_default() {
            if bring(&database, region, until).await.is_err() {
                break;
            }
        }
    }
}

/// Completes a region's pending move, if it has one.
async fn bring<M: Wire>(database: &Database<M>, region: Region, until: Time) -> Result<(), Unanswered> {
    let Region { span, version, group, moving_from } = region;
    let Some(from) = moving_from else { return Ok(()) };
    let ask =
        async |group, op| database.link.ask(group, Op::Shard { version, op }, until).await.ok_or(Unanswered);
    let content = match ask(from, ShardOp::Freeze { span: span.clone(), version }).await? {
        Ret::Content(content) => content,
        // Somebody has brought it over, and more has happened since.
        Ret::NotHere => return Ok(()),
        other => unreachable!("a freeze was answered {other}"),
    };
    match ask(group, ShardOp::Install { span: span.clone(), version, content }).await? {
        Ret::Done => {}
        other => unreachable!("an installation was answered {other}"),
    }
    let moved = Op::Scheduler(SchedulerOp::Moved { start: span.start.clone(), version });
    database.link.ask(SCHEDULER, moved, until).await.ok_or(Unanswered)?;
    ask(from, ShardOp::Release { span, version }).await?;
    database.records.borrow_mut().counts.regions_moved += 1;
    Ok(())
}
