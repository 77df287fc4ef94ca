//! What the tools know about the files of one kind of store.

use crate::inspect::Dump;
use crate::log::LogIdentity;

/// How to recognise and print the files of one kind of store, without opening it.
pub(crate) struct StoreFormat {
    /// The name that users see.
    pub(crate) name: &'static str,
    /// The name of the lock file; see [`crate::std_fs::lock_file`].
    pub(crate) lock_file: &'static str,
    /// Whether a file of this name marks its folder as such a store.
    pub(crate) is_marker: fn(name: &str) -> bool,
    /// The files that use the framing of [`crate::log`].
    pub(crate) logs: &'static [LogFormat],
    /// Dumps any other file. Returns `None` if the file does not belong to such a store.
    pub(crate) dump_other: fn(name: &str, bytes: &[u8]) -> Option<Dump>,
}

/// How to recognise and print one kind of log.
pub(crate) struct LogFormat {
    /// The name that users see.
    pub(crate) name: &'static str,
    /// The identity of the log with a given number.
    pub(crate) identity: fn(number: u64) -> LogIdentity,
    /// Describes a record in one line. Returns `None` if the payload does not decode.
    pub(crate) describe: fn(tag: u32, payload: &[u8]) -> Option<String>,
}
