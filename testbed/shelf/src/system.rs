//! The keys of a file `systems/NAME.toml`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::trophy::Trophy;

/// A system of the catalogue.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct System {
    /// The shelf's version of it.
    pub package: Package,
    /// Its scenarios below `real/`. By default the one with its name.
    #[serde(default)]
    pub scenarios: Vec<String>,
    /// By scenario, the overrides that make a sweep run the installed version.
    #[serde(default)]
    pub set: BTreeMap<String, Vec<String>>,
    /// Its bugs.
    #[serde(default, rename = "trophy")]
    pub trophies: Vec<Trophy>,
    /// The numbers of the versions that have names, such as Debian's releases, when the trophies were found.
    #[serde(default)]
    pub(crate) numbers: BTreeMap<String, String>,
    /// Short for `package.programs`.
    #[serde(default)]
    programs: Vec<String>,
    /// Further packages.
    #[serde(default)]
    needs: Vec<Package>,
    /// What differs in other versions. A key is a version, or the start of one and `*`.
    #[serde(default)]
    versions: BTreeMap<String, Variant>,
    /// The programs that the machine must have.
    #[serde(default)]
    pub(crate) tools: Vec<String>,
    /// The drivers in Python. `x-y` is the file `shelf_x_y.py`, and becomes the program `shelf-x-y`.
    ///
    /// The file lies in `drivers/python/`. It may import the modules of that folder, and the system's packages from
    /// PyPI or Debian.
    #[serde(default)]
    pub(crate) python: Vec<String>,
    /// The folder of the driver in Go, below `drivers/go/`. A crate's driver needs no key. It has the crate's name,
    /// and lies in `drivers/rust/src/bin/`.
    pub(crate) go: Option<String>,
}

/// A package of a registry.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Package {
    /// Where it comes from.
    pub registry: Registry,
    /// Its name there.
    pub name: String,
    /// For Debian this is the release, such as `trixie`. Its archive keeps only one version of a package.
    pub version: String,
    /// Further packages for the same folder, as the registry's client takes them.
    #[serde(default)]
    pub(crate) with: Vec<String>,
    /// The programs that scenarios run. Each is a name, or a path within the package.
    /// A name must be in the package's `bin`, `sbin`, `usr/bin` or `usr/sbin`, or in its top folder.
    #[serde(default)]
    pub(crate) programs: Vec<String>,
}

/// A source of packages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Registry {
    /// conda-forge.
    CondaForge,
    /// Cargo's registry.
    Crates,
    /// Debian's archive.
    Debian,
    /// The Python Package Index.
    Pypi,
}

/// Each key replaces that of the system's package.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Variant {
    registry: Option<Registry>,
    name: Option<String>,
    version: Option<String>,
    with: Option<Vec<String>>,
    programs: Option<Vec<String>>,
    /// Each replaces the system's entry of the same name.
    #[serde(default)]
    needs: Vec<Package>,
}

impl System {
    /// The package of a version, and the further ones that it needs.
    pub(crate) fn packages(&self, version: &str) -> (Package, Vec<Package>) {
        let usual = self.package.clone();
        let variant = self.variant(version).cloned().unwrap_or_default();
        let registry = variant.registry.unwrap_or(usual.registry);
        // The names of one registry mean nothing in another.
        let usual_with = if registry == usual.registry { usual.with } else { Vec::new() };
        let package = Package {
            registry,
            name: variant.name.unwrap_or(usual.name),
            version: variant.version.unwrap_or_else(|| version.to_owned()),
            with: variant.with.unwrap_or(usual_with),
            programs: variant.programs.unwrap_or_else(|| [usual.programs, self.programs.clone()].concat()),
        };
        let mut needs = self.needs.clone();
        needs.retain(|need| variant.needs.iter().all(|other| other.name != need.name));
        needs.extend(variant.needs);
        (package, needs)
    }

    /// An exact key wins, and then the longest.
    fn variant(&self, version: &str) -> Option<&Variant> {
        let mut patterns = (0..=version.len()).rev().map(|length| format!("{}*", &version[..length]));
        self.versions.get(version).or_else(|| patterns.find_map(|pattern| self.versions.get(&pattern)))
    }
}

impl fmt::Display for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::CondaForge => "conda-forge",
            Self::Crates => "Cargo",
            Self::Debian => "Debian",
            Self::Pypi => "PyPI",
        })
    }
}
