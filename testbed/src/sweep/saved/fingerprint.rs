//! SHA-256 hashes that tie stored results to the program and the inputs that made them.

use std::fs::File;
use std::path::PathBuf;
use std::{env, io};

use serde::Serialize;
use sha2::{Digest, Sha256};

use super::SweepError;

/// The hash of a value's JSON, in hexadecimal.
///
/// # Panics
/// If the value has no JSON form.
pub fn of(value: &impl Serialize) -> String {
    let json = serde_json::to_vec(value).expect("a fingerprinted value should serialise to JSON");
    format!("{:x}", Sha256::digest(json))
}

/// The hash of this program's file. The version would not do: the code under test is part of the program.
///
/// # Errors
/// If the file cannot be read.
pub fn of_program() -> Result<String, SweepError> {
    let (path, mut hash) = (program_path()?, Sha256::new());
    File::open(&path).and_then(|mut file| io::copy(&mut file, &mut hash)).map_err(SweepError::io(&path))?;
    Ok(format!("{:x}", hash.finalize()))
}

pub(super) fn program_path() -> Result<PathBuf, SweepError> {
    env::current_exe().map_err(SweepError::io("this program's file".as_ref()))
}
