//! The errors of the shelf.

use std::io;
use std::path::{Path, PathBuf};

use crate::system::Registry;

/// A system that cannot be found or installed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ShelfError {
    /// The text is neither `NAME` nor `NAME@VERSION`.
    #[error("`{0}` names no system and version")]
    BadRelease(String),
    /// The catalogue lacks this name.
    #[error("the shelf has no system `{0}`")]
    UnknownSystem(String),
    /// The registry has no versions of this form.
    #[error("`{version}` is no version of {registry}, where {package} comes from")]
    BadVersion {
        /// The package's name.
        package: String,
        /// The package's registry.
        registry: Registry,
        /// The word that was given.
        version: String,
    },
    /// The shelf lacks this release.
    #[error("{0} is not installed")]
    NotInstalled(String),
    /// This folder has no file of a system.
    #[error("{0} has no file systems/NAME.toml")]
    NoCatalogue(PathBuf),
    /// A file of the catalogue is wrong or missing, for this reason.
    #[error("{0}: {1}")]
    BadFile(PathBuf, String),
    /// The machine lacks this program.
    #[error("this system needs `{0}`, which the machine lacks")]
    MissingTool(String),
    /// The machine's apt knows no mirror of Debian.
    #[error("apt knows no mirror of Debian")]
    NoMirror,
    /// A package manager or a compiler has failed.
    #[error("{tool} has failed:\n{output}")]
    ToolFailed {
        /// The program's name.
        tool: String,
        /// Its last lines.
        output: String,
        /// The file with all its output.
        log: PathBuf,
    },
    /// This package lacks this program.
    #[error("the package {0} has no program `{1}`")]
    MissingProgram(String, String),
    /// The user has no home.
    #[error("the shelf needs a folder")]
    NoHome,
    /// This file cannot be read or written.
    #[error("{0}: {1}")]
    Io(PathBuf, io::Error),
    /// The caller has asked to stop.
    #[error("the installation was interrupted")]
    Interrupted,
}

impl ShelfError {
    pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |cause| Self::Io(path.to_owned(), cause)
    }

    /// What the user can do about it.
    pub fn remedy(&self) -> String {
        match self {
            Self::BadRelease(_) => "write NAME or NAME@VERSION, as in redb@4.1.0".into(),
            Self::UnknownSystem(_) => "`seedbed shelf` lists the systems".into(),
            Self::BadVersion { registry: Registry::Debian, .. } => "name a release, such as bookworm".into(),
            Self::BadVersion { .. } => "give a number, such as 1.2.3".into(),
            Self::NotInstalled(release) => format!("install it with `seedbed shelf install {release}`"),
            Self::NoCatalogue(_) => "`seedbed new DIR --from real/sqlite` writes such a folder".into(),
            Self::BadFile(..) => "docs/results/shelf.md describes the files of a system".into(),
            Self::MissingTool(tool) => source_of(tool).into(),
            Self::NoMirror => "use a Debian machine, after `apt-get update`".into(),
            Self::ToolFailed { log, .. } => {
                format!("if a download failed, check the version and the network; see {}", log.display())
            }
            Self::MissingProgram(..) => "choose another version, or correct `programs` in its file".into(),
            Self::NoHome | Self::Io(..) => "XDG_DATA_HOME chooses the shelf's folder".into(),
            Self::Interrupted => "repeat the command to finish it".into(),
        }
    }
}

fn source_of(tool: &str) -> &'static str {
    match tool {
        "micromamba" => "packages of conda-forge need micromamba, mamba or conda on the PATH",
        "apt-get" | "dpkg-deb" => "packages of Debian need a Debian machine or container",
        "python3" | "pip" => "install Python 3.10 or later with pip; on Debian: apt install python3-pip",
        "cargo" => "install Rust, for example with rustup",
        "java" => "install Java; on Debian: apt install default-jre-headless",
        _ => "install it, and put it on the PATH",
    }
}
