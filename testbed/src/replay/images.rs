//! Replays whose services run container images.

use std::collections::BTreeSet;

use super::SavedRun;
use crate::images::{Archives, LoadError};

impl SavedRun {
    /// Makes it run those of its images that the archives have. Returns the names of those that differ from its own,
    /// or `None` if the archives have none.
    ///
    /// # Errors
    /// If one cannot be loaded.
    pub fn take_images(&mut self, archives: &Archives) -> Result<Option<BTreeSet<String>>, LoadError> {
        let mut changed: Option<BTreeSet<String>> = None;
        for container in self.spec.system.commands.iter_mut().flat_map(|commands| commands.containers_mut()) {
            let Some(digest) = archives.load(&container.image)? else { continue };
            changed
                .get_or_insert_default()
                .extend((digest != container.digest).then(|| container.image.clone()));
            container.digest = digest;
        }
        Ok(changed)
    }
}
