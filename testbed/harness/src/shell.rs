//! A shell on a node of a stopped run.
//!
//! The node's processes go on, so that its servers can answer. But no packet of another machine reaches it, and no fault
//! begins or ends. Time stands still while the shell waits for its user.

use std::time::Duration;

use contract::{NodeId, Time};

/// A shell ends after this much simulated time without input. It may wait for a machine that can no longer answer.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// The user's side of a shell.
pub trait Shell: Send + Sync {
    /// The node on which it opens.
    fn node(&self) -> NodeId;
    /// The arguments of `/bin/sh`.
    fn arguments(&self) -> Vec<String>;
    /// It opens at this time of the run.
    fn on_open(&self, at: Time);
    /// Waits for more input. It is empty at the end.
    fn input(&self) -> Vec<u8>;
    /// Takes a part of the standard output.
    fn on_output(&self, bytes: &[u8]);
    /// Takes a part of the standard error.
    fn on_error(&self, bytes: &[u8]);
}

/// Why a shell did not succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ShellError {
    /// The node cannot run a program.
    #[error("the node is down or paused at that time")]
    NodeDown,
    /// `/bin/sh` did not start, for this reason.
    #[error("the shell did not start: {0}")]
    NotStarted(String),
    /// The words say how it ended.
    #[error("the command {0}")]
    Failed(String),
    /// It has passed [`PATIENCE`].
    #[error("the command did not end within {} simulated seconds", PATIENCE.as_secs())]
    TooLong,
}
