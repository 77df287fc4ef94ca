//! One election, again and again: the survivors of a leader's crash, from its last heartbeat until one of
//! them leads. Replicas alone, on links and disks that take a drawn time: nothing else takes part in the
//! published measurements.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{Cluster, Entry, Epoch, Index, Mark, NodeId, Payload, Recovered, Replica, Role, Time, Token};
use host::{Action, Host, Write};
use protocols::raft::{Options, Raft, Record, Timer};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// What is the same in all trials of a measurement.
pub(super) struct ElectionSetup {
    /// The replicas' tuning.
    pub(super) options: Options,
    /// Nodes 1 to this founded the cluster; node 1 led it.
    pub(super) servers: u16,
    /// Who survives, and whether their logs are as long as the leader's was.
    pub(super) survivors: Vec<(NodeId, bool)>,
    /// How long a message takes.
    pub(super) link: RangeInclusive<Duration>,
    /// How long a write takes until it is durable.
    pub(super) write: RangeInclusive<Duration>,
}

/// The result of a trial, in time since the last heartbeat arrived everywhere.
pub(super) struct ElectionTimes {
    /// When the first of them stood for election.
    pub(super) first_candidate: Duration,
    /// When one of them led.
    pub(super) leader: Duration,
}

enum Event {
    Arrives { to: NodeId, from: NodeId, message: <Raft as Replica>::Message },
    Fires { at: NodeId, timer: Timer, armed: u64 },
    Durable { at: NodeId, token: Token },
}

struct Server {
    host: Host<Raft, ()>,
    /// Per timer, the number of its latest arming.
    armed: BTreeMap<Timer, u64>,
    /// When the writes before the next one are done: a disk writes one after the other.
    disk_free: Time,
}

struct ElectionSimulation<'a> {
    trial: &'a ElectionSetup,
    rng: ChaCha8Rng,
    now: Time,
    servers: BTreeMap<NodeId, Server>,
    queue: BinaryHeap<Reverse<(Time, u64)>>,
    events: BTreeMap<u64, Event>,
    numbered: u64,
}

impl ElectionSetup {
    /// Runs the trial of a number.
    pub(super) fn run(&self, number: u64) -> ElectionTimes {
        let mut election = ElectionSimulation {
            trial: self,
            rng: ChaCha8Rng::seed_from_u64(number),
            now: Time::ZERO,
            servers: BTreeMap::new(),
            queue: BinaryHeap::new(),
            events: BTreeMap::new(),
            numbered: 0,
        };
        for (node, is_complete) in &self.survivors {
            election.start(*node, *is_complete);
        }
        election.until_elected()
    }
}

/// The records of a server that followed node 1 through term 1.
fn records(entries: u64) -> Vec<Record> {
    let mark = |index| Mark { epoch: Epoch(1), index: Index(index) };
    let entry = |index| Record::Entry(Entry { mark: mark(index), payload: Payload::Noop });
    let state = Record::State { term: Epoch(1), vote: Some(NodeId(1)) };
    [state].into_iter().chain((1..=entries).map(entry)).collect()
}

impl ElectionSimulation<'_> {
    fn start(&mut self, node: NodeId, is_complete: bool) {
        let cluster = Cluster::new(node, self.trial.servers, self.trial.options.clone());
        let recovered = Recovered { records: records(if is_complete { 2 } else { 1 }), applied: Mark::ZERO };
        let host = Host::recover(&cluster, recovered);
        let server = Server { host, armed: BTreeMap::new(), disk_free: Time::ZERO };
        self.servers.insert(node, server);
        self.with_host(node, |host, actions| host.start(actions));
    }

    fn draw(&mut self, range: &RangeInclusive<Duration>) -> Duration {
        self.rng.random_range(range.clone())
    }

    fn schedule(&mut self, at: Time, event: Event) {
        self.numbered += 1;
        self.events.insert(self.numbered, event);
        self.queue.push(Reverse((at, self.numbered)));
    }

    fn with_host(
        &mut self,
        node: NodeId,
        call: impl FnOnce(&mut Host<Raft, ()>, &mut Vec<Action<Raft, ()>>),
    ) {
        let mut actions = Vec::new();
        call(
            &mut self.servers.get_mut(&node).expect("only surviving servers receive events").host,
            &mut actions,
        );
        actions.into_iter().for_each(|action| self.act(node, action));
    }

    fn act(&mut self, node: NodeId, action: Action<Raft, ()>) {
        let trial = self.trial;
        match action {
            Action::Send { to, message } => self.send(node, to, message),
            Action::Write(Write::Records { token, .. }) => {
                let takes = self.draw(&trial.write);
                let server = self.servers.get_mut(&node).expect("only surviving servers receive events");
                server.disk_free = server.disk_free.max(self.now) + takes;
                let done = server.disk_free;
                self.schedule(done, Event::Durable { at: node, token });
            }
            Action::SetTimer { timer, within } => {
                let at = self.now + self.draw(&within);
                let server = self.servers.get_mut(&node).expect("only surviving servers receive events");
                let armed = server.armed.entry(timer).or_default();
                *armed += 1;
                let armed = *armed;
                self.schedule(at, Event::Fires { at: node, timer, armed });
            }
            Action::CancelTimer(timer) => {
                let server = self.servers.get_mut(&node).expect("only surviving servers receive events");
                *server.armed.entry(timer).or_default() += 1;
            }
            // Only the election is simulated: there are no clients, and the run ends before any entry commits. So
            // the host's other actions can be ignored.
            _ => {}
        }
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: <Raft as Replica>::Message) {
        if self.servers.contains_key(&to) {
            let at = self.now + self.draw(&self.trial.link.clone());
            self.schedule(at, Event::Arrives { to, from, message });
        }
    }

    fn until_elected(mut self) -> ElectionTimes {
        let mut first_candidate = None;
        while let Some(Reverse((at, number))) = self.queue.pop() {
            self.now = at;
            let node = match self
                .events
                .remove(&number)
                .expect("every event id in the queue should have a stored event")
            {
                Event::Arrives { to, from, message } => {
                    self.with_host(to, |host, actions| host.message(from, message, actions));
                    to
                }
                Event::Fires { at, timer, armed } => {
                    if self.servers[&at].armed[&timer] == armed {
                        self.with_host(at, |host, actions| host.timer(timer, actions));
                    }
                    at
                }
                Event::Durable { at, token } => {
                    self.with_host(at, |host, actions| host.durable(token, actions));
                    at
                }
            };
            let role = self.servers[&node].host.view().role;
            let since = self.now.since(Time::ZERO);
            if role != Role::Follower {
                first_candidate.get_or_insert(since);
            }
            if let (Role::Leader, Some(first_candidate)) = (role, first_candidate) {
                return ElectionTimes { first_candidate, leader: since };
            }
        }
        unreachable!("the event queue ran empty before a leader was elected")
    }
}
