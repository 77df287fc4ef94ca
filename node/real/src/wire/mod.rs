//! The bytes between two nodes. `docs/reference/wire.md` specifies the framing and the greeting. The later frames are
//! specified below, and `tests/wire-1.txt` pins them.
//!
//! # Version 1
//!
//! Payloads are in the postcard format, with fields in the order in which the Rust source declares them.
//!
//! | First byte | Rest |
//! |---|---|
//! | 0 | nothing; a ping after 500 ms without another frame |
//! | 1 | the protocol's `Message` |
//! | 2 | a request for the leader: session, number, and a list of `protocols::multi::Step` |
//! | 3 | its response: session, number, and an `Outcome` or a `Rejection` |
//!
//! A request has the same encoding in a log entry as on the wire.
//!
//! Each request is identified by a session id and a request number. A retry reuses both. Each node has its own range of
//! 1 024 session ids: node 1 uses 0 to 1 023, node 2 uses 1 024 to 2 047, and so on.
//!
//! Request numbers must not repeat, even after a restart. Each session therefore counts up from `starts × 2^44 + r`,
//! where `starts` is how often the node has started, and `r` is a random number below 2^43. The random part makes a
//! repeat unlikely even if restoring a backup lowers `starts`.
//!
//! After such a restore, a session's request number may be lower than one that the cluster has already seen from that
//! session. The cluster rejects the request as `Stale`. To get past its old numbers, the session then skips ahead to
//! `(starts + 1) × 2^44 + r`, with a new random `r`.
//!
//! # Version 2
//!
//! A *stamp* in a greeting looks like `{"start": 3, "id": 81723, "position": 4294967400}`:
//!
//! - `start` is the number of times that the node has started.
//! - `id` is a random number, chosen at the latest startup.
//! - `position` is the end of the last durable journal record, encoded as the segment number times 2^32 plus the
//!   offset.
//!
//! Version 2 adds one frame type:
//!
//! | First byte | Rest |
//! |---|---|
//! | 4 | the sender's journal position, or 0 if the sender has written nothing since startup |
//!
//! This frame keeps stamps up to date after the greeting. For example, n1 sends its journal position to n2 right after
//! their handshake. Whenever that position changes, n1 sends the new position before it sends anything else. Each time,
//! n2 updates `position` in its copy of n1's stamp, and leaves `start` and `id` unchanged.
//!
//! # Version 3
//!
//! Version 3 adds these frames for membership changes and sharded stores:
//!
//! | First byte | Rest |
//! |---|---|
//! | 5 | the sender's `Directory`: its version, and each server's id, address, state and predecessor |
//! | 6 | a route, and the protocol's `Message` |
//! | 7 | a group, and a request to it: client, number and `StoreOp` |
//! | 8 | a group, the client if there is one, and the response: number, and a `StoreRet` or a `Rejection` |
//! | 9 | a route whose stream the sender has closed |
//! | 10 | a route whose closing the sender has seen |
//!
//! The *directory* is the versioned list of cluster members. A node sends each directory version once per connection,
//! and the receiver keeps the highest version it has seen.
//!
//! The directory is also saved in the key-value store, under a key that no client can use. That key is the byte `FF`
//! repeated 4 001 times, whereas a client's key has at most 4 000 bytes.
//!
//! A sharded store uses frame types 6 to 10 in place of 1 to 3.
//!
//! - A *route* is a number that identifies the link between two replicas in the same group. Bits 0 to 15 hold the group
//!   number. Bits 16 to 23 hold the generation of the replica on the lower-numbered server, and bits 24 to 31 the other
//!   replica's generation.
//! - In requests, node N uses the client id 1 024 × (N − 1) + (start count mod 1 024).
//! - A request with number 0 is a server's heartbeat to the scheduler. Its response omits the client id.
//! - Frame 9 closes one route's message stream. The sender then drops incoming messages on that route until the peer
//!   confirms with frame 10. Only ZAB closes streams.

use contract::{ClientId, GroupId, NodeId, Request, Response};
use node::lineage::Stamp;
use protocols::any::{AnyMessage, ProtocolKind};
use protocols::multi::{Multi, Outcome};
use protocols::percolator::{StoreOp, StoreRet};
use serde::{Deserialize, Serialize};

