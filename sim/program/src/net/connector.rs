//! The traits that let hyper and tonic use simulated connections.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use http::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;

use super::TcpStream;

/// Connects to the machine that a URI names, such as `http://n1:8080`. The default port is 80.
///
/// Give it to `Builder::build` of hyper-util's client, or to tonic's `Endpoint::connect_with_connector`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Connector;

impl tower_service::Service<Uri> for Connector {
    type Response = TokioIo<TcpStream>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(async move {
            let no_host = || io::Error::new(io::ErrorKind::InvalidInput, format!("`{uri}` names no host"));
            let address = (uri.host().ok_or_else(no_host)?.to_owned(), uri.port_u16().unwrap_or(80));
            TcpStream::connect(address).await.map(TokioIo::new)
        })
    }
}

impl Connection for TcpStream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

/// With it, tonic's `Router::serve_with_incoming` takes [`TcpListener::incoming`](super::TcpListener::incoming).
#[cfg(feature = "tonic")]
impl tonic::transport::server::Connected for TcpStream {
    type ConnectInfo = tonic::transport::server::TcpConnectInfo;

    fn connect_info(&self) -> Self::ConnectInfo {
        Self::ConnectInfo { local_addr: self.local_addr().ok(), remote_addr: self.peer_addr().ok() }
    }
}
