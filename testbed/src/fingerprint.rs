//! Fingerprints of everything outside the simulation on which a run of commands depends.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use run::commands::examine_host;
use run::report::GuestReport;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// The host of a run of commands. Only equal fingerprints promise an equal run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Fingerprints {
    /// The model of the processor.
    pub cpu: String,
    /// The version of the Linux that commands saw. It is 0 up to Seedbed 0.3.0.
    #[serde(default)]
    pub linux: u32,
    /// The SHA-256 of each program and each other file that a guest has read, by its path.
    pub files: BTreeMap<String, String>,
    /// The SHA-256 of the names in each folder that a guest has listed, by its path.
    pub folders: BTreeMap<String, String>,
}

impl Fingerprints {
    /// The fingerprints of a run that has just ended.
    pub fn of(guests: &GuestReport) -> Self {
        let mut this = Self::default();
        if let Ok(host) = examine_host() {
            this.cpu = host.cpu_model;
            this.linux = host.linux_version;
        }
        for path in &guests.host_paths {
            let table = if path.is_dir() { &mut this.folders } else { &mut this.files };
            table.extend(hash(path).map(|hash| (path.display().to_string(), hash)));
        }
        this
    }

    /// How the Linux, the processor and the files of a later run differ from these, a sentence each.
    pub fn differences(&self, later: &Self) -> Vec<String> {
        // Another Linux makes programs read other files, so the rest would only distract.
        if self.linux != later.linux {
            return vec![format!(
                "the Linux that commands see was version {}, and is now version {}",
                self.linux, later.linux
            )];
        }
        let cpu =
            (self.cpu != later.cpu).then(|| format!("the CPU was {}, and is now {}", self.cpu, later.cpu));
        let new = later.files.keys().filter(|path| !self.files.contains_key(*path));
        cpu.into_iter()
            .chain(changed(&self.files))
            .chain(new.map(|path| format!("{path} was not read before")))
            .collect()
    }

    /// The folders whose entries have changed since, a sentence each. That rarely alters a run.
    pub fn changed_folders(&self) -> Vec<String> {
        changed(&self.folders).collect()
    }
}

fn changed(saved: &BTreeMap<String, String>) -> impl Iterator<Item = String> {
    saved.iter().filter_map(|(path, saved)| match hash(Path::new(path)) {
        Ok(now) => (now != *saved).then(|| format!("{path} has changed")),
        Err(_) => Some(format!("{path} is missing")),
    })
}

pub(crate) fn hash(path: &Path) -> io::Result<String> {
    let mut hasher = Sha256::new();
    if path.is_dir() {
        let mut names = Vec::from_iter(fs::read_dir(path)?.flatten().map(|entry| entry.file_name()));
        names.sort();
        names.iter().for_each(|name| hasher.update([name.as_encoded_bytes(), b"/"].concat()));
    } else if path.is_file() {
        io::copy(&mut File::open(path)?, &mut hasher)?;
    } else {
        // An edited replay may name a device or a pipe, and reading that might never end.
        return Err(io::ErrorKind::NotFound.into());
    }
    Ok(format!("{:x}", hasher.finalize()))
}
