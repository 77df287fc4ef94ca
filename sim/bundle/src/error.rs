//! The errors of packing and unpacking.

use std::io;
use std::path::PathBuf;

/// A bundle that cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BundleError {
    /// The bundle's own file cannot be opened or written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Its bytes are not those that were written.
    #[error("the bundle is damaged: {0}; copy or pack it again")]
    Damaged(io::Error),
    /// It has this version of the format.
    #[error("the bundle has format {0}, which this Seedbed cannot read; use the version that packed it")]
    OtherFormat(u32),
    /// A part is beyond its limit.
    #[error("a bundle holds at most {} MiB of {part}; make the run read less", most >> 20)]
    TooLarge {
        /// The name of the part.
        part: &'static str,
        /// The limit in bytes.
        most: u64,
    },
    /// This file of the run cannot be read.
    #[error("{0} cannot be packed: {1}")]
    Unreadable(PathBuf, io::Error),
    /// This file is not as the run saw it.
    #[error("{0} has changed since the run read it; pack again")]
    Changed(PathBuf),
    /// The cache in this folder cannot be written.
    #[error("the cache {0} cannot be written: {1}; set XDG_CACHE_HOME to a folder with room")]
    Cache(PathBuf, io::Error),
    /// The user has no home.
    #[error("bundles and images need a cache; set XDG_CACHE_HOME to a folder with room")]
    NoCache,
}

impl BundleError {
    pub(crate) fn damaged(how: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Damaged(io::Error::other(how))
    }
}
