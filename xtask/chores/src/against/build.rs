//! `cargo xtask bench build`: the CPU time of the README's build, from an empty folder.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use super::{measure, side_by_side};
use crate::process::output;
use crate::release::{cargo_build, checkout};

/// Builds `revision` and this tree once each, and prints their times.
///
/// The builds run side by side with one job each, because a shared machine changes its speed within minutes.
pub(crate) fn run(root: &Path, revision: &str) -> io::Result<()> {
    let seconds = |tree: &Path, target: &Path| {
        // Downloads are no part of the build.
        output(Command::new("cargo").args(["fetch", "--locked", "--quiet"]).current_dir(tree))?;
        io::Result::Ok(measure(cargo_build(tree, target).args(["--jobs", "1"]))?.cpu / 1e3)
    };
    let (other, target) = (checkout(root, revision)?, tempfile::tempdir_in(root.join("target"))?);
    // The other benchmarks reuse this build.
    let other_target = other.join("target");
    if other_target.exists() {
        fs::remove_dir_all(&other_target)?;
    }
    let (old, new) = side_by_side(|| seconds(&other, &other_target), || seconds(root, target.path()));
    let (new, old) = (new?, old?);
    println!("CPU seconds of a release build: {new:.0} for this tree, {old:.0} for {revision}");
    println!("ratio: {:.2}; below 1 is better", new / old);
    Ok(())
}
