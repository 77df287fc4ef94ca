//! Rebuilds the nodes' logs from their reports, and shows them to the watch as the steps of replicas.
//!
//! A report says that an entry is durable, so a log outlives its node's crashes. Nodes report no truncation. A log may
//! therefore seem to hold more than it does, which can hide a violation but cannot invent one.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use contract::{Effect, Entry, Index, Mark, Membership, NodeId, Observer as _, Payload, Role, Token, View};

use super::replica::{LogRecord, ProgramReplica};
use harness::measure::Gauges;
use harness::report::Violation;
use harness::watch::Watch;
use harness::watch::audit::{AuditCheck, no_quorum};
use timeline::sentence;

/// Every write is durable when it is reported, so one token serves all.
const TOKEN: Token = Token(0);

struct NodeLog {
    /// The last entry of its snapshot.
    start: Mark,
    /// The entries after that.
    entries: Vec<Entry>,
    view: View,
    /// Whether the watch has seen this log since the node's start.
    is_announced: bool,
}

impl NodeLog {
    fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(usize::try_from(index.0.checked_sub(self.start.index.0 + 1)?).ok()?)
    }

    fn holds(&self, mark: Mark) -> bool {
        self.get(mark.index).is_some_and(|entry| entry.mark == mark)
    }

    fn after(&self, index: Index) -> &[Entry] {
        &self.entries[self.entries.partition_point(|entry| entry.mark.index <= index)..]
    }
}

fn membership_of(entry: &Entry) -> Option<&Membership> {
    if let Payload::Membership(membership) = &entry.payload { Some(membership) } else { None }
}

pub(super) struct ReportedLogs {
    watch: Rc<Watch<ProgramReplica>>,
    nodes: Vec<NodeLog>,
    /// The committed entries from index 1 on, each with the first node that reported it.
    committed: Vec<(Mark, NodeId)>,
    /// The last committed membership.
    membership: Membership,
    /// The hash of the state at each index, and the first node that reported it.
    states: BTreeMap<Index, (u64, NodeId)>,
}

impl ReportedLogs {
    pub(super) fn new(
        watch: Rc<Watch<ProgramReplica>>,
        nodes: u16,
        founders: Membership,
        view: View,
    ) -> Self {
        let empty = |_| NodeLog { start: Mark::ZERO, entries: Vec::new(), view, is_announced: false };
        let (committed, states) = Default::default();
        Self { watch, nodes: (0..nodes).map(empty).collect(), committed, membership: founders, states }
    }

    pub(super) fn changed_role(&mut self, node: NodeId, before: &View, after: &View) {
        let view = &mut self.nodes[node.slot()].view;
        let [before, after] = [before, after].map(|it| View { last: view.last, commit: view.commit, ..*it });
        *view = after;
        self.watch.stepped(node, &before, &after, &[]);
    }

    pub(super) fn went_down(&mut self, node: NodeId) {
        let log = &mut self.nodes[node.slot()];
        log.view = View { role: Role::Follower, leader: None, commit: Index::ZERO, ..log.view };
        log.is_announced = false;
    }

    /// The gauges of these live nodes. The lag is that of their commit indices.
    pub(super) fn gauges(&self, live: impl Iterator<Item = NodeId> + Clone) -> Gauges {
        let views = live.map(|node| &self.nodes[node.slot()].view);
        let commits = views.clone().map(|view| view.commit.0);
        Gauges {
            leaders: views.clone().filter(|view| view.role == Role::Leader).count() as u64,
            epoch: views.map(|view| view.epoch.0).max().unwrap_or(0),
            lag: commits.clone().max().unwrap_or(0) - commits.min().unwrap_or(0),
            ..Gauges::default()
        }
    }

    /// Whether a node has a log, and has reported nothing of it since its start.
    pub(super) fn is_recovering(&self, node: NodeId) -> bool {
        let log = &self.nodes[node.slot()];
        !log.is_announced && log.view.last != Mark::ZERO
    }

    pub(super) fn appended(&mut self, node: NodeId, entry: Entry) -> Result<(), Violation> {
        self.announce(node);
        let (log, mark) = (&self.nodes[node.slot()], entry.mark);
        if mark.index <= log.start.index || log.get(mark.index) == Some(&entry) {
            return Ok(());
        }
        if mark.index > log.view.last.index.next() {
            // Only a snapshot explains a gap, and a snapshot holds only committed entries.
            let message = || sentence!("{node} wrote entry {mark} but holds none before it", node);
            let end = self.committed_at(mark.index.prev());
            let (end, _) =
                end.ok_or_else(|| Violation::stating("log-matching", message()).with_nodes([node]))?;
            self.install(node, end);
        }
        let log = &mut self.nodes[node.slot()];
        log.entries.truncate((mark.index.0 - log.start.index.0 - 1) as usize);
        log.entries.push(entry.clone());
        self.write(node, mark, LogRecord::Entry(entry));
        Ok(())
    }

