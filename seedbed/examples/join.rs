//! A hash join over several machines that share nothing (DeWitt and others, "The Gamma database machine project", IEEE TKDE 2,
//! 1990).
//!
//! The machine that receives a join gives each machine a *share* of the rows. Each machine forwards every row to the machine
//! that owns the row's key. So rows with equal keys meet, and each machine joins the rows that it received.
//!
//! # What a crash costs
//!
//! All state is in memory. Unanswered requests are retried, and a machine that has lost rows reports the loss. The join then
//! restarts under a new id. `join-hasty` ignores the loss.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use rand::Rng;
use seedbed::checker::spec::{Keys, Spec, Whole};
use seedbed::io::{AsyncReadExt, AsyncWriteExt};
use seedbed::net::{TcpListener, TcpStream};
use seedbed::time::{sleep, timeout};
use seedbed::{Client, Node, Testbed, cli, spawn};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

/// A key and a value.
type Row = (u8, String);
/// Two values with one key.
type JoinedRow = (u8, String, String);

#[derive(Clone, Serialize, Deserialize)]
struct Tables {
    left: Vec<Row>,
    right: Vec<Row>,
}

impl Tables {
    /// The rows whose index and key satisfy `is_wanted`.
    fn only(&self, is_wanted: impl Fn(usize, u8) -> bool) -> Self {
        let of = |rows: &[Row]| {
            let wanted = rows.iter().enumerate().filter(|(index, (key, _))| is_wanted(*index, *key));
            wanted.map(|(_, row)| row.clone()).collect()
        };
        Self { left: of(&self.left), right: of(&self.right) }
    }
}

#[derive(Serialize, Deserialize)]
enum Request {
    /// A client's request to join these tables.
    Join(Tables),
    /// A join's id, and the receiver's share of the rows.
    Share(u64, Tables),
    /// A join's id, the sender's number, and the rows of the sender's share whose keys the receiver owns.
    Part(u64, u16, Tables),
    /// Asks for the joined pairs after all parts were sent. The answer is `None` if a part was lost.
    Pairs(u64),
}

/// Asks a machine until it answers.
async fn ask<A: DeserializeOwned>(machine: u16, request: Request) -> A {
    let exchange = async || -> io::Result<A> {
        let mut stream = TcpStream::connect((format!("n{machine}").as_str(), 80)).await?;
        stream.write_all(&serde_json::to_vec(&request)?).await?;
        stream.close().await?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await?;
        Ok(serde_json::from_slice(&answer)?)
    };
    loop {
        if let Ok(Ok(answer)) = timeout(Duration::from_secs(1), exchange()).await {
            return answer;
        }
        sleep(Duration::from_millis(10)).await;
    }
}

/// Sends a request to all machines concurrently, and collects the answers.
async fn ask_all<A: DeserializeOwned + 'static>(node: &Node, request: impl Fn(u16) -> Request) -> Vec<A> {
    let asked: Vec<_> = (1..=node.nodes()).map(|machine| spawn(ask(machine, request(machine)))).collect();
    let mut answers = Vec::new();
    for answer in asked {
        answers.push(answer.await.expect("request tasks are never aborted"));
    }
    answers
}

#[derive(Clone)]
struct JoinServer {
    node: Node,
    /// The received rows, by join id and sender.
    parts: Rc<RefCell<BTreeMap<(u64, u16), Tables>>>,
    hasty: bool,
}

