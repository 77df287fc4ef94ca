//! A server whose replicas a scheduler places. It sends heartbeats, and starts and deletes replicas as it is told.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use contract::placement::{Assignment, GROUPS_MAX, Heartbeat, ReplicaReport, Roster};
use contract::{
    Address, Bugs, Channel, Engine, Env, GroupId, NodeId, Packet, Rejection, Replica, Request, Response,
    Service,
};
use storage::journal::JournalOptions;

use super::{GroupTable, Server};
use crate::coalesce::HeartbeatCoalescer;
use crate::group::{Group, PacketOf};
use crate::leader_hints::LeaderHints;
use crate::queue::Queue;
use crate::seat::Seat;
use crate::setup::{HostError, Setup};
use crate::shared::SharedJournal;
use crate::{bugs, roster};

const SCHEDULER: GroupId = GroupId(0);

/// The owner of a placed server.
pub trait ReplicaFactory<R: Replica, S, E: Engine, V> {
    /// The components of a replica. Their cluster must have the assignment's group, id and founders.
    fn replica(&self, assignment: &Assignment) -> (Setup<R, E, V>, S);
    /// All servers, this one too. Any of them may lead the scheduler.
    fn servers(&self) -> Vec<NodeId>;
    /// The server has stopped outside any replica. [`Server::failure`] tells why.
    fn stopped(&self);
}

/// The settings of a placed server.
#[non_exhaustive]
pub struct PlacedSetup {
    /// The server.
    pub server: NodeId,
    /// The kind of link that the protocol assumes.
    pub channel: Channel,
    /// The interval of heartbeats.
    pub heartbeat: Duration,
    /// The replicas of a new folder. By default none.
    pub first: Roster,
    /// The journal.
    pub journal: JournalOptions,
    /// Bugs planted in the server.
    pub bugs: Bugs,
}

impl PlacedSetup {
    /// The settings of a server that starts empty.
    pub fn new(server: NodeId, channel: Channel, heartbeat: Duration) -> Self {
        Self {
            server,
            channel,
            heartbeat,
            first: Roster::default(),
            journal: JournalOptions::default(),
            bugs: Bugs::NONE,
        }
    }
}

pub(super) struct Placement<R: Replica, S: Service, E: Engine, V> {
    setup: PlacedSetup,
    env: V,
    factory: Box<dyn ReplicaFactory<R, S, E, V>>,
    groups: GroupTable<R, S, E, V>,
    /// The server that answered the last heartbeat.
    scheduler: Cell<Option<NodeId>>,
    /// The leaders as of the latest orders.
    leaders: RefCell<Vec<(GroupId, NodeId)>>,
    rosters: Queue<Roster>,
    pub(super) is_deleting: Cell<bool>,
    failure: RefCell<Option<HostError>>,
}

impl<R, S, E, V> Server<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    /// Starts the replicas that the folder lists. Later the scheduler, which is group 0, adds and deletes replicas.
    pub fn start_placed(
        setup: PlacedSetup,
        env: V,
        fs: E::Fs,
        factory: Box<dyn ReplicaFactory<R, S, E, V>>,
    ) -> Self {
        let (groups, report_every) = (GroupTable::default(), Some(setup.heartbeat));
        let (journal, coalescer) = (SharedJournal::new(), HeartbeatCoalescer::new(GROUPS_MAX));
        let (scheduler, leaders, rosters, is_deleting, failure) = Default::default();
        let placement = Rc::new(Placement {
            setup,
            env: env.clone(),
            factory,
            groups: Rc::clone(&groups),
            scheduler,
            leaders,
            rosters,
            is_deleting,
            failure,
        });
        let (this, its_journal, its_coalescer) = (Rc::clone(&placement), journal.clone(), coalescer.clone());
        env.spawn(async move {
            if let Err(error) = this.follow_rosters(&fs, &its_journal, &its_coalescer).await {
                this.failure.replace(Some(error));
                this.factory.stopped();
            }
        });
        let leader_hints = LeaderHints::default();
        let server =
            Self { env, groups, journal, coalescer, report_every, leader_hints, placement: Some(placement) };
        server.await_report();
        server
    }
}

fn seat(assignment: &Assignment) -> Seat {
    Seat { group: assignment.group, replica: assignment.replica, is_placed: true }
}