    pub(super) fn committed(&mut self, node: NodeId, mark: Mark) -> Result<(), Violation> {
        self.announce(node);
        let effects = match self.committed_at(mark.index) {
            Some((known, _)) if known == mark => Vec::new(),
            Some((known, first)) => {
                let message =
                    sentence!("{node} committed {mark}, where {first} had committed {known}", node, first);
                // The timeline must show the commit that the finding is about.
                self.step(node, mark, &[], |view| view.commit = view.commit.max(mark.index));
                return Err(Violation::stating("state-machine-safety", message).with_nodes([node, first]));
            }
            None => vec![Effect::Commit(self.commit_new_entries(node, mark)?)],
        };
        let log = &self.nodes[node.slot()];
        // The node has installed a snapshot, or a quorum was faster than its own disk.
        if mark.index > log.start.index && !log.holds(mark) {
            self.install(node, mark);
        }
        self.step(node, mark, &effects, |view| view.commit = view.commit.max(mark.index));
        Ok(())
    }

    pub(super) fn applied(&mut self, node: NodeId, index: Index, hash: u64) -> Result<(), Violation> {
        let (known, first) = *self.states.entry(index).or_insert((hash, node));
        let message =
            || sentence!("{node} has another state at index {index} than {first} had there", node, first);
        if known == hash {
            Ok(())
        } else {
            Err(Violation::stating("states-equal", message()).with_nodes([node, first]))
        }
    }

    fn committed_at(&self, index: Index) -> Option<(Mark, NodeId)> {
        self.committed.get(usize::try_from(index.0.checked_sub(1)?).ok()?).copied()
    }

    /// Checks the first report of a commit, and returns the entries that it adds.
    fn commit_new_entries(&mut self, node: NodeId, mark: Mark) -> Result<Vec<Entry>, Violation> {
        let last = self.committed.last().map_or(Mark::ZERO, |(mark, _)| *mark);
        let holds = |node: NodeId| self.nodes.get(node.slot()).is_some_and(|log| log.holds(mark));
        // A report may lag behind the decision. So any membership counts that may have been in force since the last one.
        let proposed = self.nodes.iter().flat_map(|log| log.after(last.index)).filter_map(membership_of);
        let memberships = BTreeSet::from_iter(proposed.chain([&self.membership]));
        let has_quorum = memberships.iter().any(|it| it.is_quorum(holds));
        let holder = if has_quorum { self.nodes.iter().find(|log| log.holds(mark)) } else { None };
        let Some(holder) = holder else {
            let holders = (1..=self.nodes.len() as u16).map(NodeId).filter(|node| holds(*node));
            let ends = (1..)
                .map(NodeId)
                .zip(&self.nodes)
                .map(|(id, log)| format!("the log of {id} ends at {}", log.view.last));
            let evidence = memberships
                .iter()
                .map(|it| format!("a membership that may count: {it}"))
                .chain(ends)
                .collect();
            let violation =
                no_quorum(node, mark, holders).into_violation(AuditCheck::CommittedOnQuorum.name());
            return Err(violation.with_evidence(evidence));
        };
        if last.index > holder.start.index && !holder.holds(last) {
            let message =
                sentence!("{node} committed {mark}, whose log lacks the committed entry {last}", node);
            return Err(Violation::stating("state-machine-safety", message).with_nodes([node]));
        }
        let entries = holder.after(last.index)[..(mark.index.0 - last.index.0) as usize].to_vec();
        entries
            .iter()
            .filter_map(membership_of)
            .for_each(|membership| self.membership.clone_from(membership));
        self.committed.extend(entries.iter().map(|entry| (entry.mark, node)));
        Ok(entries)
    }

    /// Replaces a node's log by a snapshot.
    fn install(&mut self, node: NodeId, end: Mark) {
        let log = &mut self.nodes[node.slot()];
        (log.start, log.entries) = (end, Vec::new());
        self.write(node, end, LogRecord::Start(end));
    }

    fn write(&mut self, node: NodeId, last: Mark, record: LogRecord) {
        self.step(node, last, &[Effect::Persist { token: TOKEN, records: vec![record] }], |view| {
            view.last = last
        });
        self.watch.durable(node, TOKEN);
    }

    fn step(
        &mut self,
        node: NodeId,
        mark: Mark,
        effects: &[Effect<ProgramReplica>],
        change: impl FnOnce(&mut View),
    ) {
        let view = &mut self.nodes[node.slot()].view;
        let before = *view;
        change(view);
        // The report of a role may lag. A node that handles an entry has at least that entry's term.
        if mark.epoch > view.epoch {
            (view.epoch, view.role, view.leader) = (mark.epoch, Role::Follower, None);
        }
        self.watch.stepped(node, &before, view, effects);
    }

    /// Shows the watch the log with which a node has started. A program without a log never gets here.
    fn announce(&mut self, node: NodeId) {
        let log = &mut self.nodes[node.slot()];
        if !std::mem::replace(&mut log.is_announced, true) {
            let start = (log.start != Mark::ZERO).then_some(LogRecord::Start(log.start));
            let records =
                Vec::from_iter(start.into_iter().chain(log.entries.iter().cloned().map(LogRecord::Entry)));
            self.watch.started(node, &log.view, &records, log.start);
        }
    }
}