impl JoinServer {
    async fn serve(self) -> io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let (stream, _) = listener.accept().await?;
            // Detach the task and ignore its I/O errors, because the sender retries a failed request.
            drop(spawn(self.clone().serve_connection(stream)));
        }
    }

    async fn serve_connection(self, mut stream: TcpStream) -> io::Result<()> {
        let mut request = Vec::new();
        stream.read_to_end(&mut request).await?;
        let answer = self.answer(serde_json::from_slice(&request)?).await;
        stream.write_all(&serde_json::to_vec(&answer)?).await
    }

    async fn answer(&self, request: Request) -> Value {
        match request {
            Request::Join(tables) => loop {
                if let Some(pairs) = self.join(&tables).await {
                    return json!(pairs);
                }
            },
            Request::Share(join, tables) => {
                let (me, machines) = (self.node.number(), self.node.nodes());
                let part = |machine| {
                    Request::Part(join, me, tables.only(|_, key| u16::from(key) % machines + 1 == machine))
                };
                ask_all::<()>(&self.node, part).await;
                json!(())
            }
            Request::Part(join, share, rows) => {
                self.parts.borrow_mut().insert((join, share), rows);
                json!(())
            }
            Request::Pairs(join) => {
                let parts = &mut *self.parts.borrow_mut();
                let shares = 1..=self.node.nodes();
                let found: Vec<Tables> = shares.filter_map(|share| parts.remove(&(join, share))).collect();
                let is_whole = found.len() == usize::from(self.node.nodes()) || self.hasty;
                json!(is_whole.then(|| pairs(&found)))
            }
        }
    }

    async fn join(&self, tables: &Tables) -> Option<Vec<JoinedRow>> {
        let (join, machines) = (self.node.random(), usize::from(self.node.nodes()));
        let share = |machine: u16| {
            Request::Share(join, tables.only(|index, _| index % machines + 1 == usize::from(machine)))
        };
        ask_all::<()>(&self.node, share).await;
        let found: Vec<Option<Vec<JoinedRow>>> = ask_all(&self.node, |_| Request::Pairs(join)).await;
        let mut pairs: Vec<JoinedRow> =
            found.into_iter().collect::<Option<Vec<_>>>()?.into_iter().flatten().collect();
        pairs.sort_unstable();
        Some(pairs)
    }
}

/// Joins the rows that one machine received: indexes the left rows by key, then probes with each right row.
fn pairs(parts: &[Tables]) -> Vec<JoinedRow> {
    let mut by_key: BTreeMap<u8, Vec<&String>> = BTreeMap::new();
    parts
        .iter()
        .flat_map(|part| &part.left)
        .for_each(|(key, value)| by_key.entry(*key).or_default().push(value));
    let right = parts.iter().flat_map(|part| &part.right);
    let joined = right.flat_map(|(key, right)| {
        let left = by_key.get(key).into_iter().flatten();
        left.map(|left| (*key, (*left).clone(), right.clone()))
    });
    joined.collect()
}

/// The model of correct answers: a stateless nested-loop join.
#[derive(Clone, PartialEq, Hash)]
struct JoinModel;

impl Spec for JoinModel {
    type Op = String;
    type Ret = String;
    type Key = Whole;

    fn step(&self, op: &String, answer: Option<&String>) -> Option<Self> {
        let Some(answer) = answer else { return Some(Self) };
        let Tables { left, right } = serde_json::from_str(op.trim_start_matches("join "))
            .expect("a join operation should hold two tables as JSON");
        let all = left.iter().flat_map(|left| right.iter().map(move |right| (left, right)));
        let equal = all.filter(|((one, _), (other, _))| one == other);
        let mut right: Vec<JoinedRow> =
            equal.map(|((key, l), (_, r))| (*key, l.clone(), r.clone())).collect();
        right.sort_unstable();
        serde_json::from_str::<Vec<JoinedRow>>(answer).is_ok_and(|answer| answer == right).then_some(Self)
    }

    fn keys(_: &String) -> Keys<&Whole> {
        Keys::One(&Whole)
    }
}

async fn client(client: Client<JoinModel>) {
    let mut rng = client.rng();
    let server = client.number() % client.nodes() + 1;
    loop {
        let mut table =
            |name: &str| (0..12).map(|row| (rng.random_range(0..8), format!("{name}{row}"))).collect();
        let tables = Tables { left: table("l"), right: table("r") };
        let op = format!("join {}", json!(tables));
        let _ = client
            .call(op, async { Ok(ask::<Value>(server, Request::Join(tables)).await.to_string()) })
            .await;
        sleep(Duration::from_millis(20)).await;
    }
}

/// Registers the servers and clients. With `hasty`, a machine ignores lost rows.
pub(crate) fn run(bed: &mut Testbed, hasty: bool) {
    bed.servers(move |node| JoinServer { node, parts: Rc::default(), hasty }.serve());
    bed.clients(JoinModel, client);
}

fn main() -> ExitCode {
    cli::main(vec![
        cli::program("join", "a hash join of two tables over all machines", |bed| run(bed, false)),
        cli::program("join-hasty", "the same with a bug: lost rows are ignored", |bed| run(bed, true)),
    ])
}
