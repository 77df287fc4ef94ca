//! A client's view of the store: one key space and a timestamp oracle.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use contract::{Bugs, Bytes, ClientId, GroupId, Time};
use futures::future::join_all;
use protocols::percolator::{LockInfo, Op, Region, Ret, SCHEDULER, SchedulerOp, ShardOp, Span, Timestamp};
use run::RunSpec;
use run::plan::TransactionPlan;
use run::records::SharedRecords;
use run::report::Finding;
use sim::rng::{Keys, Purpose};

use super::bugs;
use super::link::AsyncSession;
use crate::client_env::Env;
use crate::session::Session;

/// How long to wait for a region on the move, in milliseconds.
const MOVING_MS: (u64, u64) = (5, 20);
/// How long to wait for a transaction that is alive, in milliseconds.
const LOCKED_MS: (u64, u64) = (5, 40);

/// A request timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestTimeout;

/// The state that all clients and operators of a store share.
pub(crate) struct StoreMetadata {
    pub(crate) layout: TransactionPlan,
    /// The latest timestamp that the oracle gave to any client. Only the check of the oracle reads it.
    latest_timestamp: Cell<Timestamp>,
}

impl StoreMetadata {
    pub(crate) fn new(layout: TransactionPlan) -> Rc<Self> {
        Rc::new(Self { layout, latest_timestamp: Cell::new(Timestamp::ZERO) })
    }
}

/// A client's view of the store. A clone is another handle on the same one.
#[derive(Clone)]
pub(crate) struct Database {
    pub(crate) link: AsyncSession,
    pub(crate) store: Rc<StoreMetadata>,
    /// Bugs planted in clients.
    pub(crate) bugs: Bugs,
    pub(crate) records: SharedRecords,
    /// The map of regions as it was when this client last asked.
    regions: Rc<RefCell<Vec<Region>>>,
}

/// The answer for each subset of a request's keys.
pub(crate) type RegionAnswers = Vec<(Vec<Bytes>, Ret)>;

impl Database {
    /// Opens the store, over a session of its own.
    pub(crate) fn open(
        (me, env): (ClientId, Env),
        RunSpec { seed, world, bugs, .. }: &RunSpec,
        store: &Rc<StoreMetadata>,
        retry_after: (Duration, Duration),
        records: &SharedRecords,
    ) -> Self {
        // Retries are always safe: the transaction's timestamps make each request idempotent.
        let retry_policy = (retry_after, true);
        let session = Session::new((me, env.clone()), world.nodes, retry_policy, Rc::clone(records));
        let draws = Keys::new(*seed).stream(Purpose::new("transaction link"), u64::from(me.0));
        let (link, bugs) = (AsyncSession::new(env, session, draws), *bugs);
        let regions = Rc::new(RefCell::new(bugs::initial_regions(bugs, store.layout.regions())));
        Self { link, store: Rc::clone(store), bugs, records: Rc::clone(records), regions }
    }

    /// Whether transactions lock the keys that they read, so that the reads are still valid at the commit.
    pub(crate) fn locks_reads(&self) -> bool {
        bugs::locks_reads(self.bugs, self.store.layout.serializable())
    }

    /// Returns a timestamp above all those issued before this call.
    pub(crate) async fn timestamp(&self, until: Time) -> Result<Timestamp, RequestTimeout> {
        let before = self.store.latest_timestamp.get();
        let op = Op::Scheduler(SchedulerOp::Timestamps { count: 1 });
        match self.link.ask(SCHEDULER, op, until).await.ok_or(RequestTimeout)? {
            Ret::Timestamp(timestamp) => {
                if timestamp <= before {
                    let message = format!("the oracle gave {timestamp} after it had given {before}");
                    self.records.borrow_mut().report_finding(Finding::of_run(
                        "timestamps",
                        message,
                        Vec::new(),
                    ));
                }
                self.store.latest_timestamp.update(|latest| latest.max(timestamp));
                Ok(timestamp)
            }
            other => unreachable!("unexpected answer to Timestamps: {other}"),
        }
    }

