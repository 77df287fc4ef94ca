//! The safety laws, named after the monitors of simulated runs.
//!
//! Every transition is checked, and a state that breaks a law has no successors. The state holds only the history that
//! the laws need: each epoch's leader and every committed entry. All other checks use the states before and after the
//! transition, so irrelevant history never distinguishes two states.

use std::fmt;
use std::sync::Arc;

use contract::{
    Entry, Epoch, Index, JournalRecord, LogShape, Mark, NodeId, Payload, Profile, Replica, Role, View,
};
use protocols::KvService;

use crate::node::Output;
use crate::state::Site;

/// A safety property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Law {
    /// At most one leader per epoch (Raft §5.2).
    OneLeader,
    /// An index and an epoch identify one entry and one prefix (Raft §5.3), in the logs as they stand.
    LogMatching,
    /// The leader of a later epoch holds every committed entry (Raft §5.4).
    LeaderCompleteness,
    /// The entry committed at an index is the same on all nodes, for ever (Raft §5.4.3).
    StateMachineSafety,
    /// An acceptor accepts nothing below what it has promised, and a ballot proposes one value in a slot
    /// (Paxos Made Simple, §2.2), in the journals as they stand.
    PromisesKept,
    /// The commit index and the epoch never fall while a node is up.
    CommitMonotonic,
    /// No node receives input that contradicts a law of the protocol.
    ProtocolLaws,
    /// Clients see one copy of the service.
    Linearizable,
    /// The assertions of the code under test hold.
    Asserts,
}

impl Law {
    pub(crate) const ALL: [Self; 9] = [
        Self::OneLeader,
        Self::LogMatching,
        Self::LeaderCompleteness,
        Self::StateMachineSafety,
        Self::PromisesKept,
        Self::CommitMonotonic,
        Self::ProtocolLaws,
        Self::Linearizable,
        Self::Asserts,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::OneLeader => "one-leader-per-term",
            Self::LogMatching => "log-matching",
            Self::LeaderCompleteness => "leader-completeness",
            Self::StateMachineSafety => "state-machine-safety",
            Self::PromisesKept => "promises-kept",
            Self::CommitMonotonic => "commit-monotonic",
            Self::ProtocolLaws => "protocol-laws",
            Self::Linearizable => "linearizable",
            Self::Asserts => "asserts",
        }
    }
}

/// A law that was broken, and how.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Broken {
    pub(crate) law: Law,
    pub(crate) message: Arc<str>,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.law.name(), self.message)
    }
}

pub(crate) fn broken(law: Law, message: impl AsRef<str>) -> Broken {
    Broken { law, message: message.as_ref().into() }
}

/// The history that the laws need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Past {
    /// In order of epochs.
    leaders: Vec<(Epoch, NodeId)>,
    /// The committed entries from index 1, each with the epoch of the node that committed it first.
    committed: Vec<(Entry, Epoch)>,
}

/// A node's log, including writes in flight.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    /// The log begins after this index.
    start: Index,
    entries: Vec<Entry>,
}

impl Log {
    /// Rebuilds the log from records. The oldest may have been purged.
    pub(crate) fn of<'a, Rec: JournalRecord + 'a>(records: impl Iterator<Item = &'a Rec>) -> Self {
        let mut log = Self::default();
        for record in records {
            if let Some(start) = record.log_start() {
                // A log that lacks the start entry is discarded whole.
                match log.entries.iter().position(|entry| entry.mark == start) {
                    Some(place) => drop(log.entries.drain(..=place)),
                    None => log.entries.clear(),
                }
                log.start = start.index;
            }
            if let Some(entry) = record.entry() {
                let before = entry.mark.index.prev();
                log.entries.retain(|held| held.mark.index <= before);
                if log.entries.is_empty() && before != log.start {
                    log.start = before;
                }
                log.entries.push(entry.clone());
            }
        }
        log
    }

    fn at(&self, mark: Mark) -> Option<usize> {
        self.entries.iter().position(|entry| entry.mark == mark)
    }
}

