//! The world as a client sees it.
//!
//! Clients never see the replicas' messages. This interface hides that type, so clients are compiled once for all
//! protocols, users' too.

use std::hash::Hash;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{GroupId, NodeId, Packet, Request, Time, TimerId, WireSize};
use futures::future::LocalBoxFuture;
use sim::{SimEnv, Sleep};

use crate::service::{AnyAnswer, AnyRequest};

/// A handle on one client's environment.
pub(crate) type Env = Rc<dyn ClientEnv>;

/// The methods of [`SimEnv`] that clients use.
pub(crate) trait ClientEnv {
    fn now(&self) -> Time;
    fn send(&self, server: NodeId, group: GroupId, request: Request<AnyRequest>);
    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>);
    fn cancel_timer(&self, timer: TimerId);
    fn spawn(&self, task: LocalBoxFuture<'static, ()>);
    fn sleep(&self, duration: Duration) -> Sleep;
}

impl<M: Clone + Hash + WireSize + 'static> ClientEnv for SimEnv<Packet<M, AnyRequest, AnyAnswer>> {
    fn now(&self) -> Time {
        contract::Env::now(self)
    }

    fn send(&self, server: NodeId, group: GroupId, request: Request<AnyRequest>) {
        contract::Env::send(self, server.into(), Packet::Request { group, request });
    }

    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>) {
        contract::Env::set_timer(self, timer, within);
    }

    fn cancel_timer(&self, timer: TimerId) {
        contract::Env::cancel_timer(self, timer);
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) {
        contract::Env::spawn(self, task);
    }

    fn sleep(&self, duration: Duration) -> Sleep {
        SimEnv::sleep(self, duration)
    }
}
