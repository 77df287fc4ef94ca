//! Starts, loads and breaks real servers on this machine. It sees them from outside, as processes that speak the Redis
//! protocol, and knows nothing of their code.
//!
//! **Invariant:** a signal goes only to a child of this process that has not been reaped. So its process id cannot
//! have been reused.
//!
//! **Invariant:** a cluster uses only loopback ports that this process holds.
//!
//! Reading order: [`client`], [`cluster`], then [`torture`], or [`load`], [`disk`], [`sample`] and
//! [`calibrate`].

pub mod calibrate;
pub mod client;
pub mod cluster;
pub mod disk;
pub mod load;
mod proxy;
pub mod sample;
pub mod torture;

use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use contract::NodeId;
use tokio::runtime::{Builder, LocalOptions};

/// Why servers could not be started or used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RigError {
    /// A call to the operating system failed.
    #[error("cannot {what}: {cause}")]
    Io {
        /// What was tried.
        what: String,
        /// The failure.
        cause: io::Error,
    },
    /// A server ended although nobody stopped it.
    #[error("{node} ended by itself ({status}); {} ends with:\n{last_words}", log.display())]
    Exited {
        /// The server.
        node: NodeId,
        /// Its exit status.
        status: ExitStatus,
        /// The file with its output.
        log: PathBuf,
        /// The end of that output.
        last_words: String,
    },
    /// The servers run, but do not serve.
    #[error("after {waited:?}, {why}")]
    Stuck {
        /// How long they were given.
        waited: Duration,
        /// What was missing.
        why: String,
    },
}

impl RigError {
    pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        |cause| Self::Io { what: what.into(), cause }
    }
}

/// Runs a future of this crate on the calling thread.
///
/// # Panics
/// If the process has no file descriptor left.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut output = None;
    run(std::pin::pin!(async { output = Some(future.await) }));
    output.expect("the runtime returns once the future has ended")
}

/// It is not generic, so tokio's scheduler is compiled here, once and with optimisation.
fn run(future: std::pin::Pin<&mut dyn Future<Output = ()>>) {
    let runtime = Builder::new_current_thread().enable_all().build_local(LocalOptions::default());
    runtime.expect("failed to start a tokio runtime").block_on(future);
}

/// Waits, in a future that [`block_on`] runs.
pub async fn sleep(duration: Duration) {
    tokio::time::sleep(duration).await;
}

/// Drops `future` and returns `None` once `is_over` holds. A cluster that the future owns then kills its servers.
pub async fn until<T>(is_over: impl Fn() -> bool, future: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        output = future => Some(output),
        () = wait_for(is_over) => None,
    }
}

async fn wait_for(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(Duration::from_millis(50)).await;
    }
}
