//! The abstract states of a replica group.
//!
//! A replica's *shape* holds no term, index or node id, only how it stands to the others. Its facts are those on which
//! the monitors' invariants depend, so a near miss is a rare shape. Examples are a leader of an old term, or a
//! candidate that lacks committed entries. The states are single events, pairs of shapes, and the outline of the whole
//! group.

use std::collections::{BTreeMap, BTreeSet};

use contract::placement::server_of;
use contract::{
    Batch, Change, Effect, Epoch, Index, JournalRecord, LogShape, Mark, Membership, NodeId, Payload, Replica,
    Role, Token, View,
};

use super::Coverage;
use super::hazards::{self, PreCrashState};
use crate::hash;

#[derive(Default)]
pub(crate) struct GroupCoverage {
    coverage: Coverage,
    pub(super) nodes: Vec<NodeCoverage>,
    pub(super) is_chain: bool,
    /// The highest epoch, the highest epoch of an entry, and the highest commit index that any node has had.
    pub(super) epoch: Epoch,
    pub(super) written: Epoch,
    commit: Index,
    /// The voters of the last committed membership.
    pub(super) voters: BTreeSet<NodeId>,
    /// The last entry that any node has handed to its service.
    pub(super) committed: Mark,
    /// The first index of each epoch after that entry's.
    starts: BTreeMap<Epoch, Index>,
    /// The hazards that are present.
    hazards: u32,
    /// The highest index whose changes were seen, and their kinds.
    changed: (Index, u64),
}

#[derive(Clone, Default)]
pub(super) struct NodeCoverage {
    /// Its latest view. It stays while the node is down.
    pub(super) view: Option<View>,
    pub(super) is_down: bool,
    /// The epoch in which it last restarted.
    pub(super) restart_epoch: Option<Epoch>,
    /// Whether it came back with a lower epoch or a shorter log.
    forgot: bool,
    promising: Option<Token>,
    pub(super) installing: Option<Token>,
    /// Its latest membership entry.
    pub(super) reconfigured: Mark,
    pub(super) before: PreCrashState,
    /// The highest epoch that it has led. A crash does not erase it.
    pub(super) led_epoch: Epoch,
    /// Whether it came back without a write that others rely on, and has reached no new epoch since.
    pub(super) has_lost: bool,
    /// Whether another log had a later epoch when it was last elected.
    pub(super) passed_over_newer: bool,
    /// Whether its last commit ended with an entry of an earlier epoch.
    pub(super) committed_old: bool,
    /// Its shape when it was last combined with the others.
    combined: u64,
}

/// The bits of a shape that its outline keeps.
const OUTLINE: u64 = 0xff;
/// The bits of a shape that do not flip with each entry.
const LASTING: u64 = 0x3fff;

impl GroupCoverage {
    pub(crate) fn new(coverage: Coverage, nodes: usize, log: LogShape) -> Self {
        Self {
            coverage,
            nodes: vec![NodeCoverage::default(); nodes],
            is_chain: log == LogShape::Chain,
            ..Self::default()
        }
    }

    pub(crate) fn founded_by(&mut self, founders: Membership) {
        self.voters = founders.voters;
    }

    pub(crate) fn deleted(&mut self, node: NodeId) {
        self.nodes[node.slot()] = NodeCoverage::default();
    }

    /// The first index that was written in an epoch after the last committed entry's.
    pub(super) fn start_of(&self, epoch: Epoch) -> Index {
        self.starts.get(&epoch).copied().unwrap_or(Index(u64::MAX))
    }

    /// Each new hazard is a state, alone and together with each other one.
    fn visit_hazards(&mut self, id: NodeId) {
        let now = hazards::of(self);
        let new = now & !std::mem::replace(&mut self.hazards, now);
        let each = |bits: u32| (0..u32::BITS).map(|bit| 1 << bit).filter(move |bit| bits & bit != 0);
        for pair in each(new).flat_map(|one| each(now).map(move |other| one | other)) {
            // Track coverage separately for groups of up to three voters and for larger groups, because a small group
            // needs fewer events to hit a bug.
            let state = hash::of([5, pair.into(), u64::from(self.voters.len() > 3)]);
            self.coverage.visit_near(state, Some(id), hazards::nearness(pair));
        }
    }

