//! The real processes of a run.
//!
//! ```text
//! CommandSpec → Services → (each boot of a node) node → GuestMachine → process::Linux
//!                                                            ↓
//!                                           Deployment { nodes, lifecycle, output, writes }
//! ```
//!
//! `node.rs` runs the processes of a service. `readiness.rs` probes them, `uptime.rs` tells whether they stay up, and
//! `lifecycle.rs` holds the results. The
//! `Deployment` outlives crashes. `output.rs` reads what the processes print, `assertions.rs` what their SDKs report, and
//! `writes.rs` follows the clients' values into their files. `rehearsal.rs` runs a set-up once for all seeds. Nothing
//! here knows a wire protocol.

pub(crate) mod assertions;
pub(crate) mod certificates;
pub(crate) mod contacts;
pub(crate) mod containers;
pub(crate) mod control;
pub(crate) mod deployment;
mod errands;
pub(crate) mod excerpt;
pub(crate) mod expansion;
pub(crate) mod gaps;
pub(crate) mod lifecycle;
pub(crate) mod machine;
pub(crate) mod node;
pub(crate) mod output;
mod probe;
pub(crate) mod quiet;
pub(crate) mod readiness;
mod records;
mod rehearsal;
pub(crate) mod rehearsal_cache;
pub(crate) mod reports;
pub(crate) mod shell;
pub(crate) mod stalls;
pub(crate) mod symptoms;
pub(crate) mod uptime;
pub(crate) mod writes;
