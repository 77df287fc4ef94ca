//! Takes container images from archives into the user's cache.

use std::path::PathBuf;

use bundle::{BundleError, image_store};
use image::{Archive, Digest, Image, ImageError};

/// An image that cannot be loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError {
    /// The user has no cache.
    #[error(transparent)]
    Cache(#[from] BundleError),
    /// The archive or the cache has failed.
    #[error(transparent)]
    Image(#[from] ImageError),
}

/// Archives of images. The first that has a name decides.
pub struct Archives(Vec<Archive>);

impl Archives {
    /// Opens OCI layouts, and archives of `docker save`.
    ///
    /// # Errors
    /// If one is neither.
    pub fn open(paths: &[PathBuf]) -> Result<Self, LoadError> {
        Ok(Self(paths.iter().map(|path| Archive::open(path)).collect::<Result<_, _>>()?))
    }

    /// The names of their images.
    pub fn names(&self) -> Vec<String> {
        self.0.iter().flat_map(Archive::names).collect()
    }

    /// Unpacks an image, unless the cache has it. Returns its digest, or `None` if no archive has that name.
    ///
    /// # Errors
    /// If it is damaged or for another platform, or the cache cannot be written.
    pub fn load(&self, name: &str) -> Result<Option<String>, LoadError> {
        for archive in &self.0 {
            if let Some(packed) = archive.image(name)? {
                image_store()?.unpack(&packed)?;
                return Ok(Some(packed.digest().to_string()));
            }
        }
        Ok(None)
    }
}

pub(crate) fn cached(digest: &str) -> Result<Option<Image>, LoadError> {
    Ok(image_store()?.open(&digest.parse::<Digest>()?)?)
}
