//! The clients of a run that speak PostgreSQL's protocol.

use serde::{Deserialize, Serialize};

use super::RunSpec;

/// The sessions of SQL clients. Their servers are the spec's commands, or else the built-in ones.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SqlSpec {
    /// The server must trust this user without a password.
    pub user: String,
    /// The database, which must exist.
    pub database: String,
    /// Whether transactions ask for `READ COMMITTED`, in place of the level in [`RunSpec::transactions`].
    pub is_read_committed: bool,
}

impl SqlSpec {
    /// The workloads that only SQL clients run.
    pub const OWN_WORKLOADS: [&str; 3] = ["predicate", "index", Self::HERMITAGE];
    /// The other workloads that they run.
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

    /// Whether SQL clients can run a workload.
    pub fn runs(workload: &str) -> bool {
        Self::OWN_WORKLOADS.contains(&workload) || Self::SHARED_WORKLOADS.contains(&workload)
    }
}

impl RunSpec {
    /// Whether the clients, their workloads and their servers agree on the use of SQL. Those of a scenario always do.
    pub fn agrees_on_sql(&self) -> bool {
        let mut kinds = self.workloads.iter().map(|workload| workload.kind.as_str());
        let commands = self.system.commands.as_ref();
        let speaks_sql = commands.map(|it| it.client.speaks == super::ClientProtocol::Postgres);
        match (&self.sql, &self.transactions) {
            (None, _) => {
                speaks_sql != Some(true) && !kinds.any(|kind| SqlSpec::OWN_WORKLOADS.contains(&kind))
            }
            (Some(_), None) => false,
            (Some(_), Some(store)) => {
                speaks_sql != Some(false) && store.keys <= SqlSpec::KEYS_MAX && kinds.all(SqlSpec::runs)
            }
        }
    }
}
