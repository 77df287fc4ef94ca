//! Why a server or a store does not start, or stops.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use node::HostError;
use node::inventory::FolderDamage;

pub(crate) const REFUSED_HELP: &str =
    "start it on its latest folder, or replace it; see Backups in docs/guides/cluster.md";
pub(crate) const REMOVED_HELP: &str = "stop it and delete its folder; a new folder can --join";

/// An error of a server or a store. [`ServerError::help`] names the remedy.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServerError {
    /// An address is beyond loopback, and [`Config::insecure`](crate::Config::insecure) is off.
    #[error("{0} is not a loopback address, and this server has neither TLS nor passwords")]
    Exposed(SocketAddr),
    /// The list of peers cannot be used.
    #[error("--peers: {0}")]
    Peers(String),
    /// The protocol rejects its options.
    #[error("--options: {0}")]
    Options(String),
    /// A protocol or an engine that this build lacks.
    #[error("there is no {what} `{name}`")]
    Unknown {
        /// `protocol` or `engine`.
        what: &'static str,
        /// The name given.
        name: String,
    },
    /// The folder was made with another setting.
    #[error("{}: its {what} is {found}, not {given}", folder.display())]
    Mismatch {
        /// The folder.
        folder: PathBuf,
        /// The setting.
        what: &'static str,
        /// What the folder records.
        found: String,
        /// What was asked for.
        given: String,
    },
    /// The folder holds something else.
    #[error("{}: {why}", folder.display())]
    Foreign {
        /// The folder.
        folder: PathBuf,
        /// What it holds.
        why: String,
        /// The remedy.
        help: &'static str,
    },
    /// The folder lost a part, so the node may have forgotten writes and votes.
    #[error("{}: {damage}", folder.display())]
    Incomplete {
        /// The folder.
        folder: PathBuf,
        /// The lost part.
        damage: FolderDamage,
    },
    /// A file is not as it was when the folder was closed cleanly.
    #[error("{}: {}", folder.display(), self.without_folder())]
    BrokenSeal {
        /// The folder.
        folder: PathBuf,
        /// The file.
        path: String,
        /// What happened to it.
        change: &'static str,
    },
    /// A segment of the journal ends too early.
    #[error("{}: {}", folder.display(), self.without_folder())]
    LostRecords {
        /// The folder.
        folder: PathBuf,
        /// The segment.
        path: String,
        /// How the folder shows that.
        evidence: &'static str,
    },
    /// A peer has seen a later state of this node than the folder holds.
    #[error("{}: {why}", folder.display())]
    Refused {
        /// The folder.
        folder: PathBuf,
        /// The peer's reason.
        why: String,
    },
    /// The node was removed from its cluster.
    #[error("{}: its node was removed from its cluster", .0.display())]
    Removed(PathBuf),
    /// The protocol cannot change its members, which a sharded store needs.
    #[error("--sharded: the members of a group on {0} are fixed")]
    Unshardable(&'static str),
    /// The journal, the engine or the file system failed.
    #[error("{}: {cause}", folder.display())]
    Storage {
        /// The folder.
        folder: PathBuf,
        /// The failure.
        cause: HostError,
    },
    /// The cluster gave a new server no id.
    #[error("cannot join through {server}: {why}")]
    Join {
        /// The server that was asked last.
        server: SocketAddr,
        /// Its reply, or the failure.
        why: String,
    },
    /// An address cannot be bound.
    #[error("cannot listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
    /// The runtime cannot start.
    #[error("cannot start the runtime: {0}")]
    Runtime(io::Error),
}

impl ServerError {
    pub(crate) fn storage<E: Into<HostError>>(folder: impl Into<PathBuf>) -> impl FnOnce(E) -> Self {
        |cause| Self::Storage { folder: folder.into(), cause: cause.into() }
    }

    /// The damage to a folder, without that folder's path. Any other error is given whole.
    pub fn without_folder(&self) -> String {
        match self {
            Self::Incomplete { damage, .. } => damage.to_string(),
            Self::BrokenSeal { path, change, .. } => format!("{path} {change} after the folder was closed"),
            Self::LostRecords { path, evidence, .. } => {
                format!("{path} has lost its last records: {evidence}")
            }
            _ => self.to_string(),
        }
    }

    /// What to do about it.
    pub fn help(&self) -> &'static str {
        match self {
            Self::Exposed(_) => "use 127.0.0.1, or give --insecure if everyone who can reach it is trusted",
            Self::Peers(_) => "list every node once, this one too, in the same order on all nodes",
            Self::Options(_) => "the options are those of `cluster.options` in a scenario",
            Self::Unknown { .. } => "`seedbed serve --help` lists the names; a newer build may know more",
            Self::Mismatch { .. } => "give the folder's own setting, or a new folder",
            Self::Foreign { help, .. } => help,
            Self::BrokenSeal { .. } => {
                "put the file back, or replace a node; deleting SEAL opens the folder, but may lose writes"
            }
            Self::Incomplete { .. } | Self::LostRecords { .. } => {
                "put it back, or replace this node; see Backups in docs/guides/cluster.md"
            }
            Self::Refused { .. } => REFUSED_HELP,
            Self::Removed(_) => REMOVED_HELP,
            Self::Unshardable(_) => "use raft, multi-paxos or zab",
            Self::Storage { cause, .. } if cause.is_corruption() => {
                "put the damaged file back, or replace a node (Backups in docs/guides/cluster.md); `seedbed storage verify` checks all files"
            }
            Self::Storage { .. } => "the folder must be writable, have free space, and be open nowhere else",
            Self::Join { .. } => "--join names a running server, and a majority of its cluster must be up",
            Self::Listen(..) => "stop what uses that port, or choose another",
            Self::Runtime(_) => "raise the limit on open files (`ulimit -n`)",
        }
    }
}
