//! The real processes of a run.
//!
//! ```text
//! CommandSpec → Services → (each boot of a node) node → GuestMachine → process::Linux
//!                                                            ↓
//!                                           Deployment { nodes, output, writes }
//! ```
//!
//! `model.rs` says what to run, and `node.rs` runs it. The `Deployment` outlives crashes. `output.rs` reads what the
//! processes print, and `writes.rs` follows the clients' values into their files. Nothing here knows a wire protocol.

#[cfg_attr(not(supervises), expect(dead_code, reason = "only a supervisor starts processes"))]
pub(crate) mod model;
pub(crate) mod template;

#[cfg(supervises)]
pub(crate) mod deployment;
#[cfg(supervises)]
mod excerpt;
#[cfg(supervises)]
pub(crate) mod expansion;
#[cfg(supervises)]
pub(crate) mod gaps;
#[cfg(supervises)]
pub(crate) mod machine;
#[cfg(supervises)]
pub(crate) mod node;
#[cfg(supervises)]
pub(crate) mod output;
#[cfg(supervises)]
pub(crate) mod reports;
#[cfg(supervises)]
pub(crate) mod writes;
