//! A minimal Raft: elections, log replication, and snapshots for lagging followers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use seedbed::contract::{Bug, Cluster, Entry, Epoch, Index, Mark, NodeId, Payload, Rejection, Role};
use seedbed::host::small::{Out, Protocol, serialized_size};
use serde::Serialize;

use super::options::Options;

/// A planted bug of this crate. `--bug leader-commits-alone` turns it on.
pub(crate) static LEADER_COMMITS_ALONE: LazyLock<Bug> = LazyLock::new(|| {
    Bug::declare("leader-commits-alone", "the leader commits entries without waiting for a majority")
        .expect("the bug's name should be valid and unused")
});

#[derive(Clone, Debug)]
pub(crate) struct Raft {
    cluster: Cluster<Options>,
    term: Epoch,
    vote: Option<NodeId>,
    role: Role,
    leader: Option<NodeId>,
    votes: BTreeSet<NodeId>,
    /// For each follower, the last index sent and the last index acknowledged.
    peers: BTreeMap<NodeId, (Index, Index)>,
}

/// A message with its sender's term.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Message(Epoch, Body);

#[derive(Clone, Debug, Serialize)]
enum Body {
    VoteForMe { last: Mark },
    Voted,
    Append { prev: Mark, entries: Vec<Entry>, commit: Index },
    Holds { upto: Index },
    Lacks { behind: Index },
    Outdated,
}

impl Protocol for Raft {
    const NAME: &'static str = "short-raft";
    type Options = Options;
    type Message = Message;
    type Timer = ();
    type State = (Epoch, Option<NodeId>);

    fn start(cluster: &Cluster<Options>, (term, vote): Self::State, out: &mut Out<Self>) -> Self {
        let (cluster, role) = (cluster.clone(), Role::Follower);
        let raft =
            Self { cluster, term, vote, role, leader: None, votes: BTreeSet::new(), peers: BTreeMap::new() };
        raft.reset_timer(out);
        raft
    }

    fn on_message(&mut self, from: NodeId, Message(term, body): Message, out: &mut Out<Self>) {
        if term > self.term {
            self.enter(term, None, Role::Follower, out);
        }
        if term < self.term {
            // The sender's term is stale. The reply carries this node's newer term, which makes the sender step
            // down.
            return self.send(from, Body::Outdated, out);
        }
        match body {
            Body::VoteForMe { last } => {
                // Vote once per term, and only for a candidate whose log is at least as up to date (§5.4.1).
                if self.vote.is_none_or(|vote| vote == from) && last >= out.log().last() {
                    self.enter(term, Some(from), self.role, out);
                    self.send(from, Body::Voted, out);
                }
            }
            Body::Voted if self.role == Role::Candidate => self.count_vote(from, out),
            Body::Append { prev, entries, commit } => {
                (self.role, self.leader) = (Role::Follower, Some(from));
                self.reset_timer(out);
                // Reject the append if this log lacks the entry `prev`. Skip the check if `prev` is already
                // compacted: compacted entries are committed, so they match the leader's.
                if prev.index >= out.log().start().index && !out.log().holds(prev) {
                    let behind = out.log().last().index.min(prev.index.prev());
                    return self.send(from, Body::Lacks { behind }, out);
                }
                let upto = Index(prev.index.0 + entries.len() as u64);
                out.append(entries);
                out.commit(commit.min(upto));
                self.send(from, Body::Holds { upto }, out);
            }
            Body::Holds { upto } if self.role == Role::Leader => self.on_snapshot_arrived(from, upto, out),
            Body::Lacks { behind } if self.role == Role::Leader => {
                self.peers.entry(from).or_default().0 = behind;
                self.replicate(from, out);
            }
            Body::Voted | Body::Holds { .. } | Body::Lacks { .. } | Body::Outdated => {}
        }
    }

