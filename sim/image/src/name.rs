//! The names of images, by the rules of Docker's `distribution/reference`.

use crate::digest::Digest;

/// A name in the short form that `docker images` prints. Equal forms name the same image.
pub(crate) fn familiar(name: &str) -> String {
    let name = name.split_once('@').map_or(name, |(name, _)| name);
    let name =
        ["docker.io/", "index.docker.io/"].iter().find_map(|hub| name.strip_prefix(hub)).unwrap_or(name);
    let name = name.strip_prefix("library/").filter(|rest| !rest.contains('/')).unwrap_or(name);
    // A colon before the last slash belongs to a registry's port.
    let has_tag = name.rfind(':') > name.rfind('/');
    if has_tag { name.to_owned() } else { format!("{name}:latest") }
}

/// Podman puts this prefix on the images that it builds, and Docker does not.
pub(crate) fn without_localhost(name: &str) -> &str {
    name.strip_prefix("localhost/").unwrap_or(name)
}

/// The digest of the manifest in `name@sha256:…`.
pub(crate) fn pin(name: &str) -> Option<Digest> {
    name.split_once('@')?.1.parse().ok()
}
