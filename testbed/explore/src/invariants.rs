//! The invariants, named after the monitors of simulated runs.
//!
//! Every transition is checked, and a state that breaks an invariant has no successors. The state holds only the
//! history that the invariants need: each epoch's leader and every committed entry. All other checks use the states
//! before and after the transition, so irrelevant history never distinguishes two states.

use std::fmt;
use std::sync::Arc;

use contract::{
    Entry, Epoch, Index, JournalRecord, LogShape, Mark, NodeId, Payload, Profile, Replica, Role, View,
};
use protocols::KvService;

use crate::node::NodeOutput;
use crate::state::NodeState;

/// A safety property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Invariant {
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
    /// No node receives input that contradicts an invariant of the protocol.
    ProtocolLaws,
    /// Clients see one copy of the service.
    Linearizable,
    /// The assertions of the code under test hold.
    Asserts,
}

impl Invariant {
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

    /// Whether the search checks it for a protocol.
    pub(crate) fn applies_to<T>(self, protocol: &Profile<T>) -> bool {
        match self {
            Self::LogMatching => protocol.log == LogShape::Chain,
            Self::LeaderCompleteness => protocol.log == LogShape::Chain && protocol.failures.stable_storage,
            Self::PromisesKept => protocol.log == LogShape::Slots,
            _ => true,
        }
    }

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

/// Every state has room for a violation, so it is one pointer.
pub(crate) type Violation = Arc<ViolationDetails>;

/// A violated invariant, with a description of the violation.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct ViolationDetails {
    pub(crate) invariant: Invariant,
    /// The nodes that it accuses.
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) message: String,
}

impl fmt::Display for ViolationDetails {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant.name(), self.message)
    }
}

pub(crate) fn violation(invariant: Invariant, nodes: &[NodeId], message: impl AsRef<str>) -> Violation {
    Arc::new(ViolationDetails { invariant, nodes: nodes.into(), message: message.as_ref().into() })
}

/// The history that the invariants need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct LeaderAndCommitHistory {
    /// In order of epochs.
    leaders: Vec<(Epoch, NodeId)>,
    /// The committed entries from index 1, each with the epoch of the node that committed it first.
    committed: Vec<(Entry, Epoch)>,
}

/// A node's log, including writes in flight.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeLog {
    /// The log begins after this index.
    start: Index,
    entries: Vec<Entry>,
}

