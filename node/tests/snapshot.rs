//! A follower catches up from a snapshot that takes long to read.

use std::rc::Rc;
use std::time::Duration;

use contract::{
    Address, Bugs, ClientId, Cluster, Control, Env, GroupId, NoObserver, NodeId, Packet, Request, Role, Seed,
    kv,
};
use node::{HostOptions, PacketOf, Setup};
use protocols::KvService;
use protocols::raft::{Options, Raft};
use seedbed_node as node;
use sim::config::{DiskConfig, Latency, NetConfig};
use sim::{Event, SimEnv, SimFs, World, WorldConfig};
use storage::{Lsm, LsmOptions};

use crate::common;

type KvPacket = PacketOf<Raft, KvService>;
type Server = node::Server<Raft, KvService, Lsm<SimFs>, SimEnv<KvPacket>>;

const MS: Duration = Duration::from_millis(1);
const CLIENT: ClientId = ClientId(1);

fn start(world: &World<KvPacket>, me: NodeId) -> Server {
    let setup = Setup {
        cluster: Cluster::new(me, 3, Options { snapshot_entries: 100_000, ..Options::default() }),
        env: world.env(me),
        fs: world.fs(me),
        engine: LsmOptions { memtable_bytes: 64 << 10, block_cache_bytes: 4096, ..LsmOptions::default() },
        options: HostOptions { chunk_bytes: 64 << 10, ..common::host_options() },
        observer: Rc::new(NoObserver),
    };
    Server::start([(setup, KvService { bugs: Bugs::NONE })].into_iter(), None)
}

/// Sends `count` writes to the leader, one every 10 ms.
fn write(world: &World<KvPacket>, servers: &[Server], count: u64, op: fn(u64) -> kv::Op) {
    for _ in 0..count {
        let (seq, group) = (1 + world.now().0 / 10_000_000, GroupId(0));
        let leads = |server: &Server| server.view(group).is_some_and(|view| view.role == Role::Leader);
        if let Some(place) = servers.iter().position(leads) {
            let request = Request { client: CLIENT, seq, op: op(seq) };
            world.env(CLIENT).send(NodeId(place as u16 + 1).into(), Packet::Request { group, request });
        }
        let until = world.now() + 10 * MS;
        while let Some(event) = world.next(until) {
            match event {
                Event::Message { to: Address::Node(to), from, message } if to.slot() < servers.len() => {
                    servers[to.slot()].on_packet(from, message);
                }
                Event::Timer { at: Address::Node(at), timer } => servers[at.slot()].on_timer(timer),
                _ => {}
            }
        }
    }
}

/// The leader repeats its request for the first chunk while it reads the snapshot, and entries are applied between the
/// repeats. If each took a new snapshot, the transfer would never get further.
#[test]
fn slow_snapshot_completes_under_write_load() {
    let usual = WorldConfig::default();
    let (net, disk) = (
        NetConfig::with_latency(Latency::Constant(MS)),
        DiskConfig { read: Latency::Constant(10 * MS), ..usual.disk },
    );
    let world = World::new(&WorldConfig { seed: Seed(1), nodes: 3, clients: 1, net, disk, ..usual });
    let mut servers = vec![start(&world, NodeId(1)), start(&world, NodeId(2))];
    write(&world, &servers, 400, |seq| kv::Op::Put {
        key: format!("k{seq}").into_bytes().into(),
        value: vec![b'v'; 8 << 10].into(),
    });
    servers.iter().for_each(|server| server.control(&Control::Compact));
    [1, 2].into_iter().for_each(|node| world.read_directly(NodeId(node)));
    servers.push(start(&world, NodeId(3)));
    write(&world, &servers, 2000, |_| kv::Op::Put { key: "meanwhile".into(), value: "1".into() });
    let commits = Vec::from_iter(
        servers.iter().map(|server| server.view(GroupId(0)).expect("the server should be running").commit.0),
    );
    assert!(
        servers[2].stats().snapshots_installed > 0,
        "node 3 installed no snapshot; commit indices: {commits:?}"
    );
    assert!(
        commits[0] > 2000 && commits[0].abs_diff(commits[2]) < 20,
        "node 3 did not catch up; commit indices: {commits:?}"
    );
}