/// The promises and accepted values in a node's journal.
#[derive(Clone, Debug, Default)]
pub(crate) struct Acceptor {
    accepted: Vec<(Mark, Payload)>,
    /// A promise, and a lower ballot that the node promised or accepted after it.
    went_back: Option<(Epoch, Epoch)>,
}

impl Acceptor {
    /// Rebuilds the acceptor from records. The oldest may have been purged.
    pub(crate) fn of<'a, Rec: JournalRecord + 'a>(records: impl Iterator<Item = &'a Rec>) -> Self {
        let (mut acceptor, mut promised) = (Self::default(), Epoch::ZERO);
        for record in records {
            let ballots = [record.promised(), record.accepted().map(|mark| mark.epoch)];
            for ballot in ballots.into_iter().flatten() {
                if ballot < promised {
                    acceptor.went_back.get_or_insert((promised, ballot));
                }
                promised = ballot;
            }
            if let (Some(mark), Some(entry)) = (record.accepted(), record.entry()) {
                acceptor.accepted.push((mark, entry.payload.clone()));
            }
        }
        acceptor
    }
}

/// Whether two entries are the same decision. In a log of slots, the deciding ballot does not matter.
fn same(log: LogShape, one: &Entry, other: &Entry) -> bool {
    one.payload == other.payload && (one.mark == other.mark || log != LogShape::Chain)
}

impl Past {
    /// How many epochs had a leader.
    pub(crate) fn reigns(&self) -> usize {
        self.leaders.len()
    }

    /// Whether a node's output holds anything to check and record.
    pub(crate) fn concerns<R: Replica>(out: &Output<R>) -> bool {
        !(out.steps.is_empty() && out.committed.is_empty() && out.installed.is_none())
    }

    /// Checks a node's output against the laws and records it.
    pub(crate) fn look<R: Replica>(
        &mut self,
        protocol: &Profile<R::Timer>,
        me: NodeId,
        site: &Site<R>,
        out: &Output<R>,
    ) -> Option<Broken> {
        let log = protocol.log;
        // An in-memory log, such as VR's, has no journal to check.
        let journal = (log == LogShape::Chain && protocol.failures.stable_storage).then_some(&site.log);
        // Leaders are checked first, against the entries committed before this step.
        let led = out.steps.iter().find_map(|(before, after)| self.step(me, before, after, journal));
        let committed = out.committed.iter().find_map(|entry| self.commit(log, me, entry, site.view.epoch));
        let installed = out.installed.iter().flatten().find_map(|entry| self.install(log, me, entry));
        led.or(committed).or(installed)
    }

    fn step(&mut self, me: NodeId, before: &View, after: &View, journal: Option<&Log>) -> Option<Broken> {
        if let Some(law) = after.broken {
            return Some(broken(Law::ProtocolLaws, format!("{me} received input that violates {law}")));
        }
        if after.commit < before.commit {
            let (from, to) = (before.commit, after.commit);
            let message = format!("the commit index of {me} went back from {from} to {to}");
            return Some(broken(Law::CommitMonotonic, message));
        }
        if after.epoch < before.epoch {
            let (from, to) = (before.epoch, after.epoch);
            return Some(broken(
                Law::CommitMonotonic,
                format!("the term of {me} went back from {from} to {to}"),
            ));
        }
        let elected = before.role != Role::Leader || before.epoch != after.epoch;
        if after.role == Role::Leader && elected { self.elect(me, after.epoch, journal) } else { None }
    }

    fn elect(&mut self, me: NodeId, epoch: Epoch, journal: Option<&Log>) -> Option<Broken> {
        match self.leaders.binary_search_by_key(&epoch, |(epoch, _)| *epoch) {
            Ok(place) if self.leaders[place].1 != me => {
                let other = self.leaders[place].1;
                let message = format!("{me} became leader of {epoch}, which {other} already led");
                return Some(broken(Law::OneLeader, message));
            }
            Ok(_) => {}
            Err(place) => self.leaders.insert(place, (epoch, me)),
        }
        let log = journal?;
        let lacks = |(entry, said): &&(Entry, Epoch)| {
            *said < epoch && entry.mark.index > log.start && !log.entries.contains(entry)
        };
        let (entry, _) = self.committed.iter().find(lacks)?;
        let message = format!("{me} became leader of {epoch} without the committed entry {}", entry.mark);
        Some(broken(Law::LeaderCompleteness, message))
    }