impl<R, S, E, V> Placement<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    pub(super) fn uses_streams(&self) -> bool {
        self.setup.channel == Channel::Stream
    }

    pub(super) fn failure(&self) -> Option<HostError> {
        self.failure.borrow().clone()
    }

    pub(super) fn send_heartbeat(&self, replicas: Vec<ReplicaReport>) {
        let Some(op) = S::heartbeat(Heartbeat::new(self.setup.server, replicas)) else { return };
        // If the last heartbeat had no answer, the scheduler may have moved to any server.
        for to in self.scheduler.take().map_or_else(|| self.factory.servers(), |server| vec![server]) {
            self.env.send(
                to.into(),
                Packet::Request { group: SCHEDULER, request: Request::of_server(op.clone()) },
            );
        }
    }

    pub(super) fn on_answer(&self, from: NodeId, answer: Result<S::Ret, Rejection>) {
        let Some(orders) = answer.as_ref().ok().and_then(S::orders) else { return };
        self.scheduler.set(Some(from));
        self.leaders.borrow_mut().clone_from(&orders.leaders);
        self.rosters.push(orders.roster.clone());
        for step in &orders.steps {
            if let Some(Some(group)) = self.groups.borrow().get(step.group.0 as usize) {
                group.take_step(step);
            }
        }
    }

    pub(super) fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.leaders.borrow().iter().find(|(led, _)| *led == group).map(|(_, leader)| *leader)
    }

    /// Answers a request to a group that has no replica here.
    pub(super) fn redirect(&self, from: Address, group: GroupId, seq: u64) {
        // A server sends its heartbeats to all others if it must, so it needs no hint.
        if matches!(from, Address::Client(_)) {
            let leader = self.leader(group).filter(|leader| *leader != self.setup.server);
            let result = Err(Rejection::NotLeader { leader });
            self.env.send(from, Packet::Response { group, response: Response { seq, result } });
        }
    }

    async fn follow_rosters(
        &self,
        fs: &E::Fs,
        journal: &SharedJournal<E::Fs>,
        coalescer: &HeartbeatCoalescer<R::Message>,
    ) -> Result<(), HostError> {
        journal.enter(fs).await?;
        let mut current = roster::open(fs, self.setup.first.clone()).await?;
        loop {
            self.is_deleting.set(true);
            self.delete_others(&current, fs, journal).await?;
            self.is_deleting.set(false);
            for assignment in &current.replicas {
                let slot = assignment.group.0 as usize;
                if self.groups.borrow().get(slot).is_none_or(Option::is_none) {
                    let (setup, service) = self.factory.replica(assignment);
                    let groups = &mut *self.groups.borrow_mut();
                    groups.resize_with(groups.len().max(slot + 1), || None);
                    groups[slot] =
                        Some(Group::start(setup, service, true, journal.clone(), coalescer.clone()));
                }
            }
            let before = current.replicas.clone();
            while current.replicas == before {
                let Some(next) = self.rosters.pop().await else { return Ok(()) };
                // An older roster could delete a replica that has voted since, or bring back one that was deleted.
                if next.version > current.version || bugs::believes_stale_orders(self.setup.bugs) {
                    current = next;
                }
            }
            roster::write(fs, &current).await?;
        }
    }

    /// Stops the replicas that a roster lacks, and deletes their data.
    async fn delete_others(
        &self,
        kept: &Roster,
        fs: &E::Fs,
        journal: &SharedJournal<E::Fs>,
    ) -> Result<(), HostError> {
        let seats = Vec::from_iter(kept.replicas.iter().map(seat));
        let take =
            |slot: &mut Option<Group<R, S, E, V>>| slot.take_if(|group| !seats.contains(&group.inner.seat));
        let removed = Vec::from_iter(self.groups.borrow_mut().iter_mut().filter_map(take));
        for group in removed {
            group.stop().await;
        }
        let streams = Vec::from_iter(seats.iter().map(|seat| seat.stream()));
        journal.keep_only(fs, self.setup.journal, &streams).await?;
        if !bugs::keeps_removed_replica(self.setup.bugs) {
            roster::remove_others(fs, &Vec::from_iter(seats.iter().map(|seat| seat.prefix()))).await?;
        }
        Ok(())
    }
}
