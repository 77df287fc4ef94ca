//! The real processes of a run.
//!
//! ```text
//! CommandSpec → Services → (each boot of a node) node → GuestMachine → process::Linux
//!                                                            ↓
//!                                           Deployment { nodes, lifecycle, output, writes }
//! ```
//!
//! `node.rs` runs the processes of a service. `readiness.rs` probes them, `uptime.rs` tells whether they stay up, and
//! `lifecycle.rs` holds the results. The `Deployment` outlives crashes. `output.rs` reads what the processes print, and
//! `assertions.rs` what their SDKs report. `rehearsal.rs` runs a set-up once for all seeds. `name_server.rs` answers
//! look-ups from the state in `names.rs`. `agreement.rs` compares the replicas at the end.
//!
//! Three parts explain a failure. `transcript.rs` finds a process's fatal error, `writes.rs` the lost data that the
//! failure involves, and `waits.rs` the threads that hang.

pub(crate) mod agreement;
pub(crate) mod assertions;
pub(crate) mod certificates;
pub(crate) mod connection;
pub(crate) mod contacts;
pub(crate) mod containers;
pub(crate) mod control;
pub(crate) mod deployment;
mod errands;
pub(crate) mod excerpt;
pub(crate) mod expansion;
pub(crate) mod gaps;
pub(crate) mod gist;
pub(crate) mod lifecycle;
pub(crate) mod machine;
mod name_server;
pub(crate) mod names;
mod new_address;
pub(crate) mod node;
mod observations;
pub(crate) mod output;
pub(crate) mod probe;
pub(crate) mod quiet;
pub(crate) mod readiness;
mod recent_text;
mod records;
mod rehearsal;
pub(crate) mod rehearsal_cache;
pub(crate) mod reports;
mod rereads;
pub(crate) mod response;
pub(crate) mod runners;
pub(crate) mod shell;
mod stacks;
pub(crate) mod stalls;
pub(crate) mod steps;
pub(crate) mod symptoms;
pub(crate) mod transcript;
pub(crate) mod uptime;
pub(crate) mod waits;
pub(crate) mod writes;
