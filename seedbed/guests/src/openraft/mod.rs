//! The crate `openraft` (Databend), unchanged, as a program: a replicated key-value store on every node.
//!
//! openraft does its own I/O in its own tasks, so it cannot be a replica. The adapter supplies a runtime
//! (`runtime.rs`), a network (`network.rs`), a log (`log.rs`) and a state machine with snapshots (`machine.rs`).
//! `disk.rs` stores the last two.
//!
//! | Program | Behaviour |
//! |---|---|
//! | `openraft` | elections, leadership transfers and snapshots are requested at random times |
//! | `openraft-members` | leaders also change the voters (`members.toml`) |
//! | `openraft-minimal` | the log omits what openraft calls optional |
//!
//! The log reports its entries and commits, so Seedbed's monitors check them. The scenarios are in
//! `seedbed/guests/scenarios/openraft/`.

mod disk;
mod log;
mod machine;
mod network;
mod runtime;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ForwardToLeader, RaftError};
use openraft::raft::StreamAppendError;
use openraft::{AsyncRuntime as _, Config, EmptyNode, Raft, ReadPolicy, SnapshotPolicy, TryAsRef};
use rand::RngExt as _;
use rand::seq::IteratorRandom as _;
use seedbed::contract::kv::{Op, Ret};
use seedbed::io::{AsyncReadExt as _, AsyncWriteExt as _};
use seedbed::net::{TcpListener, TcpStream};
use seedbed::time::{sleep, timeout};
use seedbed::{Failure, Node, Testbed, spawn};
use serde::{Deserialize, Serialize};

use log::Log;
use machine::{Machine, Request};
use network::{PORT, Peers, Rpc, ask};
use runtime::Runtime;

openraft::declare_raft_types!(
    /// The type configuration for openraft.
    pub Types:
        D = Request,
        R = Ret,
        Node = EmptyNode,
        AsyncRuntime = Runtime,
);

/// The answer to a client.
#[derive(Serialize, Deserialize)]
enum Answer {
    Done(Ret),
    /// The client should try another server: this one, if given.
    Elsewhere(Option<u64>),
}

/// The variants of the program.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Variant {
    /// All nodes vote.
    Steady,
    /// The set of voters changes at random times.
    Changing,
    /// The log omits what openraft calls optional.
    Minimal,
}

/// Servers and their clients.
pub fn cluster(variant: Variant) -> impl Fn(&mut Testbed) + Send + Sync {
    move |bed| {
        bed.servers(move |node| serve(node, variant));
        bed.requests(requests());
    }
}

async fn serve(node: Node, variant: Variant) -> io::Result<()> {
    let config = Config {
        heartbeat_interval: 100,
        election_timeout_min: 300,
        election_timeout_max: 600,
        install_snapshot_timeout: 1000,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(200),
        max_in_snapshot_log_to_keep: 50,
        // Enable pre-vote on a random subset of the nodes, to mimic a cluster in the middle of a rolling upgrade.
        enable_pre_vote: Some(Runtime::thread_rng().random()),
        ..Config::default()
    };
    let config = Arc::new(config.validate().map_err(io::Error::other)?);
    let (log, machine) = (Log::open(variant != Variant::Minimal).await?, Machine::open().await?);
    let id = u64::from(node.number());
    let raft = Raft::new(id, config, Peers, log, machine.clone()).await.map_err(io::Error::other)?;
    // Every node initialises the same membership. Ignore the non-fatal error that a restarted node gets.
    let members: BTreeMap<u64, EmptyNode> =
        (1..=u64::from(node.nodes())).map(|id| (id, EmptyNode {})).collect();
    if let Err(RaftError::Fatal(fatal)) = raft.initialize(members).await {
        return Err(io::Error::other(fatal));
    }
    drop(spawn(operate(raft.clone(), u64::from(node.nodes()), variant == Variant::Changing)));
    drop(spawn(listen(raft.clone(), machine)));

    let mut metrics = raft.metrics();
    loop {
        {
            let now = metrics.borrow_watched();
            now.running_state.clone().map_err(io::Error::other)?;
            let term = term(now.vote.leader_id.term, now.vote.leader_id.node_id);
            match now.current_leader {
                Some(leader) if leader == id => node.lead(term),
                leader => node.follow(term, leader.map(|leader| leader as u16)),
            }
        }
        metrics.changed().await.map_err(io::Error::other)?;
    }
}

