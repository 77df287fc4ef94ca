//! The scheduler: the timestamp oracle, the region map, and the balancing of regions and leaders.
//!
//! | Key | Value |
//! |---|---|
//! | `t` | postcard: the last timestamp that was given |
//! | `r` | postcard: the regions, in key order |
//! | `s` | postcard: which groups have reported, and the size that each region had |
//! | `l` | postcard: which servers live, and which groups they lead |
//! | `p` | postcard: the [`Layout`], if replicas are placed |
//!
//! Percolator's oracle (§2.3) and PD's reserve a window of timestamps, so that most requests need no write. Here each
//! request is a command in the log, which is batched anyway. The counter is replicated with each request, so it cannot
//! go back.

use contract::{Batch, Bugs, Bytes, EngineError, GroupId, ReadStore};

use crate::mvcc::Timestamp;

use super::layout::{decode, encode};
use super::leaders::LeaderTable;
use super::op::{Held, Region, Ret, SchedulerOp, Span};
use super::reports::RegionReports;
use super::{Layout, PlacementOp, SCHEDULER, StoreRet, bugs};

const TIMESTAMP_KEY: &[u8] = b"t";
const REGIONS_KEY: &[u8] = b"r";
const REPORTS_KEY: &[u8] = b"s";
const LEADERS_KEY: &[u8] = b"l";
const LAYOUT_KEY: &[u8] = b"p";

/// The scheduler.
#[derive(Clone, Debug)]
pub struct Scheduler {
    /// Bugs planted in it.
    pub bugs: Bugs,
    founding: Vec<Region>,
    /// Unused unless a bug is planted.
    pub(super) volatile: bugs::InMemoryTimestampCounter,
}

/// Asserts that the map covers each key exactly once.
fn assert_valid_map(regions: &[Region]) {
    let first = regions.first().expect("the region map must not be empty");
    let last = regions.last().expect("the region map must not be empty");
    assert!(first.span.start.is_empty() && last.span.end.is_none(), "the region map must cover every key");
    let adjoins = |pair: &[Region]| pair[0].span.end.as_ref() == Some(&pair[1].span.start);
    assert!(regions.windows(2).all(adjoins), "each region must start where the previous one ends");
    assert!(
        regions.iter().all(|region| region.span.end.as_ref().is_none_or(|end| region.span.start < *end)),
        "a region's span must not be empty"
    );
}

/// Splits a region at a key and gives the upper part to a group. Returns whether anything changed.
fn split(regions: &mut Vec<Region>, at: &Bytes, to: GroupId, bugs: Bugs) -> bool {
    let index = regions
        .iter()
        .position(|region| region.span.contains(at))
        .expect("the region map must cover every key");
    let region = &regions[index];
    // Allow only one move out of a group at a time. A split gives both halves a new version, but the source group
    // learns that version only when it freezes the moving half.
    let is_busy = regions.iter().any(|other| other.moving_from == Some(region.group));
    if region.moving_from.is_some() || is_busy || region.group == to || to == SCHEDULER {
        return false;
    }
    give(regions, index, at, to, bugs);
    true
}

/// Gives the part of a region from `at` on to a group, even if other moves are in progress.
pub(super) fn give(regions: &mut Vec<Region>, index: usize, at: &Bytes, to: GroupId, bugs: Bugs) {
    let region = regions[index].clone();
    // Both parts get a new version, so that requests routed by the old map are refused.
    let version = region.version + 1;
    let part = |start: &Bytes, end: &Option<Bytes>, group, moving_from| Region {
        span: Span { start: start.clone(), end: end.clone() },
        version,
        group,
        moving_from,
    };
    let moved = part(at, &region.span.end, to, Some(region.group));
    let mut stays =
        (region.span.start < *at).then(|| part(&region.span.start, &Some(at.clone()), region.group, None));
    bugs::keep_old_version(bugs, stays.as_mut(), region.version);
    regions.splice(index..=index, stays.into_iter().chain([moved]));
    assert_valid_map(regions);
}

impl Scheduler {
    /// A scheduler whose map begins with these regions, which must cover every key.
    pub fn new(bugs: Bugs, founding: Vec<Region>) -> Self {
        assert_valid_map(&founding);
        Self { bugs, founding, volatile: Default::default() }
    }

    async fn regions(&self, store: &impl ReadStore) -> Result<Vec<Region>, EngineError> {
        let stored = store.get(REGIONS_KEY).await?;
        Ok(stored.map_or_else(|| self.founding.clone(), |bytes| decode(&bytes, "regions")))
    }

    async fn reports(&self, store: &impl ReadStore) -> Result<RegionReports, EngineError> {
        let stored = store.get(REPORTS_KEY).await?;
        Ok(stored.map_or_else(RegionReports::default, |bytes| decode(&bytes, "reports")))
    }

    /// Loads the leaders, updates them with `update` and stores them.
    async fn leaders<A>(
        &self,
        store: &impl ReadStore,
        batch: &mut Batch,
        update: impl FnOnce(&mut LeaderTable) -> A,
    ) -> Result<A, EngineError> {
        let stored = store.get(LEADERS_KEY).await?;
        let mut leaders: LeaderTable =
            stored.map_or_else(LeaderTable::default, |bytes| decode(&bytes, "leaders"));
        let answer = update(&mut leaders);
        batch.put(LEADERS_KEY, encode(&leaders));
        Ok(answer)
    }

