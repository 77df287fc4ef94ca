//! Finds an image in an archive, by its name and platform.

use std::collections::BTreeSet;
use std::path::Path;

use crate::config::{Config, ConfigFile, Settings};
use crate::digest::Digest;
use crate::error::{Flaw, ImageError};
use crate::limits;
use crate::manifest::{Descriptor, Manifest, Parts, Platform};
use crate::name::{familiar, pin, without_localhost};
use crate::source::Source;

const OCI_INDEX: &str = "index.json";
const DOCKER_INDEX: &str = "manifest.json";

/// An OCI layout or the output of `docker save`, as a folder or a tar file.
#[derive(Debug)]
#[non_exhaustive]
pub struct Archive {
    source: Source,
    /// The images of `index.json`.
    descriptors: Vec<Descriptor>,
    /// The images of `manifest.json`. Since version 25, Docker writes both files.
    saved: Vec<Parts>,
}

/// An image for `linux/amd64`, whose layers are still in their archive.
#[derive(Debug)]
#[non_exhaustive]
pub struct Packed<'a> {
    digest: Digest,
    pub(crate) source: &'a Source,
    pub(crate) name: String,
    pub(crate) config: Config,
    /// Each layer's file and the digest of its plain bytes, lowest first.
    pub(crate) layers: Vec<(String, Digest)>,
}

impl Packed<'_> {
    /// The digest of the configuration. It covers the layers, and does not depend on their compression.
    pub fn digest(&self) -> &Digest {
        &self.digest
    }
}

impl Archive {
    /// Reads the list of images. An archive in gzip or zstd is first decompressed into a temporary file.
    ///
    /// # Errors
    /// If the path is unreadable, no archive, damaged or beyond a limit.
    pub fn open(path: &Path) -> Result<Self, ImageError> {
        let source = Source::open(path)?;
        if !source.has(OCI_INDEX) && !source.has(DOCKER_INDEX) {
            return Err(ImageError::NotAnArchive(path.to_owned()));
        }
        let descriptors =
            if source.has(OCI_INDEX) { source.json::<Manifest>(OCI_INDEX, None)?.0.manifests } else { None };
        let saved = if source.has(DOCKER_INDEX) { source.json(DOCKER_INDEX, None)?.0 } else { None };
        Ok(Self { source, descriptors: descriptors.unwrap_or_default(), saved: saved.unwrap_or_default() })
    }

    /// The names of the images, sorted and in their short form, such as `redis:latest`.
    pub fn names(&self) -> Vec<String> {
        let references = self.descriptors.iter().filter_map(Descriptor::name);
        let tags = self.saved.iter().flat_map(|parts| parts.repo_tags.iter().flatten());
        let names: BTreeSet<_> = references.chain(tags.map(String::as_str)).map(familiar).collect();
        names.into_iter().collect()
    }

    /// Finds an image by any form of its name. This reads no layer.
    ///
    /// `NAME@sha256:…` finds that manifest, or else `NAME`: `docker save` may drop the registry's manifests.
    ///
    /// # Errors
    /// If the image is only there for other platforms, or its description is damaged or beyond a limit.
    pub fn image(&self, name: &str) -> Result<Option<Packed<'_>>, ImageError> {
        let mut search = Search { source: &self.source, name, manifests: 0, platforms: BTreeSet::new() };
        let pinned = pin(name).filter(|digest| self.source.has(&digest.blob()));
        let found = match (pinned, self.own_name(name)) {
            (Some(digest), _) => search.among(vec![Descriptor::of(digest)])?,
            (None, Some(own_name)) => self.search_named(&own_name, &mut search)?,
            (None, None) => return Ok(None),
        };
        found.map(Some).ok_or_else(|| search.into_error())
    }

    /// The archive's form of a name.
    fn own_name(&self, name: &str) -> Option<String> {
        let name = familiar(name);
        let names = self.names();
        if names.contains(&name) {
            return Some(name);
        }
        names.into_iter().find(|own| without_localhost(own) == without_localhost(&name))
    }

    fn search_named<'a>(
        &self,
        name: &str,
        search: &mut Search<'a, '_>,
    ) -> Result<Option<Packed<'a>>, ImageError> {
        let is_wanted = |other: &str| familiar(other) == name;
        let named = self.descriptors.iter().filter(|descriptor| descriptor.name().is_some_and(is_wanted));
        if let Some(packed) = search.among(named.cloned().collect())? {
            return Ok(Some(packed));
        }
        for parts in &self.saved {
            if parts.repo_tags.iter().flatten().any(|tag| is_wanted(tag)) {
                search.count_manifest()?;
                if let Some(packed) = search.in_parts(parts.clone())? {
                    return Ok(Some(packed));
                }
            }
        }
        Ok(None)
    }
}

/// The search for `linux/amd64` among the manifests of one name.
struct Search<'a, 'name> {
    source: &'a Source,
    name: &'name str,
    /// Counts the manifests met, which also bounds the nesting of indexes.
    manifests: u64,
    /// The other platforms met.
    platforms: BTreeSet<String>,
}

impl<'a> Search<'a, '_> {
    fn among(&mut self, mut descriptors: Vec<Descriptor>) -> Result<Option<Packed<'a>>, ImageError> {
        descriptors.iter().try_for_each(|_| self.count_manifest())?;
        // The lowest variant runs on the most processors.
        descriptors.sort_by_key(|descriptor| descriptor.platform.as_ref()?.variant.clone());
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
        let Some(config) = manifest.config.map(|config| config.digest.blob()) else {
            return self.among(manifest.manifests.unwrap_or_default());
        };
        if !self.source.has(&config) {
            return Ok(None);
        }
        let layers = manifest.layers.iter().flatten().map(|layer| layer.digest.blob()).collect();
        self.in_parts(Parts { config, layers: Some(layers), repo_tags: None })
    }

    fn in_parts(&mut self, parts: Parts) -> Result<Option<Packed<'a>>, ImageError> {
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
            name: familiar(self.name),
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

    fn count_manifest(&mut self) -> Result<(), ImageError> {
        limits::MANIFESTS.add(&mut self.manifests, 1).map_err(|flaw| self.error(flaw))
    }

    fn error(&self, flaw: Flaw) -> ImageError {
        flaw.at(self.source.place(self.name))
    }

    fn into_error(self) -> ImageError {
        if self.platforms.is_empty() {
            return self.error(Flaw::damaged("it lacks a manifest, or a configuration with a platform"));
        }
        let found = Vec::from_iter(self.platforms).join(", ");
        ImageError::OtherPlatform { name: self.name.to_owned(), found }
    }
}
