//! A server: its replica groups, which share its disk, its journal, its clock and their heartbeats.
//!
//! A server with several groups may *report*. Each group's service periodically sends its status to other groups, and
//! the server carries out the requests in their answers. This follows PD's heartbeats, whose answers carry its
//! operators.

mod placement;

use std::cell::{Ref, RefCell};
use std::rc::Rc;
use std::time::Duration;

use contract::placement::{Route, server_of};
use contract::{
    Address, Control, Engine, Env, GroupId, Membership, NodeId, Packet, Rejection, Replica, Role, Service,
    StreamId, TimerId, TornTail, View,
};

use self::placement::Placement;
pub use self::placement::{PlacedSetup, ReplicaFactory};
use crate::apply::ApplyJob;
use crate::coalesce::{HeartbeatCoalescer, TimerOwner};
use crate::group::{Group, PacketOf};
use crate::leader_hints::LeaderHints;
use crate::setup::{HostError, HostStats, Setup};
use crate::shared::SharedJournal;

/// One server. It has a replica of every group, or those that a scheduler [places](Server::start_placed) on it.
pub struct Server<R: Replica, S: Service, E: Engine, V> {
    env: V,
    groups: GroupTable<R, S, E, V>,
    journal: SharedJournal<E::Fs>,
    coalescer: HeartbeatCoalescer<R::Message>,
    report_every: Option<Duration>,
    leader_hints: LeaderHints,
    placement: Option<Rc<Placement<R, S, E, V>>>,
}

/// The server's replica of each group, by the group's number.
type GroupTable<R, S, E, V> = Rc<RefCell<Vec<Option<Group<R, S, E, V>>>>>;

type GroupRef<'a, R, S, E, V> = Ref<'a, Group<R, S, E, V>>;

/// The presumed leader of each group, to which reports are sent.
pub(crate) type PresumedLeaders = Vec<Option<NodeId>>;

