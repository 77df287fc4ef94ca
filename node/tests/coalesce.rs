//! Servers with many groups. Heartbeats and their answers take one packet per peer. Each server reports to the
//! scheduler, and carries out the handovers that it requests.

use crate::common;

use std::rc::Rc;
use std::time::Duration;

use contract::{Address, Bug, Bugs, Cluster, Control, GroupId, NoObserver, NodeId, Role, Seed};
use node::{PacketOf, Setup};
use protocols::percolator::{PercolatorService, Region, Span};
use protocols::raft::{Options, Raft};
use seedbed_node as node;
use sim::config::{Latency, NetConfig, disk_profile};
use sim::{Event, SimEnv, SimFs, World, WorldConfig};
use storage::{Lsm, LsmOptions};

const NODES: u16 = 3;
const LEADER: NodeId = NodeId(1);
const SECOND: Duration = Duration::from_secs(1);

type Packet = PacketOf<Raft, PercolatorService>;
type Server = node::Server<Raft, PercolatorService, Lsm<SimFs>, SimEnv<Packet>>;

/// The settings of a test cluster.
#[derive(Clone, Copy)]
struct ClusterConfig {
    groups: u32,
    report_every: Option<Duration>,
    bugs: Bugs,
}

fn start(world: &World<Packet>, me: NodeId, settings: ClusterConfig) -> Server {
    let setup = |group| Setup {
        cluster: Cluster { group: GroupId(group), ..Cluster::new(me, NODES, Options::default()) },
        env: world.env(me),
        fs: world.fs(me),
        engine: LsmOptions::default(),
        options: common::host_options(),
        observer: Rc::new(NoObserver),
    };
    let region = Region { span: Span::all(), version: 1, group: GroupId(1), moving_from: None };
    let service = |group| PercolatorService::new(settings.bugs, GroupId(group), vec![region.clone()]);
    let groups: Vec<_> = (0..settings.groups).map(|group| (setup(group), service(group))).collect();
    Server::start(groups.into_iter(), settings.report_every)
}

/// Three servers with idle groups.
struct TestCluster {
    world: World<Packet>,
    servers: Vec<Server>,
    groups: usize,
}

impl TestCluster {
    fn start(settings: ClusterConfig) -> Self {
        let net = NetConfig::with_latency(Latency::Constant(Duration::from_millis(1)));
        let disk = disk_profile("nvme").expect("nvme is a built-in disk profile");
        let config = WorldConfig { seed: Seed(1), nodes: NODES, net, disk, ..WorldConfig::default() };
        let world = World::new(&config);
        let servers = (1..=NODES).map(|node| start(&world, NodeId(node), settings)).collect();
        Self { world, servers, groups: settings.groups as usize }
    }

    fn run(&self, lasts: Duration) {
        let until = self.world.now() + lasts;
        while let Some(event) = self.world.next(until) {
            match event {
                Event::Message { to: Address::Node(node), from, message } => {
                    self.servers[node.slot()].on_packet(from, message);
                }
                Event::Timer { at: Address::Node(node), timer } => self.servers[node.slot()].on_timer(timer),
                other => unreachable!("unexpected event: {}", std::any::type_name_of_val(&other)),
            }
        }
    }

    /// How many groups each server leads; each group has a leader.
    fn led(&self) -> Vec<usize> {
        let led = |server: &Server| server.views().filter(|(_, view)| view.role == Role::Leader).count();
        let led: Vec<_> = self.servers.iter().map(led).collect();
        assert_eq!(led.iter().sum::<usize>(), self.groups, "each group should have exactly one leader");
        led
    }

    /// Transfers every group to one leader. Returns how many groups each server led before, and how many two seconds
    /// later.
    fn hand_over(&self) -> (Vec<usize>, Vec<usize>) {
        self.run(2 * SECOND);
        let before = self.led();
        self.servers.iter().for_each(|server| server.control(&Control::Transfer { to: LEADER }));
        self.run(2 * SECOND);
        (before, self.led())
    }

    fn messages_in(&self, lasts: Duration) -> u64 {
        let before = self.world.stats().messages_sent;
        self.run(lasts);
        self.world.stats().messages_sent - before
    }
}

#[test]
fn heartbeats_of_all_groups_share_one_packet() {
    let idle = |groups: u32| {
        let cluster = TestCluster::start(ClusterConfig { groups, report_every: None, bugs: Bugs::NONE });
        let (led, after) = cluster.hand_over();
        assert_eq!(
            after,
            [groups as usize, 0, 0],
            "node 1 should lead all groups after the leadership transfers"
        );
        (led, cluster.messages_in(2 * SECOND))
    };
    let (_, of_one) = idle(1);
    let (led, of_many) = idle(8);
    assert!(
        led.iter().filter(|led| **led > 0).count() > 1,
        "the groups should start with leaders on several servers: {led:?}"
    );
    assert!(of_one > 0);
    assert_eq!(of_many, of_one, "eight idle groups should send the same number of packets as a single group");
}

#[test]
fn leaders_are_spread_over_the_servers() {
    let spread = |bugs| {
        let cluster = TestCluster::start(ClusterConfig { groups: 8, report_every: Some(SECOND / 5), bugs });
        cluster.hand_over().1
    };
    let mut led = spread(Bugs::NONE);
    led.sort_unstable();
    assert_eq!(led, [2, 3, 3], "the servers' leader counts should differ by at most one");
    assert_eq!(
        spread(Bugs(Some(Bug::LeadersNotBalanced))),
        [8, 0, 0],
        "without balancing, one server should lead every group"
    );
}
