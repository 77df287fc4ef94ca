//! The types that all of Seedbed shares, and the traits between its crates.
//!
//! This is the bottom layer: the other crates depend on it, and it depends on none of them. Reading order: [`ids`] and
//! [`time`], then [`replica`] (protocols), [`service`] (replicated state machines), [`engine`] and [`fs`] (storage),
//! [`env`](mod@env) (a server's environment), and [`history`] (client histories).
//!
//! ```
//! use contract::{Cluster, Index, NodeId};
//! # use seedbed_contract as contract;
//! let cluster = Cluster::new(NodeId::new(1), 3, ());
//! assert_eq!(cluster.me.to_string(), "n1");
//! assert_eq!(cluster.quorum(), 2);
//! assert_eq!(Index::ZERO.next(), Index(1));
//! ```

mod boxed;
pub mod bug;
pub mod bytes;
#[doc(hidden)]
pub mod cold;
mod effect;
pub mod engine;
pub mod env;
pub mod figure;
mod form;
pub mod fs;
pub mod history;
pub mod ids;
pub mod kv;
mod log;
pub mod membership;
pub mod observe;
pub mod placement;
pub mod region;
pub mod replica;
pub mod service;
pub mod time;

pub use boxed::{BoxedFuture, boxed};
pub use bug::{Bug, Bugs};
pub use bytes::Bytes;
pub use engine::{
    Batch, Change, Durability, Engine, EngineError, EngineStats, Family, Order, Pair, Range, ReadStore,
    TornTail,
};
pub use env::{Env, Packet, Rejection, Request, Response, WireSize};
pub use form::same_form;
pub use fs::{DirLock, File, Fs, FsError, Holder, OpenMode};
pub use history::{Event, EventKind, History, Outcome};
pub use ids::{
    Address, ClientId, Epoch, GroupId, Index, Mark, NodeId, OpId, RequestId, Seed, StreamId, TimerId, Token,
};
pub use log::{Log, RecoveredLog};
pub use membership::Membership;
pub use observe::{NoObserver, Observer};
pub use replica::{
    Acknowledgement, Answers, Channel, Cluster, Command, Control, Effect, Effects, Entry, FailureModel,
    JournalRecord, LogShape, Payload, Profile, ProtocolOptions, Recovered, Replica, Role, SnapshotChunk,
    View,
};
pub use service::{Service, Standing};
pub use time::Time;
