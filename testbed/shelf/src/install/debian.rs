//! Unpacks packages of any release of Debian, and starts their programs with that release's libraries.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Installer, disk};
use crate::error::ShelfError;

const KEYS: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
/// The files that make apt act as if no package were installed (apt.conf(5), "Directories").
const PRIVATE_FILES: [(&str, &str); 5] = [
    ("Etc::SourceList", "sources.list"),
    ("Etc::SourceParts", "none"),
    ("State::Status", "status"),
    ("State", ""),
    ("Cache", ""),
];
/// Debian's folders of libraries (ld.so.conf of the package `libc6`). The shelf serves only x86-64.
const LIBRARY_FOLDERS: [&str; 3] = ["usr/lib/x86_64-linux-gnu", "lib/x86_64-linux-gnu", "usr/lib"];
const LOADER: &str = "ld-linux-x86-64.so.2";
const GLIBC: [&str; 6] = ["libc.so", "libm.so", "libdl.so", "libpthread.so", "libresolv.so", "librt.so"];

impl Installer<'_> {
    pub(super) fn fetch_from_debian(
        &self,
        release: &str,
        names: &[String],
        folder: &Path,
    ) -> Result<(), ShelfError> {
        let source = format!("deb [signed-by={KEYS}] {} {release} main\n", self.mirror()?);
        let state = self.work.join("apt");
        let archives = state.join("archives");
        disk::remove(&state)?;
        disk::write(&state.join("sources.list"), &source)?;
        disk::write(&state.join("status"), "")?;
        // These hooks belong to the machine's own lists and archives (apt.conf(5), "Syntax").
        let hooks = "#clear APT::Update::Pre-Invoke;\n#clear APT::Update::Post-Invoke;\n\
                     #clear APT::Update::Post-Invoke-Success;\n#clear Acquire::IndexTargets::deb::DEP-11;\n";
        disk::write(&state.join("apt.conf"), hooks)?;
        for needed in [&state.join("lists/partial"), &archives.join("partial"), folder] {
            disk::create_folder(needed)?;
        }
        self.run(apt(&state).args(["update", "-oAPT::Update::Error-Mode=any"]))?;
        self.run(apt(&state).args(["install", "--download-only", "--no-install-recommends"]).args(names))?;
        for entry in fs::read_dir(&archives).map_err(ShelfError::at(&archives))? {
            let archive = entry.map_err(ShelfError::at(&archives))?.path();
            if archive.extension().is_some_and(|extension| extension == "deb") {
                self.run(Command::new("dpkg-deb").arg("--extract").arg(archive).arg(folder))?;
            }
        }
        disk::remove(&state)
    }

    /// The mirror that this machine uses.
    fn mirror(&self) -> Result<String, ShelfError> {
        let query = ["indextargets", "--format", "site $(REPO_URI)", "Label: Debian"];
        let (_, sites) = self.attempt(Command::new("apt-get").args(query))?;
        let first = sites.lines().find_map(|line| line.strip_prefix("site "));
        first.map(str::to_owned).ok_or(ShelfError::NoMirror)
    }

    /// A script that starts a program through its package's loader (ld.so(8)). `None` if the machine's glibc is all it needs.
    ///
    /// Any other library of the machine could be another version of the code under test.
    pub(super) fn loader_script(&self, program: &Path, root: &Path) -> Result<Option<String>, ShelfError> {
        let folders = LIBRARY_FOLDERS.map(|folder| root.join(folder));
        let Some(loader) = folders.iter().map(|folder| folder.join(LOADER)).find(|it| it.is_file()) else {
            return Ok(None);
        };
        let (_, libraries) = self.attempt(Command::new("ldd").env("LC_ALL", "C").arg(program))?;
        let is_glibc = |line: &str| GLIBC.iter().any(|name| line.trim_start().starts_with(name));
        if !libraries.lines().any(|line| line.contains("not found") || line.contains("=>") && !is_glibc(line))
        {
            return Ok(None);
        }
        let search_path = PathBuf::from(folders.map(|folder| folder.display().to_string()).join(":"));
        let [loader, search_path, program] = [&loader, &search_path, program].map(quoted);
        Ok(Some(format!("#!/bin/sh\nexec {loader} --library-path {search_path} {program} \"$@\"\n")))
    }
}

fn apt(state: &Path) -> Command {
    let mut apt = Command::new("apt-get");
    apt.arg("--config-file").arg(state.join("apt.conf"));
    for (key, name) in PRIVATE_FILES {
        apt.arg(format!("-oDir::{key}={}", state.join(name).display()));
    }
    // Root's apt would download as the user `_apt`, who cannot write here.
    apt.args(["-qq", "-oAPT::Sandbox::User=root"]);
    apt
}

fn quoted(path: &Path) -> String {
    shlex::try_quote(&path.to_string_lossy()).expect("a path has no zero byte").into_owned()
}
