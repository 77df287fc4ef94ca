//! Viewstamped Replication Revisited, after B. Liskov and J. Cowling (MIT-CSAIL-TR-2012-021), cited as §.
//! Errors found since publication are cited where they are fixed.
//!
//! # The protocol
//!
//! A group of 2f + 1 replicas keeps identical logs of operations, and each replica applies its log to its service.
//! Unlike the other protocols here, VR keeps no log on disk. An operation is safe because f + 1 replicas hold it in
//! *memory*, and at most f lose their memory at once. A commit costs one round trip and no flush.
//!
//! **Normal operation** (§4.1, `normal.rs`). Time is divided into *views*. The members take turns as primary, so the
//! view number determines the primary. The primary assigns op-numbers to clients' operations and sends them to the
//! backups. An operation that f + 1 replicas hold is committed.
//!
//! **View changes** (§4.2, `view_change.rs`). A backup that times out calls for the next view. Once f others do so too,
//! it sends its log to the new primary. From f + 1 logs, the new primary takes the longest of those from the latest
//! view. That log holds every operation that can have committed, and the view starts with it.
//!
//! **Recovery** (§4.3, `recovery.rs`). A crashed replica restarts as *recovering*, and does not participate. It waits
//! for answers from f + 1 others, including the primary of the latest view that they report. Its state is then at least
//! as new as anything it acknowledged before the crash.
//!
//! **State transfer** (§5, `transfer.rs`). A lagging replica requests its missing entries. The service's state is the
//! checkpoint of §5.1. It includes only committed operations, so it is safe to keep on disk. A recovering replica
//! starts from it. If the other logs have dropped the missing entries, the replica receives a checkpoint, in parts.
//!
//! **Reconfiguration** (§7, `epoch.rs`). A reconfiguration is the last operation of its *epoch*. When it commits, the
//! next epoch starts with the new group and the same log.
//!
//! **Clients** (§4.1's client table) are left to the service. Its sessions are part of the replicated state, and make
//! each request take effect once.
//!
//! **Reads** (`read.rs`) bypass the log. Calls to `bugs::` are planted bugs, which a reader can skip.
//!
//! # Fixes to the published protocol
//!
//! As published, recovery loses operations even if only one replica is ever down. A replica may send a view change
//! message, crash, recover into an earlier view and acknowledge an operation there. Its old message may still be
//! counted afterwards (Michael and others, DISC 2017). `starts.rs` fixes this with their crash vectors.
//!
//! As published, state transfer loses operations too. A replica that hears of a later view truncates its log to its
//! commit-number and requests the rest (§5.2). But it has acknowledged the truncated entries. Several such replicas may
//! form the next view change's quorum before any answer arrives. Here a replica keeps its log, and reports it under the
//! earlier view, until it has the later view's log. It then adopts the view and the log together.
//!
//! # Invariants
//!
//! - Views and commit-numbers never decrease while a replica is up.
//! - A log belongs to the view `last_normal`, the latest in which its replica was in normal operation.
//! - A committed entry is never removed or replaced.
//! - A recovering replica counts towards no quorum.
//! - A replica ignores all messages while it installs a checkpoint.
//!
//! These are asserted. Invariants that depend on *other* replicas following the protocol ([`Law`]) are not. A message
//! that breaks one is dropped, and [`Vr::broken_law`] reports it.
//!
//! # Deviations from the paper
//!
//! - The recovery nonce is the node's start count. No message is sent until the count is durable, and a replica must
//!   never lose it. The paper uses a clock or a random number, which a replica here does not have. The count is also
//!   the replica's own entry in the crash vector, which it would otherwise have to recover from the others.
//! - A replica persists the membership when it joins a new epoch. Otherwise it would recover among the members of a
//!   finished epoch.
//! - A replica calls for a further view only if a quorum has joined it and the new primary does not answer. An isolated
//!   replica waits, so its view does not run ahead.
//! - The new primary may lack entries that the chosen log has dropped. It fetches a checkpoint before the view starts.
//! - Reads wait for a quorum to confirm the view, as in Raft. The paper uses leases or treats reads as writes.
//! - A new epoch's primary need not be up to date. Up-to-date members start without it, through a view change.
//! - View numbers continue across epochs. Each epoch has a range of 65 536.
//! - There are no witnesses or learners.

