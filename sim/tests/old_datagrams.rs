//! Datagrams that outlive a restart of their receiver, and the fault that delivers old ones again.

use std::time::Duration;

use contract::{Address, ClientId, Env, NodeId, Time};
use seedbed_sim::config::{Latency, NetConfig, WorldSettings};
use seedbed_sim::fault::Redeliver;
use seedbed_sim::{Event, Fault, World, WorldConfig};

use crate::network::NumberMessage;

const PEER: Address = Address::Node(NodeId(1));
const CLIENT: Address = Address::Client(ClientId(1));
const RECEIVER: NodeId = NodeId(2);

fn world(old_datagrams: bool) -> World<NumberMessage> {
    let net = NetConfig::with_latency(Latency::Constant(Duration::from_millis(1)));
    let mut settings = WorldSettings::default();
    settings.old_datagrams = old_datagrams;
    World::with_settings(&WorldConfig { nodes: 2, clients: 1, net, ..WorldConfig::default() }, &settings)
}

/// The peer sends the number 1, and the client the number 2.
fn send(world: &World<NumberMessage>) {
    world.env(PEER).send(RECEIVER.into(), NumberMessage(1));
    world.env(CLIENT).send(RECEIVER.into(), NumberMessage(2));
}

fn reboot(world: &World<NumberMessage>) {
    world.crash(RECEIVER);
    world.restart(RECEIVER);
}

fn arrivals(world: &World<NumberMessage>) -> Vec<u64> {
    let numbers = std::iter::from_fn(|| world.next(Time::FAR)).filter_map(|event| match event {
        Event::Message { message: NumberMessage(number), .. } => Some(number),
        _ => None,
    });
    let mut numbers = Vec::from_iter(numbers);
    numbers.sort_unstable();
    numbers
}

/// The three worlds, each with the numbers that may arrive late in it.
fn worlds() -> [(World<NumberMessage>, &'static [u64]); 3] {
    let of_peers = world(true);
    of_peers.exclude_old_requests();
    [(world(false), &[]), (of_peers, &[1]), (world(true), &[1, 2])]
}

#[test]
fn datagram_in_flight_reaches_a_restarted_node_only_with_the_setting() {
    for (world, late) in worlds() {
        send(&world);
        reboot(&world);
        assert_eq!(arrivals(&world), late);
    }
}

#[test]
fn datagram_from_before_a_restart_is_delivered_again_once() {
    let all = Fault::Redeliver(Redeliver::new(RECEIVER, 1_000_000, Duration::from_millis(5)));
    for (world, late) in worlds() {
        send(&world);
        assert_eq!(arrivals(&world), [1, 2]);
        reboot(&world);
        for expected in [late, &[]] {
            let _ = world.inject(&all);
            assert_eq!(arrivals(&world), expected);
        }
    }
}