/// Seedbed checks that a term has at most one leader, but openraft allows several, ordered by node id. So the term that
/// is reported to Seedbed has the leader's id as its last digit. That limits a cluster to nine nodes.
fn term(term: u64, leader: u64) -> u64 {
    term * 10 + leader
}

async fn listen(raft: Raft<Types, Machine>, machine: Machine) -> io::Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        drop(spawn(answer(raft.clone(), machine.clone(), stream)));
    }
}

/// Answers one request, or closes the connection.
async fn answer(raft: Raft<Types, Machine>, machine: Machine, mut stream: TcpStream) -> Option<()> {
    let mut question = Vec::new();
    stream.read_to_end(&mut question).await.ok()?;
    let answer = match postcard::from_bytes(&question).ok()? {
        Rpc::Append(rpc) => encode(&raft.append_entries(rpc).await.ok()?.map_err(StreamAppendError::from)),
        Rpc::Vote(rpc) => encode(&raft.vote(rpc).await.ok()?),
        Rpc::PreVote(rpc) => encode(&raft.pre_vote(rpc).await.ok()?),
        Rpc::Install(vote, state) => {
            encode(&raft.install_full_snapshot(vote, state.into_snapshot()).await.ok()?)
        }
        Rpc::Lead(rpc) => encode(&raft.handle_transfer_leader(rpc).await.ok()?),
        Rpc::Do(request) => encode(&execute(&raft, &machine, request).await),
    };
    stream.write_all(&answer).await.ok()?;
    stream.close().await.ok()
}

fn encode(answer: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(answer).expect("encoding into a Vec cannot fail")
}

async fn execute(raft: &Raft<Types, Machine>, machine: &Machine, request: Request) -> Answer {
    if request.op.is_read() {
        match raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(_) => Answer::Done(machine.state.borrow().read(&request.op)),
            Err(error) => elsewhere(&error),
        }
    } else {
        match raft.client_write(request).await {
            Ok(written) => Answer::Done(written.data),
            Err(error) => elsewhere(&error),
        }
    }
}

fn elsewhere(error: &impl TryAsRef<ForwardToLeader<Types>>) -> Answer {
    Answer::Elsewhere(error.try_as_ref().and_then(|forward| forward.leader_id))
}

/// Requests leader changes and snapshots at random times. With `changes` it also picks new voters, and the other nodes
/// become learners. Any request may be refused, or may depose the leader.
async fn operate(raft: Raft<Types, Machine>, nodes: u64, changes: bool) {
    let mut rng = Runtime::thread_rng();
    loop {
        sleep(Duration::from_millis(rng.random_range(200..6000))).await;
        match rng.random_range(0..if changes { 6 } else { 3 }) {
            0 => drop(raft.trigger().transfer_leader(rng.random_range(1..=nodes)).await),
            1 => drop(raft.trigger().snapshot().await),
            2 => drop(raft.trigger().elect(rng.random()).await),
            _ => {
                let voters = rng.random_range(nodes / 2 + 1..=nodes);
                let voters: BTreeSet<u64> =
                    (1..=nodes).sample(&mut rng, voters as usize).into_iter().collect();
                drop(raft.change_membership(voters, true).await);
            }
        }
    }
}

/// Sends operations. Each has a sequence number, so that retries take effect only once.
fn requests() -> impl Fn(Node, Op) -> futures_util::future::LocalBoxFuture<'static, Result<Ret, Failure>> {
    let last = Cell::new(0);
    move |node, op| {
        last.set(last.get() + 1);
        let request = Request { client: node.number(), number: last.get(), op };
        Box::pin(find_leader(node, request))
    }
}

/// Tries the servers in turn until one answers, or until the workload's timeout.
async fn find_leader(node: Node, request: Request) -> Result<Ret, Failure> {
    let (nodes, question) = (u64::from(node.nodes()), Rpc::Do(request));
    let mut server = u64::from(node.number()) % nodes + 1;
    loop {
        server = match timeout(Duration::from_millis(300), ask(server, &question)).await {
            Ok(Ok(Answer::Done(answer))) => return Ok(answer),
            Ok(Ok(Answer::Elsewhere(Some(leader)))) if leader != server => leader,
            _ => {
                sleep(Duration::from_millis(20)).await;
                server % nodes + 1
            }
        };
    }
}
