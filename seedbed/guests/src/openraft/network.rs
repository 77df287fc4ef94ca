//! RPCs with one connection per request, as in openraft's own HTTP examples.
//!
//! A request can have any length, even that of a snapshot. An answer needs no request id. A node that is down refuses
//! the connection at once.

use std::future::Future;
use std::io;
use std::pin::pin;

use futures_util::future::{Either, select};
use openraft::alias::{SnapshotOf, VoteOf};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use seedbed::io::{AsyncReadExt as _, AsyncWriteExt as _};
use seedbed::net::TcpStream;
use seedbed::time::timeout;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Types;
use super::machine::{Request, State};

/// Where servers listen.
pub const PORT: u16 = 4000;

/// A request to a server.
#[derive(Serialize, Deserialize)]
pub enum Rpc {
    /// From a leader.
    Append(AppendEntriesRequest<Types>),
    /// From a candidate.
    Vote(VoteRequest<Types>),
    /// From a would-be candidate.
    PreVote(VoteRequest<Types>),
    /// From a leader whose log does not reach back far enough.
    Install(VoteOf<Types>, State),
    /// From a leader that transfers leadership.
    Lead(TransferLeaderRequest<Types>),
    /// From a client.
    Do(Request),
}

/// Asks a server.
pub async fn ask<A: DeserializeOwned>(server: u64, question: &Rpc) -> io::Result<A> {
    let question = postcard::to_stdvec(question).expect("encoding into a Vec cannot fail");
    let mut stream = TcpStream::connect((format!("n{server}").as_str(), PORT)).await?;
    stream.write_all(&question).await?;
    stream.close().await?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await?;
    // A server that cannot answer closes the connection. Decoding the empty answer then fails, which is reported as
    // an unexpected EOF.
    postcard::from_bytes(&answer).map_err(|_| io::ErrorKind::UnexpectedEof.into())
}

/// Creates an RPC client for each server.
pub struct Peers;

/// The RPC client for one server.
pub struct Peer(u64);

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> Peer {
        Peer(target)
    }
}

impl Peer {
    async fn ask<A: DeserializeOwned>(&self, question: Rpc, option: RPCOption) -> Result<A, RPCError<Types>> {
        let asked = async { timeout(option.soft_ttl(), ask(self.0, &question)).await? };
        asked.await.map_err(|error: io::Error| match error.kind() {
            io::ErrorKind::ConnectionRefused => Unreachable::new(&error).into(),
            _ => NetworkError::new(&error).into(),
        })
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = State;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let answer: Result<_, StreamAppendError<Types>> = self.ask(Rpc::Append(rpc), option).await?;
        Ok(answer.map_err(Into::into))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(Rpc::Vote(rpc), option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(Rpc::PreVote(rpc), option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, State>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let asked = self.ask(Rpc::Install(vote, snapshot.snapshot), option);
        match select(pin!(cancel), pin!(asked)).await {
            Either::Left((closed, _)) => Err(closed.into()),
            Either::Right((answer, _)) => Ok(answer?),
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.ask(Rpc::Lead(rpc), option).await
    }
}
