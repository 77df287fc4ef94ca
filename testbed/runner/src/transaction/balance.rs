//! Balances data across data groups, as PD does for TiKV. Their leaders report sizes to the scheduler, which moves a
//! region from the fullest group to the emptiest. A large region is split first.

use contract::{Bytes, GroupId, Time};
use protocols::percolator::{Region, Ret, SchedulerOp, ShardOp, StoreOp, StoreRet};
use transaction::{Database, RequestTimeout};

use super::store::StoreClient;

/// The difference in size between two groups, in pairs, up to which no region moves.
const TOLERANCE: u64 = 0;

/// Begins one split or move, if it helps. Returns the new region map.
pub(super) async fn even_out(
    StoreClient { database, records, .. }: &StoreClient,
    split_above: Option<u64>,
    until: Time,
) -> Result<Vec<Region>, RequestTimeout> {
    if let Some(above) = split_above
        && let Some((at, to)) = split_of_largest(database, above, until).await?
    {
        let regions = database.ask_for_regions(SchedulerOp::Split { at: at.clone(), to }, until).await?;
        let is_new =
            |region: &Region| region.span.start == at && region.group == to && region.moving_from.is_some();
        records.borrow_mut().counts.regions_split += u64::from(regions.iter().any(is_new));
        return Ok(regions);
    }
    database.ask_for_regions(SchedulerOp::Balance { tolerance: TOLERANCE }, until).await
}

/// Returns the split key of the largest region, if it is too large, and the group for its second half.
async fn split_of_largest(
    database: &Database,
    above: u64,
    until: Time,
) -> Result<Option<(Bytes, GroupId)>, RequestTimeout> {
    let asked = StoreOp::Scheduler(SchedulerOp::Largest { above });
    let (region, least) = match database.ask_scheduler(asked, until).await? {
        StoreRet::Percolator(Ret::Largest(Some(found))) => found,
        StoreRet::Percolator(Ret::Largest(None)) => return Ok(None),
        other => unreachable!("unexpected answer to a `Largest` request: {other}"),
    };
    let op = ShardOp::Middle { span: region.span };
    let asked = StoreOp::Shard { version: region.version, op };
    match database.ask_group(region.group, asked, until).await? {
        StoreRet::Percolator(Ret::Middle(middle)) => Ok(middle.map(|at| (at, least))),
        // The region has moved or split since the scheduler answered.
        StoreRet::Percolator(Ret::NotHere) => Ok(None),
        other => unreachable!("unexpected answer to a `Middle` request: {other}"),
    }
}
