//! The [`Env`] of a real server. It only queues things, so the replica is never entered twice.

use std::any::Any;
use std::cell::{Cell, RefCell};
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

use crate::identity::NodeIdentity;
use crate::links::PeerLink;
use crate::members::{Directory, IDS_MAX};
use crate::pace::{ITEM_BYTES, WorkPacer};
use crate::sessions::{SessionPool, owner};
use crate::timers::Timers;
use crate::wire::Frame;

/// The clock, timers, links and sessions of a real server. Clones share them.
#[derive(Clone)]
pub(crate) struct RealEnv(Rc<EnvState>);

pub(crate) struct EnvState {
    pub(crate) me: NodeId,
    pub(crate) started: Instant,
    pub(crate) pacer: WorkPacer,
    pub(crate) timers: Timers,
    pub(crate) sessions: SessionPool,
    /// The latest list of servers that this node knows.
    pub(crate) directory: RefCell<Directory>,
    /// One for each possible id. This node's own stays unused.
    links: Vec<PeerLink>,
    panic: Cell<Option<Box<dyn Any + Send>>>,
    panicked: Notify,
}

impl Deref for RealEnv {
    type Target = EnvState;

    fn deref(&self) -> &EnvState {
        &self.0
    }
}

impl RealEnv {
    pub(crate) fn new(identity: &NodeIdentity, directory: Directory) -> Self {
        Self(Rc::new(EnvState {
            me: identity.node,
            started: Instant::now(),
            pacer: WorkPacer::default(),
            timers: Timers::default(),
            sessions: SessionPool::new(identity.node, identity.starts),
            directory: RefCell::new(directory),
            links: (0..IDS_MAX).map(|_| PeerLink::default()).collect(),
            panic: Cell::default(),
            panicked: Notify::new(),
        }))
    }

    pub(crate) fn link(&self, peer: NodeId) -> &PeerLink {
        assert_ne!(peer, self.me, "a node has no link to itself");
        &self.links[peer.slot()]
    }

    /// The other nodes.
    pub(crate) fn peers(&self) -> impl Iterator<Item = NodeId> {
        Vec::from_iter(
            self.directory.borrow().present().map(|(node, _)| node).filter(|node| *node != self.me),
        )
        .into_iter()
    }

    /// The peers that have a connection now.
    pub(crate) fn connected(&self) -> impl Iterator<Item = NodeId> {
        self.peers().filter(|peer| self.link(*peer).version.get().is_some())
    }

    /// Starts a task. Tokio would ignore its panic, but a server with a broken invariant must stop.
    pub(crate) fn run(&self, task: impl Future<Output = ()> + 'static) {
        let env = self.clone();
        tokio::task::spawn_local(AssertUnwindSafe(task).catch_unwind().map(move |ended| {
            if let Err(panic) = ended {
                env.panic.set(env.panic.take().or(Some(panic)));
                env.panicked.notify_one();
            }
        }));
    }

    /// The first panic of any task.
    pub(crate) async fn panic(&self) -> Box<dyn Any + Send> {
        self.panicked.notified().await;
        self.panic.take().expect("the panic payload is stored before `panicked` is notified")
    }
}

impl Env<Packet<AnyMessage, Multi, Outcome>> for RealEnv {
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
            _ => unreachable!("a single-group server sends only peer messages and client responses"),
        };
        self.link(peer).send(peer, &frame);
    }

    fn send_stream(&self, to: Address, packet: Packet<AnyMessage, Multi, Outcome>) {
        self.send(to, packet);
    }

    fn close_stream(&self, to: Address, _: StreamId) {
        let Address::Node(peer) = to else { unreachable!("close_stream called for a client address") };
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
        self.pacer.spend(ITEM_BYTES + bytes)
    }
}
