//! The system of the shelf whose programs a run takes. `docs/results/shelf.md` is the manual.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Where a system of the shelf lies. A relative path starts at the scenario's folder.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ShelfSpec {
    /// `NAME@VERSION`. Only a system that is not installed may lack the version.
    pub release: String,
    /// The folder of its package, if it is installed.
    pub package: Option<PathBuf>,
    /// The folders in which a program is sought before the `PATH`.
    pub programs: Vec<PathBuf>,
    /// The folder of the scenario's own drivers in Python, which replace the installed ones.
    pub python_drivers: Option<PathBuf>,
}

impl ShelfSpec {
    /// Stands for the package's folder. Without a package it is empty, so `{shelf}/usr/lib` is the machine's own.
    pub const PLACEHOLDER: &str = "shelf";
}