    /// Records a group's reported regions.
    async fn heartbeat(
        &self,
        group: GroupId,
        held: Vec<Held>,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Ret, EngineError> {
        let (regions, before) = (self.regions(store).await?, self.reports(store).await?);
        let mut reports = before.clone();
        let stale = reports.on_report(group, held, &regions, self.bugs);
        if reports != before {
            batch.put(REPORTS_KEY, encode(&reports));
        }
        Ok(Ret::Stale(stale))
    }

    /// Begins a move that makes loads more even, if there is one.
    async fn balance(
        &self,
        tolerance: u64,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Ret, EngineError> {
        let (mut regions, reports) = (self.regions(store).await?, self.reports(store).await?);
        if let Some((index, to)) = reports.balance(&regions, tolerance, self.bugs) {
            let start = regions[index].span.start.clone();
            let begins = split(&mut regions, &start, to, self.bugs);
            let begins = bugs::force_move(self.bugs, begins, &mut regions, index, to);
            assert!(begins, "the balancer chose a region that cannot move");
            batch.put(REGIONS_KEY, encode(&regions));
        }
        Ok(Ret::Regions(regions))
    }

    /// Issues `count` consecutive timestamps and returns the first.
    async fn timestamps(
        &mut self,
        count: u32,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Timestamp, EngineError> {
        let stored = store.get(TIMESTAMP_KEY).await?;
        let stored = stored.map_or(Timestamp::ZERO, |bytes| decode(&bytes, "a timestamp"));
        let before = bugs::last_timestamp(self, stored);
        let last = Timestamp(before.0 + u64::from(count.max(1)));
        assert!(last > before, "timestamps must increase");
        // Store the counter with every request, so that a restart cannot issue a timestamp twice.
        if !bugs::keeps_counter_in_memory(self, before, last) {
            batch.put(TIMESTAMP_KEY, encode(&last));
        }
        Ok(before.next())
    }

    async fn largest(&self, above: u64, store: &impl ReadStore) -> Result<Ret, EngineError> {
        let (regions, reports) = (self.regions(store).await?, self.reports(store).await?);
        Ok(Ret::Largest(reports.largest(&regions, above, self.bugs)))
    }

    /// The effect of an operation, and its answer.
    pub(super) async fn apply(
        &mut self,
        op: SchedulerOp,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Ret, EngineError> {
        match op {
            SchedulerOp::Timestamps { count } => {
                Ok(Ret::Timestamp(self.timestamps(count, store, batch).await?))
            }
            SchedulerOp::Regions => Ok(Ret::Regions(self.regions(store).await?)),
            SchedulerOp::Split { at, to } => {
                let mut regions = self.regions(store).await?;
                if !bugs::never_moves(self.bugs) && split(&mut regions, &at, to, self.bugs) {
                    batch.put(REGIONS_KEY, encode(&regions));
                }
                Ok(Ret::Regions(regions))
            }
            SchedulerOp::Moved { start, version } => {
                let mut regions = self.regions(store).await?;
                // Match the version too, so that a delayed `Moved` request cannot mark a later move of the same region
                // as finished.
                let moved = regions.iter_mut().find(|region| {
                    region.span.start == start && region.version == version && region.moving_from.is_some()
                });
                if let Some(region) = moved {
                    region.moving_from = None;
                    batch.put(REGIONS_KEY, encode(&regions));
                }
                Ok(Ret::Done)
            }
            SchedulerOp::Heartbeat { group, regions } => self.heartbeat(group, regions, store, batch).await,
            SchedulerOp::Balance { tolerance } => self.balance(tolerance, store, batch).await,
            SchedulerOp::Largest { above } => self.largest(above, store).await,
            SchedulerOp::Alive { server } => {
                self.leaders(store, batch, |leaders| leaders.lives(server)).await?;
                Ok(Ret::Done)
            }
            SchedulerOp::Leads { group, epoch, server, candidates } => {
                let update = |leaders: &mut LeaderTable| {
                    leaders.on_report(group, (epoch, server), &candidates, self.bugs)
                };
                let to = self.leaders(store, batch, update).await?;
                Ok(to.map_or(Ret::Done, |to| Ret::HandOver { group, to }))
            }
        }
    }

    /// The effect of a request about placement, and its answer. `first` is the layout of a new store.
    pub(super) async fn place(
        &self,
        op: &PlacementOp,
        first: &Layout,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<StoreRet, EngineError> {
        let stored = store.get(LAYOUT_KEY).await?;
        let mut layout = stored.map_or_else(|| first.clone(), |bytes| decode(&bytes, "the layout"));
        let answer = match op {
            PlacementOp::Layout => return Ok(StoreRet::Layout(Box::new(layout))),
            PlacementOp::Heartbeat(heartbeat) => StoreRet::Orders(layout.on_heartbeat(heartbeat, self.bugs)),
            PlacementOp::Drain(server) => {
                layout.drain(*server);
                StoreRet::Layout(Box::new(layout.clone()))
            }
            PlacementOp::Split { at, version } => {
                let mut regions = self.regions(store).await?;
                let is_meant =
                    |it: &&Region| it.version == *version && it.span.start < *at && it.span.contains(at);
                if let Some(from) = regions.iter().find(is_meant).map(|region| region.group)
                    && let Some(to) = layout.ready_spare()
                    && split(&mut regions, at, to, self.bugs)
                {
                    layout.split(from);
                    batch.put(REGIONS_KEY, encode(&regions));
                }
                Ret::Regions(regions).into()
            }
        };
        batch.put(LAYOUT_KEY, encode(&layout));
        Ok(answer)
    }

    /// Answers a read.
    pub(super) async fn query(&self, read: &SchedulerOp, store: &impl ReadStore) -> Result<Ret, EngineError> {
        match read {
            SchedulerOp::Regions => Ok(Ret::Regions(self.regions(store).await?)),
            SchedulerOp::Largest { above } => self.largest(*above, store).await,
            other => panic!("{other} is a write and must go through the log"),
        }
    }
}
