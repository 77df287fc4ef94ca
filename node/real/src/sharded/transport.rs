//! The clock, tasks and network of a node's transaction client.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{Env, GroupId, NodeId, Packet, Request, Time, TimerId};
use protocols::percolator::StoreOp;
use transaction::{Environment, LocalBoxFuture, Transport};

use crate::env::RealEnv;
use crate::service::ByStore;
use crate::timers::Timers;

pub(super) struct NodeTransport {
    env: RealEnv,
    /// The client numbers its timers itself, so they are apart from the replicas'.
    pub(super) timers: Timers,
}

impl NodeTransport {
    pub(super) fn new(env: RealEnv) -> Self {
        Self { env, timers: Timers::default() }
    }
}

impl Environment for NodeTransport {
    fn now(&self) -> Time {
        self.env.now()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) {
        self.env.run(task);
    }

    fn draw_pause_ms(&self, within: RangeInclusive<u64>) -> u64 {
        fastrand::u64(within)
    }
}

impl Transport<StoreOp> for NodeTransport {
    fn servers(&self, _: GroupId) -> Vec<NodeId> {
        self.env.reachable()
    }

    fn send(&self, server: NodeId, group: GroupId, Request { client, seq, op }: Request<StoreOp>) {
        let request = Request { client, seq, op: ByStore::sharded(op) };
        self.env.send(server.into(), Packet::Request { group, request });
    }

    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>) {
        self.timers.set(timer, within);
    }

    fn cancel_timer(&self, timer: TimerId) {
        self.timers.cancel(timer);
    }
}