    fn shape(&self, node: &NodeCoverage) -> u64 {
        let Some(view) = &node.view else { return 0 };
        let is_restarted = node.restart_epoch == Some(view.epoch);
        let is_settled = view.leader.is_some() && view.last.epoch == self.epoch;
        let facts = [
            view.epoch < self.epoch,
            view.last.epoch < self.written,
            view.last.index < self.commit && !is_settled,
            view.last.index > self.commit && !is_settled,
            node.reconfigured.index > view.commit,
            view.last.epoch < view.epoch,
            view.last.index > view.commit && !is_settled,
            is_restarted,
            is_restarted && node.forgot,
            node.promising.is_some(),
            node.installing.is_some(),
            view.last.index > view.commit,
            view.commit < self.commit,
        ];
        let standing = match view.role {
            _ if node.is_down => 1,
            Role::Follower => 2 + u64::from(view.leader.is_some()),
            Role::Candidate => 4,
            Role::Leader => 5,
            Role::Recovering => 6,
        };
        (3..).zip(facts).fold(standing, |shape, (bit, fact)| shape | u64::from(fact) << bit)
    }

    /// Records that a node has changed. `effect_kinds` holds the kinds of its effects.
    fn visit_change(&mut self, id: NodeId, effect_kinds: u64) {
        let shape = self.shape(&self.nodes[id.slot()]);
        let before = std::mem::replace(&mut self.nodes[id.slot()].combined, shape & LASTING);
        self.coverage.visit(hash::of([1, before & 7, shape, effect_kinds]), Some(id));
        if before == shape & LASTING {
            return;
        }
        self.visit_hazards(id);
        let mut outlines = Vec::with_capacity(self.nodes.len());
        for (slot, other) in self.nodes.iter().enumerate() {
            let outline = self.shape(other) & OUTLINE;
            outlines.push(outline);
            if slot != id.slot() {
                self.coverage.visit(hash::of([2, shape & LASTING, outline]), Some(id));
            }
        }
        if (before ^ shape) & 7 != 0 && shape & 7 == 5 {
            outlines.sort_unstable();
            outlines.dedup();
            self.coverage.visit(outlines.into_iter().fold(hash::of([3]), hash::mix), Some(id));
        }
    }

    /// `has_lost` tells whether the node lacks a write that others rely on.
    pub(crate) fn started(&mut self, id: NodeId, view: &View, has_lost: bool) {
        let node = &mut self.nodes[id.slot()];
        let before = node.view.map_or(node.before, |old| PreCrashState {
            epoch: node.before.epoch.max(old.epoch),
            durable_epoch: node.before.durable_epoch.max(if node.promising.is_none() {
                old.epoch
            } else {
                Epoch::ZERO
            }),
            last: old.last,
        });
        *node = NodeCoverage {
            before,
            led_epoch: node.led_epoch,
            has_lost,
            reconfigured: Some(node.reconfigured)
                .filter(|mark| mark.index <= view.last.index)
                .unwrap_or_default(),
            view: Some(*view),
            restart_epoch: node.view.map(|_| view.epoch),
            forgot: node.view.is_some_and(|old| view.epoch < old.epoch || view.last < old.last),
            ..NodeCoverage::default()
        };
        self.visit_change(id, 0);
    }

    pub(crate) fn went_down(&mut self, id: NodeId) {
        self.nodes[id.slot()].is_down = true;
        self.visit_change(id, 0);
    }