    /// Sends a request to the scheduler, and caches the region map that it returns.
    pub(crate) async fn ask_for_regions(
        &self,
        op: SchedulerOp,
        until: Time,
    ) -> Result<Vec<Region>, RequestTimeout> {
        match self.link.ask(SCHEDULER, Op::Scheduler(op), until).await.ok_or(RequestTimeout)? {
            Ret::Regions(regions) => {
                self.regions.borrow_mut().clone_from(&regions);
                Ok(regions)
            }
            other => unreachable!("expected a region map from the scheduler, got {other}"),
        }
    }

    async fn refresh(&self, until: Time) -> Result<(), RequestTimeout> {
        self.records.borrow_mut().counts.misdirected += 1;
        self.ask_for_regions(SchedulerOp::Regions, until).await?;
        let (least, most) = MOVING_MS;
        self.link.pause(least, most).await;
        Ok(())
    }

    fn region_of(&self, key: &[u8]) -> Region {
        let regions = self.regions.borrow();
        let region = regions.iter().find(|region| region.span.contains(key));
        region.expect("the region map should cover every key").clone()
    }

    /// Keys by the region that holds them, in the order of the regions.
    fn by_region(&self, keys: &[Bytes]) -> Vec<(Region, Vec<Bytes>)> {
        let regions = self.regions.borrow();
        let within = |region: &Region| keys.iter().filter(|key| region.span.contains(key)).cloned().collect();
        let parts = regions.iter().map(|region| (region.clone(), within(region)));
        parts.filter(|(_, keys): &(_, Vec<Bytes>)| !keys.is_empty()).collect()
    }

