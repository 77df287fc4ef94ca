//! The connection to each peer. The node with the lower id opens it, and opens it again whenever it breaks.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use contract::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::links::{PeerConnection, PeerLink};
use crate::local_node::LocalNode;
use crate::wire::{
    self, Frame, GREETING_BYTES_MAX, HEADER_BYTES, HandshakeMessage, MAGIC, PAYLOAD_BYTES_MAX, PeerHello,
};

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
/// A buffer that has grown beyond this is freed after use.
const BUFFER_BYTES: usize = 1 << 20;

/// Keeps the link to a peer connected.
pub(crate) async fn keep_connected(node: &LocalNode, peer: NodeId, address: SocketAddr) {
    let link = node.env.link(peer);
    loop {
        let connect =
            async { if node.env.me < peer { dial(node, peer, address).await } else { link.accept().await } };
        let (mut stream, version) = tokio::select! {
            biased;
            greeted = connect => greeted,
            never = expire_frames(node, peer) => match never {},
        };
        node.report_loss(peer);
        tracing::info!("connected to {peer}, with wire version {version}");
        let (since, generation, (from, to)) = (Instant::now(), link.generation(), stream.split());
        link.version.set(Some(version));
        // `biased` polls `ended` first, so no frame is sent or received after this stream has ended.
        let why = tokio::select! {
            biased;
            () = link.ended(generation) => io::Error::other("this node closed it"),
            () = link.offered() => io::Error::other("it opened another"),
            Err(error) = send(link, to) => error,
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

async fn send(link: &PeerLink, mut to: WriteHalf<'_>) -> io::Result<Infallible> {
    let mut buffer = Vec::new();
    loop {
        match timeout(PING, link.filled()).await {
            Ok(()) => link.swap(&mut buffer),
            Err(_) => wire::push(&mut buffer, |out| Frame::Ping.write(out))
                .expect("a ping frame is below the size limit"),
        }
        to.write_all(&buffer).await?;
        buffer.clear();
        buffer.shrink_to(BUFFER_BYTES);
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
            node.on_frame(peer, frame).map_err(io::Error::other)?;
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
        let attempt = async {
            let mut stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            let ours = node.hello(peer).await;
            write_greeting(&mut stream, &HandshakeMessage::Hello(ours.clone())).await?;
            let agreed = match read_greeting(&mut stream).await? {
                HandshakeMessage::Hello(theirs) => node.admit(&ours, &theirs).await,
                HandshakeMessage::Refused(why) => Err(why),
            };
            io::Result::Ok(agreed.map(|version| (stream, version)))
        };
        let why = match timeout(SILENCE, attempt).await {
            Ok(Ok(Ok(greeted))) => return greeted,
            Ok(Ok(Err(why))) => why,
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => error.to_string(),
            Ok(Err(_)) | Err(_) => {
                sleep(REDIAL * 2).await;
                continue;
            }
        };
        node.log_refusal(format!("{peer} at {address}"), &why);
        sleep(REFUSED).await;
    }
}

/// Greets a connection that claims to be a peer's, and hands it to its link.
pub(crate) async fn accept_peer(node: &LocalNode, mut stream: TcpStream) -> io::Result<()> {
    let HandshakeMessage::Hello(theirs) = read_greeting(&mut stream).await? else { return Ok(()) };
    let ours = node.hello(theirs.from).await;
    let agreed = match ours.agree(&theirs) {
        Ok(_) if !(1..ours.from.0).contains(&theirs.from.0) => {
            Err(format!("{} takes connections only from lower ids, not from {}", ours.from, theirs.from))
        }
        _ => node.admit(&ours, &theirs).await,
    };
    match agreed {
        Ok(version) => {
            write_greeting(&mut stream, &HandshakeMessage::Hello(ours)).await?;
            node.env.link(theirs.from).offer((stream, version));
            Ok(())
        }
        Err(why) => {
            node.log_refusal(format!("a peer at {}", stream.peer_addr()?.ip()), &why);
            write_greeting(&mut stream, &HandshakeMessage::Refused(why)).await
        }
    }
}

async fn write_greeting(stream: &mut TcpStream, greeting: &HandshakeMessage) -> io::Result<()> {
    let mut bytes = MAGIC.to_vec();
    let json = |out: &mut Vec<u8>| {
        serde_json::to_writer(out, greeting).expect("serializing a greeting to JSON cannot fail")
    };
    wire::push(&mut bytes, json).map_err(io::Error::other)?;
    stream.write_all(&bytes).await
}

/// Reads exactly the greeting, and nothing after it.
async fn read_greeting(stream: &mut TcpStream) -> io::Result<HandshakeMessage> {
    fn invalid(error: impl ToString) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error.to_string())
    }
    let (mut magic, mut header) = ([0; MAGIC.len()], [0; HEADER_BYTES]);
    stream.read_exact(&mut magic).await?;
    if magic != MAGIC {
        return Err(invalid("it is not a Seedbed server"));
    }
    stream.read_exact(&mut header).await?;
    let mut frame = header.to_vec();
    frame.resize(HEADER_BYTES + wire::length(&header, GREETING_BYTES_MAX).map_err(invalid)?, 0);
    stream.read_exact(&mut frame[HEADER_BYTES..]).await?;
    let payload = wire::payload(&frame, GREETING_BYTES_MAX)
        .map_err(invalid)?
        .expect("the greeting frame should be complete after `read_exact`");
    serde_json::from_slice(payload).map_err(invalid)
}

impl LocalNode {
    async fn hello(&self, to: NodeId) -> PeerHello {
        let identity = self.identity.lock().await;
        PeerHello {
            versions: wire::VERSIONS,
            cluster: identity.cluster.clone(),
            protocol: identity.protocol.clone(),
            nodes: identity.nodes,
            from: identity.node,
            to,
            folder: identity.folders[&identity.node].clone(),
        }
    }

    /// Checks a peer's greeting, and records its folder's id at the first meeting. Returns the wire version.
    async fn admit(&self, ours: &PeerHello, theirs: &PeerHello) -> Result<u32, String> {
        let version = ours.agree(theirs)?;
        let mut identity = self.identity.lock().await;
        match identity.folders.get(&theirs.from) {
            Some(known) if *known == theirs.folder => {}
            Some(_) => {
                let (me, peer) = (ours.from, theirs.from);
                return Err(format!("{me} knew {peer} with another folder; without it {peer} cannot rejoin"));
            }
            None => {
                let mut known = identity.clone();
                known.folders.insert(theirs.from, theirs.folder.clone());
                known.write(&self.fs).await.map_err(|error| error.to_string())?;
                *identity = known;
            }
        }
        Ok(version)
    }

    /// Logs a refusal, unless it repeats a recent one.
    fn log_refusal(&self, peer: String, why: &str) {
        let line = format!("cannot talk to {peer}: {}", why.replace(char::is_control, "?"));
        let mut recent = self.refusals.borrow_mut();
        if !recent.contains(&line) {
            tracing::warn!("{line}");
            recent.insert(0, line);
            recent.truncate(crate::NODES_MAX.into());
        }
    }
}
