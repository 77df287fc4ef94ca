//! A minimal Raft: elections, log replication, and snapshots for lagging followers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedbed::contract::{Bug, Cluster, Entry, Epoch, Index, Mark, NodeId, Payload, Rejection, Role};
use seedbed::host::small::{Out, Protocol};

#[derive(Clone, Debug)]
pub(crate) struct Raft {
    cluster: Cluster<()>,
    term: Epoch,
    vote: Option<NodeId>,
    role: Role,
    leader: Option<NodeId>,
    votes: BTreeSet<NodeId>,
    /// For each follower, the last index sent and the last index acknowledged.
    peers: BTreeMap<NodeId, (Index, Index)>,
}

/// A message with its sender's term.
#[derive(Clone, Debug)]
pub(crate) struct Message(Epoch, Say);

#[derive(Clone, Debug)]
enum Say {
    VoteForMe { last: Mark },
    Voted,
    Append { prev: Mark, entries: Vec<Entry>, commit: Index },
    Holds { upto: Index },
    Lacks { behind: Index },
    Outdated,
}

impl Protocol for Raft {
    const NAME: &'static str = "short-raft";
    type Options = ();
    type Message = Message;
    type Timer = ();
    type State = (Epoch, Option<NodeId>);

    fn start(cluster: &Cluster<()>, (term, vote): Self::State, out: &mut Out<Self>) -> Self {
        let (cluster, role) = (cluster.clone(), Role::Follower);
        let raft =
            Self { cluster, term, vote, role, leader: None, votes: BTreeSet::new(), peers: BTreeMap::new() };
        raft.wait(out);
        raft
    }

    fn on_message(&mut self, from: NodeId, Message(term, say): Message, out: &mut Out<Self>) {
        if term > self.term {
            self.enter(term, None, Role::Follower, out);
        }
        if term < self.term {
            return self.say(from, Say::Outdated, out);
        }
        match say {
            Say::VoteForMe { last } => {
                if self.vote.is_none_or(|vote| vote == from) && last >= out.log().last() {
                    self.enter(term, Some(from), self.role, out);
                    self.say(from, Say::Voted, out);
                }
            }
            Say::Voted if self.role == Role::Candidate => self.count(from, out),
            Say::Append { prev, entries, commit } => {
                (self.role, self.leader) = (Role::Follower, Some(from));
                self.wait(out);
                // Compacted entries are committed, so they match on every node.
                if prev.index >= out.log().start().index && !out.log().holds(prev) {
                    let behind = out.log().last().index.min(prev.index.prev());
                    return self.say(from, Say::Lacks { behind }, out);
                }
                let upto = Index(prev.index.0 + entries.len() as u64);
                out.append(entries);
                out.commit(commit.min(upto));
                self.say(from, Say::Holds { upto }, out);
            }
            Say::Holds { upto } if self.role == Role::Leader => self.on_snapshot_arrived(from, upto, out),
            Say::Lacks { behind } if self.role == Role::Leader => {
                self.peers.entry(from).or_default().0 = behind;
                self.replicate(from, out);
            }
            Say::Voted | Say::Holds { .. } | Say::Lacks { .. } | Say::Outdated => {}
        }
    }

    fn on_timer(&mut self, (): (), out: &mut Out<Self>) {
        if self.role == Role::Leader {
            return self.replicate_to_all(out);
        }
        let me = self.cluster.me;
        self.enter(self.term.next(), Some(me), Role::Candidate, out);
        for peer in self.cluster.peers() {
            self.say(peer, Say::VoteForMe { last: out.log().last() }, out);
        }
        self.votes.clear();
        self.count(me, out);
    }

    fn propose(&mut self, payload: Payload, out: &mut Out<Self>) -> Result<Mark, Rejection> {
        let place = out.add(self.term, payload);
        self.replicate_to_all(out);
        Ok(place)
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
}

impl Raft {
    fn enter(&mut self, term: Epoch, vote: Option<NodeId>, role: Role, out: &mut Out<Self>) {
        if term > self.term {
            self.leader = None;
        }
        (self.term, self.vote, self.role) = (term, vote, role);
        out.save((term, vote));
        self.wait(out);
    }

    /// Resets the election timer, or the leader's heartbeat timer.
    fn wait(&self, out: &mut Out<Self>) {
        let (min, max) = if self.role == Role::Leader { (50, 50) } else { (150, 300) };
        out.set_timer((), Duration::from_millis(min)..=Duration::from_millis(max));
    }

    fn say(&self, to: NodeId, say: Say, out: &mut Out<Self>) {
        let hasty = matches!(say, Say::Holds { .. }) && self.cluster.bugs.has(Bug::AckBeforeDurable);
        let send = if hasty { Out::send_at_once } else { Out::send };
        send(out, to, Message(self.term, say));
    }

    fn count(&mut self, voter: NodeId, out: &mut Out<Self>) {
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
        self.wait(out);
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
        self.say(to, Say::Append { prev, entries, commit: out.committed() }, out);
    }

    /// Commits the highest index that a majority holds, if its entry is from this term (§5.4.2).
    fn commit(&mut self, out: &mut Out<Self>) {
        let mut held: Vec<Index> = self.peers.values().map(|(_, holds)| *holds).collect();
        held.push(out.log().last().index);
        held.sort();
        let upto = held[held.len() - self.cluster.quorum()];
        if out.log().mark_at(upto).is_some_and(|mark| mark.epoch == self.term) {
            out.commit(upto);
        }
    }
}
