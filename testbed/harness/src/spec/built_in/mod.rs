//! The built-in cluster's part of a spec: its engine, its service and the placement of its groups.

mod engine;
mod placement;

use serde::{Deserialize, Serialize};

pub use self::engine::EngineSpec;
pub use self::placement::PlacementSpec;

/// A key-value service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ServiceKind {
    /// A command is one operation. The planted bugs of the service are here.
    #[default]
    Kv,
    /// A command has several operations, as on real servers.
    Multi,
}