mod bugs;
mod epoch;
mod group;
mod log;
mod message;
mod normal;
mod options;
mod read;
mod record;
mod recovery;
mod starts;
mod transfer;
mod view_change;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use contract::{
    Cluster, Command, Control, Effect, Effects, Epoch, FailureModel, Index, Mark, Membership, NodeId,
    Payload, ProtocolOptions, Recovered, Rejection, Replica, RequestId, Role, SnapshotChunk, Token, View,
};

pub use group::Group;
pub use log::Suffix;
pub use message::Message;
pub use options::{OptionError, Options};
pub use record::Record;
pub use starts::Starts;

use group::{Rotation, epoch_of};
use log::Log;
use normal::PrimaryState;
use recovery::RecoveryState;
use transfer::CheckpointFetch;
use view_change::ViewChange;

/// A replica's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The primary is silent, or a view change takes too long.
    ViewChange,
    /// Sends heartbeats and resends messages that may be lost.
    Heartbeat,
}

/// An invariant that holds while every replica follows the protocol, and at most f lose their memory at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Law {
    /// Only a view's primary assigns op-numbers. Broken if another replica assigns one, or holds an unassigned one.
    OnePrimary,
    /// A committed entry is in the log of every later view.
    CommittedStays,
}

impl Law {
    /// The invariant's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::OnePrimary => "one primary per view",
            Self::CommittedStays => "what is committed stays",
        }
    }
}

impl fmt::Display for Law {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A replica. See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Vr {
    cluster: Arc<Cluster<Options>>,
    /// How often each node has started, as far as this one knows.
    starts: Starts,
    /// The members of the current epoch.
    group: Group,
    /// The primaries of `group`, which alone determines them.
    rotation: Rotation,
    view: Epoch,
    /// The latest view in which it was in normal operation (v' in §4.2).
    last_normal: Epoch,
    status: Status,
    log: Log,
    commit: Index,
    /// A checkpoint that is being received.
    fetch: Option<CheckpointFetch>,
    /// The entries after this one stay, for a replica that receives the checkpoint at it.
    hold: Option<Index>,
    /// The in-flight write of the start count or the group. All messages wait for it.
    saving: Option<Token>,
    /// Committed entries that the service gets once the new group is durable. Otherwise a restart could find a service
    /// that is beyond the end of the saved group's epoch.
    withheld: Vec<contract::Entry>,
    /// A journal write failed, so the replica must make no more promises.
    failed: bool,
    broken: Option<Law>,
}

/// A replica's status in its view, with that status's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Status {
    /// The replica has not yet joined the group, or has left it.
    Outside(Option<EpochHandover>),
    Backup,
    Primary(PrimaryState),
    Changing(ViewChange),
    Recovering(RecoveryState),
}

/// The state of a replaced replica, until enough of the new group have started.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct EpochHandover {
    /// The new members that have started.
    begun: BTreeSet<NodeId>,
    /// The replica has crashed since it was replaced, and has no state to hand over.
    forgot: bool,
}

impl Replica for Vr {
    const NAME: &'static str = "vr";
    const FAILURES: FailureModel = FailureModel { stable_storage: false, tolerated_percent: 50 };
    const BEAT: Option<Timer> = Some(Timer::Heartbeat);
    type Options = Options;
    type Message = Message;
    type Timer = Timer;
    type Record = Record;

