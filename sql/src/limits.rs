//! The limits of a statement. The table also has those that are set elsewhere.
//!
//! | Limit | Value | SQLSTATE |
//! |---|---|---|
//! | a statement; a client's message, which ends the connection | 4 MiB; 8 MiB | 54000 |
//! | nesting; tables and views of a statement | 200; 200 | 54001 |
//! | columns; a name | 1 600; 63 bytes | 54000; 42622 |
//! | a key; a row; the writes of a transaction | 4 KiB; 512 KiB; 128 MiB | 54000 |
//! | digits of a `numeric`, on each side of its point | 1 000 | 54000 |
//! | years | 1 to 9999 | 0A000 |
//! | levels of `ON UPDATE CASCADE` | 200 | 54001 |
//! | a text that a function makes | 1 MiB | 54000 |
//! | rows that a statement sorts, groups, writes or returns | 512 MiB | 53200 |
//! | prepared statements of a connection; portals of a transaction | 16 MiB; 16 | 54000 |
//! | time of a transaction | 2 minutes on a cluster, an hour in a folder | 57014 |

/// The longest statement.
pub const STATEMENT_BYTES_MAX: usize = 4 << 20;
/// The longest name, as in PostgreSQL.
pub(crate) const NAME_BYTES_MAX: usize = 63;
/// The deepest nesting of expressions, queries and joins. Each stage recurses that far, on a stack of 2 MiB.
pub(crate) const DEPTH_MAX: usize = 200;
/// The most tables and views that a statement reads, with those in its views.
pub(crate) const RELATIONS_MAX: usize = 200;
/// The most columns of a table or a result.
pub(crate) const COLUMNS_MAX: usize = 1600;
/// The longest text that a function makes.
pub(crate) const TEXT_BYTES_MAX: usize = 1 << 20;
/// The most parameters of a statement. The protocol counts them in 16 bits.
pub(crate) const PARAMETERS_MAX: usize = u16::MAX as usize;
/// The longest message of a client, and the longest line of `COPY`.
pub(crate) const MESSAGE_BYTES_MAX: usize = 2 * STATEMENT_BYTES_MAX;
/// The memory for the prepared statements of a connection.
pub(crate) const PREPARED_BYTES_MAX: usize = 16 << 20;
/// The most portals of a transaction. Each may hold a result.
pub(crate) const PORTALS_MAX: usize = 16;
/// The most digits of a numeric on each side of its point. PostgreSQL allows a column that precision.
pub(crate) const DIGITS_MAX: i64 = 1000;
