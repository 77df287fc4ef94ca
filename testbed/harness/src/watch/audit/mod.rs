//! The audit checks each replica against its own log, and against the messages that it has exchanged.
//!
//! The [monitors](crate::watch::monitor) see a bug once it has done harm, which often takes further faults. The audit sees the
//! wrong step itself. In return it assumes more: quorums are majorities, and memberships are entries of the log. So a
//! scenario must ask for its checks, by their names in [`AuditCheck`].

mod commits;
mod leases;
mod ledger;
mod reads;
mod round_trips;
mod votes;

use std::time::Duration;

use contract::{
    Effect, LogShape, Mark, Membership, NodeId, Profile, Replica, RequestId, Role, Time, Token, View,
};

use self::commits::CommitHistory;
pub use self::commits::no_quorum;
use self::leases::LeaseAudit;
use self::ledger::Ledger;
use self::reads::ReadAudit;
use self::votes::VoteAudit;
use crate::watch::monitor::Breach;

/// An invariant of the audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AuditCheck {
    /// A message vouches only for durable state, and a restart keeps that state.
    AcknowledgedDurable,
    /// A committed entry is durable on a quorum.
    CommittedOnQuorum,
    /// The voters in force are those of the log.
    MembershipOfLog,
    /// No node holds a lease once a later leader has committed.
    LeasesDisjoint,
    /// A quorum has confirmed each read since it arrived, unless a lease covers it.
    ReadsConfirmed,
    /// A node votes once in an epoch, and not for a shorter log. A leader has a quorum of votes.
    VotesSound,
    /// The holder of a lease has a quorum that heard it lately, and that has voted for no successor.
    LeasesBacked,
    /// A placed replica reports its true membership, and is deleted only after its removal. Each move ends.
    ReplicaMoves,
    /// The locks, records and values of a transactional store are consistent, and reads return their snapshots.
    StoredTransactions,
    /// The rows, indexes and descriptors of a SQL database agree.
    StoredTables,
}

impl AuditCheck {
    /// All checks.
    pub const ALL: &[Self] = &[
        Self::AcknowledgedDurable,
        Self::CommittedOnQuorum,
        Self::MembershipOfLog,
        Self::LeasesDisjoint,
        Self::ReadsConfirmed,
        Self::VotesSound,
        Self::LeasesBacked,
        Self::ReplicaMoves,
        Self::StoredTransactions,
        Self::StoredTables,
    ];

    /// Whether a list of monitors names it.
    pub fn is_among(self, monitors: &[String]) -> bool {
        monitors.iter().any(|name| name == self.name())
    }

    /// Its name in the list of monitors.
    pub const fn name(self) -> &'static str {
        match self {
            Self::AcknowledgedDurable => "acknowledged-durable",
            Self::CommittedOnQuorum => "committed-on-quorum",
            Self::MembershipOfLog => "membership-of-log",
            Self::LeasesDisjoint => "leases-disjoint",
            Self::ReadsConfirmed => "reads-confirmed",
            Self::VotesSound => "votes-sound",
            Self::LeasesBacked => "leases-backed",
            Self::ReplicaMoves => "replica-moves",
            Self::StoredTransactions => "stored-transactions",
            Self::StoredTables => "stored-tables",
        }
    }
}

/// The audit of one replica group.
pub(crate) struct Audit<R: Replica> {
    checks: Vec<AuditCheck>,
    /// One for each node. Empty if the protocol keeps no log on disk.
    ledgers: Vec<Ledger<R>>,
    commits: CommitHistory,
    reads: ReadAudit,
    votes: VoteAudit,
    /// `None` if the protocol takes no leases.
    leases: Option<LeaseAudit>,
}

pub(crate) type Violation = (AuditCheck, Breach);

