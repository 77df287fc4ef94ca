//! The JSON documents that lead from a name to layers. Lists are optional, because Go writes empty ones as `null`.

use std::fmt;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::digest::Digest;

/// An index (OCI `image-index.md`) or a manifest (OCI `manifest.md`). Only a manifest has `config`.
#[derive(Deserialize)]
pub(crate) struct Manifest {
    pub(crate) manifests: Option<Vec<Descriptor>>,
    pub(crate) config: Option<Descriptor>,
    pub(crate) layers: Option<Vec<Descriptor>>,
}

impl Manifest {
    /// `None` for an index.
    pub(crate) fn parts(&self) -> Option<Parts> {
        let layers = self.layers.iter().flatten().map(|layer| layer.digest.blob()).collect();
        Some(Parts { config: self.config.as_ref()?.digest.blob(), layers: Some(layers), repo_tags: None })
    }
}

/// An index, a manifest or a configuration.
#[derive(Deserialize)]
pub(crate) struct Blob {
    rootfs: Option<IgnoredAny>,
}

impl Blob {
    pub(crate) fn is_config(&self) -> bool {
        self.rootfs.is_some()
    }
}

/// OCI `descriptor.md`.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Descriptor {
    pub(crate) digest: Digest,
    pub(crate) platform: Option<Platform>,
    annotations: Option<Annotations>,
}

#[derive(Clone, Debug, Deserialize)]
struct Annotations {
    #[serde(rename = "io.containerd.image.name")]
    full_name: Option<String>,
    #[serde(rename = "org.opencontainers.image.ref.name")]
    reference: Option<String>,
}

impl Descriptor {
    pub(crate) fn of(digest: Digest) -> Self {
        Self { digest, platform: None, annotations: None }
    }

    pub(crate) fn variant(&self) -> Option<&str> {
        self.platform.as_ref()?.variant.as_deref()
    }

    pub(crate) fn name(&self) -> Option<&str> {
        let annotations = self.annotations.as_ref()?;
        // Docker writes both, and its reference is only the tag.
        annotations.full_name.as_deref().or(annotations.reference.as_deref())
    }
}

/// The processor of the images that this machine runs, as the OCI Image Index Specification names it.
pub const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Platform {
    pub(crate) os: String,
    pub(crate) architecture: String,
    pub(crate) variant: Option<String>,
}

impl Platform {
    pub(crate) fn is_supported(&self) -> bool {
        self.os == "linux" && self.architecture == ARCHITECTURE
    }

    /// BuildKit gives its attestations the platform `unknown/unknown`, and other artifacts have none.
    pub(crate) fn is_known(&self) -> bool {
        !matches!(self.architecture.as_str(), "" | "unknown")
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.os.escape_debug(), self.architecture.escape_debug())
    }
}

/// The paths of one image's files, as `manifest.json` lists them (Docker Image Specification 1.2).
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Parts {
    pub(crate) config: String,
    pub(crate) layers: Option<Vec<String>>,
    pub(crate) repo_tags: Option<Vec<String>>,
}

impl Parts {
    pub(crate) fn tags(&self) -> impl Iterator<Item = &str> {
        self.repo_tags.iter().flatten().map(String::as_str)
    }

    /// Tools name a configuration `HEX`, `HEX.json` or `sha256:HEX`, after its digest.
    pub(crate) fn config_digest(&self) -> Option<Digest> {
        Digest::from_hex(self.config.trim_end_matches(".json").rsplit(['/', ':']).next()?)
    }
}
