//! A client's view of the store: one key space and a timestamp oracle.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{BoxedFuture, Bugs, Bytes, GroupId, Order, Time, boxed};
use futures::future::join_all;
use protocols::percolator::{
    Region, Ret, SCHEDULER, SchedulerOp, ShardOp, Span, StoreOp, StoreRet, Timestamp,
};

use crate::bugs;
use crate::environment::{Environment, Event};
use crate::error::RequestTimeout;
use crate::link::Link;
use crate::locks::EndedTransactions;
use crate::options::{Isolation, Options};

/// How long to wait for a region on the move, in milliseconds.
const MOVING_MS: RangeInclusive<u64> = 5..=20;

/// A client's view of the store. A clone is another handle on the same one.
///
/// Each call has a deadline, `until`, on the clock of [`Database::now`].
#[derive(Clone)]
pub struct Database {
    pub(crate) env: Rc<dyn Environment>,
    link: Rc<dyn Link>,
    pub(crate) options: Options,
    /// The map of regions as it was when this client last asked, in key order.
    regions: Rc<RefCell<Vec<Region>>>,
    pub(crate) ended: Rc<RefCell<EndedTransactions>>,
    /// Whether another client has rolled a transaction of this one back, since this one's last commit with locks.
    pub(crate) has_lost_locks: Rc<Cell<bool>>,
}

/// The answer for each subset of a request's keys.
pub(crate) type RegionAnswers = Vec<(Vec<Bytes>, Ret)>;

impl Database {
    /// Opens a store. `regions` is an earlier map of the store, or empty if the client knows none.
    pub fn new(
        env: Rc<dyn Environment>,
        link: Rc<dyn Link>,
        mut regions: Vec<Region>,
        options: Options,
    ) -> Self {
        if regions.is_empty() {
            // The scheduler holds no keys. It refuses the first request, and the client then asks for the map.
            regions.push(Region { span: Span::all(), version: 0, group: SCHEDULER, moving_from: None });
        }
        let regions = Rc::new(RefCell::new(bugs::initial_regions(options.bugs, regions)));
        Self { env, link, options, regions, ended: Rc::default(), has_lost_locks: Rc::default() }
    }

    /// Another handle on the store, whose transactions have this isolation level.
    pub fn with_isolation(&self, isolation: Isolation) -> Self {
        Self { options: Options { isolation, ..self.options.clone() }, ..self.clone() }
    }

    /// The planted bugs of its options, for the layers above.
    pub fn bugs(&self) -> Bugs {
        self.options.bugs
    }

    /// [`Options::batch_keys`].
    pub fn batch_keys(&self) -> usize {
        self.options.batch_keys.get()
    }

    /// The client's clock.
    pub fn now(&self) -> Time {
        self.env.now()
    }

    /// Waits.
    pub async fn sleep(&self, duration: Duration) {
        self.env.sleep(duration).await;
    }

