//! The same work here, as programs with sockets: in tasks of the world, and in tasks of tokio.

use std::rc::Rc;
use std::time::Duration;

use contract::{Address, NodeId, Seed, Time};
use program::{Machine, Packet, Runtime, Shared};
use sim::{Event, World};

use crate::{NODES, SLEEPERS, seedbed};

mod datagrams {
    crate::udp::udp!(program::net::UdpSocket, program::time::sleep);

    pub(super) fn begin(machine: &program::Machine, peer: &str, clients: u16, rounds: u64) {
        machine.run(server());
        (0..clients).for_each(|number| machine.run(client(peer.to_owned(), 9001 + number, rounds)));
    }
}

mod datagrams_on_tokio {
    crate::udp::udp!(program::net::UdpSocket, tokio::time::sleep);

    pub(super) fn begin(machine: &program::Machine, peer: &str, clients: u16, rounds: u64) {
        let peer = peer.to_owned();
        machine.run(async move {
            tokio::spawn(server());
            (0..clients).for_each(|number| drop(tokio::spawn(client(peer.clone(), 9001 + number, rounds))));
        });
    }
}

mod streams {
    crate::tcp::tcp!(
        program::net::TcpListener,
        program::net::TcpStream,
        program::spawn,
        program::time::sleep
    );

    pub(super) fn begin(machine: &program::Machine, peer: &str, clients: u16, rounds: u64) {
        machine.run(server());
        (0..clients).for_each(|_| machine.run(client(peer.to_owned(), rounds)));
    }
}

mod streams_on_tokio {
    crate::tcp::tcp!(program::net::TcpListener, program::net::TcpStream, tokio::spawn, tokio::time::sleep);

    pub(super) fn begin(machine: &program::Machine, peer: &str, clients: u16, rounds: u64) {
        let peer = peer.to_owned();
        machine.run(async move {
            tokio::spawn(server());
            (0..clients).for_each(|_| drop(tokio::spawn(client(peer.clone(), rounds))));
        });
    }
}

/// Starts a node's tasks. Takes the node's machine, its peer's name, the number of clients and the rounds per client.
type StartNodeFn = fn(&Machine, &str, u16, u64);

pub(crate) fn datagrams(clients: u16, rounds: u64) -> u64 {
    own(datagrams::begin, clients, rounds)
}

pub(crate) fn datagrams_on_tokio(clients: u16, rounds: u64) -> u64 {
    on_tokio(datagrams_on_tokio::begin, clients, rounds)
}

pub(crate) fn streams(clients: u16, rounds: u64) -> u64 {
    own(streams::begin, clients, rounds)
}

pub(crate) fn streams_on_tokio(clients: u16, rounds: u64) -> u64 {
    on_tokio(streams_on_tokio::begin, clients, rounds)
}

pub(crate) fn idle(seconds: u64) -> u64 {
    own(|machine, _, _, seconds| machine.run(crate::doze(program::time::sleep, seconds)), 0, seconds);
    seconds
}

pub(crate) fn idle_on_tokio(seconds: u64) -> u64 {
    on_tokio(|machine, _, _, seconds| machine.run(crate::doze(tokio::time::sleep, seconds)), 0, seconds);
    seconds
}

pub(crate) fn sleepers(rounds: u64) -> u64 {
    let (world, node) = (seedbed::world(), NodeId(1));
    let machine = Machine::start(&Shared::new(Seed(1), NODES, 0), node.into(), world.env(node), None);
    for task in 0..SLEEPERS {
        machine.run(async move {
            for _ in 0..rounds {
                program::time::sleep(Duration::from_micros(1000 + task)).await;
            }
        });
    }
    while world.next(Time::FAR).is_some() {}
    assert!(world.stats().events >= SLEEPERS * rounds, "every sleep should have ended");
    SLEEPERS * rounds
}

fn own(begin: StartNodeFn, clients: u16, rounds: u64) -> u64 {
    let shared = Shared::new(Seed(1), NODES, 0);
    run_to_end(&seedbed::world(), &shared, None, begin, (clients, rounds))
}

fn on_tokio(begin: StartNodeFn, clients: u16, rounds: u64) -> u64 {
    let world = seedbed::world();
    let (shared, runtime) = Shared::on_tokio(Seed(1), NODES, 0, &world);
    run_to_end(&world, &shared, Some(runtime), begin, (clients, rounds))
}

fn run_to_end(
    world: &World<Packet>,
    shared: &Rc<Shared>,
    runtime: Option<Runtime>,
    begin: StartNodeFn,
    (clients, rounds): (u16, u64),
) -> u64 {
    let start = |node: NodeId| {
        let machine = Machine::start(shared, node.into(), world.env(node), None);
        begin(&machine, &format!("n{}", node.0 % NODES + 1), clients, rounds);
        machine
    };
    let machines: Vec<Machine> = (1..=NODES).map(NodeId).map(start).collect();
    let receive = move |event| match event {
        Event::Message { to: Address::Node(to), from, message } => machines[to.slot()].receive(from, message),
        Event::Disconnect { at: Address::Node(at), peer, stream } => {
            machines[at.slot()].disconnected(peer, stream);
        }
        _ => {}
    };
    // A test's run does the same.
    runtime.iter().for_each(|runtime| runtime.deliver_batches(receive.clone()));
    // Allow two simulated seconds per round, which is more than any request and reply take. The idle benchmark
    // passes its duration in seconds as `rounds`, so it also ends before this deadline.
    let end = Time((rounds + 1) * 2_000_000_000);
    let next = || runtime.as_ref().map_or_else(|| world.next(end), |runtime| runtime.next(end));
    std::iter::from_fn(next).for_each(receive);
    // Count the requests and replies. The simulator may deliver more messages, because TCP also sends
    // acknowledgements.
    let messages = u64::from(NODES * clients) * rounds * 2;
    let delivered = world.stats().messages_delivered;
    assert!(delivered >= messages, "only {delivered} of {messages} messages were delivered");
    messages
}
