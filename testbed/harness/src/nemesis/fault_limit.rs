//! The fault limit: the faults that a protocol declares to survive (`Replica::FAILURES`), and how far a run exceeded
//! them.
//!
//! Replication assumes that nodes keep their durable state. A wiped, rotten or lying disk may lose a durable record
//! silently. After a restart, its node could contradict its earlier votes or acknowledgements. Such a node is therefore
//! *written off*: it keeps running on its state in memory, but once it goes down it stays down. A server that
//! detects a lost file may restart after that fault, because it then refuses to take part.
//!
//! At most a minority is written off. The other voters must form a quorum, and at least one of them must keep the
//! state. This holds separately for every membership that was requested or lies on the way to one, since any of them
//! may be in force. A fault beyond the limit is withheld, and the verdict says so.
//!
//! If a scheduler places the replicas, any two servers may come to share a group. So a further disk is lost only after
//! all damaged servers are down and replaced.
//!
//! Some guarantees, such as leases, depend on clocks. In that case, faults that stop a clock or exceed the declared
//! drift bound are withheld too.
//!
//! A protocol without stable storage loses its promises in a crash. Its nodes count as down until they have recovered
//! their state from peers. A fault that may stop a node is withheld if too many nodes would then lack their state.
//!
//! `faults = "any"` lifts these rules. The verdict then reports how far the faults went.

use std::collections::BTreeSet;

use contract::{FailureModel, Membership, NodeId};
use sim::fault::Harm;

use crate::spec::plan::{Action, Kind, Limits, Settings};

#[derive(Debug)]
pub(super) struct FaultLimiter {
    limits: Limits,
    model: FailureModel,
    /// The allowed clock drift, in parts per million. `None` if the protocol does not depend on clocks.
    drift_bound: Option<u32>,
    /// Every membership that may be in force: the first of each group, and all that were asked for.
    memberships: Vec<Membership>,
    /// Nodes whose disk may have lost durable data.
    damaged: BTreeSet<NodeId>,
    /// The damaged nodes that may not notice it.
    silently_damaged: BTreeSet<NodeId>,
    pub(super) detects_lost_files: bool,
    /// How many of the damaged nodes are replaced, if a scheduler places the replicas.
    pub(super) replaced: Option<usize>,
    /// Nodes whose disk had a fault that they may notice.
    troubled: BTreeSet<NodeId>,
    withheld: u64,
}

/// Why a fault must not strike a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultRefusalReason {
    /// Too many disks may have lost durable data.
    Disk,
    /// Too many nodes would lack their in-memory state.
    Memory,
}

impl FaultLimiter {
    /// Each of the `groups` must survive on its own.
    pub(super) fn new(limits: Limits, model: FailureModel, groups: Vec<Membership>) -> Self {
        Self {
            limits,
            model,
            drift_bound: None,
            memberships: groups,
            damaged: BTreeSet::new(),
            silently_damaged: BTreeSet::new(),
            detects_lost_files: false,
            replaced: None,
            troubled: BTreeSet::new(),
            withheld: 0,
        }
    }

    pub(super) fn with_clocks(self, drift_bound: Option<u32>) -> Self {
        Self { drift_bound, ..self }
    }

    /// Whether an action's effect on clocks fits the limit. If not, counts it as withheld.
    pub(super) fn admits_clock(&mut self, action: &Action) -> bool {
        if self.limits != Limits::Survivable {
            return true;
        }
        let Some(bound) = self.drift_bound else { return true };
        let fits = match action.kind.harm() {
            Harm::Drifts(by) => action.measure(by).abs() <= f64::from(bound),
            Harm::StopsIf(setting, word) => action.setting(setting) != word,
            _ => true,
        };
        self.withheld += u64::from(!fits);
        fits
    }

    /// Whether the other voters are a quorum if these are lost, and one of them keeps the state.
    fn survives(&self, membership: &Membership, lost: &BTreeSet<NodeId>) -> bool {
        let most = self.model.tolerated(membership.voters.len());
        let mut keepers = membership.voters.difference(&membership.witnesses);
        membership.voters.intersection(lost).count() <= most && keepers.any(|node| !lost.contains(node))
    }

    /// The nodes whose in-memory state is lost or unreliable. Empty for a protocol with stable storage.
    fn without_memory(&self, stateless: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        if self.model.stable_storage { BTreeSet::new() } else { stateless | &self.damaged }
    }

