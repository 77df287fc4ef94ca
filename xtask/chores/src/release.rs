//! The release build of `seedbed`. It shares every compiled crate with the README's `cargo run --release`.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::process::output;

/// The commit of 0.2.0, the oldest release with real servers. Upgrades start from it.
pub(crate) const BASELINE: &str = "cc2dbea";
/// The commit of the latest release, 0.4.0. Benchmarks use its scenarios.
pub(crate) const LATEST: &str = "414a787";

/// Checks a commit out below `target/against`, in a folder with its short name.
pub(crate) fn checkout(root: &Path, revision: &str) -> io::Result<PathBuf> {
    let find = ["rev-parse", "--verify", "--quiet", &format!("{revision}^{{commit}}")];
    let commit = output(Command::new("git").current_dir(root).args(find))
        .map_err(|_| io::Error::other(format!("`{revision}` is no commit of this repository")))?;
    let tree = root.join("target/against").join(&commit[..12]);
    if !tree.exists() {
        let add = ["worktree", "add", "--quiet", "--force", "--detach"];
        output(Command::new("git").current_dir(root).args(add).arg(&tree).arg(&commit))?;
    }
    Ok(tree)
}

/// Builds a checkout of any commit, and returns the path of its `seedbed` binary.
pub(crate) fn build(tree: &Path) -> io::Result<PathBuf> {
    output(&mut cargo_build(tree, &tree.join("target")))?;
    Ok(tree.join("target/release/seedbed"))
}

/// The `seedbed` binary of a commit. The path of a binary stands for itself.
pub(crate) fn program_of(root: &Path, revision: &str) -> io::Result<PathBuf> {
    let path = Path::new(revision);
    if path.is_file() { path.canonicalize() } else { build(&checkout(root, revision)?) }
}

/// Builds a checkout, and returns the name and rlib of each workspace crate that the binary links.
pub(crate) fn libraries(tree: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let messages =
        output(cargo_build(tree, &tree.join("target")).arg("--message-format=json-render-diagnostics"))?;
    let messages = messages.lines().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
    Ok(messages.iter().filter_map(workspace_library).collect())
}

pub(crate) fn cargo_build(tree: &Path, target: &Path) -> Command {
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--release", "--locked", "--quiet", "--package", "seedbed-cli"]);
    cargo.arg("--target-dir").arg(target).arg("--manifest-path").arg(tree.join("Cargo.toml"));
    // Cargo merges the settings of all folders above its own (Cargo Book, "Configuration"), and has passed our variables
    // on. Another commit must be built with its own settings alone.
    cargo.current_dir(std::env::temp_dir()).env_remove("MALLOC_CONF");
    cargo.arg("--config").arg(tree.join(".cargo/config.toml"));
    cargo
}

/// Reads an artifact message (Cargo Book, "External tools"). Only the workspace's packages come from a path.
fn workspace_library(message: &Value) -> Option<(String, PathBuf)> {
    let files = message["filenames"].as_array()?;
    let rlib = files.iter().filter_map(Value::as_str).find(|file| file.ends_with(".rlib"))?;
    let name = message["target"]["name"].as_str()?;
    message["package_id"].as_str()?.starts_with("path+").then(|| (name.replace('_', "-"), rlib.into()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_rlibs_of_workspace_crates_are_selected() {
        let library = |id: &str, files: &[&str]| {
            workspace_library(
                &json!({ "package_id": id, "target": { "name": "seedbed_sim" }, "filenames": files }),
            )
        };
        let ours = "path+file:///repository/sim#seedbed-sim@0.2.0";
        assert_eq!(library(ours, &["a.rmeta", "a.rlib"]), Some(("seedbed-sim".to_owned(), "a.rlib".into())));
        assert_eq!(library(ours, &["build-script-build"]), None);
        assert_eq!(library("registry+https://example.org/index#libm@0.2.0", &["a.rlib"]), None);
    }
}
