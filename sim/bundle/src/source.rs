//! The files behind a host that is no bundle.

use std::io;
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::MutexGuard;

use crate::index::{Listing, Status};
use crate::watch::Watch;

pub(crate) trait Source: Send + Sync + RefUnwindSafe {
    fn status(&self, path: &Path) -> io::Result<Status>;
    fn list(&self, folder: &Path) -> io::Result<Listing>;
    /// The file of this machine that holds a content.
    fn content_path(&self, path: &Path) -> io::Result<PathBuf>;

    /// `None` if its answers never change.
    fn watch(&self) -> Option<MutexGuard<'_, Watch>> {
        None
    }
}
