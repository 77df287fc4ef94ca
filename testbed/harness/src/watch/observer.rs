//! The calls of a replica's host, which feed the watch.

use std::rc::Rc;

use contract::figure::Figure;
use contract::{
    Address, Batch, Control, Effect, Entry, Index, JournalRecord, Mark, Membership, NodeId, Observer,
    Payload, Rejection, Replica, RequestId, Role, Token, View,
};
use smallvec::SmallVec;
use timeline::{Detail, NodeNames};

use super::audit::AuditCheck;
use super::losses::LostWriteDetector;
use super::milestones::{Milestone, Milestones};
use super::{Alert, StepEffect, Watch, placement, stability};
use crate::spec::plan::Event;

/// How many lost writes a finding names.
const LOSSES_MAX: usize = 5;

impl<R: Replica> Watch<R> {
    #[cold]
    fn applied_membership(&self, node: NodeId, index: Index, members: &Membership) {
        {
            let state = &mut *self.state.borrow_mut();
            state.milestones[node.slot()].add(self.now(), Milestone::Membership(index, members.clone()));
            if index <= state.membership_index {
                return;
            }
            state.membership_index = index;
            state.placement.iter_mut().for_each(|monitor| monitor.changed(self.now(), index, members));
        }
        self.announce(node, index, StepEffect::Members(members));
    }
}

impl<R: Replica> Observer<R> for Watch<R> {
    fn started(&self, node: NodeId, view: &View, recovered: &[R::Record], applied: Mark) {
        self.record(|timeline, at| timeline.started(at, (node, self.group), (view, self.log), recovered));
        self.note(node, || Detail::Started(applied));
        {
            let state = &mut *self.state.borrow_mut();
            self.set_applied(state, node, applied.index);
            state.views[node.slot()] = *view;
            // A fixed primary leads without an election.
            if view.role == Role::Leader {
                state.elections.push((self.now(), node));
            }
            state.milestones[node.slot()].add(self.now(), Milestone::Restart(*view, applied.index));
            let loss = state.loss_detectors[node.slot()].started(node, view, recovered);
            self.cover(|replicas| replicas.started(node, view, loss.is_some()));
            if let Some(loss) = &loss {
                // Only built-in replicas have a journal, and their nodes have no names.
                self.note(node, || Detail::Lost(Rc::new(loss.for_people(&NodeNames::default()))));
            }
            state.losses.extend(loss);
            state.losses.drain(..state.losses.len().saturating_sub(LOSSES_MAX));
        }
        self.check_monitors(|monitor| monitor.started(node, view, recovered));
        self.audit(|audit| audit.started(node, view, recovered, applied));
    }

    fn inspect(&self, node: NodeId, replica: &R, view: &View, effects: &[Effect<R>]) {
        self.audit(|audit| audit.stepped(node, replica, view, effects, || self.now()));
    }

    fn receives(&self, node: NodeId, from: NodeId) {
        self.audit.iter().for_each(|audit| audit.borrow_mut().receives(node, from, || self.now()));
    }

    fn reads(&self, node: NodeId, request: RequestId) {
        self.audit.iter().for_each(|audit| audit.borrow_mut().reads(node, request));
    }

    fn stepped(&self, node: NodeId, before: &View, after: &View, effects: &[Effect<R>]) {
        self.record(|timeline, at| timeline.stepped(at, (node, self.group), after, effects));
        // Fast path for heartbeats: an event that only sends messages and arms timers cannot break an invariant.
        if !self.count_effects(node, before, after, effects) && before == after {
            return;
        }
        self.state.borrow_mut().loss_detectors[node.slot()].stepped(after, effects);
        self.check_monitors(|monitor| monitor.stepped(node, before, after, effects));
        self.cover(|replicas| replicas.stepped(node, before, after, effects));
        if (before.role, before.epoch) != (after.role, after.epoch) {
            let state = &mut *self.state.borrow_mut();
            if let Err(breach) = state.stability.stepped(self.now(), node, before, after) {
                self.report_violation(&mut state.finding, stability::NAME, breach);
            }
        }
        let elected =
            after.role == Role::Leader && (before.role != Role::Leader || before.epoch != after.epoch);
        if elected || before.role == Role::Leader && after.role != Role::Leader {
            self.count_leadership(node, after, elected);
        }
        self.state.borrow_mut().views[node.slot()] = *after;
        if self.awaited.borrow().is_empty() {
            return;
        }
        let mut events = SmallVec::<[Event; 8]>::new();
        if elected {
            events.push(Event::LeaderElected);
        }
        for effect in effects {
            match effect {
                Effect::Persist { records, .. } if records.iter().any(JournalRecord::is_hard_state) => {
                    events.push(Event::HardStateWritePending);
                }
                Effect::Commit(_) if after.role == Role::Leader => events.push(Event::LeaderAboutToCommit),
                Effect::Install { .. } => events.push(Event::SnapshotInstalling),
                _ => {}
            }
        }
        self.reach(node, before, after, &events);
    }