    /// Asks the data group that holds all of these keys. Returns `None` if they span several regions.
    pub(crate) async fn ask_together(
        &self,
        keys: &[Bytes],
        op: ShardOp,
        until: Time,
    ) -> Result<Option<Ret>, RequestTimeout> {
        loop {
            let parts = self.by_region(keys);
            let [(region, _)] = &parts[..] else { return Ok(None) };
            let op = Op::Shard { version: region.version, op: op.clone() };
            match self.link.ask(region.group, op, until).await.ok_or(RequestTimeout)? {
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
                let op = Op::Shard { version: region.version, op: op(keys.clone()) };
                async move { (keys, self.link.ask(region.group, op, until).await) }
            });
            left.clear();
            for (keys, answer) in join_all(asked).await {
                match answer.ok_or(RequestTimeout)? {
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
        loop {
            let region = self.region_of(key);
            let op = Op::Shard { version: region.version, op: op.clone() };
            match self.link.ask(region.group, op, until).await.ok_or(RequestTimeout)? {
                Ret::NotHere => self.refresh(until).await?,
                answer => return Ok(answer),
            }
        }
    }

    /// Sends a request about all regions of a group.
    pub(crate) async fn ask_group(
        &self,
        group: GroupId,
        op: ShardOp,
        until: Time,
    ) -> Result<Ret, RequestTimeout> {
        self.link.ask(group, Op::Shard { version: 0, op }, until).await.ok_or(RequestTimeout)
    }

    /// The value of a key as of a timestamp.
    pub(crate) async fn get(
        &self,
        key: &Bytes,
        at: Timestamp,
        until: Time,
    ) -> Result<Option<Bytes>, RequestTimeout> {
        let noted = self.store.layout.mode.shards_choose();
        loop {
            let op = ShardOp::Get { key: key.clone(), at, noted };
            match self.ask(key, op, until).await? {
                Ret::Value(value) => return Ok(value),
                Ret::Locked(lock) => self.wait_for(lock, until).await?,
                other => unreachable!("unexpected answer to Get: {other}"),
            }
        }
    }

    /// All pairs as of a timestamp, region by region.
    pub(crate) async fn scan(
        &self,
        at: Timestamp,
        until: Time,
    ) -> Result<Vec<(Bytes, Bytes)>, RequestTimeout> {
        self.scan_all(at, self.store.layout.mode.shards_choose(), until).await
    }

    /// Waits until every lock that exists at the call is gone.
    pub(crate) async fn resolve_all(&self, until: Time) -> Result<(), RequestTimeout> {
        // A scan at the maximum timestamp waits for every lock. Pass `false` so that the servers do not record this
        // read. Otherwise they would have to choose later commit timestamps above the maximum.
        self.scan_all(Timestamp::MAX, false, until).await.map(drop)
    }

    /// Scans all regions. If `noted`, data groups record the read, and choose later commit timestamps above it.
    async fn scan_all(
        &self,
        at: Timestamp,
        noted: bool,
        until: Time,
    ) -> Result<Vec<(Bytes, Bytes)>, RequestTimeout> {
        let mut pairs = Vec::new();
        let mut next = Some(Bytes::default());
        while let Some(start) = next {
            let region = self.region_of(&start);
            let span = Span { start: start.clone(), end: region.span.end.clone() };
            let op = ShardOp::Scan { span, at, limit: u32::MAX, noted };
            let op = Op::Shard { version: region.version, op };
            match self.link.ask(region.group, op, until).await.ok_or(RequestTimeout)? {
                Ret::Pairs(found) => {
                    pairs.extend(found);
                    next = region.span.end;
                    continue;
                }
                Ret::Locked(lock) => self.wait_for(lock, until).await?,
                Ret::NotHere => self.refresh(until).await?,
                other => unreachable!("unexpected answer to Scan: {other}"),
            }
            next = Some(start);
        }
        Ok(pairs)
    }

    /// Resolves a lock if its transaction has ended, and pauses otherwise.
    pub(crate) async fn wait_for(&self, lock: LockInfo, until: Time) -> Result<(), RequestTimeout> {
        self.records.borrow_mut().counts.locks_met += 1;
        let LockInfo { key, primary, start, .. } = lock;
        let status = ShardOp::CheckStatus { primary: primary.clone(), start };
        let commit = match self.ask(&primary, status, until).await? {
            Ret::Committed { commit } => Some(commit),
            Ret::RolledBack => None,
            Ret::Locked(LockInfo { expired: true, secondaries: Some(others), min_commit, .. }) => {
                return self.decide(primary, others, start, min_commit, until).await;
            }
            Ret::Locked(_) => {
                let (least, most) = LOCKED_MS;
                self.link.pause(least, most).await;
                return Ok(());
            }
            other => unreachable!("unexpected answer to CheckStatus: {other}"),
        };
        self.resolve(&[key], start, commit, until).await
    }

    /// Decides an async commit whose client is gone. It has committed if all its keys are prewritten.
    async fn decide(
        &self,
        primary: Bytes,
        others: Vec<Bytes>,
        start: Timestamp,
        least: Timestamp,
        until: Time,
    ) -> Result<(), RequestTimeout> {
        let check = |keys| ShardOp::CheckSecondaries { keys, start };
        let mut commit = Some(least);
        for (_, answer) in self.ask_regions(&others, check, until).await? {
            match answer {
                Ret::Prewritten { min_commit } => commit = commit.map(|commit| commit.max(min_commit)),
                // Another client has already committed this key, so reuse its commit timestamp.
                Ret::Committed { commit: decided } => {
                    commit = Some(decided);
                    break;
                }
                Ret::RolledBack => {
                    commit = None;
                    break;
                }
                other => unreachable!("unexpected answer to CheckSecondaries: {other}"),
            }
        }
        let keys: Vec<_> = std::iter::once(primary).chain(others).collect();
        self.resolve(&keys, start, commit, until).await
    }

    async fn resolve(
        &self,
        keys: &[Bytes],
        start: Timestamp,
        commit: Option<Timestamp>,
        until: Time,
    ) -> Result<(), RequestTimeout> {
        self.records.borrow_mut().counts.locks_resolved += keys.len() as u64;
        self.ask_regions(keys, |keys| ShardOp::Resolve { keys, start, commit }, until).await?;
        Ok(())
    }
}