    /// Whether a change through these memberships fits the limit while the `stateless` nodes lack their state. Records
    /// it as requested or withheld. Every step must fit: the change may stop there if its leader fails, or if it adds
    /// one damaged voter before it removes another.
    pub(super) fn admits_memberships(&mut self, steps: &[Membership], stateless: &BTreeSet<NodeId>) -> bool {
        let without_memory = self.without_memory(stateless);
        let survives = |step| self.survives(step, &self.damaged) && self.survives(step, &without_memory);
        if self.limits == Limits::Survivable && !steps.iter().all(survives) {
            self.withheld += 1;
            return false;
        }
        for step in steps {
            if !self.memberships.contains(step) {
                self.memberships.push(step.clone());
            }
        }
        true
    }

    /// Whether a fault may strike a node that is reading its log. A damaged node runs on its memory, which that one lacks.
    pub(super) fn admits_while_loading(&mut self, kind: Kind, settings: &Settings) -> bool {
        let is_withheld = self.limits == Limits::Survivable && kind.takes_durable(settings);
        self.withheld += u64::from(is_withheld);
        !is_withheld
    }

    /// The memberships that may be in force.
    pub(super) fn memberships(&self) -> &[Membership] {
        &self.memberships
    }

    /// Checks whether a fault may strike a node, and records it as admitted or withheld. The `stateless` nodes lack
    /// their in-memory state, or may lose it at any moment.
    pub(super) fn admits(
        &mut self,
        kind: Kind,
        settings: &Settings,
        node: NodeId,
        stateless: &BTreeSet<NodeId>,
    ) -> Result<(), FaultRefusalReason> {
        let fits = |mut lost: BTreeSet<NodeId>| {
            lost.insert(node);
            self.memberships.iter().all(|membership| self.survives(membership, &lost))
        };
        let takes_disk = kind.takes_durable(settings);
        let takes_memory = kind.may_stop(settings) && !self.model.stable_storage;
        let awaits_repair =
            self.replaced.is_some_and(|it| it < self.damaged.len() && !self.damaged.contains(&node));
        let withheld = if takes_disk && (awaits_repair || !fits(self.damaged.clone())) {
            Some(FaultRefusalReason::Disk)
        } else if takes_memory && !fits(self.without_memory(stateless)) {
            Some(FaultRefusalReason::Memory)
        } else {
            None
        };
        if let (Limits::Survivable, Some(why)) = (self.limits, withheld) {
            self.withheld += 1;
            return Err(why);
        }
        if takes_disk {
            self.damaged.insert(node);
            if !(kind == Kind::LostFile && self.detects_lost_files) {
                self.silently_damaged.insert(node);
            }
            let is_survivable = self.memberships.iter().all(|it| self.survives(it, &self.damaged));
            assert!(
                is_survivable || self.limits == Limits::Any,
                "every membership must keep a quorum of intact disks"
            );
        }
        if kind.troubles_disk() {
            self.troubled.insert(node);
        }
        Ok(())
    }

    /// Asks whether the scheduler has replaced all damaged nodes, if that is still open.
    pub(super) fn note_repairs(&mut self, has_replaced: impl FnOnce(&[NodeId]) -> bool) {
        if self.replaced.is_some_and(|replaced| replaced < self.damaged.len())
            && has_replaced(&self.damaged())
        {
            self.replaced = Some(self.damaged.len());
        }
    }

    /// Whether a node must not come back.
    pub(super) fn is_written_off(&self, node: NodeId) -> bool {
        self.limits == Limits::Survivable && self.silently_damaged.contains(&node)
    }

    /// Whether a node may stay down, because it is written off or refuses to start.
    pub(super) fn may_stay_down(&self, node: NodeId) -> bool {
        self.limits == Limits::Survivable && self.damaged.contains(&node)
    }

    /// Whether disk faults explain why a node stopped by itself. `corrupt` means that it stopped on corrupt data.
    pub(super) fn explains(&self, node: NodeId, corrupt: bool) -> bool {
        self.damaged.contains(&node) || self.troubled.contains(&node) && !corrupt
    }

    pub(super) fn withheld(&self) -> u64 {
        self.withheld
    }