    fn start(cluster: &Cluster<Options>, durable: Recovered<Record>, fx: &mut Effects<Self>) -> Self {
        assert_eq!(cluster.options.check(), Ok(()), "invalid VR options");
        let applied = durable.applied;
        let (mut number, mut group) = (0, Group::founding(&cluster.founders));
        for record in durable.records {
            match record {
                Record::Start { number: next } => number = next,
                Record::Group(next) => group = next,
            }
        }
        // A replica journals every startup before it sends any message. If the journal has no startup record and the
        // service has applied nothing, this is the first startup, and there is nothing to recover.
        let fresh = number == 0 && applied == Mark::ZERO;
        number += 1;
        let status = if group.contains(cluster.me) {
            Status::Recovering(RecoveryState::new(fresh))
        } else if group.since > Index::ZERO {
            // A reconfiguration removed this replica before it crashed. It announces the new epoch again, in case the
            // new members have not started yet.
            Status::Outside(Some(EpochHandover { begun: BTreeSet::new(), forgot: true }))
        } else {
            Status::Outside(None)
        };
        let view = group.first.max(applied.epoch);
        let mut starts = Starts::default();
        starts.learn(cluster.me, number);
        let saving = Some(fx.persist(vec![Record::Start { number }]));
        let vr = Self {
            cluster: Arc::new(cluster.clone()),
            starts,
            rotation: group.rotation(),
            group,
            view,
            last_normal: view,
            status,
            log: Log::starting_after(applied),
            commit: applied.index,
            fetch: None,
            hold: None,
            saving,
            withheld: Vec::new(),
            failed: false,
            broken: None,
        };
        vr.assert_invariants();
        vr
    }

    fn on_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        if self.failed || self.is_installing() {
            return;
        }
        assert!(from != self.cluster.me, "received a message from this node itself");
        if let Some(starts) = message.starts() {
            self.starts.merge(starts);
        }
        if self.is_of_this_epoch(from, &message, fx) {
            self.dispatch(from, message, fx);
        }
        self.assert_invariants();
    }

    fn on_timer(&mut self, timer: Timer, fx: &mut Effects<Self>) {
        match timer {
            _ if self.failed => {}
            Timer::ViewChange => self.on_view_change_timer(fx),
            Timer::Heartbeat => self.on_heartbeat_timer(fx),
        }
        self.assert_invariants();
    }

    fn on_durable(&mut self, token: Token, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        if self.installs(token) {
            self.on_installed(fx);
        } else if self.saving == Some(token) {
            self.saving = None;
            if !self.withheld.is_empty() {
                fx.push(Effect::Commit(std::mem::take(&mut self.withheld)));
            }
            self.on_saved(fx);
        }
        self.assert_invariants();
    }

    fn on_failed(&mut self, _: Token, fx: &mut Effects<Self>) {
        if !std::mem::replace(&mut self.failed, true) {
            self.enter(Status::Outside(None), fx);
        }
    }

    fn on_applied(&mut self, applied: Index, durable: Mark, _: &mut Effects<Self>) {
        if self.failed || self.is_installing() {
            return;
        }
        assert!(
            durable.index <= applied && applied <= self.commit,
            "the service must satisfy durable <= applied <= commit"
        );
        let options = &self.cluster.options;
        if applied.0.saturating_sub(self.log.start().index.0) > options.snapshot_entries {
            self.compact(Index(applied.0 - options.keep_entries));
        }
        self.assert_invariants();
    }

    fn on_hold(&mut self, after: Option<Index>, _: &mut Effects<Self>) {
        self.hold = after;
    }

    fn on_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        self.send_chunk(to, chunk, fx);
    }

    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
        match self.refusal() {
            Some(reason) => fx.push(Effect::Reject { request, reason }),
            None => self.order(request, Payload::Command(command), fx),
        }
        self.assert_invariants();
    }

    fn read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        self.serve_read(request, fx);
    }

    fn control(&mut self, request: RequestId, control: Control, fx: &mut Effects<Self>) {
        match control {
            _ if self.failed || self.is_installing() => {
                fx.push(Effect::Reject { request, reason: Rejection::NotLeader { leader: None } });
            }
            Control::Campaign => self.campaign(request, fx),
            Control::Transfer { to } => self.transfer(request, to, fx),
            Control::Reconfigure { to } => self.reconfigure(request, &to, fx),
            Control::Compact => {
                self.compact(self.commit);
                fx.push(Effect::Controlled { request });
            }
        }
        self.assert_invariants();
    }

    fn view(&self) -> View {
        let role = match self.status {
            Status::Outside(Some(EpochHandover { forgot: true, .. })) => Role::Recovering,
            Status::Outside(_) | Status::Backup => Role::Follower,
            Status::Primary(_) => Role::Leader,
            Status::Changing(_) => Role::Candidate,
            Status::Recovering(_) => Role::Recovering,
        };
        View {
            role,
            epoch: self.view,
            leader: self.leader(),
            last: self.log.last(),
            commit: self.commit,
            broken: self.broken.map(Law::name),
        }
    }

    fn membership(&self) -> &Membership {
        &self.group.members
    }
}

