//! `cargo xtask`: runs `tidy` itself, and passes every other chore to the package in `chores/`.
//!
//! That package links the product, which takes minutes to build. This one builds in seconds.

mod tidy;

use std::env;
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::{Command, ExitCode};

/// The package that holds all chores but `tidy`.
const CHORES: &str = "chores";

fn main() -> ExitCode {
    let arguments: Vec<OsString> = env::args_os().skip(1).collect();
    let outcome = match &arguments[..] {
        [chore] if chore == "tidy" => run_tidy(),
        [chore, ..] if chore == "tidy" => Err(io::Error::other("`tidy` takes no arguments")),
        _ => run_chore(&arguments),
    };
    outcome.unwrap_or_else(|error| {
        eprintln!("xtask: {error}");
        ExitCode::from(2)
    })
}

fn run_tidy() -> io::Result<ExitCode> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask/ lies in the repository's root");
    let complaints = tidy::check(root)?;
    for complaint in &complaints {
        eprintln!("tidy: {complaint}");
    }
    println!("tidy: {} complaints", complaints.len());
    Ok(ExitCode::from(u8::from(!complaints.is_empty())))
}

/// Builds and runs a chore, and returns its exit code.
fn run_chore(arguments: &[OsString]) -> io::Result<ExitCode> {
    let mut cargo = Command::new("cargo");
    let status =
        cargo.args(["run", "--release", "--quiet", "--package", CHORES, "--"]).args(arguments).status()?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.map(ExitCode::from).ok_or_else(|| io::Error::other(format!("the chore ended with {status}")))
}