impl<R: Replica> Audit<R> {
    /// The audit with those of the named monitors that are its checks, if there are any.
    pub(crate) fn new(
        monitors: &[String],
        profile: &Profile<R::Timer>,
        nodes: usize,
        founders: Membership,
    ) -> Option<Self> {
        let checks = Vec::from_iter(AuditCheck::ALL.iter().copied().filter(|check| check.is_among(monitors)));
        let has_log = profile.failures.stable_storage && profile.log != LogShape::None;
        (!checks.is_empty()).then(|| Self {
            checks,
            ledgers: if has_log {
                (0..nodes).map(|_| Ledger::new(profile.log)).collect()
            } else {
                Vec::new()
            },
            commits: CommitHistory::new(founders),
            reads: ReadAudit::new(nodes),
            votes: VoteAudit::new(profile.log, nodes),
            leases: None,
        })
    }

    /// Judges leases by the shortest time after which a follower suspects its leader.
    pub(crate) fn judge_leases(&mut self, suspicion: Duration, nodes: usize) {
        self.leases = Some(LeaseAudit::new(suspicion, nodes));
    }

    pub(crate) fn started(
        &mut self,
        node: NodeId,
        view: &View,
        records: &[R::Record],
        applied: Mark,
    ) -> Option<Violation> {
        self.reads.started(node);
        self.votes.started(node);
        let ledger = self.ledgers.get_mut(node.slot())?;
        let kept = ledger.restart(node, view, records, applied);
        ledger.entries().for_each(|entry| self.commits.add_holder(entry, node));
        self.violation([(AuditCheck::AcknowledgedDurable, kept)])
    }

    pub(crate) fn durable(&mut self, node: NodeId, token: Token) {
        self.votes.durable(node, token);
        let written = self.ledgers.get_mut(node.slot()).map(|ledger| ledger.durable(token));
        written.into_iter().flatten().for_each(|entry| self.commits.add_holder(entry, node));
    }

    pub(crate) fn receives(&mut self, node: NodeId, from: NodeId, now: impl Fn() -> Time) {
        self.reads.receives(node, from);
        self.leases.iter_mut().for_each(|leases| leases.receives(now(), node, from));
    }

    pub(crate) fn reads(&mut self, node: NodeId, request: RequestId) {
        self.reads.arrives(node, request);
    }

    // Inlined, its large frame would be set up in each step of a run without an audit.
    #[inline(never)]
    pub(crate) fn stepped(
        &mut self,
        node: NodeId,
        replica: &R,
        view: &View,
        effects: &[Effect<R>],
        now: impl FnOnce() -> Time,
    ) -> Option<Violation> {
        let holds_lease = self.reads.take_input(node) && replica.holds_lease();
        let mut backed = Ok(());
        if view.role == Role::Leader
            && let Some(leases) = &mut self.leases
        {
            let now = now();
            leases.leads(now, node, replica.membership());
            if holds_lease {
                backed = leases.check(now, node, view, replica.membership(), &self.votes);
            }
        }
        let of_promises = [
            (AuditCheck::LeasesDisjoint, self.reads.check_lease(node, holds_lease, view)),
            (AuditCheck::ReadsConfirmed, self.reads.check_reads(node, replica, view, effects)),
            (AuditCheck::VotesSound, self.votes.stepped(node, replica, view, effects)),
            (AuditCheck::LeasesBacked, backed),
        ];
        let of_log = self.ledgers.get_mut(node.slot()).map(|ledger| {
            [
                (AuditCheck::AcknowledgedDurable, ledger.stepped(node, view, effects)),
                (AuditCheck::CommittedOnQuorum, self.commits.advance(node, ledger, view.commit)),
                (
                    AuditCheck::MembershipOfLog,
                    self.commits.check_voters(node, ledger, view, replica.membership()),
                ),
            ]
        });
        of_log.and_then(|results| self.violation(results)).or_else(|| self.violation(of_promises))
    }

    /// The first failure of a check that was asked for.
    fn violation<const N: usize>(&self, results: [(AuditCheck, Result<(), Breach>); N]) -> Option<Violation> {
        let mut failures = results.into_iter().filter_map(|(check, result)| Some((check, result.err()?)));
        failures.find(|(check, _)| self.checks.contains(check))
    }
}
