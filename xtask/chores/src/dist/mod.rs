//! `cargo xtask dist`: the release files, for users without Rust. This builds the binary, and `pack.sh` packs it.

mod licences;

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use crate::process::output;

const TARGET: &str = "x86_64-unknown-linux-gnu";

pub(crate) fn run(root: &Path) -> io::Result<bool> {
    // The release profile leaves many crates unoptimised, and any derived profile inherits that. rustc takes its last
    // flag, and Cargo appends these to those of `.cargo/config.toml`.
    let flags = format!("target.{TARGET}.rustflags = ['-Copt-level=3', '-Cstrip=symbols']");
    let mut build = Command::new("cargo");
    build.args([
        "build",
        "--release",
        "--locked",
        "--target",
        TARGET,
        "--target-dir",
        "target",
        "--config",
        &flags,
    ]);
    output(build.current_dir(root).env_remove("RUSTFLAGS"))?;

    let built = root.join("target").join(TARGET).join("release");
    let licences = built.join("LICENSES-THIRD-PARTY");
    fs::write(&licences, licences::of_dependencies(root, TARGET)?)?;
    let mut pack = Command::new("bash");
    pack.current_dir(root).arg("xtask/chores/src/dist/pack.sh").args([built.join("seedbed"), licences]);
    Ok(pack.status()?.success())
}

/// The workflows pack the binaries of other platforms themselves.
pub(crate) fn print_licences(root: &Path, target: &str) -> io::Result<bool> {
    print!("{}", licences::of_dependencies(root, target)?);
    Ok(true)
}