    /// Starts a task in the database's environment.
    pub fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.env.spawn(Box::pin(task));
    }

    pub(crate) async fn pause(&self, within_ms: RangeInclusive<u64>) {
        self.sleep(Duration::from_millis(self.env.draw_pause_ms(within_ms))).await;
    }

    /// Whether the reads of a writing transaction must still be valid at its commit.
    pub fn locks_reads(&self) -> bool {
        bugs::locks_reads(self.options.bugs, self.options.isolation == Isolation::Serializable)
    }

    /// The cached map of regions, in key order.
    pub fn regions(&self) -> Vec<Region> {
        self.regions.borrow().clone()
    }

    /// Sends any request to a group.
    pub async fn ask_group(
        &self,
        group: GroupId,
        op: StoreOp,
        until: Time,
    ) -> Result<StoreRet, RequestTimeout> {
        let timeout = until.since(self.now());
        if timeout.is_zero() {
            return Err(RequestTimeout);
        }
        self.link.ask(group, op, timeout).await.ok_or(RequestTimeout)
    }

    /// Sends any request to the scheduler.
    pub async fn ask_scheduler(&self, op: StoreOp, until: Time) -> Result<StoreRet, RequestTimeout> {
        self.ask_group(SCHEDULER, op, until).await
    }

    /// Sends a request whose answer is a [`Ret`].
    pub(crate) async fn call(&self, group: GroupId, op: StoreOp, until: Time) -> Result<Ret, RequestTimeout> {
        match self.ask_group(group, op, until).await? {
            StoreRet::Percolator(answer) => Ok(answer),
            other => unreachable!("expected a Percolator answer, got {other}"),
        }
    }

    /// Returns a timestamp above all those issued before this call.
    pub async fn timestamp(&self, until: Time) -> Result<Timestamp, RequestTimeout> {
        match self.call(SCHEDULER, StoreOp::Scheduler(SchedulerOp::Timestamps { count: 1 }), until).await? {
            Ret::Timestamp(timestamp) => Ok(timestamp),
            other => unreachable!("unexpected answer to Timestamps: {other}"),
        }
    }

    /// Sends a request to the scheduler, and caches the region map that it returns.
    ///
    /// # Panics
    /// If the answer to `op` is no map.
    pub async fn ask_for_regions(&self, op: SchedulerOp, until: Time) -> Result<Vec<Region>, RequestTimeout> {
        match self.call(SCHEDULER, StoreOp::Scheduler(op), until).await? {
            Ret::Regions(regions) => {
                self.regions.borrow_mut().clone_from(&regions);
                Ok(regions)
            }
            other => panic!("expected a region map from the scheduler, got {other}"),
        }
    }

    pub(crate) async fn refresh(&self, until: Time) -> Result<(), RequestTimeout> {
        self.env.observe(Event::Misdirected);
        self.ask_for_regions(SchedulerOp::Regions, until).await?;
        self.pause(MOVING_MS).await;
        Ok(())
    }

    pub(crate) fn region_of(&self, key: &[u8]) -> Region {
        let regions = self.regions.borrow();
        regions[index_of(&regions, key)].clone()
    }

    /// The first region of a span in an order, cut to the span. Returns `None` if the span is empty.
    pub(crate) fn first_part(&self, span: &Span, order: Order) -> Option<Region> {
        let regions = self.regions.borrow();
        let index = match (order, &span.end) {
            (Order::Ascending, _) => index_of(&regions, &span.start),
            (Order::Descending, None) => regions.len() - 1,
            (Order::Descending, Some(end)) => {
                regions.partition_point(|it| it.span.start < *end).checked_sub(1)?
            }
        };
        Some(Region { span: regions[index].span.intersection(span)?, ..regions[index] })
    }

    /// Keys by the region that holds them, in the order of the regions.
    fn by_region(&self, keys: &[Bytes]) -> Vec<(Region, Vec<Bytes>)> {
        let regions = self.regions.borrow();
        let mut parts: BTreeMap<usize, Vec<Bytes>> = BTreeMap::new();
        for key in keys {
            parts.entry(index_of(&regions, key)).or_default().push(key.clone());
        }
        parts.into_iter().map(|(index, keys)| (regions[index].clone(), keys)).collect()
    }

    /// The group and the version of the region that holds all of these keys.
    fn common_region(&self, keys: &[Bytes]) -> Option<(GroupId, u64)> {
        let regions = self.regions.borrow();
        let mut indices = keys.iter().map(|key| index_of(&regions, key));
        let first = indices.next()?;
        indices.all(|index| index == first).then(|| (regions[first].group, regions[first].version))
    }

    /// Asks the data group that holds all of these keys. Returns `None` if they span several regions.
    pub(crate) async fn ask_together(
        &self,
        keys: &[Bytes],
        op: ShardOp,
        until: Time,
    ) -> Result<Option<Ret>, RequestTimeout> {
        loop {
            let Some((group, version)) = self.common_region(keys) else { return Ok(None) };
            let op = StoreOp::Shard { version, op: op.clone() };
            match self.call(group, op, until).await? {
                Ret::NotHere => self.refresh(until).await?,
                answer => return Ok(Some(answer)),
            }
        }
    }

    /// Asks every data group that holds some of the keys for its part, all at once.
    pub(crate) async fn ask_regions(
        &self,
        keys: &[Bytes],
        op: impl Fn(Vec<Bytes>) -> ShardOp,
        until: Time,
    ) -> Result<RegionAnswers, RequestTimeout> {
        let mut answered = RegionAnswers::new();
        let mut left = keys.to_vec();
        while !left.is_empty() {
            let parts = self.by_region(&left);
            let asked = parts.into_iter().map(|(region, keys)| {
                let op = StoreOp::Shard { version: region.version, op: op(keys.clone()) };
                async move { (keys, self.call(region.group, op, until).await) }
            });
            left.clear();
            for (keys, answer) in join_all(asked).await {
                match answer? {
                    Ret::NotHere => left.extend(keys),
                    answer => answered.push((keys, answer)),
                }
            }
            if !left.is_empty() {
                self.refresh(until).await?;
            }
        }
        Ok(answered)
    }

    /// Asks the data group that holds a key.
    pub(crate) async fn ask(&self, key: &Bytes, op: ShardOp, until: Time) -> Result<Ret, RequestTimeout> {
        let answer = self.ask_together(std::slice::from_ref(key), op, until).await?;
        Ok(answer.expect("one key lies in one region"))
    }

    /// The value of a key as of a timestamp.
    pub(crate) fn get<'a>(
        &'a self,
        key: &'a Bytes,
        at: Timestamp,
        until: Time,
    ) -> BoxedFuture<'a, Result<Option<Bytes>, RequestTimeout>> {
        boxed(|| async move {
            let noted = self.options.mode.shards_choose();
            loop {
                let op = ShardOp::Get { key: key.clone(), at, noted };
                match self.ask(key, op, until).await? {
                    Ret::Value(value) => return Ok(value),
                    Ret::Locked(lock) => self.wait_for(lock, until).await?,
                    other => unreachable!("unexpected answer to Get: {other}"),
                }
            }
        })
    }
}

fn index_of(regions: &[Region], key: &[u8]) -> usize {
    let after = regions.partition_point(|region| *region.span.start <= *key);
    after.checked_sub(1).expect("the region map should cover every key")
}
