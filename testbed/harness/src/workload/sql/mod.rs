//! Transactions as SQL. A *program* is a list of statements, each with its meaning for the checker.

mod constraints;
mod foreign_keys;
mod hermitage;
pub(crate) mod model;
pub(crate) mod program;
mod schema_changes;
pub(crate) mod statements;

use self::statements::Table;
use super::table::{Family, TransactionForm};
use crate::spec::{ClientProtocol, RunSpec, SqlSpec};

fn table_of(workload: &str) -> Option<Table> {
    let Family::Transactions { form, .. } = Family::of(workload)? else { return None };
    match form {
        TransactionForm::Sql(table) | TransactionForm::Both(table) => Some(table),
        TransactionForm::Keys => None,
    }
}

impl SqlSpec {
    /// Whether SQL clients can run a workload.
    pub fn runs(workload: &str) -> bool {
        table_of(workload).is_some()
    }

    /// Whether no other clients can run a workload.
    pub fn owns(workload: &str) -> bool {
        matches!(Family::of(workload), Some(Family::Transactions { form: TransactionForm::Sql(_), .. }))
    }
}

impl RunSpec {
    /// Whether the clients, their workloads and their servers agree on the use of SQL. Those of a scenario always do.
    pub fn agrees_on_sql(&self) -> bool {
        let mut kinds = self.workloads.iter().map(|workload| workload.kind.as_str());
        let speaks_sql =
            self.system.layout().wire_protocol().map(|protocol| protocol == ClientProtocol::Postgres);
        match (&self.sql, &self.transactions) {
            (None, _) => speaks_sql != Some(true) && !kinds.any(SqlSpec::owns),
            (Some(_), None) => false,
            (Some(_), Some(store)) => {
                speaks_sql != Some(false) && store.keys <= SqlSpec::KEYS_MAX && kinds.all(SqlSpec::runs)
            }
        }
    }
}
