//! Takes container images from archives into the user's cache.

use std::path::PathBuf;

use bundle::{BundleError, image_store};
pub use image::ARCHITECTURE;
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

/// Archives of images.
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

    /// The digests of their images without a name. [`load`](Self::load) takes those too.
    ///
    /// # Errors
    /// If the description of one is damaged.
    pub fn unnamed(&self) -> Result<Vec<String>, LoadError> {
        let mut digests = Vec::new();
        for archive in &self.0 {
            digests.extend(archive.unnamed()?.iter().map(Digest::to_string));
        }
        Ok(digests)
    }

    /// Unpacks an image, unless the cache has it. Returns its digest, or `None` if no archive has that name.
    ///
    /// # Errors
    /// If it is damaged or for another platform, if two images have the name, or if the cache cannot be written.
    pub fn load(&self, name: &str) -> Result<Option<String>, LoadError> {
        let Some(packed) = Archive::find(&self.0, name)? else { return Ok(None) };
        image_store()?.unpack(&packed)?;
        Ok(Some(packed.digest().to_string()))
    }
}

pub(crate) fn cached(digest: &str) -> Result<Option<Image>, LoadError> {
    Ok(image_store()?.open(&digest.parse::<Digest>()?)?)
}