    fn durable(&self, node: NodeId, token: Token) {
        self.record(|timeline, at| timeline.durable(at, (node, self.group), token));
        self.cover(|replicas| replicas.durable(node, token));
        self.audit.iter().for_each(|audit| audit.borrow_mut().durable(node, token));
        self.state.borrow_mut().loss_detectors[node.slot()].durable(token);
    }

    fn writes(&self, node: NodeId, index: Index, batch: &Batch) {
        self.cover(|replicas| replicas.writes(node, index, batch));
        if self.state.borrow_mut().progress.writes(index, batch) && !batch.changes.is_empty() {
            self.announce(node, index, StepEffect::Changes(batch));
        }
        self.check_monitors(|monitor| {
            monitor.writes(node, index, batch);
            Ok(())
        });
    }

    fn holds(&self, node: NodeId, index: Index, families: &[Vec<(Vec<u8>, Vec<u8>)>]) {
        self.check_monitors(|monitor| monitor.holds(node, index, families));
    }

    fn applied(&self, node: NodeId, entry: &Entry) {
        {
            let state = &mut *self.state.borrow_mut();
            state.seen.entries_applied += 1;
            state.sizes.applied(node, entry);
            self.set_applied(state, node, entry.mark.index);
            if let Some(order) = &mut state.order {
                order.applied(entry);
            }
            if let Some(Err(breach)) = state.placement.as_mut().map(|monitor| monitor.applied(entry)) {
                self.report_violation(&mut state.finding, placement::NAME, breach);
            }
        }
        if let Payload::Membership(members) = &entry.payload {
            self.applied_membership(node, entry.mark.index, members);
        }
        self.check_monitors(|monitor| monitor.applied(node, entry));
    }

    fn queried(&self, _node: NodeId, client: Address, seq: u64, at: Index) {
        if let Some(order) = &mut self.state.borrow_mut().order {
            order.queried(client, seq, at);
        }
    }

    fn controlled(&self, node: NodeId, control: &Control, result: Result<(), Rejection>) {
        match result {
            Ok(()) => self.state.borrow_mut().seen.count_done(control),
            Err(why) => {
                // An operator asks every group of a server, so most requests reach a follower.
                let is_leader = !matches!(why, Rejection::NotLeader { .. } | Rejection::Stopped);
                if is_leader && matches!(control, Control::Transfer { .. }) {
                    self.state.borrow_mut().failed_transfers += 1;
                }
                self.note(node, || Detail::Refuses(Rc::new(format!("{control} ({why})"))));
            }
        }
    }

    fn installed(&self, node: NodeId, snapshot: Mark) {
        {
            let state = &mut *self.state.borrow_mut();
            state.seen.snapshots_installed += 1;
            state.milestones[node.slot()].add(self.now(), Milestone::Snapshot(snapshot));
            self.note(node, || Detail::Installed(snapshot, state.logs[node.slot()].0));
            self.set_applied(state, node, snapshot.index);
        }
        self.check_monitors(|monitor| monitor.installed(node, snapshot));
    }

    fn engine_changed(&self, node: NodeId, figure: &dyn Fn() -> Option<Figure>) {
        self.record(|timeline, at| timeline.sample_engine(at, (node, self.group), figure));
    }

    fn deleted(&self, node: NodeId, replica: NodeId) {
        self.went_down(node);
        let state = &mut *self.state.borrow_mut();
        state.loss_detectors[node.slot()] = LostWriteDetector::new(self.log);
        state.logs[node.slot()] = (Index::ZERO, Index::ZERO);
        state.milestones[node.slot()] = Milestones::default();
        if let Some(Err(breach)) = state.placement.as_mut().map(|monitor| monitor.deleted(replica))
            && self.audits_moves
        {
            self.report_violation(&mut state.finding, AuditCheck::ReplicaMoves.name(), breach);
        }
        self.cover(|replicas| replicas.deleted(node));
    }

    fn stopped(&self, node: NodeId) {
        let reached = self.conditions_reached_by(node, Event::NodeStopped);
        self.went_down(node);
        self.raise(Alert::Stopped(node));
        reached.for_each(|index| self.raise(Alert::Reached(index, node)));
    }
}
