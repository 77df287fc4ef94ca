//! Chooses the image for this machine among the manifests of one name.

use std::collections::BTreeSet;

use crate::archive::Packed;
use crate::config::{ConfigFile, Settings};
use crate::digest::Digest;
use crate::error::{Flaw, ImageError};
use crate::limits;
use crate::manifest::{Descriptor, Manifest, Parts, Platform};
use crate::name::listed;
use crate::source::Source;

pub(crate) struct Search<'a, 'name> {
    source: &'a Source,
    name: &'name str,
    /// Counts the manifests met, which also bounds the nesting of indexes.
    manifests: u64,
    /// The other platforms met.
    platforms: BTreeSet<String>,
}

impl<'a, 'name> Search<'a, 'name> {
    pub(crate) fn new(source: &'a Source, name: &'name str) -> Self {
        Self { source, name, manifests: 0, platforms: BTreeSet::new() }
    }

    pub(crate) fn among(
        &mut self,
        mut descriptors: Vec<Descriptor>,
    ) -> Result<Option<Packed<'a>>, ImageError> {
        descriptors.iter().try_for_each(|_| self.count_manifest())?;
        // The lowest variant runs on the most processors.
        descriptors.sort_by(|one, other| one.variant().cmp(&other.variant()));
        for descriptor in descriptors {
            // Docker saves a registry's whole index, but only the platforms that it pulled.
            if self.source.has(&descriptor.digest.blob())
                && descriptor.platform.is_none_or(|platform| self.accept(&platform))
                && let Some(packed) = self.in_manifest(&descriptor.digest)?
            {
                return Ok(Some(packed));
            }
        }
        Ok(None)
    }

    fn in_manifest(&mut self, digest: &Digest) -> Result<Option<Packed<'a>>, ImageError> {
        let (manifest, _) = self.source.json::<Manifest>(&digest.blob(), Some(digest))?;
        let Some(parts) = manifest.parts() else {
            return self.among(manifest.manifests.unwrap_or_default());
        };
        if !self.source.has(&parts.config) {
            return Ok(None);
        }
        self.in_parts(parts)
    }

    pub(crate) fn in_parts(&mut self, parts: Parts) -> Result<Option<Packed<'a>>, ImageError> {
        let (file, digest) = self.source.json::<ConfigFile>(&parts.config, parts.config_digest().as_ref())?;
        if !self.accept(&file.platform()) {
            return Ok(None);
        }
        let layers = parts.layers.unwrap_or_default();
        let digests = file.rootfs.diff_ids.unwrap_or_default();
        limits::LAYERS.check(layers.len() as u64).map_err(|flaw| self.error(flaw))?;
        if layers.len() != digests.len() {
            let how = "its manifest and its configuration differ in their number of layers";
            return Err(self.error(Flaw::damaged(how)));
        }
        Ok(Some(Packed {
            digest,
            source: self.source,
            name: listed(self.name),
            config: file.config.map(Settings::into_config).unwrap_or_default(),
            layers: layers.into_iter().zip(digests).collect(),
        }))
    }

    /// Whether the platform is ours. Others are kept for the error.
    fn accept(&mut self, platform: &Platform) -> bool {
        if platform.is_known() && !platform.is_supported() {
            self.platforms.insert(platform.to_string());
        }
        platform.is_supported()
    }

    pub(crate) fn count_manifest(&mut self) -> Result<(), ImageError> {
        limits::MANIFESTS.add(&mut self.manifests, 1).map_err(|flaw| self.error(flaw))
    }

    fn error(&self, flaw: Flaw) -> ImageError {
        flaw.at(self.source.place(self.name))
    }

    pub(crate) fn into_error(self) -> ImageError {
        if self.platforms.is_empty() {
            return self.error(Flaw::damaged("it lacks a manifest, or a configuration with a platform"));
        }
        let found = Vec::from_iter(self.platforms).join(", ");
        ImageError::OtherPlatform { name: self.name.to_owned(), found }
    }
}