use crate::members::Directory;

/// Opens a connection between peers. No Redis command begins with its first byte.
pub(crate) const MAGIC: [u8; 8] = *b"\xffSBpeer\n";
/// The oldest and the newest version that this build speaks.
pub(crate) const VERSIONS: (u32, u32) = (1, 3);
/// The first version with stamps and verdicts.
pub(crate) const STAMPED: u32 = 2;
/// The first version in which members can change, and a store can be sharded.
pub(crate) const WITH_DIRECTORY: u32 = 3;
pub(crate) const HEADER_BYTES: usize = 8;
/// The longest payload of a greeting.
pub(crate) const GREETING_BYTES_MAX: usize = 4 << 10;
/// The longest payload of any later frame. A view change of VR sends a whole log.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 256 << 20;

/// The first frames in each direction. They are JSON in every version, so that any two builds can refuse each other.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum HandshakeMessage {
    Hello(PeerHello),
    Refused(String),
    /// A verdict: the sender accepts the connection.
    Accepted,
    /// A verdict: the receiver's folder is not the one that the sender knew, so the receiver must withdraw.
    Outdated(String),
}

impl HandshakeMessage {
    /// Reads this message as a verdict. The error is the reason for a refusal.
    pub(crate) fn accepted(self) -> Result<(), String> {
        match self {
            Self::Accepted => Ok(()),
            Self::Refused(why) | Self::Outdated(why) => Err(why),
            Self::Hello(_) => Err("it said hello twice".to_owned()),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PeerHello {
    pub(crate) versions: (u32, u32),
    pub(crate) cluster: String,
    pub(crate) protocol: String,
    pub(crate) nodes: u16,
    #[serde(default)]
    pub(crate) sharded: bool,
    #[serde(default)]
    pub(crate) sql: bool,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) folder: String,
    /// The sender's current start. A build of version 1 sends none.
    pub(crate) start: Option<Stamp>,
    /// The latest stamp that the sender has of the receiver.
    pub(crate) saw: Option<Stamp>,
}

/// Every later frame. `M` is the protocol's message.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Frame<M = AnyMessage> {
    /// Shows that an idle connection is alive.
    Ping,
    Message(M),
    Request(Request<Multi>),
    Response(ClientId, Response<Outcome>),
    /// The position of the sender's journal. No later frame depends on a write beyond it.
    Position(u64),
    /// The latest list of servers that the sender knows.
    Directory(Directory),
    /// A message between two replicas of a sharded store, on their [route](contract::placement::Route).
    Routed(GroupId, M),
    /// A request to a group of a sharded store. A server's heartbeat has the number 0.
    StoreRequest(GroupId, Box<Request<StoreOp>>),
    /// The answer to a client, or to a heartbeat if there is none.
    StoreResponse(GroupId, Option<ClientId>, Box<Response<StoreRet>>),
    /// The sender has closed the stream of a route.
    Reset(GroupId),
    /// The sender has seen a reset. Its later messages on that route belong to the next stream.
    ResetSeen(GroupId),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WireError {
    #[error("a frame of {0} bytes is too long")]
    TooLong(usize),
    #[error("a frame's checksum does not match")]
    Checksum,
    #[error("a frame does not decode")]
    Undecodable,
}

fn checksum(length: [u8; 4], payload: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(&length), payload).to_le_bytes()
}

/// Appends a frame, whose payload `write` appends.
pub(crate) fn push(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) -> Result<(), WireError> {
    let start = out.len();
    out.extend([0; HEADER_BYTES]);
    write(out);
    let (header, payload) = out[start..].split_at_mut(HEADER_BYTES);
    let bytes = payload.len();
    if bytes > PAYLOAD_BYTES_MAX {
        out.truncate(start);
        return Err(WireError::TooLong(bytes));
    }
    let length = (bytes as u32).to_le_bytes();
    header[..4].copy_from_slice(&length);
    header[4..].copy_from_slice(&checksum(length, payload));
    Ok(())
}

/// The length of the payload after a header.
pub(crate) fn length(header: &[u8; HEADER_BYTES], max_bytes: usize) -> Result<usize, WireError> {
    let length =
        u32::from_le_bytes(*header.first_chunk().expect("a frame header begins with a four-byte length"))
            as usize;
    if length > max_bytes { Err(WireError::TooLong(length)) } else { Ok(length) }
}

/// The payload of the first frame, once all of it is there.
pub(crate) fn payload(bytes: &[u8], max_bytes: usize) -> Result<Option<&[u8]>, WireError> {
    let Some((header, rest)) = bytes.split_first_chunk() else { return Ok(None) };
    let Some(payload) = rest.get(..length(header, max_bytes)?) else { return Ok(None) };
    let is_intact = header[4..] == checksum((payload.len() as u32).to_le_bytes(), payload);
    if is_intact { Ok(Some(payload)) } else { Err(WireError::Checksum) }
}

impl Frame {
    /// Whether its loss leads to another attempt.
    pub(crate) fn is_retried(&self) -> bool {
        matches!(
            self,
            Self::Request(_) | Self::Response(..) | Self::StoreRequest(..) | Self::StoreResponse(..)
        )
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        postcard::to_io(self, out).expect("encoding a frame into a Vec cannot fail");
    }

