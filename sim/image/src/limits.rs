//! The limits on archives and images. Each is checked before the work that it bounds.
//!
//! Unpacking needs more memory the more files an image has.

use crate::error::Flaw;

pub(crate) struct Limit {
    pub(crate) most: u64,
    what: &'static str,
}

pub(crate) const TAR_BYTES: Limit = Limit { most: 64 << 30, what: "bytes of a tar file" };
pub(crate) const ARCHIVE_MEMBERS: Limit = Limit { most: 20_000, what: "files in an archive" };
pub(crate) const JSON_BYTES: Limit = Limit { most: 4 << 20, what: "bytes of JSON" };
pub(crate) const MANIFESTS: Limit = Limit { most: 256, what: "manifests for one name" };
pub(crate) const LAYERS: Limit = Limit { most: 256, what: "layers" };
pub(crate) const HEADER_BYTES: Limit = Limit { most: 1 << 20, what: "bytes of headers for one file" };
pub(crate) const TRAILER_BYTES: Limit = Limit { most: 16 << 20, what: "bytes after the last file" };
pub(crate) const ZSTD_WINDOW_BYTES: Limit = Limit { most: 128 << 20, what: "bytes of a zstd window" };

// These are sums over all layers, so they include files that a later layer removes.
pub(crate) const CONTENT_BYTES: Limit = Limit { most: 32 << 30, what: "bytes of files in an image" };
pub(crate) const FILES: Limit = Limit { most: 1_000_000, what: "files in an image" };
pub(crate) const ALL_PATH_BYTES: Limit = Limit { most: 128 << 20, what: "bytes of paths in an image" };

// These are Linux's own: see `linux/limits.h` and path_resolution(7).
pub(crate) const NAME_BYTES: Limit = Limit { most: 255, what: "bytes in a name" };
pub(crate) const PATH_BYTES: Limit = Limit { most: 4095, what: "bytes in a path" };
pub(crate) const LINKS: Limit = Limit { most: 40, what: "symbolic links in a path" };

impl Limit {
    pub(crate) fn check(&self, amount: u64) -> Result<(), Flaw> {
        if amount > self.most {
            return Err(Flaw::TooLarge { what: self.what, most: self.most });
        }
        Ok(())
    }

    /// Adds to a sum that must stay within this limit.
    pub(crate) fn add(&self, sum: &mut u64, amount: u64) -> Result<(), Flaw> {
        *sum = sum.saturating_add(amount);
        self.check(*sum)
    }
}