    fn on_timer(&mut self, (): (), out: &mut Out<Self>) {
        if self.role == Role::Leader {
            return self.replicate_to_all(out);
        }
        let me = self.cluster.me;
        self.enter(self.term.next(), Some(me), Role::Candidate, out);
        for peer in self.cluster.peers() {
            self.send(peer, Body::VoteForMe { last: out.log().last() }, out);
        }
        self.votes.clear();
        self.count_vote(me, out);
    }

    fn propose(&mut self, payload: Payload, out: &mut Out<Self>) -> Result<Mark, Rejection> {
        let mark = out.add(self.term, payload);
        self.replicate_to_all(out);
        Ok(mark)
    }

    fn on_snapshot_arrived(&mut self, peer: NodeId, upto: Index, out: &mut Out<Self>) {
        let (sent, holds) = self.peers.entry(peer).or_default();
        (*sent, *holds) = (upto.max(*sent), upto.max(*holds));
        self.commit(out);
        if out.log().last().index > self.peers[&peer].0 {
            self.replicate(peer, out);
        }
    }

    fn role(&self) -> Role {
        self.role
    }

    fn epoch(&self) -> Epoch {
        self.term
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    fn wire_size(message: &Message) -> usize {
        serialized_size(message)
    }
}

impl Raft {
    fn enter(&mut self, term: Epoch, vote: Option<NodeId>, role: Role, out: &mut Out<Self>) {
        if term > self.term {
            self.leader = None;
        }
        (self.term, self.vote, self.role) = (term, vote, role);
        out.save((term, vote));
        self.reset_timer(out);
    }

    /// Resets the election timer, or the leader's heartbeat timer.
    fn reset_timer(&self, out: &mut Out<Self>) {
        let timeout = self.cluster.options.election_timeout();
        let heartbeat = *timeout.start() / 3;
        out.set_timer((), if self.role == Role::Leader { heartbeat..=heartbeat } else { timeout });
    }

    fn send(&self, to: NodeId, body: Body, out: &mut Out<Self>) {
        let skips_sync = matches!(body, Body::Holds { .. }) && self.cluster.bugs.has(Bug::AckBeforeDurable);
        let send = if skips_sync { Out::send_at_once } else { Out::send };
        send(out, to, Message(self.term, body));
    }

    fn count_vote(&mut self, voter: NodeId, out: &mut Out<Self>) {
        self.votes.insert(voter);
        if self.votes.len() >= self.cluster.quorum() {
            (self.role, self.leader) = (Role::Leader, Some(self.cluster.me));
            let last = out.log().last().index;
            self.peers = self.cluster.peers().map(|peer| (peer, (last, Index::ZERO))).collect();
            out.add(self.term, Payload::Noop);
            self.replicate_to_all(out);
        }
    }

    fn replicate_to_all(&mut self, out: &mut Out<Self>) {
        self.reset_timer(out);
        for peer in self.cluster.clone().peers() {
            self.replicate(peer, out);
        }
        self.commit(out);
    }

    /// Sends a follower its next entries. The follower reports gaps with `Lacks`.
    fn replicate(&mut self, to: NodeId, out: &mut Out<Self>) {
        let (sent, _) = self.peers.entry(to).or_default();
        let Some(prev) = out.log().mark_at(*sent) else { return out.send_snapshot(to) };
        let entries: Vec<Entry> = out.log().entries_behind(*sent).iter().take(64).cloned().collect();
        sent.0 += entries.len() as u64;
        self.send(to, Body::Append { prev, entries, commit: out.committed() }, out);
    }

    /// Commits the highest index that a majority holds, if its entry is from this term (§5.4.2).
    fn commit(&mut self, out: &mut Out<Self>) {
        let mut held: Vec<Index> = self.peers.values().map(|(_, holds)| *holds).collect();
        held.push(out.log().last().index);
        held.sort();
        let quorum = if self.cluster.bugs.has(*LEADER_COMMITS_ALONE) { 1 } else { self.cluster.quorum() };
        let upto = held[held.len() - quorum];
        if out.log().mark_at(upto).is_some_and(|mark| mark.epoch == self.term) {
            out.commit(upto);
        }
    }
}
