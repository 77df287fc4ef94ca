//! The same work on moonpool, which has connections alone: each write takes 1 to 10 ms.

use std::time::Duration;

use futures::io::{AsyncReadExt as _, AsyncWriteExt as _};
use moonpool_sim::executor::{Executor, JoinHandle, spawn, until_stalled};
use moonpool_sim::{
    ChaosConfiguration, LatencyDistribution, NetworkConfiguration, NetworkProvider, SimNetworkProvider,
    SimWorld, TcpListenerTrait as _,
};

use crate::NODES;

fn address(node: u16) -> String {
    format!("10.0.0.{}:9000", node + 1)
}

async fn echo(mut stream: <SimNetworkProvider as NetworkProvider>::TcpStream) {
    let mut buf = [0; 8];
    while stream.read_exact(&mut buf).await.is_ok() {
        stream.write_all(&buf).await.expect("writing to the connection should succeed");
    }
}

async fn server(network: SimNetworkProvider, node: u16) {
    let listener = network.bind(&address(node)).await.expect("the port should be free");
    loop {
        let (stream, _) = listener.accept().await.expect("accepting a connection should succeed");
        drop(spawn("echo", echo(stream)));
    }
}

async fn client(network: SimNetworkProvider, peer: u16, rounds: u64) {
    let mut stream = network.connect(&address(peer)).await.expect("the peer should accept the connection");
    let mut buf = [0; 8];
    for round in 0..rounds {
        stream.write_all(&round.to_le_bytes()).await.expect("writing to the connection should succeed");
        stream.read_exact(&mut buf).await.expect("reading the reply should succeed");
        assert_eq!(buf, round.to_le_bytes());
    }
}

pub(crate) fn streams(clients: u16, rounds: u64) -> u64 {
    let at_once = LatencyDistribution::default;
    let link =
        LatencyDistribution::Uniform { start: Duration::from_millis(1), end: Duration::from_millis(10) };
    let config = NetworkConfiguration {
        bind_latency: at_once(),
        accept_latency: at_once(),
        connect_latency: at_once(),
        read_latency: at_once(),
        write_latency: link,
        chaos: ChaosConfiguration::disabled(),
    };
    let mut world = SimWorld::new_with_network_config_and_seed(config, 1);
    let network = world.network_provider();
    Executor::new(1).block_on(async {
        (0..NODES).for_each(|node| drop(spawn("server", server(network.clone(), node))));
        until_stalled().await;
        let clients: Vec<JoinHandle<()>> = (0..NODES)
            .flat_map(|node| (0..clients).map(move |_| (node + 1) % NODES))
            .map(|peer| spawn("client", client(network.clone(), peer, rounds)))
            .collect();
        until_stalled().await;
        while !clients.iter().all(JoinHandle::is_finished) {
            world.step();
            until_stalled().await;
        }
    });
    u64::from(NODES * clients) * rounds * 2
}
