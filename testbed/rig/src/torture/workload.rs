//! Clients that each stay with one node, and the history of what they saw.
//!
//! Values are unique. Most writes append, so that a later read shows a lost one. Keys are retired after a while, which
//! keeps the checker's work small. Some clients only read: a write would block them just when a read can be stale.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, History, Outcome, Time};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::{RECOVERY, Torture};
use crate::RigError;
use crate::client::{Connection, Reply};

/// The clients of each node. Half of them only read.
const CLIENTS_PER_NODE: u16 = 4;
/// The keys in use at any time, and the operations after which they are retired.
const KEYS: u64 = 4;
const OPERATIONS_PER_ROUND: u64 = 400;
/// How long a client waits for a reply. Longer than most faults, so that most outcomes are known.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
const RECONNECT: Duration = Duration::from_millis(20);

pub(super) struct Workload<'a> {
    torture: &'a Torture,
    began: Instant,
    history: RefCell<History<Op, Ret>>,
    drawn: Cell<u64>,
}

fn key(number: u64) -> Bytes {
    format!("k{number}").as_str().into()
}

impl<'a> Workload<'a> {
    pub(super) fn new(torture: &'a Torture, began: Instant) -> Self {
        Self { torture, began, history: RefCell::default(), drawn: Cell::new(0) }
    }

    fn clients(&self) -> u16 {
        self.torture.nodes * CLIENTS_PER_NODE
    }

    /// Runs until it is dropped. Operations in flight then stay open.
    pub(super) async fn run(&self, nodes: &[SocketAddr]) -> Infallible {
        let client =
            |index: u16| self.client(ClientId(index + 1), nodes[usize::from(index / CLIENTS_PER_NODE)]);
        join_all((0..self.clients()).map(client))
            .await
            .pop()
            .expect("the workload should have at least one client")
    }

    async fn client(&self, me: ClientId, node: SocketAddr) -> Infallible {
        let mut random = fastrand::Rng::with_seed(self.torture.seed ^ u64::from(me.0) << 32);
        let gap = Duration::from_secs(self.clients().into()) / self.torture.rate;
        let (mut connection, mut seen) = (None, None);
        loop {
            sleep(gap.mul_f64(2.0 * random.f64())).await;
            let op = self.draw(&mut random, me.0.is_multiple_of(2), &mut seen);
            if let (Some(Ret::Value(value)), Op::Get { key }) =
                (self.call(me, node, &mut connection, &op).await, op)
            {
                seen = Some((key, value));
            }
        }
    }

    /// `seen` is the client's last read, on which a compare-and-set builds.
    fn draw(
        &self,
        random: &mut fastrand::Rng,
        only_reads: bool,
        seen: &mut Option<(Bytes, Option<Bytes>)>,
    ) -> Op {
        let number = self.drawn.replace(self.drawn.get() + 1);
        let key = key(number / OPERATIONS_PER_ROUND * KEYS + random.u64(..KEYS));
        let value = format!("{number} ").as_str().into();
        match (if only_reads { 0 } else { random.u8(..20) }, seen.take()) {
            (0..4, _) => Op::Get { key },
            (4..14, Some((key, expected))) if self.torture.has_cas || expected.is_none() => {
                Op::Cas { key, expected, value }
            }
            (4..17, _) => Op::Append { key, value },
            (17..19, _) => Op::Put { key, value },
            _ => Op::Delete { key },
        }
    }

    /// Invokes an operation and records it, if the node takes a connection.
    async fn call(
        &self,
        me: ClientId,
        node: SocketAddr,
        kept: &mut Option<Connection>,
        op: &Op,
    ) -> Option<Ret> {
        let connection = match kept.take() {
            Some(connection) => Ok(connection),
            None => connect(node).await,
        };
        let Ok(mut connection) = connection else {
            sleep(RECONNECT).await;
            return None;
        };
        let now = || Time::ZERO + self.began.elapsed();
        let id = self.history.borrow_mut().invoke(now(), me, op.clone());
        let ret = connection.call(&words(op)).await.ok().and_then(|reply| ret(op, reply));
        let outcome = match &ret {
            Some(ret) => Outcome::Ok(ret.clone()),
            None if op.is_read() => Outcome::Fail,
            None => Outcome::Unknown,
        };
        self.history.borrow_mut().complete(now(), me, id, outcome);
        *kept = ret.is_some().then_some(connection);
        ret
    }

    /// Reads every key that was used, from every node.
    pub(super) async fn read_all(&self, nodes: &[SocketAddr]) -> Result<(), RigError> {
        let keys = (self.drawn.get() / OPERATIONS_PER_ROUND + 1) * KEYS;
        let read = async |(node, id): (&SocketAddr, u16)| {
            let (me, mut connection) = (ClientId(self.clients() + id), None);
            for key in (0..keys).map(key) {
                let (op, deadline) = (Op::Get { key }, Instant::now() + RECOVERY);
                while self.call(me, *node, &mut connection, &op).await.is_none() {
                    if Instant::now() > deadline {
                        return Err(RigError::Stuck {
                            waited: RECOVERY,
                            why: format!("n{id} does not answer {op}"),
                        });
                    }
                    sleep(RECONNECT).await;
                }
            }
            Ok(())
        };
        join_all(nodes.iter().zip(1..).map(&read)).await.into_iter().collect()
    }

    pub(super) fn into_history(self) -> History<Op, Ret> {
        self.history.into_inner()
    }
}

/// The kernel accepts connections for a server that is not ready. A ping spares the history an unknown outcome.
async fn connect(node: SocketAddr) -> std::io::Result<Connection> {
    let mut connection = Connection::open(node, REPLY_TIMEOUT).await?;
    match connection.call(&[b"PING"]).await? {
        Reply::Status(_) => Ok(connection),
        other => Err(std::io::Error::other(format!("{other:?}"))),
    }
}

fn words(op: &Op) -> Vec<&[u8]> {
    match op {
        Op::Get { key } => vec![b"GET", key],
        Op::Put { key, value } => vec![b"SET", key, value],
        Op::Append { key, value } => vec![b"APPEND", key, value],
        Op::Delete { key } => vec![b"DEL", key],
        Op::Cas { key, expected: None, value } => vec![b"SET", key, value, b"NX"],
        Op::Cas { key, expected: Some(old), value } => vec![b"SET", key, value, b"IFEQ", old],
        Op::Scan { .. } | Op::Decide { .. } => unreachable!("the torture workload never generates {op}"),
    }
}

/// `None` for an error, or any other reply that leaves the outcome unknown.
fn ret(op: &Op, reply: Reply) -> Option<Ret> {
    match (op, reply) {
        (Op::Get { .. }, Reply::Bulk(value)) => Some(Ret::Value(value.map(Bytes::from))),
        (Op::Put { .. }, Reply::Status(status)) if status == "OK" => Some(Ret::Done),
        (Op::Append { .. } | Op::Delete { .. }, Reply::Integer(_)) => Some(Ret::Done),
        (Op::Cas { .. }, Reply::Status(status)) if status == "OK" => Some(Ret::Swapped(true)),
        (Op::Cas { .. }, Reply::Bulk(None)) => Some(Ret::Swapped(false)),
        _ => None,
    }
}