    /// Decodes a whole payload. A message does not name its protocol, so the caller does.
    pub(crate) fn read(payload: &[u8], protocol: ProtocolKind) -> Result<Self, WireError> {
        let decode = || {
            let mut from = postcard::Deserializer::from_bytes(payload);
            // Decode in two steps, because the message type depends on the protocol. First decode the frame with `()`
            // in place of the message; `()` consumes no bytes. Then the protocol decodes the message from the rest.
            let frame = match Frame::<()>::deserialize(&mut from)? {
                Frame::Ping => Self::Ping,
                Frame::Message(()) => Self::Message(protocol.read_message(&mut from)?),
                Frame::Request(request) => Self::Request(request),
                Frame::Response(client, response) => Self::Response(client, response),
                Frame::Position(position) => Self::Position(position),
                Frame::Directory(directory) => Self::Directory(directory),
                Frame::Routed(route, ()) => Self::Routed(route, protocol.read_message(&mut from)?),
                Frame::StoreRequest(group, request) => Self::StoreRequest(group, request),
                Frame::StoreResponse(group, client, response) => Self::StoreResponse(group, client, response),
                Frame::Reset(route) => Self::Reset(route),
                Frame::ResetSeen(route) => Self::ResetSeen(route),
            };
            postcard::Result::Ok((frame, from.finalize()?))
        };
        match decode() {
            Ok((frame, [])) => Ok(frame),
            _ => Err(WireError::Undecodable),
        }
    }
}

impl PeerHello {
    /// Compares a peer's greeting with ours. Returns the newest version that both speak, or why they cannot talk.
    pub(crate) fn agree(&self, theirs: &Self) -> Result<u32, String> {
        let differ = |what, ours: &dyn std::fmt::Debug, other: &dyn std::fmt::Debug| {
            Err(format!("{} has the {what} {ours:?}, but {} has {other:?}", self.from, theirs.from))
        };
        let version = self.versions.1.min(theirs.versions.1);
        if self.cluster != theirs.cluster {
            differ("cluster id", &self.cluster, &theirs.cluster)
        } else if version < self.versions.0.max(theirs.versions.0) {
            differ("wire versions", &self.versions, &theirs.versions)
        } else if self.protocol != theirs.protocol {
            differ("protocol", &self.protocol, &theirs.protocol)
        } else if self.sql != theirs.sql {
            differ("setting --sql", &self.sql, &theirs.sql)
        } else if self.sharded != theirs.sharded {
            differ("setting --sharded", &self.sharded, &theirs.sharded)
        } else if self.nodes != theirs.nodes {
            differ("node count", &self.nodes, &theirs.nodes)
        } else if (self.from, self.to) != (theirs.to, theirs.from) {
            Err(format!(
                "{} expected {} and met {}: --peers differ in order",
                theirs.from, theirs.to, self.from
            ))
        } else {
            Ok(version)
        }
    }
}

#[cfg(test)]
mod tests;