impl NodeLog {
    /// Rebuilds the log from records. The oldest may have been purged.
    pub(crate) fn of<'a, Rec: JournalRecord + 'a>(records: impl Iterator<Item = &'a Rec>) -> Self {
        let mut log = Self::default();
        for record in records {
            if let Some(start) = record.log_start() {
                // This record moves the log's start to the entry `start`. If the log does not contain that entry, the
                // whole log is stale or conflicting, so clear it.
                match log.entries.iter().position(|entry| entry.mark == start) {
                    Some(index) => drop(log.entries.drain(..=index)),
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
pub(crate) struct AcceptorState {
    accepted: Vec<(Mark, Payload)>,
    /// A promise, and a lower ballot that the node promised or accepted after it.
    broken_promise: Option<(Epoch, Epoch)>,
}

impl AcceptorState {
    /// Rebuilds the acceptor from records. The oldest may have been purged.
    pub(crate) fn of<'a, Rec: JournalRecord + 'a>(records: impl Iterator<Item = &'a Rec>) -> Self {
        let (mut acceptor, mut promised) = (Self::default(), Epoch::ZERO);
        for record in records {
            let ballots = [record.promised(), record.accepted().map(|mark| mark.epoch)];
            for ballot in ballots.into_iter().flatten() {
                if ballot < promised {
                    acceptor.broken_promise.get_or_insert((promised, ballot));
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

impl LeaderAndCommitHistory {
    /// How many epochs had a leader.
    pub(crate) fn leader_count(&self) -> usize {
        self.leaders.len()
    }

    /// Whether a node's output holds anything to check and record.
    pub(crate) fn is_affected_by<R: Replica>(out: &NodeOutput<R>) -> bool {
        !(out.view_changes.is_empty() && out.committed.is_empty() && out.installed.is_none())
    }

    /// Checks a node's output against the invariants and records it.
    pub(crate) fn check_output<R: Replica>(
        &mut self,
        protocol: &Profile<R::Timer>,
        me: NodeId,
        node_state: &NodeState<R>,
        out: &NodeOutput<R>,
    ) -> Option<Violation> {
        let log = protocol.log;
        // The leader completeness check reads the log from the on-disk journal. Skip the check for protocols that
        // keep their log only in memory, such as Viewstamped Replication.
        let journal = Invariant::LeaderCompleteness.applies_to(protocol).then_some(&node_state.log);
        // Check elections before recording the new commits. A new leader need not hold entries that are first committed
        // in this same transition.
        let led = out
            .view_changes
            .iter()
            .find_map(|(before, after)| self.check_view_change(me, before, after, journal));
        let committed =
            out.committed.iter().find_map(|entry| self.check_commit(log, me, entry, node_state.view.epoch));
        let installed = out.installed.iter().flatten().find_map(|entry| self.check_install(log, me, entry));
        led.or(committed).or(installed)
    }

    fn check_view_change(
        &mut self,
        me: NodeId,
        before: &View,
        after: &View,
        journal: Option<&NodeLog>,
    ) -> Option<Violation> {
        if let Some(law) = after.broken {
            return Some(violation(
                Invariant::ProtocolLaws,
                &[me],
                format!("{me} received input that violates {law}"),
            ));
        }
        if after.commit < before.commit {
            let (from, to) = (before.commit, after.commit);
            let message = format!("the commit index of {me} went back from {from} to {to}");
            return Some(violation(Invariant::CommitMonotonic, &[me], message));
        }
        if after.epoch < before.epoch {
            let (from, to) = (before.epoch, after.epoch);
            return Some(violation(
                Invariant::CommitMonotonic,
                &[me],
                format!("the term of {me} went back from {from} to {to}"),
            ));
        }
        let elected = before.role != Role::Leader || before.epoch != after.epoch;
        if after.role == Role::Leader && elected {
            self.check_election(me, after.epoch, journal)
        } else {
            None
        }
    }

    fn check_election(&mut self, me: NodeId, epoch: Epoch, journal: Option<&NodeLog>) -> Option<Violation> {
        match self.leaders.binary_search_by_key(&epoch, |(epoch, _)| *epoch) {
            Ok(index) if self.leaders[index].1 != me => {
                let other = self.leaders[index].1;
                let message = format!("{me} became leader of {epoch}, which {other} already led");
                return Some(violation(Invariant::OneLeader, &[me, other], message));
            }
            Ok(_) => {}
            Err(index) => self.leaders.insert(index, (epoch, me)),
        }
        let log = journal?;
        let lacks = |(entry, commit_epoch): &&(Entry, Epoch)| {
            *commit_epoch < epoch && entry.mark.index > log.start && !log.entries.contains(entry)
        };
        let (entry, _) = self.committed.iter().find(lacks)?;
        let message = format!("{me} became leader of {epoch} without the committed entry {}", entry.mark);
        Some(violation(Invariant::LeaderCompleteness, &[me], message))
    }

    fn check_commit(&mut self, log: LogShape, me: NodeId, entry: &Entry, epoch: Epoch) -> Option<Violation> {
        let index =
            usize::try_from(entry.mark.index.0).expect("a log index should fit a usize").checked_sub(1)?;
        match self.committed.get(index) {
            Some((known, _)) if same(log, known, entry) => None,
            Some((known, _)) => {
                let message = format!(
                    "{me} took {} with {} for committed, where {} with {} was",
                    entry.mark,
                    describe_payload(entry),
                    known.mark,
                    describe_payload(known)
                );
                Some(violation(Invariant::StateMachineSafety, &[me], message))
            }
            None if index > self.committed.len() => {
                let message = format!("{me} took {} for committed before what stands before it", entry.mark);
                Some(violation(Invariant::StateMachineSafety, &[me], message))
            }
            None => {
                self.committed.push((entry.clone(), epoch));
                None
            }
        }
    }

    fn check_install(&self, log: LogShape, me: NodeId, entry: &Entry) -> Option<Violation> {
        let index = usize::try_from(entry.mark.index.0).expect("a log index should fit a usize") - 1;
        let known = self.committed.get(index).is_some_and(|(known, _)| same(log, known, entry));
        let message =
            || format!("{me} installed a snapshot with an entry {} that was not committed", entry.mark);
        (!known).then(|| violation(Invariant::StateMachineSafety, &[me], message()))
    }
}

fn describe_payload(entry: &Entry) -> String {
    match &entry.payload {
        Payload::Noop => "nothing in it".to_owned(),
        Payload::Command(command) => KvService::decode(&command.data).op.to_string(),
        Payload::Membership(membership) => format!("the members {membership}"),
    }
}

/// Checks a node's current journal against all others.
pub(crate) fn check_journals<R: Replica>(
    log: LogShape,
    me: NodeId,
    nodes: &[Arc<NodeState<R>>],
) -> Option<Violation> {
    match log {
        LogShape::Chain => log_matching(me, nodes),
        LogShape::Slots => promises_kept(me, nodes),
        LogShape::None => None,
    }
}

/// Checks that an acceptor keeps its promises, and agrees with the others on each ballot's value.
fn promises_kept<R: Replica>(me: NodeId, nodes: &[Arc<NodeState<R>>]) -> Option<Violation> {
    let mine = &nodes[me.slot()].acceptor;
    if let Some((promised, ballot)) = mine.broken_promise {
        let message = format!("{me} went back from its promise of {promised} to {ballot}");
        return Some(violation(Invariant::PromisesKept, &[me], message));
    }
    others(me, nodes).find_map(|(other, node_state)| {
        let theirs = &node_state.acceptor.accepted;
        let differs = |(mark, value): &&(Mark, Payload)| {
            theirs.iter().any(|(same, another)| same == mark && another != value)
        };
        let (mark, _) = mine.accepted.iter().find(differs)?;
        Some(violation(
            Invariant::PromisesKept,
            &[me, other],
            format!("{me} and {other} accepted different values at {mark}"),
        ))
    })
}

fn others<R: Replica>(
    me: NodeId,
    nodes: &[Arc<NodeState<R>>],
) -> impl Iterator<Item = (NodeId, &Arc<NodeState<R>>)> {
    (1..).map(NodeId).zip(nodes).filter(move |(other, _)| *other != me)
}

/// Checks a node's current log against all others.
fn log_matching<R: Replica>(me: NodeId, nodes: &[Arc<NodeState<R>>]) -> Option<Violation> {
    let mine = &nodes[me.slot()].log;
    others(me, nodes).find_map(|(other, node_state)| {
        // Two logs that share an entry must agree on all earlier entries that both hold.
        let shared = |(here, entry): (usize, &Entry)| Some((here, node_state.log.at(entry.mark)?));
        let (here, there) = mine.entries.iter().enumerate().rev().find_map(shared)?;
        let mut pairs = mine.entries[..=here].iter().rev().zip(node_state.log.entries[..=there].iter().rev());
        let (entry, _) = pairs.find(|(one, two)| one != two)?;
        let last = mine.entries[here].mark;
        let message = format!("{me} and {other} agree at {last} but not on {}", entry.mark);
        Some(violation(Invariant::LogMatching, &[me, other], message))
    })
}
