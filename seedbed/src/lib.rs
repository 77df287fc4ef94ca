//! Seedbed as a library. Most tests need only these items:
//!
//! | Item | Purpose |
//! |---|---|
//! | [`test`](macro@test), or [`Trial`] without the attribute | runs a test with many seeds |
//! | [`Testbed`] | declares its servers, clients and properties |
//! | [`Node`], [`Client`], [`Failure`] | a server's machine, a client, and a failed operation |
//! | [`net`], [`fs`], [`time`], [`spawn`] | simulated sockets, files, clocks and tasks |
//!
//! The other modules serve other jobs:
//!
//! | To | Take |
//! |---|---|
//! | run scenarios in a test | [`testbed::scenario`] and [`testbed::run_spec`] |
//! | write a protocol in few lines, or wrap a library | [`host::small`] |
//! | write any protocol, a service or an engine | the traits of [`contract`] |
//! | have all commands for a protocol of yours | `cli`, with the feature of that name |
//! | write a server around a protocol | [`host`] |
//! | judge a history | [`checker`] |
//! | keep data on a disk | `storage`, with the feature of that name |
//!
//! # Features
//!
//! A test of a program needs no feature. With `default-features = false`, it builds much sooner.
//!
//! | Feature | Default | Adds |
//! |---|---|---|
//! | `built-in` | yes | the built-in protocols and engines, and the cluster that runs a protocol of your own |
//! | `commands` | yes | `Testbed::command`, and scenarios with `cluster.command` |
//! | `explore` | yes | `testbed::explore`, the model checker; enables `built-in` |
//! | `saved-sweeps` | yes | `testbed::sweep::saved`, the files of sweeps |
//! | `stateright` | yes | `checker::FromSequential`, for models that were written for stateright |
//! | `storage` | yes | `storage`, the engines as a library |
//! | `cli` | no | `cli`, all commands; enables all of the above except `storage` |
//! | `images` | no | scenarios with container images, and Compose files; enables `commands` |
//! | `tokio` | no | `Testbed::on_tokio`, and tokio's I/O traits |
//! | `hyper` | no | `net::Connector`, for the clients of hyper and tonic; enables `tokio` |
//! | `tonic` | no | tonic's servers accept simulated connections; enables `hyper` |
//!
//! # Test a program
//!
//! Any async function can be a server. Seedbed subjects it to crashes, partitions and disk failures, and checks the
//! answers that its clients receive.
//!
//! ```
//! use seedbed::contract::kv::{Op, Ret};
//! use seedbed::net::UdpSocket;
//! use seedbed::{Failure, Node, Trial};
//!
//! async fn server(_: Node) -> std::io::Result<()> {
//!     let socket = UdpSocket::bind("0.0.0.0:4000").await?;
//!     let mut buffer = [0; 100];
//!     loop {
//!         let (length, from) = socket.recv_from(&mut buffer).await?;
//!         socket.send_to(&buffer[..length], from).await?;
//!     }
//! }
//!
//! /// Waits for an echo, and reports that the key has no value.
//! async fn request(_: Node, _: Op) -> Result<Ret, Failure> {
//!     let socket = UdpSocket::bind("0.0.0.0:0").await?;
//!     socket.send_to(b"hello", "n1:4000").await?;
//!     socket.recv_from(&mut [0; 100]).await?;
//!     Ok(Ret::Value(None))
//! }
//!
//! Trial::new("echo").seeds(0..10).faults("none").mix("{ get = 1 }").run(|bed| {
//!     bed.servers(server);
//!     bed.requests(request);
//! });
//! ```
//!
//! ## Services other than key-value stores
//!
//! Clients run each operation through [`Client::call`], and a [`Spec`](checker::Spec) defines the correct answers. The
//! service below is stateless, so each answer can be checked on its own.
//!
//! ```
//! use std::io;
//! use std::time::Duration;
//!
//! use seedbed::checker::spec::{Keys, Spec, Whole};
//! use seedbed::net::UdpSocket;
//! use seedbed::time::timeout;
//! use seedbed::{Client, Trial};
//!
//! #[derive(Clone, PartialEq, Hash)]
//! struct DoublingModel;
//!
//! impl Spec for DoublingModel {
//!     type Op = u8;
//!     type Ret = u8;
//!     type Key = Whole;
//!
//!     fn step(&self, asked: &u8, answer: Option<&u8>) -> Option<Self> {
//!         answer.is_none_or(|answer| *answer == 2 * asked).then_some(Self)
//!     }
//!
//!     fn keys(_: &u8) -> Keys<&Whole> {
//!         Keys::One(&Whole)
//!     }
//! }
//!
//! async fn server(factor: u8) -> io::Result<()> {
//!     let socket = UdpSocket::bind("0.0.0.0:4000").await?;
//!     loop {
//!         let mut number = [0];
//!         let (_, from) = socket.recv_from(&mut number).await?;
//!         socket.send_to(&[factor * number[0]], from).await?;
//!     }
//! }
//!
//! async fn client(client: Client<DoublingModel>) {
//!     for number in 0..100 {
//!         let request = async {
//!             let socket = UdpSocket::bind("0.0.0.0:0").await?;
//!             socket.send_to(&[number], "n1:4000").await?;
//!             let mut answer = [0];
//!             timeout(Duration::from_millis(100), socket.recv_from(&mut answer)).await??;
//!             Ok(answer[0])
//!         };
//!         // An unanswered operation does not fail the test.
//!         let _ = client.call(number, request).await;
//!     }
//! }
//!
//! Trial::new("doubling").nodes(1).seeds(0..10).run(|bed| {
//!     let factor = 2;
//!     // `async move |_node| …` does not compile here, because its future would borrow from the closure.
//!     bed.servers(move |_node| async move { server(factor).await });
//!     bed.clients(DoublingModel, client);
//! });
//! ```
//!
//! An operation's displayed text begins with its name. Failures of operations with the same name count as one
//! finding.
//!
//! In your crate's tests, put `#[seedbed::test(nodes = 1, seeds = 0..10)]` on a function that takes the [`Testbed`].
//! The examples `mapreduce` and `sort` are complete programs with disks and connections.
//!
//! To run MapReduce in a checkout of the repository, start
//! `cargo run --release -p seedbed --features examples --example mapreduce` with the arguments
//! `run quickstart --set cluster.program=mapreduce --set check.liveness.operations=1`.
//!
//! ## Upgrades
//!
//! To test upgrades, register one or more later server versions, as in `bed.servers_of("v2", v2)`. All nodes start with
//! the first version. The fault `upgrade` restarts a node with the next version and the same disk. If the node already
//! runs the newest version, the fault rolls it back to the first.
//!
//! ## Operator requests
//!
//! The faults `campaign`, `transfer`, `reconfigure` and `compact` imitate a human operator. They ask a node to start an
//! election, transfer leadership, change the membership or compact its log. Your server receives each request from
//! `node.operator().await`. Call `control()` to read it, and `done()` when you have carried it out. Drop it to refuse
//! it.
//!
//! ## Tasks that spin
//!
//! If a task keeps simulated time from advancing for 20 real seconds, the test process prints the seed and the node,
//! and exits with code 3. `SEEDBED_SPIN_SECONDS` changes this limit; `--timeout` does not.
//!
//! ## Limits on tokio
//!
//! - Clock faults affect `SystemTime` and `Node::clock`, but neither `tokio::time` nor `Instant`.
//! - Timers have millisecond resolution, and fire up to 2 ms late. Pausing a node does not stop its timers.
//! - When a task yields, all messages due in the current millisecond might be delivered before the task resumes.
//! - A crash stops tasks started by `tokio::spawn`, but their destructors run only when the run ends.
//!
//! # Judge a history
//!
//! ```
//! use seedbed::checker::{Budget, Malformed, Verdict, judge_kv};
//! use seedbed::contract::kv::{Op, Ret};
//! use seedbed::contract::{ClientId, History, Outcome, Time};
//!
//! let mut history = History::default();
//! let put = history.invoke(Time(1), ClientId(1), Op::Put { key: "k".into(), value: "v".into() });
//! history.complete(Time(2), ClientId(1), put, Outcome::Ok(Ret::Done));
//! let get = history.invoke(Time(3), ClientId(2), Op::Get { key: "k".into() });
//! history.complete(Time(4), ClientId(2), get, Outcome::Ok(Ret::Value(None)));
//!
//! // The get misses a put that completed before it, so the history is not linearizable.
//! assert!(matches!(judge_kv(&history, Budget::default())?, Verdict::Violation(_)));
//! # Ok::<(), Malformed>(())
//! ```
#![cfg_attr(
    feature = "built-in",
    doc = r##"
