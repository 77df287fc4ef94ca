//! The [`Env`] of a real server. It only queues things, so the replica is never entered twice.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::{Deref, RangeInclusive};
use std::panic::AssertUnwindSafe;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, Env, GroupId, NodeId, Packet, Request, Response, StreamId, Time, TimerId};
use futures::FutureExt;
use protocols::any::AnyMessage;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::identity::NodeIdentity;
use crate::links::PeerLink;
use crate::members::{Directory, IDS_MAX};
use crate::pace::{ITEM_BYTES, WorkPacer};
use crate::service::{ByStore, RealOp, RealRet};
use crate::sessions::{SessionPool, owner};
use crate::timers::Timers;
use crate::wire::Frame;

pub(crate) type RealPacket = Packet<AnyMessage, RealOp, RealRet>;

/// The clock, timers, links and sessions of a real server. Clones share them.
#[derive(Clone)]
pub(crate) struct RealEnv(Rc<EnvState>);

pub(crate) struct EnvState {
    pub(crate) me: NodeId,
    pub(crate) is_sharded: bool,
    pub(crate) started: Instant,
    pub(crate) pacer: WorkPacer,
    pub(crate) timers: Timers,
    pub(crate) sessions: SessionPool,
    /// The latest list of servers that this node knows.
    pub(crate) directory: RefCell<Directory>,
    /// One for each possible id. This node's own stays unused.
    links: Vec<PeerLink>,
    /// The frames that this node has sent to itself.
    loopback: RefCell<VecDeque<Frame>>,
    looped: Notify,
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
            is_sharded: identity.sharded,
            started: Instant::now(),
            pacer: WorkPacer::default(),
            timers: Timers::default(),
            sessions: SessionPool::new(identity.node, identity.starts),
            directory: RefCell::new(directory),
            links: (0..IDS_MAX).map(|_| PeerLink::default()).collect(),
            loopback: RefCell::default(),
            looped: Notify::new(),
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

    /// This node and its connected peers, in ascending order.
    pub(crate) fn reachable(&self) -> Vec<NodeId> {
        let mut servers = Vec::from_iter(self.connected().chain([self.me]));
        servers.sort();
        servers
    }

    fn send_frame(&self, to: NodeId, frame: Frame) {
        if to == self.me {
            self.loopback.borrow_mut().push_back(frame);
            self.looped.notify_one();
        } else {
            self.link(to).send(to, &frame);
        }
    }

    /// Waits for frames that this node has sent to itself.
    pub(crate) async fn looped_back(&self) -> VecDeque<Frame> {
        self.looped.notified().await;
        self.loopback.take()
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

impl Env<RealPacket> for RealEnv {
    fn now(&self) -> Time {
        Time::ZERO + self.started.elapsed()
    }

    fn send(&self, to: Address, packet: RealPacket) {
        let (node, client) = match to {
            Address::Node(node) => (node, None),
            Address::Client(client) => (owner(client), Some(client)),
        };
        let frame = match packet {
            Packet::Peer { group, message } if self.is_sharded => Frame::Routed(group, message),
            Packet::Peer { message, .. } => Frame::Message(message),
            // The link joins frames into one write anyway.
            Packet::Peers(messages) => {
                let frames = messages.into_iter().map(|(route, message)| Frame::Routed(route, message));
                return frames.for_each(|frame| self.send_frame(node, frame));
            }
            Packet::Request { group, request: Request { client, seq, op } } => match op {
                ByStore::Whole(op) => Frame::Request(Request { client, seq, op }),
                ByStore::Sharded(op) => Frame::StoreRequest(group, Request { client, seq, op: *op }.into()),
            },
            Packet::Response { group, response: Response { seq, result } } if self.is_sharded => {
                let response = Response { seq, result: result.map(ByStore::into_sharded) };
                Frame::StoreResponse(group, client, response.into())
            }
            Packet::Response { response: Response { seq, result }, .. } => {
                let client = client.expect("a server with one group sends no request of its own");
                let response = Response { seq, result: result.map(ByStore::into_whole) };
                if node == self.me {
                    return self.sessions.answer(client, response);
                }
                Frame::Response(client, response)
            }
        };
        self.send_frame(node, frame);
    }

    fn send_stream(&self, to: Address, packet: RealPacket) {
        if let (true, Address::Node(peer), Packet::Peer { group, .. }) = (self.is_sharded, to, &packet) {
            self.link(peer).streams.carry((*group).into());
        }
        self.send(to, packet);
    }

    fn close_stream(&self, to: Address, stream: StreamId) {
        let Address::Node(peer) = to else { unreachable!("close_stream called for a client address") };
        if self.is_sharded {
            self.link(peer).streams.reset(stream);
            self.send_frame(peer, Frame::Reset(GroupId(stream.0)));
        } else {
            self.link(peer).close();
        }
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
