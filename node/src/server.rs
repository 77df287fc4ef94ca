//! A server: its replica groups, which share its disk, its journal, its clock and their heartbeats.
//!
//! A server with several groups may *report*. Each group's service periodically sends its status to other groups, and
//! the server carries out the requests in their answers. This follows PD's heartbeats, whose answers carry its
//! operators.

use std::rc::Rc;
use std::time::Duration;

use contract::{
    Address, Control, Engine, Env, GroupId, Membership, NodeId, Packet, Rejection, Replica, Role, Service,
    StreamId, TimerId, TornTail, View,
};

use crate::apply::ApplyJob;
use crate::coalesce::{HeartbeatCoalescer, TimerOwner};
use crate::group::{Group, PacketOf};
use crate::leader_hints::LeaderHints;
use crate::setup::{HostError, HostStats, Setup};
use crate::shared::SharedJournal;

/// One server. Group `g` is the `g`th of its groups.
pub struct Server<R: Replica, S: Service, E: Engine, V> {
    groups: Vec<Group<R, S, E, V>>,
    journal: SharedJournal<E::Fs>,
    coalescer: HeartbeatCoalescer<R::Message>,
    report_every: Option<Duration>,
    leader_hints: LeaderHints,
}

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
            Group::start(setup, service, journal.clone(), coalescer.clone())
        });
        let groups: Vec<_> = groups.collect();
        let report_every = report_every.filter(|_| coalescer.is_shared());
        let leader_hints = LeaderHints::default();
        let server = Self { groups, journal, coalescer, report_every, leader_hints };
        server.await_report();
        server
    }

    fn await_report(&self) {
        if let Some(every) = self.report_every {
            self.coalescer.await_report(every, &self.groups[0].inner.setup.env);
        }
    }

    /// Asks each group to report.
    fn report(&self) {
        let leader = |group: &Group<R, S, E, V>| {
            let (cluster, view) = (&group.inner.setup.cluster, group.view());
            let leads = view.is_some_and(|view| view.role == Role::Leader);
            let followed = if leads { Some(cluster.me) } else { view.and_then(|view| view.leader) };
            self.leader_hints.of(cluster.me, cluster.group, followed, &cluster.founders)
        };
        let leaders: Rc<PresumedLeaders> = Rc::new(self.groups.iter().map(leader).collect());
        self.groups.iter().for_each(|group| group.inner.tasks.push(ApplyJob::Report(Rc::clone(&leaders))));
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
                if let Some(group) = self.group(group) {
                    group.on_request(from, request);
                }
            }
            Packet::Response { group, response } => self.on_answer(group, server(), response.result),
        }
    }

    fn on_message(&self, group: GroupId, peer: NodeId, message: R::Message) {
        if let Some(group) = self.group(group) {
            group.on_message(peer, message);
        }
    }

    /// Handles the answer to a report. The next report makes up for a refused one.
    fn on_answer(&self, group: GroupId, from: NodeId, answer: Result<S::Ret, Rejection>) {
        self.leader_hints.answered(group, from, answer.as_ref().err().copied());
        if let Ok(answer) = answer
            && let Some((group, control)) = S::advice(&answer)
            && let Some(group) = self.group(group)
        {
            group.control(control);
        }
    }

    /// The group, or `None` if this server does not have it and the packet was sent by mistake.
    fn group(&self, group: GroupId) -> Option<&Group<R, S, E, V>> {
        self.groups.get(group.0 as usize)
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
            self.groups[0].send_packet(peer, packet);
        }
    }

    /// A group's stream to a peer broke.
    pub fn on_disconnect(&self, peer: NodeId, stream: StreamId) {
        self.groups[stream.0 as usize].on_disconnect(peer);
    }

    /// A timer fired.
    pub fn on_timer(&self, timer: TimerId) {
        match self.coalescer.owner_of(timer) {
            TimerOwner::Group(group, index) => self.groups[group.0 as usize].on_timer(index),
            TimerOwner::Heartbeat(due) => self.coalesce(|| {
                due.into_iter().for_each(|group| self.groups[group.0 as usize].on_heartbeat());
            }),
            TimerOwner::Report => {
                self.report();
                self.await_report();
            }
        }
    }

    /// Passes an operator's request to every group on this server.
    pub fn control(&self, control: &Control) {
        self.groups.iter().for_each(|group| group.control(control.clone()));
    }

    /// Starts a flush of every group's engine, after which its log can be trimmed up to here.
    pub fn flush(&self) {
        self.groups.iter().for_each(Group::flush);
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

    /// The torn tails that a group's engine cut when it was opened.
    pub fn torn_tails(&self, group: GroupId) -> Vec<TornTail> {
        self.groups[group.0 as usize].store().map_or_else(Vec::new, |(store, _)| store.torn_tails().to_vec())
    }

    /// The view of each running group's replica.
    pub fn views(&self) -> impl Iterator<Item = (GroupId, View)> {
        let groups = (0..).map(GroupId).zip(&self.groups);
        groups.filter_map(|(id, group)| Some((id, group.view()?)))
    }

    /// The view of a group's replica; `None` while it recovers or after it failed.
    pub fn view(&self, group: GroupId) -> Option<View> {
        self.groups[group.0 as usize].view()
    }

    /// A group's membership, as far as its replica knows.
    pub fn membership(&self, group: GroupId) -> Option<Membership> {
        self.groups[group.0 as usize].membership()
    }

    /// The error that stopped one of the groups, if any.
    pub fn failure(&self) -> Option<HostError> {
        self.groups.iter().find_map(Group::failure)
    }

    /// How many writes have waited for the maintenance of its present engines.
    pub fn write_stalls(&self) -> u64 {
        self.groups.iter().filter_map(Group::store).map(|(store, _)| store.write_stalls()).sum()
    }

    /// The server's counters since it started.
    pub fn stats(&self) -> HostStats {
        let of_journal = HostStats { journal: self.journal.stats(), ..HostStats::default() };
        self.groups.iter().map(Group::stats).chain([of_journal]).sum()
    }
}
