//! Notices when this machine answers a question otherwise than before.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::Metadata;
use std::path::{Path, PathBuf};

use crate::index::Listing;

/// It changes when a file is written or replaced (inode(7)).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Version {
    Missing,
    /// Its times change with unrelated files, and guests do not see them.
    Folder,
    File {
        inode: u64,
        size: u64,
        changed: (i64, i64),
    },
}

impl Version {
    pub(crate) fn of(metadata: Option<&Metadata>) -> Self {
        match metadata {
            None => Self::Missing,
            Some(metadata) if metadata.is_dir() => Self::Folder,
            #[cfg(unix)]
            Some(metadata) => {
                use std::os::unix::fs::MetadataExt;
                let changed = (metadata.ctime(), metadata.ctime_nsec());
                Self::File { inode: metadata.ino(), size: metadata.size(), changed }
            }
            #[cfg(not(unix))]
            Some(metadata) => Self::File { inode: 0, size: metadata.len(), changed: (0, 0) },
        }
    }
}

/// A moment in the life of a [`Host`](crate::Host). The default is its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Moment(u64);

/// The latest answers. The keys are bytes, because paths compare slowly.
#[derive(Default)]
pub(crate) struct Watch {
    versions: BTreeMap<OsString, Version>,
    listings: BTreeMap<OsString, Listing>,
    /// The latest change of each path.
    changes: BTreeMap<PathBuf, Moment>,
    now: Moment,
}

impl Watch {
    pub(crate) fn see_version(&mut self, path: &Path, version: Version) {
        if self.versions.get(path.as_os_str()) != Some(&version)
            && self.versions.insert(path.into(), version).is_some()
        {
            self.add_change(path.to_owned());
        }
    }

    pub(crate) fn see_listing(&mut self, folder: &Path, listing: &Listing) {
        if self.listings.get(folder.as_os_str()) == Some(listing) {
            return;
        }
        let Some(old) = self.listings.insert(folder.into(), listing.clone()) else { return };
        let [old, new] =
            [&old, listing].map(|listing| BTreeSet::from_iter(listing.iter().map(|(name, _)| name)));
        for name in old.symmetric_difference(&new) {
            self.add_change(folder.join(&name.0));
        }
    }

    fn add_change(&mut self, path: PathBuf) {
        self.now.0 += 1;
        self.changes.insert(path, self.now);
    }

    pub(crate) fn now(&self) -> Moment {
        self.now
    }

    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        self.versions.keys().map(PathBuf::from).collect()
    }

    pub(crate) fn changes_since(&self, moment: Moment) -> Vec<PathBuf> {
        self.changes.iter().filter(|(_, at)| **at > moment).map(|(path, _)| path.clone()).collect()
    }
}
