//! The replicated service: a deterministic state machine over an ordered store.

use std::fmt::{Debug, Display};
use std::hash::Hash;

use crate::bytes::Bytes;
use crate::engine::{Batch, EngineError, ReadStore};
use crate::env::{Rejection, Request, WireSize};
use crate::ids::{GroupId, NodeId};
use crate::membership::Membership;
use crate::placement::{Heartbeat, Orders};
use crate::replica::{Control, Entry, View};

/// A replica's status when its service is asked for reports.
#[derive(Clone, Debug)]
pub struct Standing {
    /// Its server.
    pub server: NodeId,
    /// Its visible state.
    pub view: View,
    /// Its group's membership, as far as it knows.
    pub membership: Membership,
}

/// A deterministic state machine over an ordered store. It uses no clock and no randomness.
///
/// The host owns all keys that begin with a zero byte; a service uses any others.
#[expect(async_fn_in_trait, reason = "a run is single-threaded, so futures need not be Send")]
pub trait Service: 'static {
    /// A client's operation.
    type Op: Clone + Debug + Display + Eq + Hash + WireSize + 'static;
    /// The result of an operation.
    type Ret: Clone + Debug + Display + Eq + Hash + WireSize + 'static;

    /// The number of families that the service uses, starting at family 0. A snapshot holds those.
    fn families(&self) -> u8 {
        1
    }
    /// Whether an operation is read-only and so needs no log entry.
    fn is_read(op: &Self::Op) -> bool;
    /// Encodes a request as the command to replicate. The leader calls this before proposing.
    fn encode(request: &Request<Self::Op>) -> Bytes;
    /// Encodes an answer, for protocols that answer clients themselves.
    fn encode_answer(answer: &Self::Ret) -> Bytes;
    /// Decodes an answer.
    fn decode_answer(answer: &[u8]) -> Self::Ret;
    /// Applies an entry: reads `store`, adds its effects to `batch`, returns the answer. The host
    /// writes the batch together with the entry's index, so that a restart neither loses nor repeats
    /// an entry.
    async fn apply(
        &mut self,
        entry: &Entry,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Result<Self::Ret, Rejection>, EngineError>;
    /// Answers a read.
    async fn query(&self, op: &Self::Op, store: &impl ReadStore) -> Result<Self::Ret, EngineError>;
    /// The periodic reports to other groups, each with its destination. Called on leaders and followers, but only on a
    /// server that has several groups and has reporting enabled.
    async fn report(
        &self,
        _standing: &Standing,
        _store: &impl ReadStore,
    ) -> Result<Vec<(GroupId, Self::Op)>, EngineError> {
        Ok(Vec::new())
    }
    /// The request, if any, that the answer to a report makes of a group's replica on the reporting server.
    fn advice(_answer: &Self::Ret) -> Option<(GroupId, Control)> {
        None
    }

    /// A server's heartbeat as a request to group 0, if this service places replicas.
    fn heartbeat(_heartbeat: Heartbeat) -> Option<Self::Op> {
        None
    }

    /// The orders in the answer to a heartbeat.
    fn orders(_answer: &Self::Ret) -> Option<&Orders> {
        None
    }
}
