//! Measures this machine, and fits the costs of a simulated machine to the measurements.
//!
//! ```text
//! real servers and probes → Rounds → Profile ⇄ the caller's simulation
//! ```

mod fit;
mod measure;
mod profile;
mod steal;

use std::io;
use std::time::Duration;

pub use measure::{Case, NODES, Round, spread};
pub use profile::{Delays, FITTED, Profile};
pub use steal::CpuTicks;

use crate::RigError;

/// Why a round of measurements ended early.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MeasureError {
    /// The caller asked to stop.
    #[error("interrupted")]
    Interrupted,
    /// A cluster did not start.
    #[error(transparent)]
    Start(#[from] RigError),
    /// A client's connection or command failed.
    #[error("the cluster failed: {0}")]
    Cluster(io::Error),
    /// A probe of the disk failed.
    #[error(transparent)]
    Disk(io::Error),
    /// No write of some case finished within a slice of this length.
    #[error("a write takes longer than {0:?}")]
    SlowWrites(Duration),
}
