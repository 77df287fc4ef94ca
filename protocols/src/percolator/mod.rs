//! Percolator (Peng and Dabek, *Large-scale Incremental Processing Using Distributed Transactions and
//! Notifications*, OSDI 2010): transactions with snapshot isolation over data groups, each a replicated state
//! machine of its own.
//!
//! # Roles
//!
//! A *client* coordinates its transactions. The *scheduler* ([`scheduler`], group 0) issues timestamps (§2.3) and maps
//! regions to groups. A *data group* ([`shard`], every other group) keeps the versions, locks and write records of its
//! regions. Data groups never talk to each other: a client that meets an unfinished transaction resolves it. Calls to
//! `bugs::` are planted bugs, which a reader can skip.
//!
//! A transaction reads at its start timestamp and buffers its writes. To commit (§2.2, Fig. 6) it first *prewrites*:
//! each key gets a lock that names one of the keys as the *primary*. A prewrite fails if the key is locked or has a
//! commit after the start timestamp. The transaction then takes a commit timestamp and turns the primary's lock into a
//! write record. This is the commit point. The other keys follow in any order.
//!
//! A client that meets a lock checks its primary. The transaction is committed, rolled back, or alive until its lock
//! expires. The client resolves the lock accordingly. So two concurrent transactions that write the same key never both
//! commit (no lost update), and a reader sees all of a transaction or none of it. Two that write different keys both
//! commit, even if each read the other's key. Snapshot isolation allows this write skew (Berenson and others, SIGMOD
//! '95).
//!
//! # Requests are evaluated in log order
//!
//! TiKV evaluates a request on the leader under key latches, and replicates the resulting puts and deletes. Here the
//! *request* is replicated, and every replica evaluates it when it is applied, in log order. So there are no latches,
//! and a new leader misses no state. The highest read timestamp and the clock, which TiKV's leader keeps in memory, are
//! in the store. The cost is a log entry for each refused request, and for each read whose timestamp must be noted.
//!
//! Unlike [`kv`](crate::kv), this service keeps no sessions. A client has many requests in flight at a data group, and
//! each may be duplicated or delayed. That is safe because the store records each outcome.
//!
//! # Rollbacks
//!
//! A prewrite may arrive after its transaction was aborted (TiKV #921). So a rollback leaves a record that refuses the
//! prewrite. These records pile up on a contended key, so each rollback collapses the previous record unless that is
//! *protected*. A record is protected if nothing else stops the transaction from coming back: on a primary, and where
//! no lock was found (TiKV #7364). The record is stored at the transaction's start timestamp. If data groups choose
//! commit timestamps, another transaction may commit at that same timestamp. Its commit record then also marks the
//! rollback (an *overlapped* rollback).
//!
//! # Time
//!
//! A lock lives as long as its transaction asked, measured on the data group's *clock*. That clock advances by the time
//! between proposals, as the leaders' clocks show it. A leader with a fast clock makes locks expire early. This aborts
//! live transactions but never breaks atomicity, because every abort is recorded.
//!
//! # Beyond the paper
//!
//! - *Pessimistic transactions* ([`ShardOp::Acquire`]) lock keys before writing them, and read them at a timestamp
//!   after their start.
//! - *Async commit* (TiKV): the transaction is committed once all its locks are written. Each data group returns a
//!   minimum commit timestamp, and the highest is used. The primary's lock lists the other keys, for recovery.
//! - *One-phase commit*: a transaction whose keys are all in one data group commits at once.
//! - When data groups choose commit timestamps, a write must not commit below a read that missed it. So *noted* reads
//!   raise the lowest timestamp that a data group may choose.
//! - *Regions move* ([`ShardOp::Freeze`], [`ShardOp::Install`], [`ShardOp::Release`]) as in MIT 6.5840's shardkv.
//!   Requests carry the region version that they expect.
//! - *Regions are balanced* as by TiKV's PD. Leaders report their groups' regions ([`SchedulerOp::Heartbeat`]), and the
//!   scheduler moves regions from fuller to emptier groups ([`SchedulerOp::Balance`]).
//! - *Leaders are balanced* too. Each leader reports itself ([`SchedulerOp::Leads`]), and is told to hand over if other
//!   servers lead fewer groups.
//! - *Replicas are placed* on three of many servers, if the store has a [`Layout`]. Each split then founds a group.
//! - *Filters* run in the data groups ([`RowFilter`]).
//! - *Garbage* is collected below a safepoint. An older transaction can no longer prewrite, since the record of its
//!   outcome may be gone.
//!
//! # Deviations
//!
//! - The paper's columns (data, lock, write; Fig. 5) are families. A time to live on each lock, extended by heartbeats,
//!   replaces the workers' Chubby locks.
//! - The oracle persists each batch of timestamps and reserves none ahead.
//! - A lock carries a minimum commit timestamp. Readers below it ignore the lock.
//! - The paper's observers and notifications (§2.4) are not implemented.
//!
//! # In a simulated cluster
//!
//! - Without placement, all data groups exist from the start of the run. When a region (a key range) splits, an
//!   existing group takes the new part.
//! - Groups on one server share heartbeat packets, except with ZAB.
//! - With async commit, reads go through the replicated log, so that later commits cannot change a snapshot that was
//!   already read. TiKV tracks reads in memory instead.

