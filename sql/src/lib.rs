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
//!
//! The `seedbed` binary includes this crate through its default Cargo feature `sql`.
//!
//! # Statements
//!
//! - **Types:** `integer`, `numeric`, `real`, `text`, `boolean`, `date`, `timestamp`, `timestamptz`, and their other
//!   names such as `bigint` and `varchar(n)`.
//! - **Queries:** inner, left, right and cross joins; subqueries and `WITH`; `GROUP BY`, `HAVING`, `DISTINCT`; `UNION`,
//!   `INTERSECT`, `EXCEPT`; `ORDER BY`, `LIMIT`, `OFFSET`; `VALUES`.
//! - **Expressions:** `CASE`, `CAST`, `IN`, `EXISTS`, `BETWEEN`, `LIKE`, `ILIKE`, `IS DISTINCT FROM`, `||`, arithmetic,
//!   and parameters such as `$1`.
//! - **Functions:** `abs`, `ceil`, `floor`, `round`, `sqrt`, `mod`; `length`, `lower`, `upper`, `trim`, `substring`,
//!   `replace`, `concat`; `coalesce`, `nullif`, `greatest`, `least`; `now`, `current_date`, `extract`.
//! - **Aggregates:** `count`, `sum`, `avg`, `min`, `max`.
//! - **Writes:** `INSERT` with `ON CONFLICT`, `UPDATE` and `DELETE`, each with `RETURNING`; on a cluster,
//!   `COPY … FROM STDIN` in the text format.
//! - **Schema:** `CREATE` and `DROP` of tables, indexes and views; `ALTER TABLE … ADD` a column or a constraint;
//!   `TRUNCATE`.
//! - **Columns:** `PRIMARY KEY`, `UNIQUE`, `NOT NULL`, `DEFAULT`, `CHECK`; foreign keys with `ON DELETE` and
//!   `ON UPDATE`; `serial` and identity.
//! - **Other:** `BEGIN`, `COMMIT`, `ROLLBACK`, `SET`, `SHOW`, `EXPLAIN`, `VACUUM`; `information_schema.tables` and
//!   `columns`.
//!
//! Write a date in digits, as `2024-01-31` or `1/31/2024`. In a timestamp, write the time zone as an offset, such as
//! `+02:00`. The session's own zone is always UTC.
//!
//! # Differences from PostgreSQL
//!
//! - **64 bits.** All integers and reals have 64 bits. Drivers see `int8` and `float8` (`i64` and `f64` in Rust). `sum`
//!   over `bigint` values returns an integer, so dividing the sum drops the fraction.
//! - **No padding.** `char(n)` and `N'…'` are `text`, with trailing spaces removed.
//! - **Open types.** A string literal or `NULL` takes its type from context, even through a subquery or `coalesce`. In
//!   `'1' + '2'`, both operands are integers.
//! - **One type.** All operands of `IN` or `BETWEEN` are converted to one type, whereas PostgreSQL chooses a type for
//!   each comparison.
//! - **More signatures.** `%` and `round(x, places)` also take reals, and `min` and `max` take booleans.
//! - **Reals.** A real may print with different last digits than in PostgreSQL. Both forms parse to the same 64-bit
//!   value. `avg` overflows only if the sum of its inputs does.
//! - Text sorts in byte order. `lower` and `upper` follow Unicode, so `upper('ß')` is `SS`.
//! - **Order of errors.** `1 / 0` fails only if its value is needed. If a statement contains two errors, either may be
//!   reported.
//! - `now()` returns a `timestamp` in UTC, not a `timestamptz`. When you compare `now()` with a string, give the
//!   string's time in UTC. Some comparisons, such as `(SELECT now()) > '…'`, ignore a time zone offset in the string.
//! - A rollback does not undo `SET`.
//! - A result column without an alias is named `?column?` if it is a `CASE`, a subquery or a cast of a literal.
//! - You can drop a table that a view uses, because views look up their tables by name at each use. `CASCADE` drops the
//!   view too.
//! - Views and column defaults created by Seedbed 0.3.0 keep that version's typing rules, in which `1.5` and averages
//!   are reals.
//! - `information_schema` omits some of PostgreSQL's columns. It reports `serial` columns as identity columns, all
//!   integer types as `integer`, and the catalogue name as `seedbed`.
//! - A statement reserves all its generated ids at once, so a failed statement can leave a larger gap in the ids than
//!   in PostgreSQL.
//! - If `UPDATE` sets a column twice, the last value wins.
//! - `UPDATE` checks uniqueness only after changing all rows.
//! - If an upsert updates an existing row, `NOT NULL` is checked on the updated row, not on the proposed insert.
//! - SQLite's `REPLACE` and `INSERT OR REPLACE` work on tables whose only unique index is the primary key. As in
//!   SQLite, these statements ignore the length limit of `varchar(n)`.
//!
//! # Transactions
//!
//! `SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL …` changes a session's default. Foreign keys are
//! enforced at every isolation level.
//!
//! Schema changes are transactional, and abort concurrent transactions that use the table's old schema. `ADD COLUMN`
//! rewrites all rows in one transaction, so the table must fit within the limit on a transaction's writes.
//!
//! To build an index while other sessions keep writing, run `CREATE INDEX` outside a transaction. Another session's
//! transaction is aborted if it stays open across two steps of the build.
//!
//! If the server dies during the build, it leaves an unfinished index that queries never use. Drop that index.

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
