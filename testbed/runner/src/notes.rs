//! Tells a run's timeline what the packets mean.

use std::fmt::{self, Display};
use std::rc::Rc;

use contract::{Address, Packet, Replica, Service, Time};
use harness::RunSpec;
use protocols::percolator::{Mutation, MutationKind, RangeOp, Ret, SchedulerOp, ShardOp, StoreOp, StoreRet};
use sim::World;
use timeline::transaction::{Intent, Phases, Reply, Request};
use timeline::{Detail, Recorder};

use crate::service::{AnyAnswer, AnyRequest, AnyService};

type PacketOf<R> = node::PacketOf<R, AnyService>;

/// Adds notes to the recorder's timeline from now on, if it has one.
pub(crate) fn begin<R: Replica>(recorder: Recorder, world: &World<PacketOf<R>>, spec: &RunSpec) {
    recorder.with(|timeline| {
        timeline.layout.founders = Some(spec.founders());
        timeline.layout.journal = Some(node::JOURNAL_DIR);
    });
    if spec.transactions.is_none() {
        world.describe_sent(Box::new(|packet| Rc::new(of_only_group::<R>(packet.clone()))));
    }
    world.inspect_sent(Box::new(move |at: Time, from: Address, packet: &PacketOf<R>| {
        let (group, detail) = match packet {
            Packet::Peer { group, message } => (group, R::key_of(message).cloned().map(Detail::Concerns)),
            Packet::Request { group, request } => (group, asks(request)),
            Packet::Response { group, response } => match &response.result {
                Ok(AnyAnswer::Percolator(answer)) => {
                    (group, Some(Detail::Answers(response.seq, Box::new(reply(answer)))))
                }
                _ => return,
            },
            Packet::Peers(_) => return,
        };
        recorder.with(|timeline| detail.map(|detail| timeline.note(at, (from, *group), detail)));
    }));
}

/// People need not read the group of a packet if the run has only one.
fn of_only_group<R: Replica>(packet: PacketOf<R>) -> impl Display {
    fmt::from_fn(move |f| if f.alternate() { packet.without_group().fmt(f) } else { packet.fmt(f) })
}

fn asks(request: &contract::Request<AnyRequest>) -> Option<Detail> {
    let intent = match &request.op {
        AnyRequest::Percolator(op) => intent(op),
        AnyRequest::Kv(_) | AnyRequest::Multi(_) => None,
        AnyRequest::Sql(_) => return None,
    };
    let command = (!AnyService::is_read(&request.op)).then(|| AnyService::encode(request));
    Some(Detail::Asks(Box::new(Request::new(request.seq, Rc::new(request.op.clone()), command, intent))))
}

fn intent(op: &StoreOp) -> Option<Intent> {
    let op = match op {
        StoreOp::Scheduler(op) => {
            return matches!(op, SchedulerOp::Timestamps { .. }).then_some(Intent::Timestamp);
        }
        StoreOp::Shard { op, .. } => op.clone(),
        StoreOp::Range { op: RangeOp::ScanBack { span, at, .. }, .. } => {
            return Some(Intent::Scan { span: span.clone(), at: at.0 });
        }
        _ => return None,
    };
    Some(match op {
        ShardOp::Get { key, at, .. } => Intent::Get { key, at: at.0 },
        ShardOp::Scan { span, at, .. } => Intent::Scan { span, at: at.0 },
        ShardOp::Acquire { keys, start, .. } => Intent::Lock { keys, start: start.0 },
        ShardOp::Prewrite(prewrite) => {
            let write = |Mutation { key, kind }| match kind {
                MutationKind::Put(value) => (key, Some(value)),
                MutationKind::Delete | MutationKind::Lock => (key, None),
            };
            Intent::Prewrite {
                writes: prewrite.mutations.into_iter().map(write).collect(),
                primary: prewrite.primary,
                start: prewrite.start.0,
                seen: prewrite.for_update.unwrap_or(prewrite.start).0,
                phases: match (prewrite.one_phase, prewrite.shards_choose) {
                    (true, _) => Phases::One,
                    (false, true) => Phases::Async,
                    (false, false) => Phases::Two,
                },
            }
        }
        ShardOp::Commit { keys, start, commit } => {
            Intent::Commit { keys, start: start.0, commit: commit.0, resolves: false }
        }
        ShardOp::Resolve { keys, start, commit: Some(commit) } => {
            Intent::Commit { keys, start: start.0, commit: commit.0, resolves: true }
        }
        ShardOp::Rollback { keys, start } => Intent::Rollback { keys, start: start.0, resolves: false },
        ShardOp::Resolve { keys, start, .. } => Intent::Rollback { keys, start: start.0, resolves: true },
        ShardOp::CheckStatus { primary, start } => Intent::Status { keys: vec![primary], start: start.0 },
        ShardOp::CheckSecondaries { keys, start } => Intent::Status { keys, start: start.0 },
        ShardOp::Collect { safepoint } => Intent::Collect { safepoint: safepoint.0 },
        ShardOp::Freeze { span, .. } => Intent::Freeze(span),
        ShardOp::Install { span, .. } => Intent::Install(span),
        ShardOp::Release { span, .. } => Intent::Release(span),
        _ => return None,
    })
}

fn reply(answer: &StoreRet) -> Reply {
    let StoreRet::Percolator(answer) = answer else { return Reply::Done };
    match answer {
        Ret::Timestamp(timestamp) => Reply::Timestamp(timestamp.0),
        Ret::Value(value) => Reply::Value(value.clone()),
        Ret::Pairs(pairs) => Reply::Pairs(pairs.clone()),
        Ret::Locked(lock) => {
            Reply::Locked { key: lock.key.clone(), start: lock.start.0, expired: lock.expired }
        }
        Ret::Conflict { key, commit, .. } => Reply::Conflict { key: key.clone(), commit: commit.0 },
        Ret::Prewritten { min_commit } => Reply::Prewritten(min_commit.0),
        Ret::Committed { commit } => Reply::Committed(commit.0),
        Ret::RolledBack => Reply::RolledBack,
        Ret::NotFound => Reply::NotFound,
        Ret::NotHere | Ret::TooLow { .. } => Reply::Retry,
        _ => Reply::Done,
    }
}
