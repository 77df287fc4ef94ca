//! Replays that carry the files which their commands read.

use std::io;
use std::path::Path;

use bundle::{Bundle, BundleError, Host, cache_folder};
use run::saved::save_with;

use super::{ReplayError, SavedRun, checked_json};

impl SavedRun {
    /// The machine whose files its commands read.
    pub fn host(&self) -> Host {
        self.spec.system.commands.as_ref().map(|commands| commands.host.clone()).unwrap_or_default()
    }

    /// Whether it has its own files, and is [saved](Self::save) with them.
    pub fn is_bundle(&self) -> bool {
        !self.host().is_live()
    }

    /// Runs it again, and returns that run as a bundle. The caller should compare the two.
    pub fn packed(&self) -> Self {
        let mut copy = self.clone();
        if !copy.is_bundle() {
            copy.set_host(&self.host().to_recording());
        }
        Self::record(copy.scenario, copy.spec)
    }

    /// Follows a change of the folder, or the reading of a file.
    pub(super) fn renew_live_host(&mut self) {
        let Some(commands) = self.spec.system.commands.as_mut().filter(|it| it.host.is_live()) else {
            return;
        };
        commands.use_live_host();
        self.set_host(&self.host());
    }

    fn set_host(&mut self, host: &Host) {
        if let Some(commands) = &mut self.spec.system.commands {
            commands.host = host.clone();
        }
        if let Some(fingerprints) = &mut self.fingerprints {
            fingerprints.host = host.clone();
        }
    }

    pub(super) fn unpack(&mut self, bundle: &Bundle) -> Result<(), BundleError> {
        self.set_host(&bundle.unpack(&cache_folder()?)?);
        Ok(())
    }

    pub(super) fn save_bundle(&self, path: &Path) -> Result<(), ReplayError> {
        let mut plain = self.clone();
        plain.set_host(&Host::default());
        let text = checked_json(&plain);
        save_with(path, &|file| self.host().pack(&text, file).map_err(io::Error::other))
    }
}

/// The released [`ReplayError`] cannot gain a variant, so the cause travels as an I/O error.
pub(super) fn refusal(path: &Path, cause: BundleError) -> ReplayError {
    ReplayError::Io { path: path.display().to_string(), cause: io::Error::other(cause) }
}