    fn commit(&mut self, log: LogShape, me: NodeId, entry: &Entry, epoch: Epoch) -> Option<Broken> {
        let place = usize::try_from(entry.mark.index.0).expect("a log is short").checked_sub(1)?;
        match self.committed.get(place) {
            Some((known, _)) if same(log, known, entry) => None,
            Some((known, _)) => {
                let message = format!(
                    "{me} took {} with {} for committed, where {} with {} was",
                    entry.mark,
                    told(entry),
                    known.mark,
                    told(known)
                );
                Some(broken(Law::StateMachineSafety, message))
            }
            None if place > self.committed.len() => {
                let message = format!("{me} took {} for committed before what stands before it", entry.mark);
                Some(broken(Law::StateMachineSafety, message))
            }
            None => {
                self.committed.push((entry.clone(), epoch));
                None
            }
        }
    }

    fn install(&self, log: LogShape, me: NodeId, entry: &Entry) -> Option<Broken> {
        let place = usize::try_from(entry.mark.index.0).expect("a log is short") - 1;
        let known = self.committed.get(place).is_some_and(|(known, _)| same(log, known, entry));
        let message =
            || format!("{me} installed a snapshot with an entry {} that was not committed", entry.mark);
        (!known).then(|| broken(Law::StateMachineSafety, message()))
    }
}

fn told(entry: &Entry) -> String {
    match &entry.payload {
        Payload::Noop => "nothing in it".to_owned(),
        Payload::Command(command) => KvService::decode(&command.data).op.to_string(),
        Payload::Membership(membership) => format!("the members {membership}"),
    }
}

/// Checks a node's current journal against all others.
pub(crate) fn journals<R: Replica>(log: LogShape, me: NodeId, sites: &[Arc<Site<R>>]) -> Option<Broken> {
    match log {
        LogShape::Chain => log_matching(me, sites),
        LogShape::Slots => promises_kept(me, sites),
        LogShape::None => None,
    }
}

/// Checks that an acceptor keeps its promises, and agrees with the others on each ballot's value.
fn promises_kept<R: Replica>(me: NodeId, sites: &[Arc<Site<R>>]) -> Option<Broken> {
    let mine = &sites[me.slot()].acceptor;
    if let Some((promised, ballot)) = mine.went_back {
        let message = format!("{me} went back from its promise of {promised} to {ballot}");
        return Some(broken(Law::PromisesKept, message));
    }
    others(me, sites).find_map(|(other, site)| {
        let theirs = &site.acceptor.accepted;
        let differs = |(mark, value): &&(Mark, Payload)| {
            theirs.iter().any(|(same, another)| same == mark && another != value)
        };
        let (mark, _) = mine.accepted.iter().find(differs)?;
        Some(broken(Law::PromisesKept, format!("{me} and {other} accepted different values at {mark}")))
    })
}

fn others<R: Replica>(me: NodeId, sites: &[Arc<Site<R>>]) -> impl Iterator<Item = (NodeId, &Arc<Site<R>>)> {
    (1..).map(NodeId).zip(sites).filter(move |(other, _)| *other != me)
}

/// Checks a node's current log against all others.
fn log_matching<R: Replica>(me: NodeId, sites: &[Arc<Site<R>>]) -> Option<Broken> {
    let mine = &sites[me.slot()].log;
    others(me, sites).find_map(|(other, site)| {
        // Two logs that share an entry must agree on all earlier entries that both hold.
        let shared = |(here, entry): (usize, &Entry)| Some((here, site.log.at(entry.mark)?));
        let (here, there) = mine.entries.iter().enumerate().rev().find_map(shared)?;
        let mut pairs = mine.entries[..=here].iter().rev().zip(site.log.entries[..=there].iter().rev());
        let (entry, _) = pairs.find(|(one, two)| one != two)?;
        let last = mine.entries[here].mark;
        let message = format!("{me} and {other} agree at {last} but not on {}", entry.mark);
        Some(broken(Law::LogMatching, message))
    })
}
