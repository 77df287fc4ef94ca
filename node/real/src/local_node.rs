//! A running node, as its connections share it. It passes input to the replica, and finds the leader for a command.

use std::cell::{Cell, OnceCell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use contract::{Channel, Epoch, NodeId, Packet, Rejection, Request, Role, StreamId, View};
use futures::lock::Mutex;
use node::inventory::replace_file;
use node::lineage::Stamp;
use protocols::any::ProtocolKind;
use protocols::multi::{Multi, Outcome};
use storage::StdFs;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::env::RealEnv;
use crate::error::REFUSED_HELP;
use crate::folder::REFUSED;
use crate::identity::NodeIdentity;
use crate::observer::ReplicaObserver;
use crate::peer_stamps::PeerStamps;
use crate::replica::{GROUP, ReplicaServer};
use crate::sessions::owner;
use crate::wire::{Frame, WireError};

/// How long a client waits for an answer.
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a waiting request checks for a new leader.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// The wait after a rejection.
const RETRY_DELAY: Duration = Duration::from_millis(5);
/// A request to another node may be lost, so it is sent again after this time.
const RESEND_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) struct LocalNode {
    pub(crate) env: RealEnv,
    pub(crate) replica: ReplicaServer,
    /// Decodes the messages of peers.
    pub(crate) protocol: ProtocolKind,
    pub(crate) channel: Channel,
    pub(crate) observer: Rc<ReplicaObserver>,
    pub(crate) fs: StdFs,
    /// Locked while it is written.
    pub(crate) identity: Mutex<NodeIdentity>,
    /// The latest refusals of peers that were logged.
    pub(crate) logged_refusals: RefCell<Vec<String>>,
    pub(crate) peer_stamps: PeerStamps,
    /// Why this node has withdrawn, if it has.
    pub(crate) refusal: OnceCell<String>,
    /// The replica gets no more input, because the node has withdrawn or stops.
    pub(crate) is_halted: Cell<bool>,
    /// Whether servers may have addresses beyond loopback.
    pub(crate) is_insecure: bool,
}

impl LocalNode {
    /// Fires the timers that are due. This precedes all input, so that a lease ends even if the process was stopped.
    pub(crate) fn fire_timers(&self) {
        let now = Instant::now();
        while let Some(timer) = self.env.timers.take_due(now) {
            if !self.is_halted.get() {
                self.replica.on_timer(timer);
            }
        }
    }

    /// Leaves the cluster for good, because this node was removed or a peer knew a later state of it. The process stays,
    /// so that it can tell clients and peers why.
    pub(crate) async fn withdraw(&self, why: &str) {
        let why = why.replace(char::is_control, "?");
        if self.refusal.set(why.clone()).is_err() {
            return;
        }
        self.is_halted.set(true);
        self.env.peers().for_each(|peer| self.env.link(peer).lose());
        // The next start may reach only peers that cannot know, so the folder must remember.
        let recorded = replace_file(&self.fs, REFUSED, format!("{why}\n").into_bytes()).await;
        tracing::error!("this node neither serves nor votes: {why}; {REFUSED_HELP}");
        if let Err(error) = recorded {
            tracing::error!("cannot record the refusal: {error}");
        }
    }

    pub(crate) fn on_frame(&self, from: NodeId, payload: &[u8]) -> io::Result<()> {
        let generation = self.env.link(from).generation();
        self.fire_timers();
        // A timer that has just fired may have closed the stream that this frame arrived on. If so, drop the frame.
        if self.env.link(from).generation() != generation || self.is_halted.get() {
            return Ok(());
        }
        let undecodable = || io::Error::other(WireError::Undecodable);
        match Frame::read(payload, self.protocol).map_err(io::Error::other)? {
            Frame::Ping => {}
            Frame::Message(message) => {
                self.replica.on_packet(from.into(), Packet::Peer { group: GROUP, message })
            }
            Frame::Request(request) if owner(request.client) == from && request.seq > 0 => {
                self.on_request(request)
            }
            // Reject the request: its client id does not belong to the sending peer, or its sequence number is 0.
            Frame::Request(_) => return Err(undecodable()),
            Frame::Response(client, response) => self.env.sessions.answer(client, response),
            Frame::Directory(directory) => self.learn(directory),
            Frame::Position(position) => {
                let Stamp { start, id, .. } = self.env.link(from).start.get().ok_or_else(undecodable)?;
                let recorded = self.peer_stamps.set(from, Stamp::new(start, id, position));
                recorded.map_err(|error| io::Error::other(error.to_string()))?;
            }
        }
        Ok(())
    }

    fn on_request(&self, request: Request<Multi>) {
        self.replica.on_packet(request.client.into(), Packet::Request { group: GROUP, request });
    }

    /// Reports to the replica that frames to a peer were lost, if any were since the last call.
    pub(crate) fn report_loss(&self, peer: NodeId) {
        // Notify the replica only if its protocol relies on ordered streams. A datagram protocol expects losses anyway.
        if self.env.link(peer).take_loss() && self.channel == Channel::Stream && !self.is_halted.get() {
            self.replica.on_disconnect(peer, StreamId::from(GROUP));
        }
    }

    /// The replica's view; `None` while it recovers or after it failed.
    pub(crate) fn view(&self) -> Option<View> {
        self.replica.view(GROUP)
    }

    /// The leader as far as this node knows, and its epoch.
    pub(crate) fn leader(&self) -> Option<(NodeId, Epoch)> {
        let view = self.view().filter(|_| !self.is_halted.get())?;
        let leader = if view.role == Role::Leader { Some(self.env.me) } else { view.leader };
        Some((leader?, view.epoch))
    }

    /// Sends a command to the leader, which runs it at most once. `None` on a timeout; the command may still take effect.
    pub(crate) async fn call(&self, multi: Multi) -> Option<Outcome> {
        let mut now = Instant::now();
        let deadline = now + COMMAND_TIMEOUT;
        let session = timeout_at(deadline, self.env.sessions.take()).await.ok()?;
        let (mut last_sent, mut sends) = (None, 0);
        while now < deadline && self.refusal.get().is_none() {
            self.fire_timers();
            if let Some(leader) = self.leader() {
                let is_lost = |at| leader.0 != self.env.me && now > at + RESEND_TIMEOUT;
                if last_sent.is_none_or(|(before, at)| before != leader || is_lost(at)) {
                    self.send_request(leader.0, session.request(multi.clone()));
                    (last_sent, sends) = (Some((leader, now)), sends + 1);
                }
            }
            match timeout(LEADER_CHECK_INTERVAL, session.answer()).await {
                Ok(Ok(outcome)) => return Some(outcome),
                // The cluster has a higher number for this session, from before this folder was restored.
                Ok(Err(Rejection::Stale)) => {
                    session.skip_ahead();
                    // Another copy of the request may have taken effect, and the new number would repeat it.
                    if sends > 1 {
                        return None;
                    }
                    (last_sent, sends) = (None, 0);
                }
                Ok(Err(_)) => {
                    last_sent = None;
                    sleep(RETRY_DELAY).await;
                }
                Err(_) => {}
            }
            now = Instant::now();
        }
        None
    }

    fn send_request(&self, leader: NodeId, request: Request<Multi>) {
        if leader == self.env.me {
            self.on_request(request);
        } else {
            self.env.link(leader).send(leader, &Frame::Request(request));
        }
    }
}
