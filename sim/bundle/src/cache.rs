//! The contents of bundles, as real files that guests can map.
//!
//! **Each name in the cache is a hash that we compute.** So no name or link of a bundle can lead out of it. A file gets
//! its name only once it is whole and checked, so processes can share the cache and may be killed at any time.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::{env, fs};

use sha2::{Digest as _, Sha256};
use tempfile::NamedTempFile;

use crate::error::BundleError;
use crate::index::Content;
use crate::live;

const PART_BYTES: usize = 64 << 10;

/// The user's cache of contents, where the XDG Base Directory Specification puts it.
///
/// # Errors
/// If the user has no home.
pub fn cache_folder() -> Result<PathBuf, BundleError> {
    let chosen = env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|folder| folder.is_absolute());
    let usual = || Some(env::home_dir()?.join(".cache"));
    Ok(chosen.or_else(usual).ok_or(BundleError::NoCache)?.join("seedbed/files"))
}

pub(crate) struct Cache(PathBuf);

impl Cache {
    pub(crate) fn open(folder: &Path) -> Result<Self, BundleError> {
        // A guest's memory map names its files by their resolved paths.
        let resolved = fs::create_dir_all(folder).and_then(|()| fs::canonicalize(folder));
        resolved.map(Self).map_err(|error| BundleError::Cache(folder.to_owned(), error))
    }

    /// Equal files get different names, because a memory map must tell them apart.
    pub(crate) fn path_of(&self, path: &Path, content: &Content) -> PathBuf {
        let hash = Sha256::new_with_prefix(&content.sha256).chain_update(path.as_os_str().as_encoded_bytes());
        self.0.join(format!("{:x}", hash.finalize()))
    }

    /// Stores the bytes of a file, unless the cache has them.
    pub(crate) fn add(
        &self,
        path: &Path,
        content: &Content,
        bytes: &mut dyn Read,
    ) -> Result<(), BundleError> {
        let is_right = |file: &Path| live::content(file).is_ok_and(|found| found.sha256 == content.sha256);
        let unwritable = |error| BundleError::Cache(self.0.clone(), error);
        let target = self.path_of(path, content);
        let was_present = target.exists();
        if was_present && is_right(&target) {
            return Ok(());
        }
        // Only its owner can read this file. It may hold a secret.
        let mut draft = NamedTempFile::new_in(&self.0).map_err(unwritable)?;
        let mut part = vec![0; PART_BYTES];
        while let len @ 1.. = bytes.read(&mut part).map_err(BundleError::Damaged)? {
            draft.write_all(&part[..len]).map_err(unwritable)?;
        }
        if !is_right(draft.path()) {
            return Err(BundleError::damaged(format!("{path:?} does not match its checksum")));
        }
        // Another process may have added the file meanwhile, and its guests may have mapped that copy.
        let named = if was_present { draft.persist(&target) } else { draft.persist_noclobber(&target) };
        match named {
            Err(failure) if failure.error.kind() != io::ErrorKind::AlreadyExists => {
                Err(unwritable(failure.error))
            }
            _ => Ok(()),
        }
    }
}
