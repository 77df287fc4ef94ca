//! The real processes of a run.
//!
//! ```text
//! CommandSpec → Services → (each boot of a node) node → GuestMachine → process::Linux
//!                                                            ↓
//!                                           Deployment { nodes, lifecycle, output, writes }
//! ```
//!
//! `model.rs` says what to run, and `node.rs` runs it. `readiness.rs` probes it, and `lifecycle.rs` holds the results. The
//! `Deployment` outlives crashes. `output.rs` reads what the processes print, `assertions.rs` what their SDKs report, and
//! `writes.rs` follows the clients' values into their files. `rehearsal.rs` runs a set-up once for all seeds. Nothing
//! here knows a wire protocol.

#[cfg_attr(not(supervises), expect(dead_code, reason = "only a supervisor starts processes"))]
pub(crate) mod model;
pub(crate) mod template;

#[cfg(supervises)]
mod assertions;
#[cfg(supervises)]
pub(crate) mod containers;
#[cfg(supervises)]
pub(crate) mod deployment;
#[cfg(supervises)]
mod errands;
#[cfg(supervises)]
pub(crate) mod excerpt;
#[cfg(supervises)]
pub(crate) mod expansion;
#[cfg(supervises)]
pub(crate) mod gaps;
#[cfg(supervises)]
pub(crate) mod lifecycle;
#[cfg(supervises)]
pub(crate) mod machine;
#[cfg(supervises)]
pub(crate) mod node;
#[cfg(supervises)]
mod operator;
#[cfg(supervises)]
pub(crate) mod output;
#[cfg(supervises)]
mod probe;
#[cfg(supervises)]
pub(crate) mod readiness;
#[cfg(supervises)]
mod rehearsal;
#[cfg(supervises)]
pub(crate) mod rehearsal_cache;
#[cfg(supervises)]
pub(crate) mod reports;
#[cfg(supervises)]
pub(crate) mod shell;
#[cfg(supervises)]
pub(crate) mod stalls;
#[cfg(supervises)]
pub(crate) mod writes;
