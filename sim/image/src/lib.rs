//! Container images for Seedbed: reads their archives, and unpacks them into a cache.
//!
//! An [`Archive`] is an OCI layout, or the output of `docker save`. A [`Store`] unpacks each of its images once. That
//! needs no root, because names, links, owners, modes and times stay in an index. Only contents become files.
//!
//! ```text
//! Archive::open → Archive::image → Packed → Store::unpack → Store::open → Image → Entry
//! ```
//!
//! Reading order: `archive.rs`, `store.rs`, `layer.rs`, `tree.rs`, then `image.rs`. `limits.rs` has all limits.
//! Comments cite the pages of the OCI Image Format Specification as "OCI `layer.md`".
//!
//! Device nodes, extended attributes and fractions of seconds are left out.

mod archive;
mod checksum;
mod compression;
mod config;
mod digest;
mod disk;
mod error;
mod image;
mod index;
mod layer;
mod limits;
mod manifest;
mod name;
mod path;
mod search;
mod source;
mod store;
mod tarball;
#[cfg(all(test, unix))]
mod tests;
mod tree;

pub use archive::{Archive, Packed};
pub use config::{Config, HealthTimings};
pub use digest::Digest;
pub use error::ImageError;
pub use image::{Entry, Image, Kind};
pub use manifest::ARCHITECTURE;
pub use store::{Listed, Store};
