//! The environment of a server or client, and the packets they exchange.

use std::fmt;
use std::future::Future;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::form::same_form;
use crate::ids::{Address, ClientId, GroupId, NodeId, StreamId, TimerId};
use crate::time::Time;

/// How many bytes a message takes on a wire. An estimate that is a function of the message alone.
pub trait WireSize {
    /// The size in bytes.
    fn wire_size(&self) -> usize;
    /// The stream between the two endpoints that carries the message, if it is sent over a stream.
    fn stream(&self) -> StreamId {
        StreamId(0)
    }
    /// Whether the message opens its stream, like TCP's SYN. If so, no handshake precedes it.
    fn opens_stream(&self) -> bool {
        false
    }
}

impl WireSize for () {
    fn wire_size(&self) -> usize {
        0
    }
}

/// The world as one endpoint sees it: its clock, its network, its timers, its tasks. A clone is
/// another handle on the same one. Handles of an endpoint that has crashed do nothing.
pub trait Env<M>: Clone + 'static {
    /// The endpoint's own clock.
    fn now(&self) -> Time;
    /// Sends a message; it may be lost, late or out of order.
    fn send(&self, to: Address, message: M);
    /// Sends a message over its [stream](WireSize::stream) to another endpoint. It arrives once and in order unless the
    /// connection breaks. Then the endpoint is notified, and messages in flight may be lost.
    fn send_stream(&self, to: Address, message: M);
    /// Breaks a stream to another endpoint, if there is one. Messages in flight in either direction may be lost. The
    /// other endpoint is notified. The next message opens a new stream.
    fn close_stream(&self, to: Address, stream: StreamId);
    /// Arms a timer to fire after a delay that the world draws from `within`. Arming it again
    /// replaces it.
    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>);
    /// Disarms a timer.
    fn cancel_timer(&self, timer: TimerId);
    /// Spawns a task that dies with the endpoint.
    fn spawn(&self, task: impl Future<Output = ()> + 'static);
    /// A long computation has processed `_bytes` more bytes, and other tasks may run now. The default does nothing,
    /// which suits a world in which computing takes no time.
    fn computed(&self, _bytes: usize) -> impl Future<Output = ()> {
        std::future::ready(())
    }
}

/// A network packet. It carries `M` between replicas, or a request `Q` or answer `A` between client and server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Packet<M, Q, A> {
    /// From replica to replica.
    Peer {
        /// The replicas' group.
        group: GroupId,
        /// The protocol message.
        message: M,
    },
    /// Messages that several groups on one server send to another server at the same time. The packet arrives whole or
    /// not at all.
    Peers(Vec<(GroupId, M)>),
    /// From client to server.
    Request {
        /// Which group it is for.
        group: GroupId,
        /// The request.
        request: Request<Q>,
    },
    /// From server to client.
    Response {
        /// Which group answers.
        group: GroupId,
        /// The response.
        response: Response<A>,
    },
}

/// A client's request. A retry carries the same `client` and `seq`, so that it takes effect once.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request<Q> {
    /// The session.
    pub client: ClientId,
    /// The operation's number within its session, from 1.
    pub seq: u64,
    /// The operation.
    pub op: Q,
}

impl<Q> Request<Q> {
    /// A server's own request. It has no session, so it may take effect twice or late.
    pub fn of_server(op: Q) -> Self {
        Self { client: ClientId(0), seq: 0, op }
    }
}

/// The answer to the request of the same `seq`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response<A> {
    /// Which of the client's requests this answers.
    pub seq: u64,
    /// The answer, or why there is none.
    pub result: Result<A, Rejection>,
}

/// Why a server did not serve a request. The request may be tried again elsewhere; only
/// [`Rejection::Lost`] leaves open whether it takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Rejection {
    /// Another node leads, or none does.
    NotLeader {
        /// The leader, as far as this server knows.
        leader: Option<NodeId>,
    },
    /// Too many requests are pending.
    Overloaded,
    /// Another leader's entry replaced the proposal in the log.
    Lost,
    /// The session has a newer request, and no longer keeps the answer to this one.
    Stale,
    /// This server can no longer store anything (its disk failed).
    Stopped,
    /// The protocol does not support the request, at all or in its current state.
    Unsupported,
}

impl<M: WireSize, Q: WireSize, A: WireSize> WireSize for Packet<M, Q, A> {
    /// Each group has its own connection, so breaking it does not affect other groups.
    fn stream(&self) -> StreamId {
        match self {
            Self::Peer { group, .. } | Self::Request { group, .. } | Self::Response { group, .. } => {
                (*group).into()
            }
            Self::Peers(_) => unreachable!("coalesced packets are never sent over streams"),
        }
    }

    #[inline]
    fn wire_size(&self) -> usize {
        // The sizes in bytes of the packet kind and the group id, as in a compact binary encoding.
        const KIND: usize = 1;
        const GROUP: usize = 4;
        KIND + match self {
            Self::Peer { message, .. } => GROUP + message.wire_size(),
            Self::Peers(messages) => messages.iter().map(|(_, message)| GROUP + message.wire_size()).sum(),
            Self::Request { request, .. } => GROUP + 10 + request.op.wire_size(),
            Self::Response { response, .. } => {
                GROUP + 9 + response.result.as_ref().map_or(3, WireSize::wire_size)
            }
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotLeader { leader: Some(leader) } => write!(f, "not the leader, {leader} is"),
            Self::NotLeader { leader: None } => f.write_str("not the leader"),
            Self::Overloaded => f.write_str("overloaded"),
            Self::Lost => f.write_str("lost its place in the log"),
            Self::Stale => f.write_str("session has gone on"),
            Self::Stopped => f.write_str("stopped"),
            Self::Unsupported => f.write_str("not supported"),
        }
    }
}

impl<M: fmt::Display, Q: fmt::Display, A: fmt::Display> Packet<M, Q, A> {
    /// Displays the packet without its group, for a run that has only one.
    pub fn without_group(&self) -> impl fmt::Display {
        fmt::from_fn(|f| self.write(f, false))
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, names_group: bool) -> fmt::Result {
        let begin = |f: &mut fmt::Formatter<'_>, group: &GroupId| match names_group {
            true => write!(f, "{group} "),
            false => Ok(()),
        };
        match self {
            Self::Peer { group, message } => {
                begin(f, group)?;
                message.fmt(f)
            }
            Self::Peers(messages) => {
                for (index, (group, message)) in messages.iter().enumerate() {
                    f.write_str(if index == 0 { "" } else { "; " })?;
                    begin(f, group)?;
                    message.fmt(f)?;
                }
                Ok(())
            }
            Self::Request { group, request } => {
                begin(f, group)?;
                write!(f, "request {}#{} {}", request.client, request.seq, same_form(f, &request.op))
            }
            Self::Response { group, response } => {
                begin(f, group)?;
                match &response.result {
                    Ok(answer) => write!(f, "response #{} {}", response.seq, same_form(f, answer)),
                    Err(rejection) => write!(f, "response #{} rejected: {rejection}", response.seq),
                }
            }
        }
    }
}

impl<M: fmt::Display, Q: fmt::Display, A: fmt::Display> fmt::Display for Packet<M, Q, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, true)
    }
}