impl Vr {
    /// The first invariant that another replica's message broke, if any.
    pub fn broken_law(&self) -> Option<Law> {
        self.broken
    }

    /// The mark before the first entry, and the log's entries.
    pub fn entries(&self) -> (Mark, impl Iterator<Item = &contract::Entry>) {
        (self.log.start(), self.log.entries())
    }

    fn dispatch(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        match message {
            Message::Prepare { view, prev, entries, commit, round } => {
                self.on_prepare(from, view, prev, entries, commit, round, fx);
            }
            Message::PrepareOk { view, op, round } => self.on_prepare_ok(from, view, op, round, fx),
            Message::StartViewChange { view, starts } => self.on_start_view_change(from, view, &starts, fx),
            Message::DoViewChange { view, last_normal, log, commit, starts } => {
                self.on_do_view_change(from, view, &starts, (last_normal, log, commit), fx);
            }
            Message::StartView { view, log, commit } | Message::NewState { view, log, commit } => {
                self.on_log(from, view, &log, commit, fx);
            }
            Message::Recovery { nonce, after, .. } => self.on_recovery(from, nonce, after, fx),
            Message::RecoveryResponse { view, nonce, log, starts } => {
                self.on_recovery_response(from, view, nonce, log, &starts, fx);
            }
            Message::GetState { after, .. } => self.on_get_state(from, after, fx),
            Message::GetSnapshot { snapshot, offset } => self.on_get_snapshot(from, snapshot, offset, fx),
            Message::Snapshot { view, chunk, group } => self.on_snapshot(from, view, chunk, group, fx),
            Message::StartEpoch { view } => self.on_start_epoch(from, view, fx),
            Message::EpochStarted { .. } => self.on_epoch_started(from),
        }
    }

    fn record_violation(&mut self, law: Law) {
        self.broken.get_or_insert(law);
    }

    fn primary(&self) -> NodeId {
        self.rotation.primary(self.view)
    }

    /// The primary that clients should contact. A replica outside the group does not hear of later views.
    fn leader(&self) -> Option<NodeId> {
        self.is_normal().then(|| self.primary())
    }

    /// Whether the replica is in normal operation, so that its log belongs to the current view.
    fn is_normal(&self) -> bool {
        matches!(self.status, Status::Backup | Status::Primary(_))
    }

    /// Sends a message once this replica's start count and group are durable.
    fn send(&self, to: NodeId, message: Message, fx: &mut Effects<Self>) {
        fx.send(to, message, self.saving);
    }

    fn broadcast(&self, message: &Message, fx: &mut Effects<Self>) {
        for member in self.group.others(self.cluster.me) {
            self.send(member, message.clone(), fx);
        }
    }

    /// Changes status. A former primary rejects its pending reads.
    fn enter(&mut self, status: Status, fx: &mut Effects<Self>) {
        let before = std::mem::replace(&mut self.status, status);
        if let Status::Primary(leading) = before {
            let reason = match self.failed {
                true => Rejection::Stopped,
                false => Rejection::NotLeader { leader: None },
            };
            for request in leading.reads.into_requests() {
                fx.push(Effect::Reject { request, reason });
            }
        }
        match self.status {
            // The view change timer detects a missing primary. Only backups and replicas in a view change need it.
            Status::Outside(_) | Status::Recovering(_) | Status::Primary(_) => {
                fx.push(Effect::CancelTimer(Timer::ViewChange));
            }
            Status::Backup | Status::Changing(_) => self.arm_view_change_timer(fx),
        }
    }

