//! The table of built-in protocols, and one type that wraps them all.
//!
//! A built-in protocol is a module of this crate and an entry in `table.rs`. The simulator, the explorer, scripts, real
//! servers and the manual read that table in three forms:
//!
//! - [`AnyReplica`] is a replica of any protocol. Hosts, clients, nemesis and explorer are compiled once, for this type.
//! - [`ProtocolKind`] names a protocol, and returns the data of its entry.
//! - [`map_protocols!`](crate::map_protocols) calls a generic function for each protocol.
//!
//! A protocol from another crate is not included (`testbed::registry::protocol`). Its program compiles its own copy of
//! the hosts, the nemesis and the explorer.

mod kind;
mod table;
mod wrappers;

pub use kind::{BuiltIn, ProtocolKind, TimerCommand};
pub use wrappers::{Acting, AnyMessage, AnyOptions, AnyRecord, AnyReplica, AnyTimer};