    pub(crate) fn durable(&mut self, id: NodeId, token: Token) {
        let node = &mut self.nodes[id.slot()];
        let done = |pending: &mut Option<Token>| pending.take_if(|pending| *pending == token);
        if done(&mut node.promising).or(done(&mut node.installing)).is_some() {
            self.visit_change(id, 0);
        }
    }

    pub(crate) fn stepped<R: Replica>(
        &mut self,
        id: NodeId,
        before: &View,
        after: &View,
        effects: &[Effect<R>],
    ) {
        let is_elected = after.role == Role::Leader && before.role != Role::Leader;
        let is_newer =
            |other: &NodeCoverage| other.view.is_some_and(|other| other.last.epoch > before.last.epoch);
        let passes_over = is_elected && self.nodes.iter().any(is_newer);
        let servers = self.nodes.len();
        let node = &mut self.nodes[id.slot()];
        (node.view, node.is_down) = (Some(*after), false);
        if is_elected {
            (node.led_epoch, node.passed_over_newer) = (node.led_epoch.max(after.epoch), passes_over);
        }
        node.has_lost &= after.epoch <= node.before.epoch;
        let mut effect_kinds = u64::from(after.last.index < before.last.index);
        for effect in effects {
            effect_kinds |= 1
                << match effect {
                    Effect::Persist { token, records } => {
                        if records.iter().any(JournalRecord::is_hard_state) {
                            node.promising = Some(*token);
                        }
                        let mut overwrites = false;
                        for entry in records.iter().filter_map(JournalRecord::entry) {
                            overwrites |= entry.mark.index <= before.last.index;
                            if matches!(entry.payload, Payload::Membership(_)) {
                                node.reconfigured = entry.mark;
                            } else if entry.mark.index <= node.reconfigured.index {
                                node.reconfigured = Mark::ZERO;
                            }
                            if entry.mark.epoch > self.committed.epoch {
                                self.starts.entry(entry.mark.epoch).or_insert(entry.mark.index);
                            }
                        }
                        1 + u8::from(overwrites)
                    }
                    Effect::Install { token, .. } => {
                        node.installing = Some(*token);
                        3
                    }
                    Effect::Commit(entries) => {
                        let last = entries.last().map_or(Mark::ZERO, |entry| entry.mark);
                        node.committed_old = last.epoch < after.epoch;
                        if last.index > self.committed.index {
                            for entry in
                                entries.iter().filter(|entry| entry.mark.index > self.committed.index)
                            {
                                if let Payload::Membership(members) = &entry.payload {
                                    // A placed replica's id may differ from its server's.
                                    let server = |voter: &NodeId| {
                                        if voter.slot() < servers { *voter } else { server_of(*voter) }
                                    };
                                    self.voters = members.voters.iter().map(server).collect();
                                }
                            }
                            self.committed = last;
                            self.starts.retain(|epoch, _| *epoch > last.epoch);
                        }
                        4 + u8::from(node.committed_old)
                    }
                    Effect::ReadAt { .. } | Effect::Reply { .. } => 6,
                    Effect::ReadChunk { .. } => 7,
                    Effect::Purge { .. } => 8,
                    _ => continue,
                };
        }
        self.epoch = self.epoch.max(after.epoch);
        self.written = self.written.max(after.last.epoch);
        self.commit = self.commit.max(after.commit);
        self.visit_change(id, effect_kinds);
    }

    /// A service shows only through its changes. The kinds of changes in two successive entries form a state.
    pub(crate) fn writes(&mut self, id: NodeId, index: Index, batch: &Batch) {
        if index > self.changed.0 {
            let kind = |change: &Change| match change {
                Change::Put { family, .. } => 1 << (family.0 % 16),
                Change::Delete { family, .. } => 1 << 16 << (family.0 % 16),
                Change::DeleteRange { .. } => 1 << 32,
            };
            let kinds = batch.changes.iter().fold(0, |kinds, change| kinds | kind(change));
            self.coverage.visit(hash::of([4, self.changed.1, kinds]), Some(id));
            self.changed = (index, kinds);
        }
    }
}
