//! The errors of reading and unpacking.

use std::io;
use std::path::{Path, PathBuf};

use crate::digest::Digest;

/// An image that cannot be read or unpacked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ImageError {
    /// This archive, or this file of a layout, cannot be opened.
    #[error("{0} cannot be read: {1}; check its path and permissions")]
    Unreadable(PathBuf, io::Error),
    /// This file or folder is in none of the known formats.
    #[error("{0} is neither an OCI layout nor an archive of images; make one with `docker save --output`")]
    NotAnArchive(PathBuf),
    /// A part of the archive is absent, or breaks its format.
    #[error("{place} is damaged: {how}; build or save the image again")]
    #[non_exhaustive]
    Damaged {
        /// The part and its archive.
        place: String,
        /// The damage.
        how: String,
    },
    /// A part of the archive has other bytes than the image states.
    #[error("{place} has the digest {found} instead of {expected}; save the image again")]
    #[non_exhaustive]
    WrongDigest {
        /// The part and its archive.
        place: String,
        /// The digest that the image states.
        expected: Digest,
        /// The digest of the bytes.
        found: Digest,
    },
    /// A part of the archive is beyond a limit.
    #[error("{place} exceeds the limit of {most} {what}; build or save the image with fewer")]
    #[non_exhaustive]
    TooLarge {
        /// The part and its archive.
        place: String,
        /// The things that the limit counts.
        what: &'static str,
        /// The limit.
        most: u64,
    },
    /// The archive has the image, but not for this machine.
    #[error("the image {name} is for {found}, not for linux/{}", crate::ARCHITECTURE)]
    #[non_exhaustive]
    OtherPlatform {
        /// The name that was asked for.
        name: String,
        /// The platforms in the archive, such as `linux/arm64, linux/s390x`.
        found: String,
    },
    /// Two different images have one name.
    #[error(
        "two images are named {name}: {} in {}, and {} in {}; save only one, or give them different tags",
        images[0].0, images[0].1.display(), images[1].0, images[1].1.display()
    )]
    #[non_exhaustive]
    AmbiguousName {
        /// The name that was asked for.
        name: String,
        /// The digest and the archive of each.
        images: Box<[(Digest, PathBuf); 2]>,
    },
    /// No archive has a pinned image's digest, but one has images without names. Docker's classic store saves a
    /// pinned image so.
    #[error(
        "{archive} has an image without a name, but not the digest of {name}, which `docker save` may drop; \
         run `docker tag {name} {tag}`, and save that tag instead"
    )]
    #[non_exhaustive]
    UnsavedDigest {
        /// The name that was asked for.
        name: String,
        /// The archive with such images.
        archive: PathBuf,
        /// A name that `docker save` keeps, and that stands for the pinned one.
        tag: String,
    },
    /// This text is no digest.
    #[error("{0:?} is no digest; write `sha256:` and 64 lower-case hexadecimal digits")]
    NotADigest(String),
    /// This archive needs a temporary copy, which cannot be written.
    #[error("{0} cannot be decompressed into a temporary file: {1}; set TMPDIR to a folder with room")]
    Temporary(PathBuf, io::Error),
    /// This file or folder of the cache cannot be read or written.
    #[error("the cache cannot use {0}: {1}; set XDG_CACHE_HOME to a writable folder with room")]
    Cache(PathBuf, io::Error),
    /// This file of the cache is not as it was written.
    #[error("{0} is damaged; clear the cache of images with `seedbed images clear`")]
    DamagedCache(PathBuf),
    /// The cache's copy of an image's file is absent or changed.
    #[error(
        "the cached copy of {file:?} is damaged, at {copy}; \
         clear the cache of images with `seedbed images clear`, and load the image again"
    )]
    #[non_exhaustive]
    DamagedContent {
        /// The path in the image.
        file: PathBuf,
        /// The path in the cache.
        copy: PathBuf,
    },
}

impl ImageError {
    pub(crate) fn cache(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self::Cache(path.to_owned(), error)
    }
}

/// An error of a parser, whose caller knows the place.
#[derive(Debug)]
pub(crate) enum Flaw {
    Damaged(String),
    WrongDigest { expected: Digest, found: Digest },
    TooLarge { what: &'static str, most: u64 },
    Placed(ImageError),
}

impl Flaw {
    pub(crate) fn damaged(how: impl ToString) -> Self {
        Self::Damaged(how.to_string())
    }

    pub(crate) fn at(self, place: impl ToString) -> ImageError {
        let place = place.to_string();
        match self {
            Self::Damaged(how) => ImageError::Damaged { place, how },
            Self::WrongDigest { expected, found } => ImageError::WrongDigest { place, expected, found },
            Self::TooLarge { what, most } => ImageError::TooLarge { place, what, most },
            Self::Placed(error) => error,
        }
    }
}

/// Only for reads of the archive: a failed write is no damage.
impl From<io::Error> for Flaw {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::damaged("it ends early"),
            // The message may quote raw bytes of a header.
            _ => Self::Damaged(error.to_string().replace(char::is_control, "?")),
        }
    }
}

impl From<ImageError> for Flaw {
    fn from(error: ImageError) -> Self {
        Self::Placed(error)
    }
}
