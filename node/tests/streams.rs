//! A host's guarantees for protocols on streams. A message belongs to the connection that existed when the replica sent
//! it. Messages that arrive during recovery are delivered afterwards.

use crate::common;

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use contract::{
    Address, Channel, Cluster, Command, Effects, Entry, Epoch, FailureModel, GroupId, Index, JournalRecord,
    Mark, Membership, NoObserver, NodeId, ProtocolOptions, Recovered, Replica, RequestId, Role, Seed,
    SnapshotChunk, Time, Token, View, WireSize,
};
use node::{PacketOf, Setup};
use protocols::KvService;
use seedbed_node as node;
use serde::{Deserialize, Serialize};
use sim::config::{Latency, NetConfig, disk_profile};
use sim::{Event, SimEnv, SimFs, World, WorldConfig};
use storage::{Lsm, LsmOptions};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

/// A test message. A replica shows the bits of the messages that it received as its commit index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum TestMessage {
    Held = 1,
    Plain = 2,
}

impl fmt::Display for TestMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

impl WireSize for TestMessage {
    fn wire_size(&self) -> usize {
        1
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct TestRecord;

impl JournalRecord for TestRecord {
    fn entry(&self) -> Option<&Entry> {
        None
    }

    fn log_start(&self) -> Option<Mark> {
        None
    }

    fn is_hard_state(&self) -> bool {
        true
    }
}

/// Whether node 1 closes its stream before its held message is released.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct CloseStreamOption(bool);

impl ProtocolOptions for CloseStreamOption {
    fn check(&self) -> Result<(), String> {
        Ok(())
    }
}

/// At its start, node 1 sends one message that waits for a write, and one that does not. Node 2 only receives.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct TestReplica {
    group: Membership,
    heard: u64,
}

impl Replica for TestReplica {
    const NAME: &'static str = "talker";
    const CHANNEL: Channel = Channel::Stream;
    const FAILURES: FailureModel = FailureModel { stable_storage: true, tolerated_percent: 50 };
    type Options = CloseStreamOption;
    type Message = TestMessage;
    type Timer = ();
    type Record = TestRecord;

    fn start(cluster: &Cluster<CloseStreamOption>, _: Recovered<TestRecord>, fx: &mut Effects<Self>) -> Self {
        if cluster.me == ONE {
            let token = fx.persist(vec![TestRecord]);
            fx.send(TWO, TestMessage::Held, Some(token));
            if cluster.options.0 {
                fx.disconnect(TWO);
            }
            fx.send(TWO, TestMessage::Plain, None);
        }
        Self { group: cluster.founders.clone(), heard: 0 }
    }

    fn on_message(&mut self, _: NodeId, message: TestMessage, _: &mut Effects<Self>) {
        self.heard |= message as u64;
    }

    fn on_timer(&mut self, (): (), _: &mut Effects<Self>) {}
    fn on_durable(&mut self, _: Token, _: &mut Effects<Self>) {}
    fn on_failed(&mut self, _: Token, _: &mut Effects<Self>) {}
    fn on_applied(&mut self, _: Index, _: Mark, _: &mut Effects<Self>) {}
    fn on_chunk(&mut self, _: NodeId, _: SnapshotChunk, _: &mut Effects<Self>) {}
    fn propose(&mut self, _: RequestId, _: Command, _: &mut Effects<Self>) {}
    fn read(&mut self, _: RequestId, _: &mut Effects<Self>) {}

    fn view(&self) -> View {
        let commit = Index(self.heard);
        View {
            role: Role::Follower,
            epoch: Epoch::ZERO,
            leader: None,
            last: Mark::ZERO,
            commit,
            broken: None,
        }
    }

    fn membership(&self) -> &Membership {
        &self.group
    }
}

type Packet = PacketOf<TestReplica, KvService>;
type Server = node::Server<TestReplica, KvService, Lsm<SimFs>, SimEnv<Packet>>;

fn world(latency: Duration) -> World<Packet> {
    let net = NetConfig::with_latency(Latency::Constant(latency));
    let disk = disk_profile("nvme").expect("nvme is a built-in disk profile");
    World::new(&WorldConfig { seed: Seed(1), nodes: 2, net, disk, ..WorldConfig::default() })
}

fn start(world: &World<Packet>, me: NodeId, breaks: bool) -> Server {
    let setup = Setup {
        cluster: Cluster::new(me, 2, CloseStreamOption(breaks)),
        env: world.env(me),
        fs: world.fs(me),
        engine: LsmOptions::default(),
        options: common::host_options(),
        observer: Rc::new(NoObserver),
    };
    Server::start([(setup, KvService { bugs: contract::Bugs::NONE })].into_iter(), None)
}

/// Runs the world, and returns whether a message reached node 2 during its recovery.
fn run(world: &World<Packet>, servers: &[&Server; 2], until: Time) -> bool {
    let mut early = false;
    while let Some(event) = world.next(until) {
        match event {
            Event::Message { to: Address::Node(node), from, message } => {
                let server = servers[node.slot()];
                early |= node == TWO && server.view(GroupId(0)).is_none();
                server.on_packet(from, message);
            }
            Event::Timer { at: Address::Node(node), timer } => servers[node.slot()].on_timer(timer),
            Event::Disconnect { at: Address::Node(node), peer: Address::Node(peer), stream } => {
                servers[node.slot()].on_disconnect(peer, stream);
            }
            other => unreachable!("unexpected event: {}", std::any::type_name_of_val(&other)),
        }
    }
    early
}

fn heard(server: &Server) -> u64 {
    server.view(GroupId(0)).expect("the server should have recovered").commit.0
}

#[test]
fn message_waiting_for_a_disk_write_is_dropped_when_its_connection_closes() {
    for breaks in [false, true] {
        let world = world(Duration::from_millis(1));
        let (one, two) = (start(&world, ONE, breaks), start(&world, TWO, breaks));
        run(&world, &[&one, &two], Time(5_000_000_000));
        let expected = if breaks {
            TestMessage::Plain as u64
        } else {
            TestMessage::Held as u64 | TestMessage::Plain as u64
        };
        assert_eq!(heard(&two), expected, "breaks: {breaks}");
    }
}

#[test]
fn message_received_during_recovery_is_delivered_after_recovery() {
    let world = world(Duration::from_micros(100));
    let one = start(&world, ONE, true);
    let mut until = Time::ZERO;
    while one.view(GroupId(0)).is_none() {
        until = until + Duration::from_micros(10);
        assert!(world.next(until).is_none(), "no event should occur while node 1 recovers");
    }
    // Start node 2 now. Node 1's message arrives after 0.3 ms, when node 2 is still recovering, because each of its
    // disk flushes takes 1 ms.
    let two = start(&world, TWO, true);
    assert!(
        run(&world, &[&one, &two], Time(5_000_000_000)),
        "the message should arrive while node 2 recovers"
    );
    assert_eq!(heard(&two), TestMessage::Plain as u64);
}
