//! A running node, as its connections share it. It fires the timers, and finds the leader for a command.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use contract::{Channel, Epoch, NodeId, Rejection, Request, Role, View};
use futures::lock::Mutex;
use node::inventory::replace_file;
use protocols::any::ProtocolKind;
use protocols::multi::{Multi, Outcome, VALUE_BYTES_MAX};
use storage::StdFs;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::env::RealEnv;
use crate::error::{REFUSED_HELP, REMOVED_HELP};
use crate::folder::REFUSED;
use crate::identity::NodeIdentity;
use crate::members::MemberState;
use crate::observer::ServerObserver;
use crate::peer_stamps::PeerStamps;
use crate::replica::{GROUP, ReplicaServer};
use crate::service::ByStore;
use crate::sharded::{self, ShardedStore};
use crate::wire::Frame;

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
    /// The transaction client, if the store is sharded.
    pub(crate) sharded: Option<Rc<ShardedStore>>,
    /// Decodes the messages of peers.
    pub(crate) protocol: ProtocolKind,
    pub(crate) channel: Channel,
    pub(crate) observer: Rc<ServerObserver>,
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
        let is_removed = self.env.directory.borrow().state(self.env.me) == Some(MemberState::Gone);
        let help = if is_removed { REMOVED_HELP } else { REFUSED_HELP };
        tracing::error!("this node neither serves nor votes: {why}; {help}");
        if let Err(error) = recorded {
            tracing::error!("cannot record the refusal: {error}");
        }
    }

    /// The view of the only replica, or of the scheduler's. `None` while it recovers, or if it is on other servers.
    pub(crate) fn view(&self) -> Option<View> {
        self.replica.view(GROUP)
    }

    /// The leader of that group as far as this node knows, and its epoch if this node has a replica.
    pub(crate) fn leader(&self) -> Option<(NodeId, Epoch)> {
        let (leader, epoch) = match self.view() {
            Some(view) if view.role == Role::Leader => (self.env.me, view.epoch),
            Some(view) => (view.leader?, view.epoch),
            None => (self.replica.placed_leader(GROUP).filter(|leader| *leader != self.env.me)?, Epoch(0)),
        };
        (!self.is_halted.get()).then_some((leader, epoch))
    }

    pub(crate) fn leads(&self) -> bool {
        self.leader().is_some_and(|(leader, _)| leader == self.env.me)
    }

    /// The store, if it holds a SQL database.
    pub(crate) fn sql_store(&self) -> Option<&ShardedStore> {
        self.sharded.as_deref().filter(|store| store.is_sql)
    }

    /// The largest value.
    pub(crate) fn value_bytes_max(&self) -> usize {
        if self.sharded.is_some() { sharded::VALUE_BYTES_MAX } else { VALUE_BYTES_MAX }
    }

    /// Sends a command to the leader, which runs it at most once. `None` on a timeout; the command may still take effect.
    pub(crate) async fn call(&self, multi: Multi) -> Option<Outcome> {
        let mut now = Instant::now();
        let deadline = now + COMMAND_TIMEOUT;
        let session = timeout_at(deadline, self.env.sessions.take()).await.ok()?;
        // A transaction uses no session. It holds one so that the same limit applies to the commands in flight.
        if let Some(store) = &self.sharded {
            return Box::pin(store.call(&multi, deadline)).await;
        }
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
            let Request { client, seq, op } = request;
            self.on_request(client.into(), GROUP, Request { client, seq, op: ByStore::Whole(op) });
        } else {
            self.env.link(leader).send(leader, &Frame::Request(request));
        }
    }
}
