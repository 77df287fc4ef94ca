//! `cargo xtask bench build`: the CPU time of the README's build, from an empty folder.

use std::io;
use std::path::Path;
use std::process::Command;

use super::measure;
use crate::process::output;
use crate::release::{cargo_build, checkout};

/// Builds `revision` and this tree once each, and prints their times.
pub(crate) fn run(root: &Path, revision: &str) -> io::Result<()> {
    let seconds = |tree: &Path| {
        // Downloads are no part of the build.
        output(Command::new("cargo").args(["fetch", "--locked", "--quiet"]).current_dir(tree))?;
        let target = tempfile::tempdir_in(root.join("target"))?;
        io::Result::Ok(measure(&mut cargo_build(tree, target.path()))?.cpu / 1e3)
    };
    let (old, new) = (seconds(&checkout(root, revision)?)?, seconds(root)?);
    println!("CPU seconds of a release build: {new:.0} for this tree, {old:.0} for {revision}");
    println!("ratio: {:.2}; below 1 is better", new / old);
    Ok(())
}