    pub(super) fn damaged(&self) -> Vec<NodeId> {
        self.damaged.iter().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::plan::{Draw, Measure, Setting, Target, Targets, Word};

    const RAFT: FailureModel = FailureModel { stable_storage: true, tolerated_percent: 50 };
    const VR: FailureModel = FailureModel { stable_storage: false, tolerated_percent: 50 };

    /// Whether a fault strikes while all nodes have their memory.
    fn strike(limiter: &mut FaultLimiter, kind: Kind, node: u16) -> bool {
        limiter.admits(kind, &Settings::new(), NodeId(node), &BTreeSet::new()).is_ok()
    }

    fn set(nodes: &[u16]) -> BTreeSet<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    fn founders(nodes: u16) -> Vec<Membership> {
        vec![Membership::of((1..=nodes).map(NodeId))]
    }

    #[test]
    fn limiter_refuses_a_membership_with_too_many_wiped_voters() {
        let mut limiter = FaultLimiter::new(Limits::Survivable, RAFT, founders(5));
        let wipe = |limiter: &mut FaultLimiter, node| strike(limiter, Kind::Wipe, node);
        assert!(wipe(&mut limiter, 1));
        let change = |limiter: &mut FaultLimiter, steps: &[&[u16]]| {
            let steps: Vec<_> =
                steps.iter().map(|step| Membership::of(step.iter().copied().map(NodeId))).collect();
            limiter.admits_memberships(&steps, &BTreeSet::new())
        };
        assert!(
            !change(&mut limiter, &[&[1, 2]]),
            "a change to voters 1 and 2 should be refused: n1 is wiped, so they have no quorum"
        );
        assert!(change(&mut limiter, &[&[1, 2, 3]]));
        assert!(
            !wipe(&mut limiter, 2),
            "wiping n2 should be refused: n1 is already wiped, and voters 1, 2 and 3 tolerate only one wipe"
        );
        assert!(
            wipe(&mut limiter, 4),
            "wiping n4 should be allowed: every membership keeps a majority of intact voters"
        );
        assert!(
            !change(&mut limiter, &[&[1, 2, 3, 4], &[2, 3, 4]]),
            "a change via voters 1 to 4 should be refused: two of those four are wiped"
        );
        assert!(
            change(&mut limiter, &[&[2, 3, 4]]),
            "a direct change to voters 2, 3 and 4 should be allowed: only n4 is wiped"
        );
    }

    #[test]
    fn limiter_refuses_to_wipe_the_only_voter_that_stores_data() {
        let group = Membership { witnesses: set(&[2, 3]), ..founders(3).remove(0) };
        let mut limiter = FaultLimiter::new(Limits::Survivable, RAFT, vec![group]);
        assert!(!strike(&mut limiter, Kind::Wipe, 1));
        assert!(strike(&mut limiter, Kind::Wipe, 2));
    }

    #[test]
    fn limiter_refuses_clock_faults_that_exceed_the_drift_bound() {
        let action = |kind, measures: &[(Measure, f64)], settings: &[(Setting, Word)]| Action {
            kind,
            aim: Targets::Nodes(vec![Target::Node(NodeId(1))]),
            measures: measures.iter().map(|(measure, value)| (*measure, Draw::Fixed(*value))).collect(),
            settings: settings.iter().map(|(setting, word)| (*setting, Draw::Fixed(*word))).collect(),
            lasts: None,
        };
        let drift = |ppm| action(Kind::ClockDrift, &[(Measure::Drift, ppm)], &[]);
        let pause = |clock| action(Kind::Pause, &[], &[(Setting::Clock, clock)]);
        let limiter = |limits, bound| FaultLimiter::new(limits, RAFT, founders(3)).with_clocks(bound);
        let mut bound = limiter(Limits::Survivable, Some(100));
        assert!(bound.admits_clock(&drift(-100.0)) && !bound.admits_clock(&drift(-101.0)));
        assert!(bound.admits_clock(&pause(Word::Runs)) && !bound.admits_clock(&pause(Word::Stops)));
        assert_eq!(bound.withheld(), 2);
        assert!(limiter(Limits::Any, Some(100)).admits_clock(&pause(Word::Stops)));
        assert!(limiter(Limits::Survivable, None).admits_clock(&drift(500.0)));
    }

    #[test]
    fn limiter_allows_wiping_at_most_a_minority_of_nodes() {
        for (nodes, most) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2), (7, 3)] {
            let mut limiter = FaultLimiter::new(Limits::Survivable, RAFT, founders(nodes));
            let struck = (1..=nodes).filter(|n| strike(&mut limiter, Kind::Wipe, *n)).count();
            assert_eq!(struck, most, "{nodes} nodes");
            assert_eq!(limiter.withheld(), u64::from(nodes) - most as u64);
            assert!(
                most == 0 || strike(&mut limiter, Kind::BitRot, 1),
                "a second disk fault on an already damaged node should be allowed"
            );
        }
        let mut any = FaultLimiter::new(Limits::Any, RAFT, founders(3));
        assert!((1..=3).all(|node| strike(&mut any, Kind::Wipe, node)));
        assert!(
            !any.is_written_off(NodeId(1)),
            "without a fault limit, a wiped node should be allowed to restart"
        );
        assert_eq!(any.damaged().len(), 3);
    }

    #[test]
    fn limiter_refuses_a_crash_while_too_many_nodes_are_recovering() {
        for (nodes, most) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2), (7, 3)] {
            let mut limiter = FaultLimiter::new(Limits::Survivable, VR, founders(nodes));
            let mut stateless = BTreeSet::new();
            for node in (1..=nodes).map(NodeId) {
                if limiter.admits(Kind::Crash, &Settings::new(), node, &stateless).is_ok() {
                    stateless.insert(node);
                }
            }
            assert_eq!(stateless.len(), most, "{nodes} nodes");
        }
        let mut limiter = FaultLimiter::new(Limits::Survivable, VR, founders(5));
        let mut crash = |node, stateless: &[u16]| {
            limiter.admits(Kind::Crash, &Settings::new(), NodeId(node), &set(stateless))
        };
        assert_eq!(crash(1, &[2]), Ok(()));
        assert_eq!(
            crash(1, &[2, 3]),
            Err(FaultRefusalReason::Memory),
            "a third crash should be refused while two of five nodes are recovering"
        );
        assert_eq!(crash(2, &[2, 3]), Ok(()), "crashing a node that is already recovering should be allowed");
        assert_eq!(crash(1, &[3]), Ok(()), "crashing n1 should be allowed while only n3 is recovering");
        assert_eq!(
            crash(1, &[6, 7]),
            Ok(()),
            "recovering nodes outside the membership should not count towards the fault limit"
        );
        assert_eq!(
            crash(1, &[1, 2, 3, 4, 5]),
            Err(FaultRefusalReason::Memory),
            "a crash should be refused while all nodes are recovering"
        );
        let error = |limiter: &mut FaultLimiter, node| {
            limiter.admits(Kind::IoError, &Settings::new(), NodeId(node), &set(&[2, 3]))
        };
        assert_eq!(
            error(&mut limiter, 1),
            Err(FaultRefusalReason::Memory),
            "an I/O error should be refused: it could stop a third node while two are recovering"
        );
        assert_eq!(limiter.admits(Kind::Pause, &Settings::new(), NodeId(1), &set(&[2, 3])), Ok(()));
        let small = Membership::of([1, 2, 3].map(NodeId));
        let small = std::slice::from_ref(&small);
        assert!(
            !limiter.admits_memberships(small, &set(&[2, 3])),
            "a change to three voters should be refused while two of them are recovering"
        );
        assert!(limiter.admits_memberships(small, &set(&[2, 5])));
        assert_eq!(limiter.withheld(), 4);
    }

    #[test]
    fn corrupted_nodes_count_towards_the_crash_limit_of_diskless_protocols() {
        let mut limiter = FaultLimiter::new(Limits::Survivable, VR, founders(5));
        assert!(strike(&mut limiter, Kind::BitRot, 1) && strike(&mut limiter, Kind::BitRot, 2));
        assert!(!strike(&mut limiter, Kind::Crash, 3) && strike(&mut limiter, Kind::Crash, 1));
        let mut limiter = FaultLimiter::new(Limits::Survivable, RAFT, founders(3));
        assert!(
            (1..=3).all(|node| strike(&mut limiter, Kind::Crash, node)),
            "with stable storage, crashing all nodes should be allowed"
        );
    }

    #[test]
    fn injected_io_error_explains_a_node_stop_but_does_not_explain_corruption() {
        let mut limiter = FaultLimiter::new(Limits::Survivable, RAFT, founders(3));
        assert!(!limiter.explains(NodeId(1), false));
        assert!(strike(&mut limiter, Kind::IoError, 1));
        assert!(limiter.explains(NodeId(1), false) && !limiter.explains(NodeId(1), true));
        assert!(strike(&mut limiter, Kind::BitRot, 1));
        assert!(limiter.explains(NodeId(1), true) && !limiter.explains(NodeId(2), true));
    }
}
