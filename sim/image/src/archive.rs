//! Finds an image in an archive, by its name or digest.

use std::collections::BTreeSet;
use std::path::Path;

use crate::config::Config;
use crate::digest::Digest;
use crate::error::ImageError;
use crate::manifest::{Blob, Descriptor, Manifest, Parts};
use crate::name::{familiar, listed, pin, stand_in, without_localhost};
use crate::search::Search;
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

/// An image for this machine, whose layers are still in their archive.
#[derive(Debug)]
#[non_exhaustive]
pub struct Packed<'a> {
    pub(crate) digest: Digest,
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
        let names: BTreeSet<_> =
            references.chain(self.saved.iter().flat_map(Parts::tags)).map(listed).collect();
        names.into_iter().collect()
    }

    /// The sorted digests of the images for this machine that have no name. [`Self::image`] finds each by its text.
    ///
    /// # Errors
    /// If the description of an image is damaged or beyond a limit.
    pub fn unnamed(&self) -> Result<Vec<Digest>, ImageError> {
        let mut named = BTreeSet::new();
        for parts in self.all_parts(|descriptor| descriptor.name().is_some())? {
            named.extend(parts.config_digest());
        }
        let tagged = self.saved.iter().filter(|parts| parts.tags().next().is_some());
        named.extend(tagged.filter_map(Parts::config_digest));
        let mut digests = BTreeSet::new();
        for parts in self.all_parts(|_| true)?.into_iter().chain(self.saved.iter().cloned()) {
            if let Some(digest) = parts.config_digest()
                && named.insert(digest.clone())
                && self.source.has(&parts.config)
                && Search::new(&self.source, &digest.to_string()).in_parts(parts)?.is_some()
            {
                digests.insert(digest);
            }
        }
        Ok(digests.into_iter().collect())
    }

    /// Finds an image by any form of its name. This reads no layer.
    ///
    /// `NAME@sha256:…` and `sha256:…` find the index, manifest or configuration with that digest. `docker save` may
    /// drop a registry's digests. The first form then finds the tag that [`ImageError::UnsavedDigest`] advises, or
    /// else `NAME`.
    ///
    /// # Errors
    /// If the image is only there for other platforms, or its description is damaged or beyond a limit. Also if two
    /// different images have the name.
    pub fn image(&self, name: &str) -> Result<Option<Packed<'_>>, ImageError> {
        match self.by_digest(name)? {
            Some(packed) => Ok(Some(packed)),
            None => self.by_tag(name),
        }
    }

    /// Like [`Self::image`], in several archives. A digest in any of them wins over a tag.
    ///
    /// # Errors
    /// Those of [`Self::image`]. Also if two archives have different images of this name, or if a pinned image is
    /// absent and may be among those without a name.
    pub fn find<'a>(archives: &'a [Self], name: &str) -> Result<Option<Packed<'a>>, ImageError> {
        for archive in archives {
            if let Some(packed) = archive.by_digest(name)? {
                return Ok(Some(packed));
            }
        }
        let found = agree(archives.iter().map(|archive| archive.by_tag(name)))?;
        if found.is_none()
            && let Some(tag) = stand_in(name)
        {
            for archive in archives {
                if !archive.unnamed()?.is_empty() {
                    let archive = archive.source.path().to_owned();
                    return Err(ImageError::UnsavedDigest { name: name.to_owned(), archive, tag });
                }
            }
        }
        Ok(found)
    }

    fn by_digest(&self, name: &str) -> Result<Option<Packed<'_>>, ImageError> {
        let Some(digest) = pin(name) else { return Ok(None) };
        let mut search = Search::new(&self.source, name);
        let has_digest = |parts: &Parts| parts.config_digest().as_ref() == Some(&digest);
        let found = if let Some(parts) = self.saved.iter().find(|parts| has_digest(parts)) {
            search.in_parts(parts.clone())?
        } else if !self.source.has(&digest.blob()) {
            return self.by_other_manifest(name, &digest);
        } else if self.source.json::<Blob>(&digest.blob(), Some(&digest))?.0.is_config() {
            let Some(parts) = self.all_parts(|_| true)?.into_iter().find(has_digest) else { return Ok(None) };
            search.in_parts(parts)?
        } else {
            search.among(vec![Descriptor::of(digest)])?
        };
        found.map(Some).ok_or_else(|| search.into_error())
    }

    /// A tool that writes a manifest anew changes its digest, but the image's name may still hold the old one.
    fn by_other_manifest(&self, name: &str, digest: &Digest) -> Result<Option<Packed<'_>>, ImageError> {
        let tag = stand_in(name);
        self.by_name(name, |own| {
            pin(own).as_ref() == Some(digest)
                || tag.as_deref().map(without_localhost) == Some(without_localhost(&familiar(own)))
        })
    }

    fn by_tag(&self, name: &str) -> Result<Option<Packed<'_>>, ImageError> {
        let tag = familiar(name);
        // Another digest means another image, whatever its tag.
        let may_match = |own: &str| pin(name).is_none() || pin(own).is_none();
        match self.by_name(name, |own| may_match(own) && listed(own) == tag)? {
            Some(packed) => Ok(Some(packed)),
            None => self.by_name(name, |own| {
                may_match(own) && without_localhost(&listed(own)) == without_localhost(&tag)
            }),
        }
    }

    fn by_name(
        &self,
        name: &str,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Option<Packed<'_>>, ImageError> {
        let named = Vec::from_iter(self.descriptors.iter().filter(|it| it.name().is_some_and(&is_wanted)));
        let saved = Vec::from_iter(self.saved.iter().filter(|parts| parts.tags().any(&is_wanted)));
        if named.is_empty() && saved.is_empty() {
            return Ok(None);
        }
        let mut search = Search::new(&self.source, name);
        // Images for different variants of the processor may share a name. The lowest runs on the most.
        for variant in BTreeSet::from_iter(named.iter().map(|descriptor| descriptor.variant())) {
            let rivals = named.iter().filter(|descriptor| descriptor.variant() == variant);
            if let Some(packed) = agree(rivals.map(|descriptor| search.among(vec![(*descriptor).clone()])))? {
                return Ok(Some(packed));
            }
        }
        let found = agree(saved.into_iter().map(|parts| {
            search.count_manifest()?;
            search.in_parts(parts.clone())
        }))?;
        found.map(Some).ok_or_else(|| search.into_error())
    }

    /// The manifests below the chosen entries of `index.json`. Each is read once.
    fn all_parts(&self, is_chosen: fn(&Descriptor) -> bool) -> Result<Vec<Parts>, ImageError> {
        let chosen = self.descriptors.iter().filter(|descriptor| is_chosen(descriptor));
        let mut pending = Vec::from_iter(chosen.map(|descriptor| descriptor.digest.clone()));
        let mut seen = BTreeSet::new();
        let mut parts = Vec::new();
        while let Some(digest) = pending.pop() {
            if seen.insert(digest.clone()) && self.source.has(&digest.blob()) {
                let (manifest, _) = self.source.json::<Manifest>(&digest.blob(), Some(&digest))?;
                parts.extend(manifest.parts());
                pending.extend(manifest.manifests.into_iter().flatten().map(|descriptor| descriptor.digest));
            }
        }
        Ok(parts)
    }
}

/// The one image that several searches for a name have found.
fn agree<'a>(
    searches: impl Iterator<Item = Result<Option<Packed<'a>>, ImageError>>,
) -> Result<Option<Packed<'a>>, ImageError> {
    let mut first: Option<Packed<'a>> = None;
    for search in searches {
        let Some(packed) = search? else { continue };
        match &first {
            None => first = Some(packed),
            Some(other) if other.digest == packed.digest => {}
            Some(other) => {
                let images = [other, &packed].map(|it| (it.digest.clone(), it.source.path().to_owned()));
                return Err(ImageError::AmbiguousName { name: packed.name, images: Box::new(images) });
            }
        }
    }
    Ok(first)
}
