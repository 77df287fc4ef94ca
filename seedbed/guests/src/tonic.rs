//! The crate `tonic`, unchanged: its health service on each node, and its client.

use std::io;

use seedbed::contract::kv::Ret;
use seedbed::net::{Connector, TcpListener};
use seedbed::{Failure, Node, Testbed};
use tonic::transport::{Endpoint, Server};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

/// Servers and their clients. A healthy answer counts as the read of a missing key.
pub fn cluster(bed: &mut Testbed) {
    bed.on_tokio();
    bed.strict();
    bed.servers(serve);
    bed.requests(async |node, _| check(node).await.map(|()| Ret::Value(None)).map_err(Failure::unknown));
}

async fn serve(_: Node) -> io::Result<()> {
    let (_, service) = tonic_health::server::health_reporter();
    let connections = TcpListener::bind("0.0.0.0:80").await?.incoming();
    Server::builder().add_service(service).serve_with_incoming(connections).await.map_err(io::Error::other)
}

async fn check(node: Node) -> anyhow::Result<()> {
    let server = Endpoint::try_from(format!("http://n{}", node.number() % node.nodes() + 1))?;
    HealthClient::new(server.connect_with_connector(Connector).await?)
        .check(HealthCheckRequest::default())
        .await?;
    Ok(())
}