# Run a scenario

The same seed gives the same run on any machine, so a test that passes stays green until the code changes.

```
use seedbed::testbed::scenario::{Scenario, ScenarioError};
use seedbed::testbed::{RunContext, Seed, Verdict, run_spec};

let text = r#"
name = "leaders-fall"
[cluster]
protocol = "raft"
[[fault]]
kind = "crash"
when = "leader-elected"
at-most = 2
restart-after = "500ms"
[budget]
time = "5s"
"#;
let scenario = Scenario::parse("leaders-fall.toml", text, &[])?;
for seed in 0..3 {
    let spec = scenario.spec(Seed(seed), None)?;
    let report = run_spec(&spec, RunContext::default()).report;
    assert_eq!(report.verdict, Verdict::Ok, "seed {seed}");
}
# Ok::<(), ScenarioError>(())
```"##
)]
#![cfg_attr(
    feature = "storage",
    doc = r##"
# Keep data on a disk

Engines work on any [`contract::Fs`]: a folder, or the disk of a simulated machine that loses its power.

```
use seedbed::contract::{Batch, Durability, Engine, EngineError, ReadStore};
use seedbed::storage::{Lsm, LsmOptions, StdFs};

async fn greet(fs: &StdFs) -> Result<(), EngineError> {
    let store = Lsm::open(fs, "store", &LsmOptions::default()).await?;
    let mut batch = Batch::default();
    batch.put("hello", "world");
    store.write(batch, Durability::Synced).await?;
    assert_eq!(store.get(b"hello").await?.as_deref(), Some(&b"world"[..]));
    Ok(())
}
```"##
)]
#![cfg_attr(
    feature = "cli",
    doc = r#"
