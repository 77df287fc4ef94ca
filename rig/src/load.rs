//! A closed-loop load: each client sends its next operation when the last is answered. It fits any kind of client.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use contract::{EventKind, History, Outcome, Time};
use hdrhistogram::Histogram;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::client::{Connection, Reply};

/// The keys of a load, chosen uniformly.
pub const KEYS: u32 = 1000;
/// The size of each value.
pub const VALUE_BYTES: usize = 256;
/// Operations in this first share of the time are not counted.
const WARM_UP: f64 = 0.1;

/// What the clients do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Durable writes.
    Write,
    /// Linearizable reads.
    Read,
}

/// One client of a key-value store.
#[expect(async_fn_in_trait, reason = "a load is one thread: futures need not be Send")]
pub trait Client: 'static {
    /// Writes the value, or reads the key and ignores the value. Any refusal is an error.
    async fn call(&mut self, work: Work, key: &[u8], value: &[u8]) -> io::Result<()>;
}

impl Client for Connection {
    async fn call(&mut self, work: Work, key: &[u8], value: &[u8]) -> io::Result<()> {
        let words: &[&[u8]] = if work == Work::Write { &[b"SET", key, value] } else { &[b"GET", key] };
        match self.call(words).await? {
            Reply::Error(error) => Err(io::Error::other(error)),
            _ => Ok(()),
        }
    }
}

/// Opens a connection for each client.
pub async fn connect(address: SocketAddr, clients: usize) -> io::Result<Vec<Connection>> {
    let mut connections = Vec::with_capacity(clients);
    for _ in 0..clients {
        connections.push(Connection::open(address, Duration::from_secs(10)).await?);
    }
    Ok(connections)
}

/// The speed under a load.
#[derive(Clone, Copy, Debug)]
pub struct Speed {
    /// Operations per second.
    pub rate: f64,
    /// The median latency.
    pub p50: Duration,
    /// The 90th percentile.
    pub p90: Duration,
    /// The 99th percentile.
    pub p99: Duration,
}

fn histogram() -> Histogram<u64> {
    Histogram::new(3).expect("three digits are allowed")
}

impl Speed {
    fn of(nanos: &Histogram<u64>, time: Duration) -> Self {
        let [p50, p90, p99] =
            [0.5, 0.9, 0.99].map(|share| Duration::from_nanos(nanos.value_at_quantile(share)));
        Self { rate: nanos.len() as f64 / time.as_secs_f64(), p50, p90, p99 }
    }

    /// The speed of the operations of a history that were answered within some time.
    pub fn of_history<O, R>(history: &History<O, R>, counted: Range<Duration>) -> Self {
        let (mut invoked, mut nanos) = (Vec::new(), histogram());
        for event in history.events() {
            match event.kind {
                EventKind::Invoke(_) => invoked.push(event.time),
                EventKind::Return(Outcome::Ok(_)) if counted.contains(&event.time.since(Time::ZERO)) => {
                    nanos += event.time.0 - invoked[event.op.0 as usize].0;
                }
                EventKind::Return(_) => {}
            }
        }
        Self::of(&nanos, counted.end - counted.start)
    }
}

/// Runs the clients for so long.
///
/// # Errors
/// The first error of any client.
pub async fn run(clients: Vec<impl Client>, work: Work, time: Duration) -> io::Result<Speed> {
    let latencies = Rc::new(RefCell::new(histogram()));
    let (began, mut tasks) = (Instant::now(), JoinSet::new());
    let counted = began + time.mul_f64(WARM_UP)..began + time;
    for (mut client, seed) in clients.into_iter().zip(0..) {
        let (latencies, counted) = (Rc::clone(&latencies), counted.clone());
        tasks.spawn_local(async move {
            let mut random = fastrand::Rng::with_seed(seed);
            let value: Vec<u8> = (0..VALUE_BYTES).map(|_| random.alphanumeric() as u8).collect();
            let mut sent = Instant::now();
            while sent < counted.end {
                client.call(work, format!("k{}", random.u32(..KEYS)).as_bytes(), &value).await?;
                let answered = Instant::now();
                if counted.contains(&answered) {
                    latencies
                        .borrow_mut()
                        .record((answered - sent).as_nanos() as u64)
                        .map_err(io::Error::other)?;
                }
                sent = answered;
            }
            io::Result::Ok(())
        });
    }
    while let Some(ended) = tasks.join_next().await {
        ended??;
    }
    Ok(Speed::of(&latencies.borrow(), counted.end - counted.start))
}
