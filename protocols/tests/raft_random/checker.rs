//! Checks Raft's safety properties (Fig. 3) from the outside.

use std::collections::BTreeMap;

use contract::{Effect, Entry, Epoch, Index, Mark, NodeId, Payload, Replica, RequestId, Role};

use super::{Host, RaftEffects};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Violation {
    ElectionSafety,
    LogMatching,
    LeaderCompleteness,
    StateMachineSafety,
    CommitMonotonic,
    StaleRead,
    /// An unknown request was answered, or a request was answered twice.
    AnsweredTwice,
    ReportedByReplica,
    /// The cluster makes no progress after all faults have ended.
    NoProgress,
    /// The cluster stays in a joint membership after all faults have ended.
    StaysJoint,
}

#[derive(Default)]
pub(crate) struct SafetyChecker {
    pub(crate) leaders: BTreeMap<Epoch, NodeId>,
    /// Each entry seen in any log, with its predecessor. Equal marks must have equal prefixes (Log Matching).
    entries: BTreeMap<Mark, (Mark, Payload)>,
    /// The committed entries, each with the lowest term in which a replica committed it.
    pub(crate) committed: Vec<(Entry, Epoch)>,
    /// The unanswered requests, each with its node and the cluster's commit index when it arrived.
    open: BTreeMap<RequestId, (NodeId, Index)>,
}

impl SafetyChecker {
    pub(crate) fn asked(&mut self, request: RequestId, node: NodeId) {
        self.open.insert(request, (node, Index(self.committed.len() as u64)));
    }

    /// Forgets the requests of a crashed node, which will never answer them.
    pub(crate) fn went_down(&mut self, node: NodeId) {
        self.open.retain(|_, (asked, _)| *asked != node);
    }

    pub(crate) fn check(
        &mut self,
        host: &Host,
        before: (Epoch, Index),
        effects: &RaftEffects,
    ) -> Result<(), Violation> {
        let view = host.replica().view();
        if view.commit < before.1 || view.epoch < before.0 {
            return Err(Violation::CommitMonotonic);
        }
        for effect in effects {
            match effect {
                Effect::Commit(entries) => self.check_committed(entries, view.epoch)?,
                Effect::ReadAt { request, index } => {
                    let known = self.answered(*request)?;
                    if *index < known {
                        return Err(Violation::StaleRead);
                    }
                }
                Effect::Proposed { request, .. }
                | Effect::Controlled { request }
                | Effect::Reject { request, .. } => drop(self.answered(*request)?),
                Effect::Persist { .. } => self.check_log(host)?,
                _ => {}
            }
        }
        if view.role == Role::Leader {
            let first_seen = !self.leaders.contains_key(&view.epoch);
            if *self.leaders.entry(view.epoch).or_insert(host.cluster.me) != host.cluster.me {
                return Err(Violation::ElectionSafety);
            }
            if first_seen {
                self.check_complete(host, view.epoch)?;
            }
        }
        Ok(())
    }

    fn answered(&mut self, request: RequestId) -> Result<Index, Violation> {
        self.open.remove(&request).map(|(_, known)| known).ok_or(Violation::AnsweredTwice)
    }

    fn check_committed(&mut self, entries: &[Entry], term: Epoch) -> Result<(), Violation> {
        for entry in entries {
            match self.committed.get_mut(entry.mark.index.0 as usize - 1) {
                Some((other, _)) if other != entry => return Err(Violation::StateMachineSafety),
                Some((_, known)) => *known = term.min(*known),
                None => self.committed.push((entry.clone(), term)),
            }
        }
        Ok(())
    }

    fn check_log(&mut self, host: &Host) -> Result<(), Violation> {
        let (mut before, entries) = host.replica().entries();
        for entry in entries {
            let seen = self.entries.entry(entry.mark).or_insert((before, entry.payload.clone()));
            if *seen != (before, entry.payload.clone()) {
                return Err(Violation::LogMatching);
            }
            before = entry.mark;
        }
        Ok(())
    }

    fn check_complete(&self, host: &Host, term: Epoch) -> Result<(), Violation> {
        let (start, entries) = host.replica().entries();
        let log: BTreeMap<Index, Mark> = entries.map(|entry| (entry.mark.index, entry.mark)).collect();
        let earlier = self.committed.iter().filter(|(_, known)| *known < term);
        let mut owed = earlier.map(|(entry, _)| entry.mark).filter(|mark| mark.index > start.index);
        if owed.any(|mark| log.get(&mark.index) != Some(&mark)) {
            return Err(Violation::LeaderCompleteness);
        }
        Ok(())
    }
}