mod any_store;
mod audit;
mod bugs;
mod columns;
mod display;
mod filter;
mod layout;
mod leaders;
mod migrate;
pub mod op;
mod pessimistic;
mod placement;
mod range;
mod reports;
pub mod scheduler;
pub mod shard;
mod span_table;
mod store;
mod view;
mod write;

use contract::{
    Batch, Bugs, Bytes, Control, EngineError, Entry, GroupId, ReadStore, Rejection, Request, Role, Service,
    Standing,
};

pub use crate::mvcc::Timestamp;
pub use audit::{StoreAudit, StoreBreach};
pub use columns::{Columns, columns};
pub use filter::{Field, RowFilter};
pub use op::{
    Content, Held, LockInfo, Mutation, MutationKind, Op, Prewrite, Region, Ret, SchedulerOp, ShardOp, Span,
    Stale,
};
pub use placement::{Layout, PlacementOp};
pub use range::RangeOp;
pub use scheduler::Scheduler;
pub use shard::Shard;
pub use store::{StoreOp, StoreRet, StoreService};

/// The group of the scheduler.
pub const SCHEDULER: GroupId = GroupId(0);

/// The service that a group replicates.
#[derive(Clone, Debug)]
pub enum PercolatorService {
    /// The service of group [`SCHEDULER`].
    Scheduler(Scheduler),
    /// The service of every other group.
    Shard(Shard),
}

impl PercolatorService {
    /// The service of a group. The founding regions must cover every key. Every group must get the same ones, at each
    /// start.
    pub fn new(bugs: Bugs, group: GroupId, founding: Vec<Region>) -> Self {
        if group == SCHEDULER {
            Self::Scheduler(Scheduler::new(bugs, founding))
        } else {
            Self::Shard(Shard::new(bugs, group, founding))
        }
    }
}

impl Service for PercolatorService {
    type Op = Op;
    type Ret = Ret;

    fn families(&self) -> u8 {
        layout::FAMILIES
    }

    fn is_read(op: &Op) -> bool {
        op.is_read()
    }

    fn encode(request: &Request<Op>) -> Bytes {
        layout::encode(request).into()
    }

    fn encode_answer(answer: &Ret) -> Bytes {
        layout::encode(answer).into()
    }

    fn decode_answer(answer: &[u8]) -> Ret {
        layout::decode(answer, "an answer")
    }

    async fn apply(
        &mut self,
        entry: &Entry,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Result<Ret, Rejection>, EngineError> {
        let Some(command) = entry.command() else { return Ok(Ok(Ret::Done)) };
        let Request { op, .. }: Request<Op> = layout::decode(&command.data, "a command");
        Ok(Ok(match (self, op) {
            (Self::Scheduler(scheduler), Op::Scheduler(op)) => scheduler.apply(op, store, batch).await?,
            (Self::Shard(shard), Op::Shard { version, op }) => {
                bugs::forget_reads_of_old_epoch(shard, entry.mark.epoch);
                shard.apply(version, op, command.proposed_at, store, batch).await?
            }
            _ => Ret::NotHere,
        }))
    }

    async fn query(&self, op: &Op, store: &impl ReadStore) -> Result<Ret, EngineError> {
        match (self, op) {
            (Self::Scheduler(scheduler), Op::Scheduler(read)) => scheduler.query(read, store).await,
            (Self::Shard(shard), Op::Shard { version, op }) => shard.query(*version, op, store).await,
            _ => Ok(Ret::NotHere),
        }
    }

    /// Reports to the scheduler. The scheduler's replicas report that their servers are alive. Each leader reports its
    /// leadership and its group's regions.
    async fn report(
        &self,
        standing: &Standing,
        store: &impl ReadStore,
    ) -> Result<Vec<(GroupId, Op)>, EngineError> {
        let Standing { server, view, membership } = standing;
        let group = match self {
            Self::Scheduler(_) => SCHEDULER,
            Self::Shard(shard) => shard.group(),
        };
        let mut reports = Vec::new();
        if group == SCHEDULER {
            reports.push(SchedulerOp::Alive { server: *server });
        }
        if view.role == Role::Leader {
            let candidates = membership.voters.difference(&membership.witnesses).copied().collect();
            reports.push(SchedulerOp::Leads { group, epoch: view.epoch, server: *server, candidates });
            if let Self::Shard(shard) = self {
                reports.push(SchedulerOp::Heartbeat { group, regions: shard.held(store).await? });
            }
        }
        Ok(reports.into_iter().map(|op| (SCHEDULER, Op::Scheduler(op))).collect())
    }

    fn advice(answer: &Ret) -> Option<(GroupId, Control)> {
        match answer {
            Ret::HandOver { group, to } => Some((*group, Control::Transfer { to: *to })),
            _ => None,
        }
    }
}
