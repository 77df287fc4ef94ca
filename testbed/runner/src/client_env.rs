//! The world as a client sees it.
//!
//! Clients never see the replicas' messages. This interface hides that type, so clients are compiled once for all
//! protocols, users' too.

use std::hash::Hash;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{GroupId, NodeId, Packet, Replica, Request, Time, TimerId, WireSize};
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
    /// The protocol's [`Replica::READS_AT_FOLLOWERS`].
    fn reads_at_followers(&self) -> bool {
        false
    }
}

/// The environment of a client of protocol `R`.
pub(crate) fn of_protocol<R: Replica>(env: impl ClientEnv + 'static) -> Env {
    if R::READS_AT_FOLLOWERS { Rc::new(ReadsAtFollowers(env)) } else { Rc::new(env) }
}

/// An environment whose protocol serves reads at followers.
struct ReadsAtFollowers<E>(E);

impl<E: ClientEnv> ClientEnv for ReadsAtFollowers<E> {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn send(&self, server: NodeId, group: GroupId, request: Request<AnyRequest>) {
        self.0.send(server, group, request);
    }

    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>) {
        self.0.set_timer(timer, within);
    }

    fn cancel_timer(&self, timer: TimerId) {
        self.0.cancel_timer(timer);
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) {
        self.0.spawn(task);
    }

    fn sleep(&self, duration: Duration) -> Sleep {
        self.0.sleep(duration)
    }

    fn reads_at_followers(&self) -> bool {
        true
    }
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
