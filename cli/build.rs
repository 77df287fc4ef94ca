//! Embeds the commit hash, the built-in scenarios, the shelf's catalogue and the examples in the binary.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// The manifests at any depth, as a pathspec (gitglossary).
const MANIFESTS: &str = ":(top,glob)**/Cargo.toml";
/// The binary links no crate from these folders, so an edit there must not rebuild it.
const NOT_LINKED: [&str; 2] = [":(top,exclude)seedbed", ":(top,exclude)xtask"];

fn main() {
    embed("scenarios", "scenarios", |path| {
        path.strip_suffix(".toml").filter(|_| !is_part(path) && !is_of_shelf(path))
    });
    embed("parts", "scenarios", |path| Some(path).filter(|path| is_part(path)));
    embed("shelf", "scenarios", |path| path.strip_prefix("real/").filter(|_| is_of_shelf(path)));
    embed("applications", "applications", |path| Some(path).filter(|path| is_source(path)));
    println!("cargo::rustc-env=SEEDBED_TEMPLATES={}", linked_folder("templates").display());
    let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo should set CARGO_MANIFEST_DIR"));
    let commit = packaged(&root).or_else(|| checked_out(&root));
    println!("cargo::rustc-env=SEEDBED_COMMIT={}", commit.unwrap_or_default());
}

/// The commit of a published package, from `.cargo_vcs_info.json` (Cargo Book, cargo-package).
fn packaged(root: &Path) -> Option<String> {
    let noted = fs::read_to_string(root.join(".cargo_vcs_info.json")).ok()?;
    let (_, hash) = noted.split_once("\"sha1\": \"")?;
    Some(described(hash, noted.contains("\"dirty\": true")))
}

/// The checked-out commit, and whether the sources have changed since.
fn checked_out(root: &Path) -> Option<String> {
    let git = |args: &[&str]| {
        let done = Command::new("git").current_dir(root).args(args).output().ok()?;
        done.status.success().then(|| String::from_utf8_lossy(&done.stdout).trim().to_owned())
    };
    // If git does not track `build.rs`, this crate lies inside another project's repository. Report no commit then.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    let manifests = git(&[&["ls-files", "--", MANIFESTS][..], &NOT_LINKED].concat())?;
    let manifests = manifests.lines().map(|manifest| root.join(manifest));
    let sources = manifests.flat_map(|manifest| [manifest.with_file_name("src"), manifest]);
    // Rerun this script when the commit changes. The reflog grows with each commit and each checkout (git-reflog). HEAD
    // changes on a checkout even if the reflog is disabled.
    let heads = git(&["rev-parse", "--git-path", "logs/HEAD", "--git-path", "HEAD"])?;
    // Skip paths that do not exist: a missing watched path makes Cargo rerun this script in every build.
    for path in sources.chain(heads.lines().map(|head| root.join(head))).filter(|path| path.exists()) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    let status = ["status", "--porcelain", "--", MANIFESTS, ":(top,glob)**/src/**", ":(top)Cargo.lock"];
    let changed = git(&[&status[..], &NOT_LINKED].concat())?;
    Some(described(&git(&["rev-parse", "HEAD"])?, !changed.is_empty()))
}

fn described(hash: &str, is_modified: bool) -> String {
    let short: String = hash.chars().take(12).collect();
    format!(" ({short}{})", if is_modified { ", modified" } else { "" })
}

fn is_part(path: &str) -> bool {
    path.ends_with(".part.toml")
}

/// Whether a file below `scenarios/` describes a system, or is the source of a driver.
fn is_of_shelf(path: &str) -> bool {
    let is_inside = path.starts_with("real/systems/") || path.starts_with("real/drivers/");
    is_inside && [".toml", ".py", ".go", ".rs"].iter().any(|ending| path.ends_with(ending))
}

/// Whether a file of an example is no result of running or building it.
fn is_source(path: &str) -> bool {
    let is_of_run = path.split('/').any(|part| part == "runs");
    let endings = [".toml", ".md", ".py", ".go", ".sh", ".yaml", ".Dockerfile"];
    !is_of_run && endings.iter().any(|ending| path.ends_with(ending))
}

/// Writes `OUTPUT.rs`, a table with the name and the text of each file below `link` that `name` accepts by its relative path.
fn embed(output: &str, link: &str, name: fn(&str) -> Option<&str>) {
    let mut files = Vec::new();
    let folder = linked_folder(link);
    // Cargo watches a folder recursively.
    println!("cargo::rerun-if-changed={}", folder.display());
    collect(&folder, "", &mut files);
    let mut named = Vec::from_iter(files.iter().filter_map(|(relative, path)| Some((name(relative)?, path))));
    named.sort();
    let mut table = String::from("&[\n");
    for (name, path) in named {
        writeln!(table, "    ({name:?}, include_str!({path:?})),").expect("writing to a String cannot fail");
    }
    table += "]\n";
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo should set OUT_DIR"));
    fs::write(out.join(format!("{output}.rs")), table).expect("OUT_DIR should be writable");
}

/// The crate has a symbolic link to the repository's folder, and a package has a copy of it. Where git makes no symbolic
/// links, as on Windows by default, the link is a file that holds its target (`core.symlinks` in git-config).
fn linked_folder(name: &str) -> PathBuf {
    let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo should set CARGO_MANIFEST_DIR"));
    let link = root.join(name);
    if link.is_file() {
        println!("cargo::rerun-if-changed={}", link.display());
        let target = fs::read_to_string(&link).expect("a link should be a text file with the folder's path");
        return root.join(target.trim());
    }
    link
}

fn collect(folder: &Path, prefix: &str, files: &mut Vec<(String, PathBuf)>) {
    let entries =
        fs::read_dir(folder).unwrap_or_else(|error| panic!("cannot read {}: {error}", folder.display()));
    for entry in entries {
        let path = entry.expect("an embedded folder should be readable").path();
        let name =
            path.file_name().and_then(|name| name.to_str()).expect("an embedded file's name should be UTF-8");
        if path.is_dir() {
            collect(&path, &format!("{prefix}{name}/"), files);
        } else {
            files.push((format!("{prefix}{name}"), path.clone()));
        }
    }
}
