//! The [`Env`] of a real server. It only queues things, so the replica is never entered twice.

use std::any::Any;
use std::cell::Cell;
use std::ops::{Deref, RangeInclusive};
use std::panic::AssertUnwindSafe;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, Env, NodeId, Packet, StreamId, Time, TimerId};
use futures::FutureExt;
use protocols::any::AnyMessage;
use protocols::multi::{Multi, Outcome};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::identity::Identity;
use crate::links::Link;
use crate::pace::{Pace, STEP_BYTES};
use crate::sessions::{Sessions, owner};
use crate::timers::Timers;
use crate::wire::Frame;

/// A handle. Clones share the same world.
#[derive(Clone)]
pub(crate) struct World(Rc<Parts>);

pub(crate) struct Parts {
    pub(crate) me: NodeId,
    pub(crate) started: Instant,
    pub(crate) pace: Pace,
    pub(crate) timers: Timers,
    pub(crate) sessions: Sessions,
    /// One for each node. This node's own stays unused.
    links: Vec<Link>,
    panic: Cell<Option<Box<dyn Any + Send>>>,
    panicked: Notify,
}

impl Deref for World {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}

impl World {
    pub(crate) fn new(identity: &Identity) -> Self {
        Self(Rc::new(Parts {
            me: identity.node,
            started: Instant::now(),
            pace: Pace::default(),
            timers: Timers::default(),
            sessions: Sessions::new(identity.node, identity.starts),
            links: (0..identity.nodes).map(|_| Link::default()).collect(),
            panic: Cell::default(),
            panicked: Notify::new(),
        }))
    }

    pub(crate) fn link(&self, peer: NodeId) -> &Link {
        assert_ne!(peer, self.me, "nobody writes to themselves");
        &self.links[peer.slot()]
    }

    /// The other nodes.
    pub(crate) fn peers(&self) -> impl Iterator<Item = NodeId> {
        (1..=self.links.len() as u16).map(NodeId::new).filter(|node| *node != self.me)
    }

    /// The peers that have a connection now.
    pub(crate) fn connected(&self) -> impl Iterator<Item = NodeId> {
        self.peers().filter(|peer| self.link(*peer).version.get().is_some())
    }

    /// Starts a task. Tokio would go on after its panic, but a server that has broken a law must stop.
    pub(crate) fn run(&self, task: impl Future<Output = ()> + 'static) {
        let world = self.clone();
        tokio::task::spawn_local(AssertUnwindSafe(task).catch_unwind().map(move |ended| {
            if let Err(panic) = ended {
                world.panic.set(world.panic.take().or(Some(panic)));
                world.panicked.notify_one();
            }
        }));
    }

    /// The first panic of any task.
    pub(crate) async fn panic(&self) -> Box<dyn Any + Send> {
        self.panicked.notified().await;
        self.panic.take().expect("it was set before the notice")
    }
}

impl Env<Packet<AnyMessage, Multi, Outcome>> for World {
    fn now(&self) -> Time {
        Time::ZERO + self.started.elapsed()
    }

    fn send(&self, to: Address, packet: Packet<AnyMessage, Multi, Outcome>) {
        let (peer, frame) = match (to, packet) {
            (Address::Node(peer), Packet::Peer { message, .. }) => (peer, Frame::Message(message)),
            (Address::Client(client), Packet::Response { response, .. }) if owner(client) == self.me => {
                return self.sessions.answer(client, response);
            }
            (Address::Client(client), Packet::Response { response, .. }) => {
                (owner(client), Frame::Response(client, response))
            }
            _ => unreachable!("a server of one group sends only messages and responses"),
        };
        self.link(peer).send(peer, &frame);
    }

    fn send_stream(&self, to: Address, packet: Packet<AnyMessage, Multi, Outcome>) {
        self.send(to, packet);
    }

    fn close_stream(&self, to: Address, _: StreamId) {
        let Address::Node(peer) = to else { unreachable!("only peers have streams") };
        self.link(peer).close();
    }

    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>) {
        self.timers.set(timer, within);
    }

    fn cancel_timer(&self, timer: TimerId) {
        self.timers.cancel(timer);
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.run(task);
    }

    fn computed(&self, bytes: usize) -> impl Future<Output = ()> {
        self.pace.spend(STEP_BYTES + bytes)
    }
}
