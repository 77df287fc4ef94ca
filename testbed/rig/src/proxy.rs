//! A TCP proxy on loopback, for the connections that one node opens to another.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_local};
use tokio::time::sleep;

/// How a link treats bytes, in both directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    Open,
    /// Each piece waits this long.
    Slow(Duration),
    /// Nothing arrives until the link opens again, as when a network drops packets and TCP resends them.
    Silent,
    /// Connections end, and bytes in flight are lost.
    Broken,
}

/// Dropping it closes its port and its connections.
pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    state: watch::Sender<LinkState>,
}

impl Proxy {
    pub(crate) async fn start(to: SocketAddr) -> io::Result<Self> {
        assert!(to.ip().is_loopback(), "the proxy target {to} is not a loopback address");
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, (state, watched)) = (listener.local_addr()?, watch::channel(LinkState::Open));
        spawn_local(async move {
            let (mut connections, mut alive) = (JoinSet::new(), watched.clone());
            loop {
                tokio::select! {
                    Ok((from, _)) = listener.accept() => {
                        connections.spawn_local(relay(from, to, watched.clone()));
                    }
                    Some(_) = connections.join_next() => {}
                    changed = alive.changed() => if changed.is_err() { return },
                }
            }
        });
        Ok(Self { address, state })
    }

    pub(crate) fn set(&self, state: LinkState) {
        self.state.send_replace(state);
    }
}

async fn relay(mut near: TcpStream, to: SocketAddr, mut state: watch::Receiver<LinkState>) -> io::Result<()> {
    let mut far = TcpStream::connect(to).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let ((from_near, to_near), (from_far, to_far)) = (near.split(), far.split());
    let (there, back) = (pump(from_near, to_far, state.clone()), pump(from_far, to_near, state.clone()));
    tokio::select! {
        biased;
        _ = state.wait_for(|state| *state == LinkState::Broken) => Ok(()),
        ended = there => ended,
        ended = back => ended,
    }
}

async fn pump(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    mut state: watch::Receiver<LinkState>,
) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let read = from.read(&mut buffer).await;
        let passable =
            *state.wait_for(|state| *state != LinkState::Silent).await.map_err(io::Error::other)?;
        if let LinkState::Slow(delay) = passable {
            sleep(delay).await;
        }
        match read? {
            0 => return Ok(()),
            read => to.write_all(&buffer[..read]).await?,
        }
    }
}
