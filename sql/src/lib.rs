//! A small SQL database in PostgreSQL's dialect, over the transactions of [`transaction`].
//!
//! ```text
//! text ─▶ parser ─▶ binder ─▶ planner ─▶ machine ─▶ store ─▶ Transaction
//!         syntax    plan      faster     bytecode   keys and
//!         tree                plan                  values
//! ```
//!
//! Each stage is a folder. Read `session.rs` first, and then `executor/`, which takes a statement through the stages.
//! `value/` has the types and functions, and `wire/` PostgreSQL's protocol.
//! The crate has no thread, clock or file of its own, so it runs simulated and real.
//!
//! ```
//! use seedbed_sql::{Error, Session, Settings, Value};
//!
//! async fn greet(database: transaction::Database) -> Result<(), Error> {
//!     let mut session = Session::new(database, Settings::default());
//!     session.execute("CREATE TABLE words (id integer PRIMARY KEY, word text)", &[]).await?;
//!     session.execute("INSERT INTO words VALUES (1, $1)", &["hello".into()]).await?;
//!     let outcome = session.execute("SELECT upper(word) FROM words WHERE id = 1", &[]).await?;
//!     assert_eq!(outcome.rows, [[Value::from("HELLO")]]);
//!     Ok(())
//! }
//! ```

mod binder;
mod error;
mod executor;
mod limits;
mod machine;
mod outcome;
mod parser;
mod planner;
mod session;
mod settings;
mod store;
mod text;
mod value;
mod wire;

pub use error::{Error, SqlState};
pub use limits::STATEMENT_BYTES_MAX;
pub use outcome::{Command, Outcome, ResultColumn};
pub use parser::Script;
pub use session::{Session, Status};
pub use settings::Settings;
pub use store::{audit_tables, is_key_of_number};
pub use value::{Numeric, Type, Value};
pub use wire::{Client, Connection, Next};
