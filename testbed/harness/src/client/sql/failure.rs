//! The meaning of a server's errors for the workloads.
//!
//! - SQLSTATE 40001, 40P01, 23503 or 23505 aborts the transaction.
//! - So does 42P07, 42704, 42710 or XX000 in a change of the schema, because clients race to create tables and indexes.
//! - The client tries the next node after a timeout, a broken connection, 25006, 25P03 or 25P04. It also does so after
//!   the other codes of the classes 08, 40, 53, 55, 57 and 58.
//! - Any other error is the finding `sql-error`, unless the workload expects it of that statement.

use super::connection::QueryError;
use crate::report::Violation;

/// Why a program did not commit.
pub(super) enum SqlFailure {
    /// The transaction has no effect, and the session can go on.
    Aborted(String),
    /// The server cannot work now. The client tries the next node.
    Unavailable(String),
    Violation(Violation),
}

impl SqlFailure {
    /// Sorts an error by its SQLSTATE (PostgreSQL's manual, "PostgreSQL Error Codes").
    pub(super) fn of(error: QueryError, statement: &str, changes_schema: bool) -> Self {
        let QueryError::Server { code, .. } = &error else { return Self::Unavailable(error.to_string()) };
        match (code.as_str(), code.get(..2).unwrap_or_default()) {
            // A serialization failure, a deadlock, a missing parent or a duplicate key.
            ("40001" | "40P01" | "23503" | "23505", _) => Self::Aborted(error.to_string()),
            // Clients race to change the schema. PostgreSQL reports some races in its catalogue as internal errors.
            ("42P07" | "42704" | "42710" | "XX000", _) if changes_schema => Self::Aborted(error.to_string()),
            // A fault can delay a transaction until the server ends its session for a timeout.
            ("25P03" | "25P04", _) => Self::Unavailable(error.to_string()),
            // A standby is read-only. The classes are of connections, rollbacks, resources, states, operators and I/O.
            ("25006", _) | (_, "08" | "40" | "53" | "55" | "57" | "58") => {
                Self::Unavailable(error.to_string())
            }
            _ => {
                let message = format!("a statement of the workload failed with {error}");
                let mut violation = Violation::new("sql-error", message).with_shape(code);
                violation.add(statement);
                violation.subjects.output.push(error.to_string());
                Self::Violation(violation)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_of_a_session_is_no_finding_unlike_other_errors_of_its_class() {
        let is_finding = |code: &str| {
            let error = QueryError::Server { code: code.to_owned(), message: String::new() };
            matches!(SqlFailure::of(error, "SELECT 1", false), SqlFailure::Violation(_))
        };
        assert_eq!(["25P02", "25P03", "25P04"].map(is_finding), [true, false, false]);
    }
}
