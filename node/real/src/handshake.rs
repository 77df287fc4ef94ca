//! The greetings that open a connection between peers, and the reasons to refuse one.

use std::io;
use std::net::SocketAddr;

use contract::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::links::PeerConnection;
use crate::local_node::LocalNode;
use crate::members::MemberState;
use crate::wire::{self, GREETING_BYTES_MAX, HEADER_BYTES, HandshakeMessage, MAGIC, PeerHello, STAMPED};

/// Why no connection came about.
pub(crate) enum HandshakeError {
    /// One side refused the other, for this reason.
    Refused(String),
    Io(io::Error),
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

fn refused(why: impl ToString) -> HandshakeError {
    HandshakeError::Refused(why.to_string())
}

/// Connects to a peer and greets it.
pub(crate) async fn dial(
    node: &LocalNode,
    peer: NodeId,
    address: SocketAddr,
) -> Result<PeerConnection, HandshakeError> {
    let mut stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let ours = node.hello(peer).await;
    write_greeting(&mut stream, &HandshakeMessage::Hello(ours.clone())).await?;
    let theirs = read_hello(&mut stream).await?;
    let version = ours.agree(&theirs).map_err(refused)?;
    node.exchange_verdicts(&mut stream, &theirs, version).await?;
    Ok(PeerConnection { stream, version, start: theirs.start })
}

/// Greets a connection that claims to be a peer's, and hands it to its link.
pub(crate) async fn accept(node: &LocalNode, mut stream: TcpStream) -> io::Result<()> {
    let (address, mut has_answered) = (stream.peer_addr()?.ip(), false);
    let greeted = async {
        let theirs = read_hello(&mut stream).await?;
        let ours = node.hello(theirs.from).await;
        let version = ours.agree(&theirs).map_err(refused)?;
        if !(1..ours.from.0).contains(&theirs.from.0) {
            let (me, peer) = (ours.from, theirs.from);
            return Err(refused(format!("{me} takes connections only from lower ids, not from {peer}")));
        }
        // Version 1 has no verdicts, so the answer to the greeting is the only place for a refusal.
        if version < STAMPED {
            node.judge(&theirs).await.accepted().map_err(refused)?;
        }
        has_answered = true;
        write_greeting(&mut stream, &HandshakeMessage::Hello(ours)).await?;
        node.exchange_verdicts(&mut stream, &theirs, version).await?;
        Ok((theirs, version))
    };
    match greeted.await {
        Ok((theirs, version)) => {
            node.env.link(theirs.from).offer(PeerConnection { stream, version, start: theirs.start });
            Ok(())
        }
        Err(HandshakeError::Io(error)) => Err(error),
        Err(HandshakeError::Refused(why)) => {
            node.log_refusal(format!("a peer at {address}"), &why);
            if has_answered {
                Ok(())
            } else {
                write_greeting(&mut stream, &HandshakeMessage::Refused(why)).await
            }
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

/// Reads exactly one greeting, and nothing after it.
async fn read_greeting(stream: &mut TcpStream) -> Result<HandshakeMessage, HandshakeError> {
    let (mut magic, mut header) = ([0; MAGIC.len()], [0; HEADER_BYTES]);
    stream.read_exact(&mut magic).await?;
    if magic != MAGIC {
        return Err(refused("it is not a Seedbed server"));
    }
    stream.read_exact(&mut header).await?;
    let mut frame = header.to_vec();
    frame.resize(HEADER_BYTES + wire::length(&header, GREETING_BYTES_MAX).map_err(refused)?, 0);
    stream.read_exact(&mut frame[HEADER_BYTES..]).await?;
    let payload = wire::payload(&frame, GREETING_BYTES_MAX)
        .map_err(refused)?
        .expect("the greeting frame should be complete after `read_exact`");
    serde_json::from_slice(payload).map_err(refused)
}

async fn read_hello(stream: &mut TcpStream) -> Result<PeerHello, HandshakeError> {
    match read_greeting(stream).await? {
        HandshakeMessage::Hello(theirs) => Ok(theirs),
        other => Err(refused(other.accepted().err().as_deref().unwrap_or("it did not say hello"))),
    }
}

impl LocalNode {
    async fn hello(&self, to: NodeId) -> PeerHello {
        let identity = self.identity.lock().await;
        PeerHello {
            versions: wire::VERSIONS,
            cluster: identity.cluster.clone(),
            protocol: identity.protocol.clone(),
            nodes: identity.nodes,
            sharded: identity.sharded,
            sql: identity.sql,
            from: identity.node,
            to,
            folder: identity.folders[&identity.node].clone(),
            start: identity.lineage.current(),
            saw: self.peer_stamps.get(to),
        }
    }

    /// Judges a peer's greeting. From version 2 on, each side also tells the other its verdict.
    async fn exchange_verdicts(
        &self,
        stream: &mut TcpStream,
        theirs: &PeerHello,
        version: u32,
    ) -> Result<(), HandshakeError> {
        let ours = self.judge(theirs).await;
        if version < STAMPED {
            return ours.accepted().map_err(refused);
        }
        write_greeting(stream, &ours).await?;
        let verdict = read_greeting(stream).await;
        if let Ok(HandshakeMessage::Outdated(why)) = &verdict {
            self.withdraw(why).await;
            return Err(refused(why));
        }
        ours.accepted().map_err(refused)?;
        verdict?.accepted().map_err(refused)
    }

    /// Compares both folders with what the other side remembers. Records the peer's folder id at the first meeting.
    async fn judge(&self, theirs: &PeerHello) -> HandshakeMessage {
        let (me, peer) = (self.env.me, theirs.from);
        let went_back = |judge: NodeId, node: NodeId, how: &dyn std::fmt::Display| {
            format!("{judge} refuses {node}, whose folder went back in time: {how}")
        };
        let mut identity = self.identity.lock().await;
        // A lineage does not fit into a greeting, so each node checks its own against the peer's stamp.
        if let Some(Err(rollback)) = theirs.saw.map(|seen| identity.lineage.check(seen)) {
            self.withdraw(&went_back(peer, me, &rollback)).await;
        }
        if self.env.directory.borrow().state(peer) == Some(MemberState::Gone) {
            return HandshakeMessage::Outdated(format!("{peer} was removed from its cluster"));
        }
        let known = identity.folders.get(&peer);
        if known.is_some_and(|known| *known != theirs.folder) {
            let why = format!("{me} knew {peer} with another folder; without it {peer} cannot rejoin");
            return HandshakeMessage::Outdated(why);
        }
        // A build without stamps cannot open a folder that has sent one.
        if theirs.start.is_none() && self.peer_stamps.get(peer).is_some() {
            return HandshakeMessage::Outdated(went_back(me, peer, &"it is older than the node's upgrade"));
        }
        if let Some(why) = self.refusal.get() {
            return HandshakeMessage::Refused(why.clone());
        }
        if known.is_none() {
            let mut known = identity.clone();
            known.folders.insert(peer, theirs.folder.clone());
            if let Err(error) = known.write(&self.fs).await {
                return HandshakeMessage::Refused(format!(
                    "{me} cannot record the folder of {peer}: {error}"
                ));
            }
            *identity = known;
        }
        HandshakeMessage::Accepted
    }

    /// Logs a refusal, unless it repeats a recent one.
    pub(crate) fn log_refusal(&self, peer: String, why: &str) {
        let line = format!("cannot talk to {peer}: {}", why.replace(char::is_control, "?"));
        let mut recent = self.logged_refusals.borrow_mut();
        if !recent.contains(&line) {
            tracing::warn!("{line}");
            recent.insert(0, line);
            recent.truncate(crate::NODES_MAX.into());
        }
    }
}
