//! The crates of the workspace, as the root `Cargo.toml` lists them.

use std::io;
use std::path::Path;

use toml::{Table, Value};

use super::read_toml;

/// A crate of the workspace.
pub(super) struct Member {
    /// The package's name without `seedbed-`. The rules and other crates' manifests use this name.
    pub(super) name: String,
    /// From the repository's root.
    pub(super) folder: String,
    pub(super) manifest: Table,
}

/// A file below a crate's `src/`.
pub(super) struct SourceFile<'a> {
    /// The crate's [`Member::name`].
    pub(super) crate_name: &'a str,
    /// From the repository's root.
    pub(super) path: &'a str,
    /// The top-level module that the file belongs to.
    pub(super) module: &'a str,
    pub(super) text: &'a str,
}

pub(super) fn members(root: &Path) -> io::Result<Vec<Member>> {
    let manifest: Table = read_toml(root, "Cargo.toml")?;
    let folders = manifest.get("workspace").and_then(|workspace| workspace.get("members")?.as_array());
    let folders = folders.ok_or_else(|| io::Error::other("Cargo.toml: `workspace.members` is missing"))?;
    let member = |folder| Member::new(folder, read_toml(root, &format!("{folder}/Cargo.toml"))?);
    folders.iter().filter_map(Value::as_str).map(member).collect()
}

/// A package's name as the rules spell it.
pub(super) fn short_name(package: &str) -> &str {
    package.strip_prefix("seedbed-").unwrap_or(package)
}

impl Member {
    fn new(folder: &str, manifest: Table) -> io::Result<Self> {
        let name = manifest.get("package").and_then(|package| package.get("name")?.as_str());
        let name =
            name.ok_or_else(|| io::Error::other(format!("{folder}/Cargo.toml: `package.name` is missing")))?;
        Ok(Self { name: short_name(name).to_owned(), folder: folder.to_owned(), manifest })
    }

    /// Returns `None` unless `path` is below this crate's own `src/`.
    pub(super) fn source<'a>(&'a self, path: &'a str, text: &'a str) -> Option<SourceFile<'a>> {
        let module = path.strip_prefix(&self.folder)?.strip_prefix("/src/")?.split(['/', '.']).next()?;
        Some(SourceFile { crate_name: &self.name, path, module, text })
    }

    /// A crate in a top-level folder of its name, with `tables` in its manifest.
    #[cfg(test)]
    pub(super) fn example(name: &str, tables: &str) -> Self {
        let manifest = format!("[package]\nname = \"seedbed-{name}\"\n{tables}");
        let manifest = manifest.parse().expect("the test manifest should parse");
        Self::new(name, manifest).expect("the test manifest names its package")
    }
}

/// Applies a rule to `path`, whose first folder names the crate.
#[cfg(test)]
pub(super) fn apply(rule: impl Fn(&SourceFile<'_>) -> Vec<String>, path: &str, text: &str) -> Vec<String> {
    let (name, _) = path.split_once('/').expect("the test path should begin with a crate's folder");
    Member::example(name, "").source(path, text).as_ref().map(rule).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_file_belongs_to_the_innermost_of_nested_crates() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let members = members(&root).expect("the workspace's manifests should parse");
        let owners = |path| {
            let sources = members.iter().filter_map(|member| member.source(path, ""));
            sources.map(|source| (source.crate_name, source.module)).collect::<Vec<_>>()
        };
        assert_eq!(owners("node/src/group.rs"), [("node", "group")]);
        assert_eq!(owners("node/real/src/redis/resp.rs"), [("server", "redis")]);
        assert_eq!(owners("node/tests/node.rs"), []);
        assert_eq!(owners("seedbed/guests/src/main.rs"), []);
    }
}
