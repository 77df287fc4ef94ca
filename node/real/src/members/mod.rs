//! Adds, removes and replaces servers while the cluster serves.
//!
//! The [`Directory`] is a key of the replicated store, so a compare-and-set orders all changes and no id is given out
//! twice. A new or lagging node cannot read the store before it knows its peers. So nodes also pass the latest
//! directory to each other, and keep it in `NODE`. The leader changes the protocol's membership to match it. In a sharded
//! store the scheduler does that for each group.
//!
//! A server that is added but never started remains a member. Remove it with `seedbed cluster remove NODE`.

mod directory;
mod join;
mod reconcile;

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{Bytes, NodeId};
use protocols::multi::{Multi, Outcome, Step, Stepped};
use tokio::time::sleep;

pub(crate) use self::directory::{ChangeError, IDS_MAX};
pub use self::directory::{Directory, Member, MemberState};
pub(crate) use self::join::{Welcome, join};
pub(crate) use self::reconcile::reconcile;
use crate::config::is_loopback;
use crate::local_node::LocalNode;
use crate::peers;
use crate::redis::KEY_BYTES_MAX;
use crate::replica::Protocol;
use crate::wire::WITH_DIRECTORY;

const TICK: Duration = Duration::from_millis(50);
/// How long a removed server stays connected. It learns of its removal meanwhile.
const FAREWELL: Duration = Duration::from_secs(1);

/// The directory's key. It is longer than any key of a client, and sorts after all of them.
fn key() -> Bytes {
    vec![u8::MAX; KEY_BYTES_MAX + 1].into()
}

impl LocalNode {
    /// Takes a directory if it is newer.
    pub(crate) fn learn(&self, directory: Directory) {
        if directory.is_valid() && directory.version > self.env.directory.borrow().version {
            self.env.directory.replace(directory);
        }
    }

    fn is_up(&self, node: NodeId) -> bool {
        node == self.env.me || self.env.connected().any(|peer| peer == node)
    }

    async fn call_one(&self, op: Op) -> Result<Ret, ChangeError> {
        match self.call(Multi(vec![Step::Kv(op)])).await {
            Some(Outcome::Done(mut results)) => match results.pop() {
                Some(Stepped::Kv(result)) => Ok(result),
                other => unreachable!("an operation on one key gave {other:?}"),
            },
            _ => Err(ChangeError::Timeout),
        }
    }

    /// Changes the stored directory, and returns the result of `change`.
    async fn change<T>(
        &self,
        change: impl Fn(&mut Directory) -> Result<T, ChangeError>,
    ) -> Result<T, ChangeError> {
        loop {
            let Ret::Value(stored) = self.call_one(Op::Get { key: key() }).await? else {
                unreachable!("a read gives a value")
            };
            let decode =
                |bytes: &Bytes| postcard::from_bytes(bytes).expect("only servers write the directory");
            let before = stored.as_ref().map_or_else(|| self.env.directory.borrow().clone(), decode);
            self.learn(before.clone());
            let mut after = before.clone();
            let result = change(&mut after)?;
            if after == before {
                return Ok(result);
            }
            after.version += 1;
            let value =
                postcard::to_extend(&after, Vec::new()).expect("encoding to a Vec cannot fail").into();
            if self.call_one(Op::Cas { key: key(), expected: stored, value }).await? == Ret::Swapped(true) {
                self.learn(after);
                return Ok(result);
            }
        }
    }

    fn check_changeable(&self) -> Result<(), ChangeError> {
        if !Protocol::has_learners(self.protocol) {
            return Err(ChangeError::Fixed(self.protocol.name()));
        }
        let old = self.env.connected().find(|peer| self.env.link(*peer).version.get() < Some(WITH_DIRECTORY));
        old.map_or(Ok(()), |peer| Err(ChangeError::OldPeer(peer)))
    }

    /// Gives a new server an id.
    pub(crate) async fn add(
        &self,
        address: SocketAddr,
        replaces: Option<NodeId>,
    ) -> Result<Welcome, ChangeError> {
        self.check_changeable()?;
        if !self.may_reach(address) {
            return Err(ChangeError::Exposed(address));
        }
        let node = self.change(|directory| directory.add(address, replaces)).await?;
        let identity = self.identity.lock().await;
        let (cluster, protocol) = (identity.cluster.clone(), identity.protocol.clone());
        Ok(Welcome {
            node,
            cluster,
            protocol,
            sharded: identity.sharded,
            sql: identity.sql,
            founders: identity.nodes,
            directory: self.env.directory.borrow().clone(),
        })
    }

    /// Begins a server's removal.
    pub(crate) async fn remove(&self, node: NodeId) -> Result<(), ChangeError> {
        self.check_changeable()?;
        let replicas = self.sharded.as_ref().map_or(0, |store| store.replicas);
        self.change(|directory| directory.remove(node, replicas, |other| self.is_up(other))).await
    }

    fn may_reach(&self, address: SocketAddr) -> bool {
        self.is_insecure || is_loopback(address)
    }
}

/// Keeps a link to each server of the directory, and a copy of that in `NODE`. `founders` are the addresses of --peers.
pub(crate) async fn follow_directory(node: Rc<LocalNode>, founders: Vec<SocketAddr>) {
    let mut linked = 0;
    loop {
        let directory = node.env.directory.borrow().clone();
        for (peer, member) in directory.present().filter(|(peer, _)| peer.0 > linked && *peer != node.env.me)
        {
            let (this, address) = (Rc::clone(&node), *founders.get(peer.slot()).unwrap_or(&member.address));
            if peer > node.env.me && !node.may_reach(address) {
                tracing::warn!("cannot talk to {peer}: {}", ChangeError::Exposed(address));
                continue;
            }
            node.env.run(async move { keep_until_gone(&this, peer, address).await });
        }
        linked = directory.members.len() as u16;
        if directory.version > 0 {
            let mut identity = node.identity.lock().await;
            if identity.directory.replace(directory.clone()).as_ref() != Some(&directory)
                && let Err(error) = identity.write(&node.fs).await
            {
                tracing::warn!("cannot record the members: {error}");
            }
        }
        if directory.state(node.env.me) == Some(MemberState::Gone) {
            return node.withdraw(&format!("{} was removed from its cluster", node.env.me)).await;
        }
        while node.env.directory.borrow().version == directory.version {
            sleep(TICK).await;
        }
    }
}

async fn keep_until_gone(node: &LocalNode, peer: NodeId, address: SocketAddr) {
    let gone = async {
        while node.env.directory.borrow().state(peer) != Some(MemberState::Gone) {
            sleep(FAREWELL).await;
        }
        sleep(FAREWELL).await;
    };
    tokio::select! {
        () = peers::keep_connected(node, peer, address) => {}
        () = gone => {}
    }
    node.env.link(peer).version.set(None);
    node.env.link(peer).lose();
}
