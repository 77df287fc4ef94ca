//! Rules that the compiler cannot check. Each rule is a pure function from text to complaints, with a test
//! that plants a violation. [`check`] feeds the repository to the rules.
//!
//! Rules that need the product are tests, in `chores/src/repository_tests/`.

mod dependencies;
mod features;
mod folders;
mod layers;
mod names;
mod ratchet;
mod unrun;
mod workspace;

use std::path::Path;
use std::process::{Command, Stdio};
use std::{fs, io};

/// Returns one line for each violation in the repository.
pub(crate) fn check(root: &Path) -> io::Result<Vec<String>> {
    let members = workspace::members(root)?;
    let files = files(root)?;
    let limits =
        read_toml(root, ratchet::FILE)?.try_into().map_err(|error| invalid(ratchet::FILE, &error))?;
    let layers = read_toml(root, layers::FILE)?.try_into().map_err(|error| invalid(layers::FILE, &error))?;
    let mut complaints = Vec::from_iter(folders::check(&files));
    complaints.extend(members.iter().flat_map(dependencies::check));
    complaints.extend(features::check(root)?);
    for path in files.iter().filter(|path| path.ends_with(".rs")) {
        let text = read(root, path)?;
        complaints.extend(ratchet::check(&limits, path, &text));
        for member in &members {
            // Apply the remaining checks only to files under `src/`. Tests, benches and examples may use clocks, real
            // files and any module.
            let Some(source) = member.source(path, &text) else { continue };
            complaints.extend(unrun::check(member, &source));
            complaints.extend(names::check(&source));
            complaints.extend(layers::check(&layers, &source));
        }
    }
    Ok(complaints)
}

/// The paths of all files that git does not ignore, from the root.
fn files(root: &Path) -> io::Result<Vec<String>> {
    let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--deduplicate"];
    let paths = output(Command::new("git").current_dir(root).args(list))?;
    // Skip paths that no longer exist: git lists a deleted file until the deletion is staged.
    Ok(paths.split('\0').filter(|path| root.join(path).is_file()).map(str::to_owned).collect())
}

/// Runs a command that must succeed, and returns its standard output.
fn output(command: &mut Command) -> io::Result<String> {
    let spawned = command.stderr(Stdio::inherit()).output();
    let output = spawned.map_err(|error| io::Error::new(error.kind(), format!("{command:?}: {error}")))?;
    if !output.status.success() {
        return Err(io::Error::other(format!("{command:?}: {}", output.status)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn read(root: &Path, path: &str) -> io::Result<String> {
    fs::read_to_string(root.join(path))
        .map_err(|error| io::Error::new(error.kind(), format!("{path}: {error}")))
}

fn read_toml(root: &Path, path: &str) -> io::Result<toml::Table> {
    read(root, path)?.parse().map_err(|error| invalid(path, &error))
}

fn invalid(path: &str, error: &toml::de::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{path}: {error}"))
}
