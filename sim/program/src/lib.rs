//! Runs any async program as a machine in a simulated world.
//!
//! A program is a function: `async fn server(node: Node)`. Each node calls it at start-up and drops its future at a
//! crash. After a restart the function is called again, and only its disk has survived. Clients are programs too.
//!
//! | Instead of | a program uses |
//! |---|---|
//! | `tokio::fs`, `std::fs` | [`fs`] |
//! | `tokio::net`, `std::net` | [`net`]: datagrams and connections |
//! | `tokio::time` | [`time`] |
//! | `tokio::spawn` | [`spawn`] |
//! | `rand`'s thread generator | [`Node::rng`] |
//! | `HashMap`, if its order matters | [`collections`] |
//!
//! [`chance`] adds a fault point to a program's code. [`sometimes`] reports that the program reached a situation.
//!
//! A runner creates a [`Machine`] for each node and client, and delivers incoming packets to it.

mod address;
mod callback;
pub mod collections;
pub mod fs;
mod watchdog;
/// The traits of `futures::io`, for reading from and writing to connections.
pub mod io {
    pub use futures::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
}
mod helper_thread;
pub mod intercept;
mod local;
mod machine;
pub mod net;
#[cfg_attr(not(feature = "tokio"), path = "without_tokio.rs")]
mod on_tokio;
mod operator;
mod packet;
mod points;
mod reports;
mod task;
pub mod time;
mod views;

pub use address::{ToAddr, ip_of};
pub use machine::{Machine, Node, Shared};
pub use on_tokio::{Runtime, note_panic};
pub use operator::OperatorRequest;
pub use packet::{Packet, Part, Segment};
pub use points::{Points, chance, sometimes};
pub use reports::{NodeReport, ReportListener, State};
pub use task::{Aborted, JoinHandle, spawn, spawn_blocking, who_panicked, who_runs, yield_now};
pub use views::Listener;
pub use watchdog::{Activity, WatchedRun};
