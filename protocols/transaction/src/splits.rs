//! Splits the regions of a store whose replicas are placed. Any client may do so, even several at once.

use std::cmp::Reverse;

use contract::{BoxedFuture, Time, boxed};
use protocols::percolator::{
    Layout, PlacementOp, Region, Ret, SCHEDULER, SchedulerOp, ShardOp, StoreOp, StoreRet,
};

use crate::database::Database;
use crate::environment::Event;
use crate::error::RequestTimeout;

/// A larger region is not split, because its upper half would move as one log entry.
const SPLIT_BYTES_MAX: u64 = 32 << 20;

impl Database {
    /// Reads the servers and groups. Returns `None` if the store's replicas are not placed.
    pub async fn layout(&self, until: Time) -> Result<Option<Layout>, RequestTimeout> {
        let answer = self.ask_scheduler(StoreOp::Placement(PlacementOp::Layout), until).await?;
        Ok(if let StoreRet::Layout(layout) = answer { Some(*layout) } else { None })
    }

    /// Finishes the splits in progress, and works on that of the largest region above `region_bytes`. A split takes
    /// several calls, because its new group must first elect a leader. A region above 32 MiB stays whole.
    pub fn split_regions(
        &self,
        region_bytes: u64,
        until: Time,
    ) -> BoxedFuture<'_, Result<(), RequestTimeout>> {
        boxed(|| async move {
            let regions = self.ask_for_regions(SchedulerOp::Regions, until).await?;
            if regions.iter().any(|region| region.moving_from.is_some()) {
                return self.finish_splits(regions, until).await;
            }
            let Some(layout) = self.layout(until).await? else { return Ok(()) };
            let is_due = |bytes: u64| bytes > region_bytes && bytes <= SPLIT_BYTES_MAX;
            let mut large = Vec::from_iter(layout.groups().filter(|(.., bytes)| is_due(*bytes)));
            large.sort_by_key(|(.., bytes)| Reverse(*bytes));
            for region in large.iter().filter_map(|(group, ..)| regions.iter().find(|it| it.group == *group))
            {
                let (version, op) = (region.version, ShardOp::Middle { span: region.span.clone() });
                // A region with a single key has no middle.
                let Ret::Middle(Some(at)) =
                    self.call(region.group, StoreOp::Shard { version, op }, until).await?
                else {
                    continue;
                };
                return match self
                    .call(SCHEDULER, StoreOp::Placement(PlacementOp::Split { at, version }), until)
                    .await?
                {
                    Ret::Regions(regions) => self.finish_splits(regions, until).await,
                    other => unreachable!("unexpected answer to Split: {other}"),
                };
            }
            Ok(())
        })
    }

    async fn finish_splits(&self, regions: Vec<Region>, until: Time) -> Result<(), RequestTimeout> {
        for region in regions {
            self.hand_over(region, Event::RegionSplit, until).await?;
        }
        Ok(())
    }
}
