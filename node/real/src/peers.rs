//! The connection to each peer. The node with the lower id opens it, and opens it again whenever it breaks.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use contract::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::handshake::{self, HandshakeError};
use crate::links::{PeerConnection, PeerLink};
use crate::local_node::LocalNode;
use crate::wire::{self, Frame, HEADER_BYTES, PAYLOAD_BYTES_MAX, STAMPED, WITH_DIRECTORY};

/// An idle connection sends a ping this often.
const PING: Duration = Duration::from_millis(500);
/// A connection that is silent for so long counts as broken. A peer that lost power sends no reset.
const SILENCE: Duration = Duration::from_secs(3);
/// How long frames wait for a connection.
const QUEUED: Duration = Duration::from_millis(300);
/// The least time between two connections, and between two attempts.
const REDIAL: Duration = Duration::from_millis(25);
/// The time after a refusal until the next attempt.
const REFUSED: Duration = Duration::from_secs(1);
/// How long a node that starts waits for the verdicts of all peers. Each that runs dials several times meanwhile.
const VERDICTS: Duration = Duration::from_millis(300);
/// A buffer that has grown beyond this is freed after use.
const BUFFER_BYTES: usize = 1 << 20;

/// Keeps the link to a peer connected.
pub(crate) async fn keep_connected(node: &LocalNode, peer: NodeId, address: SocketAddr) {
    let (link, verdicts_due) = (node.env.link(peer), Instant::now() + VERDICTS);
    loop {
        let PeerConnection { mut stream, version, start } = tokio::select! {
            biased;
            greeted = connect(node, peer, address, verdicts_due) => greeted,
            never = expire_frames(node, peer) => match never {},
        };
        node.report_loss(peer);
        tracing::info!("connected to {peer}, with wire version {version}");
        let (since, generation, (from, to)) = (Instant::now(), link.generation(), stream.split());
        link.version.set(Some(version));
        link.start.set(start);
        // `biased` polls `ended` first, so no frame is sent or received after this stream has ended.
        let why = tokio::select! {
            biased;
            () = link.ended(generation) => io::Error::other("this node closed it"),
            () = link.offered() => io::Error::other("it opened another"),
            Err(error) = send(node, link, to) => error,
            Err(error) = receive(node, peer, from) => error,
        };
        drop(stream);
        link.version.set(None);
        tracing::info!("lost the connection to {peer}: {why}");
        // Closing a stream on purpose changes the link's generation. If the generation is the same, the connection
        // ended unexpectedly, so record that frames in flight may have been lost.
        if link.generation() == generation {
            link.lose();
        }
        node.report_loss(peer);
        sleep_until(since + REDIAL).await;
    }
}

/// Returns a connection that may carry messages. A node that has withdrawn gets none.
async fn connect(
    node: &LocalNode,
    peer: NodeId,
    address: SocketAddr,
    verdicts_due: Instant,
) -> PeerConnection {
    let (env, link) = (&node.env, node.env.link(peer));
    loop {
        let connection = if env.me < peer { dial(node, peer, address).await } else { link.accept().await };
        link.has_accepted.set(true);
        // A restored node could elect a lagging peer just before a better informed one refuses it. So hear all first.
        while Instant::now() < verdicts_due && !env.peers().all(|peer| env.link(peer).has_accepted.get()) {
            sleep(Duration::from_millis(1)).await;
        }
        if node.refusal.get().is_none() {
            return connection;
        }
    }
}

/// While there is no connection: gives up on frames that have waited too long.
async fn expire_frames(node: &LocalNode, peer: NodeId) -> Infallible {
    let link = node.env.link(peer);
    loop {
        node.report_loss(peer);
        let generation = link.generation();
        tokio::select! {
            biased;
            () = link.ended(generation) => {}
            () = async { link.filled().await; sleep(QUEUED).await } => link.lose(),
        }
    }
}

async fn send(node: &LocalNode, link: &PeerLink, mut to: WriteHalf<'_>) -> io::Result<Infallible> {
    let (mut buffer, mut announced, mut told_version) = (Vec::new(), None, 0);
    loop {
        let position = node.replica.journal_position();
        if link.version.get() >= Some(STAMPED) && announced.replace(position) != Some(position) {
            let others = buffer.len();
            wire::push(&mut buffer, |out| Frame::Position(position).write(out))
                .expect("a position frame is below the size limit");
            // The position goes first, so that the peer records it before it counts an acknowledgement or a vote.
            buffer.rotate_left(others);
        }
        if link.version.get() >= Some(WITH_DIRECTORY) && node.env.directory.borrow().version > told_version {
            let directory = node.env.directory.borrow().clone();
            told_version = directory.version;
            wire::push(&mut buffer, |out| Frame::Directory(directory).write(out))
                .expect("a directory is below the size limit");
        }
        to.write_all(&buffer).await?;
        buffer.clear();
        buffer.shrink_to(BUFFER_BYTES);
        match timeout(PING, link.filled()).await {
            Ok(()) => link.swap(&mut buffer),
            Err(_) => wire::push(&mut buffer, |out| Frame::Ping.write(out))
                .expect("a ping frame is below the size limit"),
        }
    }
}

async fn receive(node: &LocalNode, peer: NodeId, mut from: ReadHalf<'_>) -> io::Result<Infallible> {
    let link = node.env.link(peer);
    let (generation, mut buffer) = (link.generation(), Vec::new());
    loop {
        // Grow the buffer as bytes arrive. The length in a header is not trusted for allocation.
        buffer.reserve(64 << 10);
        let read = timeout(SILENCE, from.read_buf(&mut buffer)).await;
        if read.map_err(|_| io::Error::other(format!("it was silent for {SILENCE:?}")))?? == 0 {
            return Err(io::Error::other("it closed"));
        }
        let mut used = 0;
        while let Some(frame) = wire::payload(&buffer[used..], PAYLOAD_BYTES_MAX).map_err(io::Error::other)? {
            used += HEADER_BYTES + frame.len();
            node.on_frame(peer, frame)?;
            if link.generation() != generation {
                return Err(io::Error::other("this node closed it"));
            }
        }
        if used > 0 {
            buffer.drain(..used);
            buffer.shrink_to(BUFFER_BYTES);
        }
        node.observer.caught_up().await;
    }
}

async fn dial(node: &LocalNode, peer: NodeId, address: SocketAddr) -> PeerConnection {
    loop {
        match timeout(SILENCE, handshake::dial(node, peer, address)).await {
            Ok(Ok(greeted)) => return greeted,
            Ok(Err(HandshakeError::Refused(why))) => {
                node.log_refusal(format!("{peer} at {address}"), &why);
                sleep(REFUSED).await;
            }
            Ok(Err(HandshakeError::Io(_))) | Err(_) => sleep(REDIAL * 2).await,
        }
    }
}
