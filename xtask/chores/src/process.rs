//! Child processes.

use std::io;
use std::process::{Command, Stdio};

/// Runs a command that must succeed. Returns its standard output, without trailing white space.
pub(crate) fn output(command: &mut Command) -> io::Result<String> {
    let spawned = command.stderr(Stdio::inherit()).output();
    let output = spawned.map_err(|error| io::Error::new(error.kind(), format!("{command:?}: {error}")))?;
    if !output.status.success() {
        return Err(io::Error::other(format!("{command:?}: {}", output.status)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}
