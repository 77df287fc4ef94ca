//! The clients of a run that speak PostgreSQL's protocol.

use serde::{Deserialize, Serialize};

/// The sessions of SQL clients. Their servers are the spec's commands, or else the built-in ones.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SqlSpec {
    /// The server must trust this user without a password.
    pub user: String,
    /// The database, which must exist.
    pub database: String,
    /// Whether transactions ask for `READ COMMITTED`, in place of [the store's level](super::RunSpec::transactions).
    pub is_read_committed: bool,
}

impl SqlSpec {
    /// The workloads that only SQL clients run.
    #[deprecated(note = "use `SqlSpec::owns`")]
    pub const OWN_WORKLOADS: [&str; 3] = ["predicate", "index", Self::HERMITAGE];
    /// The other workloads that they run.
    #[deprecated(note = "use `SqlSpec::runs`")]
    pub const SHARED_WORKLOADS: [&str; 5] = ["list-append", "rw-register", "write-skew", "long-fork", "bank"];
    /// The workload whose clients act in step.
    pub const HERMITAGE: &str = "hermitage";
    /// One case of that workload takes this many clients.
    pub const HERMITAGE_CLIENTS: usize = 3;
    /// One statement reads or inserts all keys.
    pub const KEYS_MAX: u32 = 10_000;

    /// The sessions of a user on a database.
    pub fn new(user: String, database: String) -> Self {
        Self { user, database, is_read_committed: false }
    }
}
