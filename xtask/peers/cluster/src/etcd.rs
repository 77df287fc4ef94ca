//! etcd's servers, and a client for their gRPC interface. Field numbers are those of `etcdserverpb/rpc.proto` in etcd
//! 3.4. The framing is that of "gRPC over HTTP2".

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use prost::Message;
use rig::cluster::{Cluster, Launch};
use rig::load::{Client, Work};
use tokio::net::TcpStream;

use crate::BenchResult;

/// A `PutRequest`, or without a value a `RangeRequest`, which is linearizable by default.
#[derive(Message)]
struct Request {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Message)]
struct Status {
    #[prost(message, required, tag = "1")]
    header: Header,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

/// Clones share one connection.
#[derive(Clone)]
pub struct Etcd(SendRequest<Bytes>);

impl Etcd {
    pub async fn connect(address: SocketAddr) -> BenchResult<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut builder = h2::client::Builder::new();
        let (requests, connection) =
            builder.initial_connection_window_size(16 << 20).handshake(stream).await?;
        tokio::task::spawn_local(connection);
        Ok(Self(requests))
    }

    async fn unary(&self, uri: &'static str, message: &impl Message) -> BenchResult<Vec<u8>> {
        let mut body = vec![0];
        body.extend((message.encoded_len() as u32).to_be_bytes());
        message.encode(&mut body)?;
        let head =
            http::Request::post(uri).header("content-type", "application/grpc").header("te", "trailers");
        let (response, mut sending) = self.0.clone().ready().await?.send_request(head.body(())?, false)?;
        sending.send_data(body.into(), true)?;
        let (head, mut body) = response.await?.into_parts();
        let mut bytes = Vec::new();
        while let Some(piece) = body.data().await.transpose()? {
            body.flow_control().release_capacity(piece.len())?;
            bytes.extend(piece);
        }
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        if trailers.get("grpc-status").is_none_or(|status| status != "0") {
            return Err(format!("etcd refused: {trailers:?}").into());
        }
        Ok(bytes.get(5..).unwrap_or_default().to_vec())
    }

    async fn leads(address: SocketAddr) -> BenchResult<bool> {
        let status =
            Self::connect(address).await?.unary("http://etcd/etcdserverpb.Maintenance/Status", &()).await?;
        let status = Status::decode(&status[..])?;
        Ok(status.leader != 0 && status.leader == status.header.member_id)
    }
}

impl Client for Etcd {
    async fn call(&mut self, work: Work, key: &[u8], value: &[u8]) -> io::Result<()> {
        let (uri, value) = match work {
            Work::Write => ("http://etcd/etcdserverpb.KV/Put", value.to_vec()),
            Work::Read => ("http://etcd/etcdserverpb.KV/Range", Vec::new()),
        };
        self.unary(uri, &Request { key: key.to_vec(), value }).await.map(drop).map_err(io::Error::other)
    }
}

/// Starts three servers with their default settings. Returns them, their ports for peers, and the leader's address.
pub async fn start(folder: &Path) -> BenchResult<([Cluster; 2], SocketAddr)> {
    let (mut servers, ports) = (Cluster::new(folder, 3, 0)?, Cluster::new(folder, 3, 0)?);
    let all: Vec<_> = ports.nodes().map(|node| format!("{node}=http://{}", ports.address(node))).collect();
    for node in servers.nodes() {
        let (clients, peers) = (servers.address(node), ports.address(node));
        let line = format!(
            "--name {node} --data-dir {{data}} --listen-client-urls http://{clients} \
             --advertise-client-urls http://{clients} --listen-peer-urls http://{peers} \
             --initial-advertise-peer-urls http://{peers} --initial-cluster {}",
            all.join(",")
        );
        let arguments = line.split(' ').map(str::to_owned).collect();
        servers.start(node, &Launch { program: "etcd".into(), arguments })?;
    }
    for _ in 0..300 {
        rig::sleep(Duration::from_millis(100)).await;
        servers.check()?;
        for address in Vec::from_iter(servers.nodes().map(|node| servers.address(node))) {
            if Etcd::leads(address).await.unwrap_or(false) {
                return Ok(([servers, ports], address));
            }
        }
    }
    Err("etcd elected no leader".into())
}