impl<R, S, E, V> Server<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    /// Starts the groups, numbered from 0, from the state on disk. A server with several groups reports at intervals of
    /// `report_every`.
    ///
    /// # Panics
    /// If there are no groups.
    pub fn start(
        groups: impl ExactSizeIterator<Item = (Setup<R, E, V>, S)>,
        report_every: Option<Duration>,
    ) -> Self {
        let journal = SharedJournal::new();
        let count = u32::try_from(groups.len()).expect("the number of groups fits in u32");
        let coalescer = HeartbeatCoalescer::new(count);
        let groups = (0..).map(GroupId).zip(groups).map(|(group, (setup, service))| {
            assert_eq!(setup.cluster.group, group, "groups must be numbered consecutively from 0");
            Group::start(setup, service, false, journal.clone(), coalescer.clone())
        });
        let groups: Vec<_> = groups.collect();
        let env = groups[0].inner.setup.env.clone();
        let groups = Rc::new(RefCell::new(groups.into_iter().map(Some).collect()));
        let report_every = report_every.filter(|_| coalescer.is_shared());
        let leader_hints = LeaderHints::default();
        let server = Self { env, groups, journal, coalescer, report_every, leader_hints, placement: None };
        server.await_report();
        server
    }

    fn await_report(&self) {
        if let Some(every) = self.report_every {
            // Heartbeats in lockstep reach a busy scheduler in the same order, and it would refuse the same ones.
            let jitter = if self.placement.is_some() { every / 4 } else { Duration::ZERO };
            self.coalescer.await_report(every - jitter..=every + jitter, &self.env);
        }
    }

    /// The replica of a group, if this server has one.
    #[inline]
    fn group(&self, group: GroupId) -> Option<GroupRef<'_, R, S, E, V>> {
        Ref::filter_map(self.groups.borrow(), |groups| groups.get(group.0 as usize)?.as_ref()).ok()
    }

    fn all(&self) -> impl Iterator<Item = GroupRef<'_, R, S, E, V>> {
        let count = self.groups.borrow().len() as u32;
        (0..count).filter_map(|group| self.group(GroupId(group)))
    }

    /// Keeps the requests for groups that still recover, and serves them afterwards. By default they are dropped.
    pub fn keep_early_requests(&self) {
        for group in self.all().filter(|group| group.view().is_none()) {
            group.inner.early_requests.borrow_mut().get_or_insert_default();
        }
    }

    /// Asks each group to report.
    fn report(&self) {
        if let Some(placement) = &self.placement {
            return placement
                .send_heartbeat(self.all().filter_map(|group| group.report_to_scheduler()).collect());
        }
        let leader = |group: GroupRef<'_, R, S, E, V>| {
            let (cluster, view) = (&group.inner.setup.cluster, group.view());
            let leads = view.is_some_and(|view| view.role == Role::Leader);
            let followed = if leads { Some(cluster.me) } else { view.and_then(|view| view.leader) };
            self.leader_hints.of(cluster.me, cluster.group, followed, &cluster.founders)
        };
        let leaders: Rc<PresumedLeaders> = Rc::new(self.all().map(leader).collect());
        self.all().for_each(|group| group.inner.tasks.push(ApplyJob::Report(Rc::clone(&leaders))));
    }

    /// A packet arrived.
    pub fn on_packet(&self, from: Address, packet: PacketOf<R, S>) {
        let server = || match from {
            Address::Node(server) => server,
            Address::Client(_) => unreachable!("client {from} sent a packet that only servers send"),
        };
        match packet {
            Packet::Peer { group, message } => self.on_message(group, server(), message),
            Packet::Peers(messages) => self.coalesce(|| {
                messages.into_iter().for_each(|(group, message)| self.on_message(group, server(), message));
            }),
            Packet::Request { group, request } => {
                match (self.group(group), &self.placement) {
                    (Some(group), _) => group.on_request(from, request),
                    (None, Some(placement)) => placement.redirect(from, group, request.seq),
                    // The packet was sent by mistake.
                    (None, None) => {}
                }
            }
            Packet::Response { group, response } => self.on_answer(group, server(), response.result),
        }
    }

    /// The replica at this end of a route from a server, and its peer.
    #[inline]
    fn ends(&self, route: GroupId, from: NodeId) -> Option<(GroupRef<'_, R, S, E, V>, NodeId)> {
        let group = self.group(Route::from(route).group())?;
        group.inner.seat.sender(from, route).map(|peer| (group, peer))
    }

    #[inline(always)]
    fn on_message(&self, route: GroupId, from: NodeId, message: R::Message) {
        match (self.ends(route, from), &self.placement) {
            (Some((group, peer)), _) => group.on_message(peer, message),
            // The replica may start later. A stream must not lose a message and then deliver the next.
            (None, Some(placement)) if placement.uses_streams() => {
                self.env.close_stream(from.into(), route.into())
            }
            (None, _) => {}
        }
    }

    /// Handles the answer to a report. The next report makes up for a refused one.
    fn on_answer(&self, group: GroupId, from: NodeId, answer: Result<S::Ret, Rejection>) {
        if let Some(placement) = &self.placement {
            // A refused heartbeat is repeated early, or a busy scheduler would take this server for dead.
            if let (Err(Rejection::Overloaded), Some(every)) = (&answer, self.report_every) {
                self.coalescer.await_report(every / 10..=every / 4, &self.env);
            }
            return placement.on_answer(from, answer);
        }
        self.leader_hints.answered(group, from, answer.as_ref().err().copied());
        if let Ok(answer) = answer
            && let Some((group, control)) = S::advice(&answer)
            && let Some(group) = self.group(group)
        {
            group.control(control);
        }
    }

    /// Runs `act` and sends the groups' messages in one packet per peer.
    fn coalesce(&self, act: impl FnOnce()) {
        for (peer, mut messages) in self.coalescer.gather(act) {
            let packet = match messages.len() {
                1 => {
                    let (group, message) = messages.remove(0);
                    Packet::Peer { group, message }
                }
                _ => Packet::Peers(messages),
            };
            self.env.send(peer.into(), packet);
        }
    }

    /// A group's stream to a peer broke.
    pub fn on_disconnect(&self, peer: NodeId, stream: StreamId) {
        if let Some((group, peer)) = self.ends(GroupId(stream.0), peer) {
            group.on_disconnect(peer);
        }
    }

    /// A timer fired.
    pub fn on_timer(&self, timer: TimerId) {
        match self.coalescer.owner_of(timer) {
            TimerOwner::Group(group, index) => {
                self.group(group).iter().for_each(|group| group.on_timer(index))
            }
            TimerOwner::Heartbeat(due) => self.coalesce(|| {
                due.into_iter().filter_map(|group| self.group(group)).for_each(|group| group.on_heartbeat());
            }),
            TimerOwner::Report => {
                self.report();
                self.await_report();
            }
        }
    }

    /// Passes an operator's request to every group on this server. A placed server leaves memberships to the scheduler.
    pub fn control(&self, control: &Control) {
        for group in self.all() {
            let control = match control {
                Control::Reconfigure { .. } if self.placement.is_some() => None,
                Control::Transfer { to } if self.placement.is_some() => {
                    let voters = group.membership().unwrap_or_default().voters;
                    voters
                        .into_iter()
                        .find(|voter| server_of(*voter) == *to)
                        .map(|to| Control::Transfer { to })
                }
                _ => Some(control.clone()),
            };
            control.into_iter().for_each(|control| group.control(control));
        }
    }

    /// Starts a flush of every group's engine, after which its log can be trimmed up to here.
    pub fn flush(&self) {
        self.all().for_each(|group| group.flush());
    }

    /// [Seals](storage::Journal::seal) the journal for a clean stop. No later write is acknowledged. Pass no more
    /// input to the server, or its writes may delay the seal.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn seal(&self) -> Result<(), HostError> {
        let Some(journal) = self.journal.get() else { return Ok(()) };
        Ok(journal.seal().await?)
    }

    /// The [position](storage::Journal::position) of the journal.
    pub fn journal_position(&self) -> u64 {
        self.journal.get().map_or(0, |journal| journal.position())
    }

    /// Whether the server is still reading its journal, or the engine of a group.
    pub fn is_loading(&self) -> bool {
        self.journal.get().is_none()
            || self.all().any(|group| group.view().is_none() && group.failure().is_none())
    }

    /// The torn tails that a group's engine cut when it was opened.
    pub fn torn_tails(&self, group: GroupId) -> Vec<TornTail> {
        self.group(group)
            .and_then(|group| group.store())
            .map_or_else(Vec::new, |(store, _)| store.torn_tails().to_vec())
    }

    /// The view of each running group's replica.
    pub fn views(&self) -> impl Iterator<Item = (GroupId, View)> {
        self.all().filter_map(|group| Some((group.inner.seat.group, group.view()?)))
    }

    /// The view of a group's replica; `None` while it recovers or after it failed.
    pub fn view(&self, group: GroupId) -> Option<View> {
        self.group(group)?.view()
    }

    /// A group's membership, as far as its replica knows.
    pub fn membership(&self, group: GroupId) -> Option<Membership> {
        self.group(group)?.membership()
    }

    /// The id of this server's replica of a group, if it has one.
    pub fn replica(&self, group: GroupId) -> Option<NodeId> {
        Some(self.group(group)?.inner.seat.replica)
    }

    /// Whether its journal is open, and all its replicas run.
    pub fn has_recovered(&self) -> bool {
        self.journal.get().is_some() && !self.is_deleting() && self.all().all(|group| group.view().is_some())
    }

    /// The server that leads a group, as of the scheduler's latest orders.
    pub fn placed_leader(&self, group: GroupId) -> Option<NodeId> {
        self.placement.as_ref()?.leader(group)
    }

    /// Whether it is deleting replicas that the scheduler took away.
    pub fn is_deleting(&self) -> bool {
        self.placement.as_ref().is_some_and(|placement| placement.is_deleting.get())
    }

    /// The error that stopped one of the groups, if any.
    pub fn failure(&self) -> Option<HostError> {
        self.all().find_map(|group| group.failure()).or_else(|| self.placement.as_ref()?.failure())
    }

    /// How many writes have waited for the maintenance of its present engines.
    pub fn write_stalls(&self) -> u64 {
        self.all().filter_map(|group| group.store()).map(|(store, _)| store.write_stalls()).sum()
    }

    /// The server's counters since it started.
    pub fn stats(&self) -> HostStats {
        let of_journal = HostStats { journal: self.journal.stats(), ..HostStats::default() };
        self.all().map(|group| group.stats()).chain([of_journal]).sum()
    }
}
