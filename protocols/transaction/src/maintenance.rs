//! The steps of a store's upkeep. Each is idempotent, so any client may run it, even several at once.

use std::collections::BTreeSet;
use std::time::Duration;

use contract::{BoxedFuture, GroupId, Order, Time, boxed};
use protocols::percolator::{
    Region, Ret, SCHEDULER, SchedulerOp, ShardOp, Span, StoreOp, StoreRet, Timestamp,
};

use crate::bugs;
use crate::database::Database;
use crate::environment::Event;
use crate::error::RequestTimeout;
use crate::scan::Cursor;

impl Database {
    /// Completes a region's pending move, if it has one.
    pub fn finish_move(&self, region: Region, until: Time) -> BoxedFuture<'_, Result<(), RequestTimeout>> {
        boxed(|| self.hand_over(region, Event::RegionMoved, until))
    }

    /// The old group freezes the region and returns its data, the new group installs it, and the old group drops it (MIT
    /// 6.5840, shardkv). The scheduler hears last. So an interrupted move stays in its map, and another client resumes it.
    pub(crate) async fn hand_over(
        &self,
        region: Region,
        done: Event,
        until: Time,
    ) -> Result<(), RequestTimeout> {
        let Region { span, version, group, moving_from } = region;
        let Some(from) = moving_from else { return Ok(()) };
        let ask = async |group, op| self.call(group, StoreOp::Shard { version, op }, until).await;
        // Without content, the region was installed and released already.
        if let Ret::Content(content) = ask(from, ShardOp::Freeze { span: span.clone(), version }).await? {
            let installed = ask(group, ShardOp::Install { span: span.clone(), version, content }).await?;
            assert_eq!(installed, Ret::Done, "a new group must take its region");
            ask(from, ShardOp::Release { span: span.clone(), version }).await?;
        }
        let moved = SchedulerOp::Moved { start: span.start, version };
        self.call(SCHEDULER, StoreOp::Scheduler(moved), until).await?;
        self.env.observe(done);
        Ok(())
    }

    /// Runs one round of garbage collection in the groups of the region map, and in `extra_groups`. Each group drops a
    /// bounded number of versions that no reader at or above the safepoint can see.
    ///
    /// Every transaction that began below the safepoint must have ended. To get one, take a [`Database::timestamp`],
    /// and wait for the longest timeout of any transaction.
    pub fn collect_garbage<'a>(
        &'a self,
        safepoint: Timestamp,
        extra_groups: &'a [GroupId],
        until: Time,
    ) -> BoxedFuture<'a, Result<(), RequestTimeout>> {
        boxed(|| async move {
            // Resolve all locks before collecting garbage. Resolving a lock needs the commit record of its transaction's
            // primary key, and garbage collection may delete that record.
            if !bugs::skips_lock_resolution(self.options.bugs) {
                self.resolve_all(until).await?;
            }
            let mut groups: BTreeSet<GroupId> = self.regions().iter().map(|region| region.group).collect();
            groups.extend(extra_groups);
            for group in groups {
                self.collect_batch(group, safepoint, until).await?;
            }
            Ok(())
        })
    }

    /// Completes the passes that [`Database::collect_garbage`] has begun with the same safepoint. Each request may take
    /// `timeout`.
    pub fn finish_collection(
        &self,
        safepoint: Timestamp,
        timeout: Duration,
    ) -> BoxedFuture<'_, Result<(), RequestTimeout>> {
        boxed(|| async move {
            let until = || self.now() + timeout;
            for group in self.regions().iter().map(|region| region.group).collect::<BTreeSet<_>>() {
                while self.ask_group(group, StoreOp::IsCollecting, until()).await?
                    == StoreRet::Collecting(true)
                {
                    self.collect_batch(group, safepoint, until()).await?;
                }
            }
            Ok(())
        })
    }

    async fn collect_batch(
        &self,
        group: GroupId,
        safepoint: Timestamp,
        until: Time,
    ) -> Result<(), RequestTimeout> {
        loop {
            let op = StoreOp::Shard { version: 0, op: ShardOp::Collect { safepoint } };
            match self.call(group, op, until).await? {
                Ret::Done => return Ok(()),
                Ret::Locked(lock) => self.wait_for(lock, until).await?,
                other => unreachable!("unexpected answer to Collect: {other}"),
            }
        }
    }

    /// Waits until every lock that exists at the call is gone.
    async fn resolve_all(&self, until: Time) -> Result<(), RequestTimeout> {
        // A scan at the maximum timestamp waits for every lock. The groups must not note it, or they would have to
        // choose later commit timestamps above the maximum.
        let mut cursor =
            Cursor { rest: Some(Span::all()), order: Order::Ascending, at: Timestamp::MAX, noted: false };
        while self.next_page(&mut cursor, usize::MAX, None, until).await?.is_some() {}
        Ok(())
    }
}
