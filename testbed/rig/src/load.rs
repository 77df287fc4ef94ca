//! A closed-loop load: each client sends its next operation when the last is answered. It fits any kind of client.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use cpu_time::ProcessTime;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::client::{Connection, Reply};
use crate::sample::Sample;

/// The keys of a load, chosen uniformly.
pub const KEYS: u32 = 1000;
/// The size of each value.
pub const VALUE_BYTES: usize = 256;
/// Operations in this first share of the time are not counted.
const WARM_UP: f64 = 0.1;
/// Longer than an idle core polls: up to 200 µs in a guest (Linux, `Documentation/virt/guest-halt-polling.rst`).
const PAUSE: Duration = Duration::from_micros(300);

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

/// A client that only sends `PING`, whatever the work.
#[derive(Debug)]
pub struct Pinger(pub Connection);

impl Client for Pinger {
    async fn call(&mut self, _: Work, _: &[u8], _: &[u8]) -> io::Result<()> {
        self.0.call(&[b"PING"]).await.map(drop)
    }
}

impl Pinger {
    /// Pings for `time`, and blocks the thread before each ping, so that idle cores go to sleep.
    pub async fn between_pauses(&mut self, time: Duration) -> io::Result<Sample> {
        let (began, mut sample) = (Instant::now(), Sample::default());
        while sample.time < time {
            #[expect(clippy::disallowed_methods, reason = "tokio sleeps whole milliseconds")]
            std::thread::sleep(PAUSE);
            let sent = Instant::now();
            self.0.call(&[b"PING"]).await?;
            sample.record(sent.elapsed());
            sample.time = began.elapsed();
        }
        Ok(sample)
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

/// Runs the clients for `time`. They stay connected.
///
/// # Errors
/// The first error of any client.
pub async fn run(clients: &mut Vec<impl Client>, work: Work, time: Duration) -> io::Result<Sample> {
    let sample = Rc::new(RefCell::new(Sample::default()));
    let (began, mut tasks) = (Instant::now(), JoinSet::new());
    let counted = began + time.mul_f64(WARM_UP)..began + time;
    for mut client in clients.drain(..) {
        let (sample, counted) = (Rc::clone(&sample), counted.clone());
        tasks.spawn_local(async move {
            let value: Vec<u8> = (0..VALUE_BYTES).map(|_| fastrand::alphanumeric() as u8).collect();
            let mut sent = Instant::now();
            while sent < counted.end {
                client.call(work, format!("k{}", fastrand::u32(..KEYS)).as_bytes(), &value).await?;
                let answered = Instant::now();
                if counted.contains(&answered) {
                    sample.borrow_mut().record(answered - sent);
                }
                sent = answered;
            }
            io::Result::Ok(client)
        });
    }
    sleep_until(counted.start).await;
    let cpu = ProcessTime::try_now()?;
    while let Some(ended) = tasks.join_next().await {
        clients.push(ended??);
    }
    let mut sample = sample.take();
    (sample.time, sample.cpu) = (counted.end - counted.start, cpu.try_elapsed()?);
    Ok(sample)
}