# A program for your own protocol

It is the `seedbed` command with one more protocol: scenarios, sweeps, replays and explorations may name it.

```no_run
use std::process::ExitCode;

use seedbed::cli;
use seedbed::host::small::{Adapted, Protocol};

fn program<MyProtocol: Protocol>() -> ExitCode {
    cli::main(vec![cli::protocol::<Adapted<MyProtocol>>("one line about it")])
}
```

A [`contract::Replica`] goes in without `Adapted`."#
)]

#[doc(no_inline)]
pub use {checker, contract, host, sim, testbed};

#[cfg(feature = "storage")]
#[doc(no_inline)]
pub use storage;

mod trial;

pub use macros::test;
pub use program::{
    Aborted, JoinHandle, Node, OperatorRequest, chance, collections, fs, intercept_std, io, net, sometimes,
    spawn, spawn_blocking, time, yield_now,
};
pub use testbed::programs::{Client, Failure, NamedClient, PropertyResult, States, Testbed};

pub use crate::trial::Trial;

#[cfg(feature = "cli")]
#[doc(no_inline)]
pub use cli;

/// Compiles the code of the manual.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guides/programs.md")]
struct ManualDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guides/properties.md")]
struct PropertiesDoctests;

/// A binary that is no test keeps the C library's functions, even if its code has a `#[seedbed::test]`.
///
/// ```standalone_crate
/// #[seedbed::test]
/// fn unused(_: &mut seedbed::Testbed) {}
///
/// fn main() {
///     assert!(!program::intercept::is_linked());
/// }
/// ```
#[cfg(doctest)]
struct ProductionDoctest;