    /// Enters normal operation in a view whose log it holds.
    fn enter_view(&mut self, view: Epoch, fx: &mut Effects<Self>) {
        assert!(view >= self.view, "the view must not decrease");
        assert!(self.group.contains(self.cluster.me), "a non-member cannot enter a view");
        (self.view, self.last_normal) = (view, view);
        if self.primary() == self.cluster.me {
            self.enter(Status::Primary(PrimaryState::new(self.log.last().index)), fx);
            self.arm_heartbeat_timer(fx);
        } else {
            self.enter(Status::Backup, fx);
        }
    }

    /// Replaces the log with another view's, and returns whether it did. Requests a checkpoint instead if earlier
    /// entries are missing.
    fn adopt(&mut self, from: NodeId, log: &Suffix, fx: &mut Effects<Self>) -> bool {
        // The received log starts after this replica's commit-number, and the local log does not reach that start.
        // Fetch a checkpoint to fill the gap.
        if log.start.index > self.commit && !self.log.holds(log.start) {
            self.fetch_snapshot(from, fx);
            return false;
        }
        // A later view's log must contain every committed entry (§8.1). Anything else is a safety violation.
        if log.last().index < self.commit || self.log.contradicts(log, self.commit) {
            self.record_violation(Law::CommittedStays);
            return false;
        }
        // Replace the uncommitted tail: the new view may have assigned those op-numbers to other operations.
        let kept = self.commit.max(log.start.index);
        self.log.truncate(kept);
        for entry in log.entries.iter().filter(|entry| entry.mark.index > kept) {
            self.log.append(entry.clone());
        }
        true
    }

    /// Resends messages that may be lost. Rearms the timer unless the replica is idle.
    fn on_heartbeat_timer(&mut self, fx: &mut Effects<Self>) {
        let installing = self.is_installing();
        match &self.status {
            _ if installing => {}
            Status::Primary(_) => self.repeat_prepares(fx),
            Status::Changing(_) => self.repeat_view_change(fx),
            Status::Recovering(_) => self.ask_for_recovery(fx),
            Status::Outside(Some(_)) => self.hand_over(fx),
            Status::Outside(None) | Status::Backup => {}
        }
        if !installing {
            self.repeat_fetch(fx);
        }
        let idle = matches!(self.status, Status::Outside(None) | Status::Backup);
        if !idle || self.fetch.is_some() {
            self.arm_heartbeat_timer(fx);
        }
    }

    fn arm_view_change_timer(&self, fx: &mut Effects<Self>) {
        let (min, max) = self.cluster.options.view_change_timeout;
        fx.push(Effect::SetTimer { timer: Timer::ViewChange, within: min..=max });
    }

    fn arm_heartbeat_timer(&self, fx: &mut Effects<Self>) {
        let interval = self.cluster.options.heartbeat_interval;
        fx.push(Effect::SetTimer { timer: Timer::Heartbeat, within: interval..=interval });
    }

    fn assert_invariants(&self) {
        assert!(self.commit <= self.log.last().index, "the commit-number is past the end of the log");
        assert!(self.commit >= self.log.start().index, "an uncommitted entry was compacted");
        assert!(self.view >= self.log.last().epoch, "the log holds an entry from a future view");
        assert!(self.view >= self.last_normal, "the last normal view is above the current view");
        assert_eq!(
            epoch_of(self.view),
            epoch_of(self.group.first),
            "the current view is outside the group's epoch"
        );
        assert!(
            !self.is_normal() || self.last_normal == self.view,
            "in normal operation, last_normal must equal the view"
        );
        let is_primary = matches!(self.status, Status::Primary(_));
        assert!(
            !is_primary || self.primary() == self.cluster.me,
            "this replica acts as primary of another replica's view"
        );
        assert!(!is_primary || !self.is_installing(), "a primary must not install a checkpoint");
    }
}
