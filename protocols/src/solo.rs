//! No replication: the first of the founding voters serves alone, and the others send clients to it.
//!
//! This is the smallest [`Replica`], and an introduction to the trait. Events arrive as method calls, and the replica
//! responds with effects. It *persists* a client's command. It *commits* the command once the write is durable, so that
//! the service applies it and the host answers. It lets a read see every committed command. So a power loss cannot undo
//! an acknowledged command.
//!
//! There is no fault tolerance. Progress stops while the node is down, and losing its disk loses all data.
//!
//! At startup the journal holds every acknowledged command that the service's durable state may lack. Unacknowledged
//! commands may follow. All of them are durable, and therefore committed. The journal may purge commands that the
//! service has durably applied.

use std::collections::VecDeque;
use std::fmt;

use contract::{
    Cluster, Command, Effect, Effects, Entry, Epoch, FailureModel, Index, JournalRecord, LogShape, Mark,
    Membership, NodeId, Payload, ProtocolOptions, Recovered, Rejection, Replica, RequestId, Role, Token,
    View, WireSize,
};
use serde::{Deserialize, Serialize};

/// The only epoch.
const EPOCH: Epoch = Epoch(1);

/// An unreplicated server. See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Solo {
    me: NodeId,
    members: Membership,
    /// The last index assigned.
    last: Index,
    commit: Index,
    /// Entries whose writes are in flight, in order.
    writing: VecDeque<(Token, Entry)>,
    /// A journal write failed, so the server has stopped.
    failed: bool,
}

/// There is nothing to tune.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {}

impl ProtocolOptions for Options {
    fn check(&self) -> Result<(), String> {
        Ok(())
    }
}

/// Solo sends no messages.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {}

impl fmt::Display for Message {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

impl WireSize for Message {
    fn wire_size(&self) -> usize {
        match *self {}
    }
}

/// Solo sets no timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {}

/// A command in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record(Entry);

impl JournalRecord for Record {
    fn entry(&self) -> Option<&Entry> {
        Some(&self.0)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {}", self.0.mark)
    }
}

impl Solo {
    fn server(&self) -> NodeId {
        *self.members.voters.first().expect("the membership must have a voter")
    }

    /// The reason to refuse a request, if any.
    fn refusal(&self) -> Option<Rejection> {
        if self.me != self.server() {
            return Some(Rejection::NotLeader { leader: Some(self.server()) });
        }
        self.failed.then_some(Rejection::Stopped)
    }

    fn append(&mut self, payload: Payload, fx: &mut Effects<Self>) -> Mark {
        self.last = self.last.next();
        let mark = Mark { epoch: EPOCH, index: self.last };
        let entry = Entry { mark, payload };
        let token = fx.persist(vec![Record(entry.clone())]);
        self.writing.push_back((token, entry));
        mark
    }

    fn commit(&mut self, entries: Vec<Entry>, fx: &mut Effects<Self>) {
        let Some(last) = entries.last() else { return };
        assert_eq!(
            entries[0].mark.index,
            self.commit.next(),
            "the first newly committed entry must directly follow the commit index"
        );
        self.commit = last.mark.index;
        fx.push(Effect::Commit(entries));
    }
}

impl Replica for Solo {
    const NAME: &'static str = "solo";
    const FAILURES: FailureModel = FailureModel { stable_storage: true, tolerated_percent: 0 };
    /// The mark of an entry that was lost before it became durable is reused.
    const LOG: LogShape = LogShape::None;
    type Options = Options;
    type Message = Message;
    type Timer = Timer;
    type Record = Record;

    fn start(cluster: &Cluster<Options>, durable: Recovered<Record>, fx: &mut Effects<Self>) -> Self {
        let log = durable.log().log;
        let mut solo = Self {
            me: cluster.me,
            members: cluster.founders.clone(),
            last: log.last().index,
            commit: durable.applied.index,
            writing: VecDeque::new(),
            failed: false,
        };
        // Every recovered entry is durable, so commit those that the service has not applied.
        solo.commit(log.entries_behind(durable.applied.index).to_vec(), fx);
        solo
    }

    fn on_message(&mut self, _: NodeId, message: Message, _: &mut Effects<Self>) {
        match message {}
    }

    fn on_timer(&mut self, timer: Timer, _: &mut Effects<Self>) {
        match timer {}
    }

    fn on_durable(&mut self, token: Token, fx: &mut Effects<Self>) {
        // Writes become durable in order, so `token` covers every earlier write.
        let mut durable = Vec::new();
        while let Some((_, entry)) = self.writing.pop_front_if(|(write, _)| *write <= token) {
            durable.push(entry);
        }
        self.commit(durable, fx);
    }

    fn on_failed(&mut self, _: Token, _: &mut Effects<Self>) {
        self.failed = true;
    }

    fn on_applied(&mut self, applied: Index, durable: Mark, fx: &mut Effects<Self>) {
        assert!(
            durable.index <= applied && applied <= self.commit,
            "the indices must satisfy durable <= applied <= commit"
        );
        fx.push(Effect::Purge { below: durable.index.next() });
    }

    /// The last entry is all of Solo's state, so a new one replaces it.
    fn release_journal(&mut self, fx: &mut Effects<Self>) {
        if self.refusal().is_none() {
            self.append(Payload::Noop, fx);
        }
    }

    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
        if let Some(reason) = self.refusal() {
            return fx.push(Effect::Reject { request, reason });
        }
        let mark = self.append(Payload::Command(command), fx);
        fx.push(Effect::Proposed { request, mark });
    }

    fn read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        fx.push(match self.refusal() {
            Some(reason) => Effect::Reject { request, reason },
            None => Effect::ReadAt { request, index: self.commit },
        });
    }

    fn view(&self) -> View {
        let role = if self.me == self.server() { Role::Leader } else { Role::Follower };
        let last = Mark { epoch: EPOCH, index: self.last };
        let leader = Some(self.server());
        View { role, epoch: EPOCH, leader, last, commit: self.commit, broken: None }
    }

    fn membership(&self) -> &Membership {
        &self.members
    }
}
