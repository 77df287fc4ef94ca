//! The host's files as a run reads them: live, or from a bundle.
//!
//! A run of commands asks a [`Host`] for each file, listing and look-up. A recording host keeps its answers, and a
//! *bundle* is one file with those answers and a replay. The host of a bundle gives the same answers on any machine.
//!
//! A container image is a host too, within the one whose cache or bundle has it.
//!
//! ```text
//! Host::recording → a run → Host::pack → a file → Bundle::open → Bundle::unpack → Host → the same run
//! ```
//!
//! Reading order: `host.rs`, `index.rs`, then `archive.rs` and `cache.rs`.
//! `docs/reference/formats.md` lists the file's members, and `index.rs` describes its index.

mod archive;
mod cache;
mod error;
mod host;
#[cfg(feature = "images")]
mod images;
mod index;
mod live;
mod own_output;
mod source;
#[cfg(all(test, unix))]
mod tests;
mod watch;

pub use archive::Bundle;
pub use cache::cache_folder;
pub use error::BundleError;
pub use host::Host;
#[cfg(feature = "images")]
pub use images::image_store;
pub use index::{EntryKind, Status};
pub use own_output::{TEMPORARY_PREFIX, claim_output, claimed_outputs};
pub use watch::Moment;
