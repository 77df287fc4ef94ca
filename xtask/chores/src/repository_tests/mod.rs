//! Rules of the repository that need the product. `cargo xtask tidy` checks the other rules.

mod bugs;
mod scenarios;

use std::fs;
use std::path::{Path, PathBuf};

use walkdir::WalkDir;

/// All files below a folder of the repository, sorted, without build output.
fn files(folder: &str) -> Vec<PathBuf> {
    let entries = WalkDir::new(crate::root().join(folder)).sort_by_file_name().into_iter();
    let entries = entries.filter_entry(|entry| entry.file_name() != "target" && entry.file_name() != ".git");
    let paths = entries.map(|entry| entry.expect("the repository's folders should be readable").into_path());
    paths.filter(|path| path.is_file()).collect()
}

fn files_with_extension(folder: &str, extension: &str) -> Vec<PathBuf> {
    files(folder)
        .into_iter()
        .filter(|path| path.extension().is_some_and(|found| found == extension))
        .collect()
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()))
}
