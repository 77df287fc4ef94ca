//! The same work on turmoil: links of 1 to 10 ms, and its default tick of 1 ms.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use turmoil::{Builder, Sim};

use crate::{NODES, SLEEPERS};

fn simulation() -> Sim<'static> {
    Builder::new()
        .rng_seed(1)
        .simulation_duration(Duration::from_secs(1 << 20))
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(10))
        .udp_capacity(4096)
        .build()
}

mod datagrams {
    crate::udp::udp!(turmoil::net::UdpSocket, tokio::time::sleep);

    pub(super) async fn serve() {
        server().await;
    }

    pub(super) async fn ask(peer: String, number: u16, rounds: u64) {
        client(peer, 9001 + number, rounds).await;
    }
}

mod streams {
    crate::tcp::tcp!(
        turmoil::net::TcpListener,
        turmoil::net::TcpStream,
        tokio::task::spawn_local,
        tokio::time::sleep
    );

    pub(super) async fn serve() {
        server().await;
    }

    pub(super) async fn ask(peer: String, _: u16, rounds: u64) {
        client(peer, rounds).await;
    }
}

/// Datagrams of eight bytes.
pub(crate) fn datagrams(clients: u16, rounds: u64) -> u64 {
    ping_pong(datagrams::serve, datagrams::ask, clients, rounds)
}

/// The same over connections.
pub(crate) fn streams(clients: u16, rounds: u64) -> u64 {
    ping_pong(streams::serve, streams::ask, clients, rounds)
}

fn ping_pong<S, A>(serve: fn() -> S, ask: fn(String, u16, u64) -> A, clients: u16, rounds: u64) -> u64
where
    S: Future<Output = ()> + 'static,
    A: Future<Output = ()> + 'static,
{
    let mut simulation = simulation();
    let left = Rc::new(Cell::new(u64::from(NODES)));
    for node in 0..NODES {
        let left = Rc::clone(&left);
        simulation.client(format!("n{node}"), async move {
            tokio::task::spawn_local(serve());
            let peer = || format!("n{}", (node + 1) % NODES);
            let spawn = |number| tokio::task::spawn_local(ask(peer(), number, rounds));
            for client in (0..clients).map(spawn).collect::<Vec<_>>() {
                client.await.expect("the client task should finish");
            }
            left.set(left.get() - 1);
            // Keep this node's server alive until the clients of all nodes finish.
            while left.get() > 0 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            Ok(())
        });
    }
    simulation.run().expect("the simulation should finish");
    u64::from(NODES * clients) * rounds * 2
}

/// Tasks of one host that sleep.
pub(crate) fn sleepers(rounds: u64) -> u64 {
    let mut simulation = simulation();
    simulation.client("n0", async move {
        let sleeper = |task| {
            tokio::task::spawn_local(async move {
                for _ in 0..rounds {
                    tokio::time::sleep(Duration::from_micros(1000 + task)).await;
                }
            })
        };
        for task in (0..SLEEPERS).map(sleeper).collect::<Vec<_>>() {
            task.await.expect("the sleeping task should finish");
        }
        Ok(())
    });
    simulation.run().expect("the simulation should finish");
    SLEEPERS * rounds
}

pub(crate) fn idle(seconds: u64) -> u64 {
    let mut simulation = simulation();
    for node in 0..NODES {
        simulation.client(format!("n{node}"), async move {
            crate::doze(tokio::time::sleep, seconds).await;
            Ok(())
        });
    }
    simulation.run().expect("the simulation should finish");
    seconds
}
