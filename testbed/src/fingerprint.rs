//! Fingerprints of everything outside the simulation on which a run of commands depends.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use bundle::{EntryKind, Host};
use run::commands::examine_host;
use run::report::GuestReport;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// The host of a run of commands. Only equal fingerprints promise an equal run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Fingerprints {
    /// The kind of the processor. Programs of one kind do not run on another.
    #[serde(default)]
    pub(crate) architecture: Architecture,
    /// The model of the processor.
    pub cpu: String,
    /// Whether breakpoints stood in for the processor's trap of `CPUID`.
    #[serde(default)]
    pub cpuid_breakpoints: bool,
    /// The features of the guests' processor that the host lacked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_cpu_features: Vec<String>,
    /// The release of the host's kernel.
    #[serde(default)]
    pub kernel: String,
    /// The version of the Linux that commands saw. It is 0 up to Seedbed 0.3.0.
    #[serde(default)]
    pub linux: u32,
    /// The SHA-256 of each program and each other file that a guest has read, by its path.
    pub files: BTreeMap<String, String>,
    /// The SHA-256 of the names in each folder that a guest has listed, by its path.
    pub folders: BTreeMap<String, String>,
    /// The host on which those paths lie now.
    #[serde(skip)]
    pub(crate) host: Host,
}

/// Replays up to 0.4.0 name none, and are of x86-64.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Architecture {
    #[default]
    #[serde(rename = "x86_64")]
    X86,
    #[serde(rename = "aarch64")]
    Arm,
}

impl Architecture {
    pub(crate) const OF_HOST: Self = if cfg!(target_arch = "aarch64") { Self::Arm } else { Self::X86 };

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::X86 => "x86-64",
            Self::Arm => "aarch64",
        }
    }
}

impl Fingerprints {
    /// The fingerprints of a run that has just ended.
    pub fn of(guests: &GuestReport) -> Self {
        Self::of_paths(guests.host.clone(), &guests.host_paths)
    }

    pub(crate) fn of_paths(host: Host, paths: &BTreeSet<PathBuf>) -> Self {
        let mut this = Self { host, architecture: Architecture::OF_HOST, ..Self::default() };
        if let Ok(host) = examine_host() {
            this.cpu = host.cpu_model;
            this.cpuid_breakpoints = !host.hides_rdrand;
            this.missing_cpu_features = host.missing_cpu_features.into_iter().map(str::to_owned).collect();
            this.kernel = host.kernel;
            this.linux = host.linux_version;
        }
        for path in paths {
            let table = if this.host.is_folder(path) { &mut this.folders } else { &mut this.files };
            table.extend(hash(&this.host, path).map(|hash| (path.display().to_string(), hash)));
        }
        this
    }

    /// How the Linux, the machine and the files of a later run differ from these, a sentence each.
    pub fn differences(&self, later: &Self) -> Vec<String> {
        // Another Linux makes programs read other files, so the rest would only distract.
        if self.linux != later.linux {
            return vec![format!(
                "the Linux that Linux programs see was version {}, and is now version {}",
                self.linux, later.linux
            )];
        }
        let new = later.files.keys().filter(|path| !self.files.contains_key(*path));
        let mut differences = self.machine_differences(later);
        differences.extend(self.changed_files());
        differences.extend(new.map(|path| format!("{path} was not read before")));
        differences
    }

    fn machine_differences(&self, later: &Self) -> Vec<String> {
        let pairs = self.machine_facts().into_iter().zip(later.machine_facts());
        let changed = pairs.filter(|(before, now)| before != now);
        changed.map(|((what, before), (_, now))| format!("{what} was {before}, and is now {now}")).collect()
    }

    fn machine_facts(&self) -> [(&'static str, String); 4] {
        let trap = if self.cpuid_breakpoints { "a breakpoint" } else { "the CPU's own" };
        let features = match self.missing_cpu_features.is_empty() {
            true => "complete".to_owned(),
            false => format!("without {}", self.missing_cpu_features.join(" ")),
        };
        [
            ("the CPU", self.cpu.clone()),
            ("the CPU that Linux programs see", features),
            ("the trap of CPUID", trap.to_owned()),
            ("the host's kernel", self.kernel.clone()),
        ]
    }

    /// The files that have changed since, a sentence each.
    pub fn changed_files(&self) -> Vec<String> {
        self.changed(&self.files)
    }

    /// The folders whose entries have changed since, a sentence each. That rarely alters a run.
    pub fn changed_folders(&self) -> Vec<String> {
        self.changed(&self.folders)
    }

    fn changed(&self, saved: &BTreeMap<String, String>) -> Vec<String> {
        let change = |(path, saved): (&String, &String)| match hash(&self.host, Path::new(path)) {
            Ok(now) => (now != *saved).then(|| format!("{path} has changed")),
            Err(_) => Some(format!("{path} is missing")),
        };
        saved.iter().filter_map(change).collect()
    }
}

/// A device or a pipe counts as missing. An edited replay may name one, and reading it might never end.
pub(crate) fn hash(host: &Host, path: &Path) -> io::Result<String> {
    let path = host.resolve(path)?;
    if host.status(&path)?.kind == EntryKind::File {
        return host.sha256(&path);
    }
    let mut hasher = Sha256::new();
    for (name, _) in host.list(&path)? {
        hasher.update([name.as_encoded_bytes(), b"/"].concat());
    }
    Ok(format!("{:x}", hasher.finalize()))
}
