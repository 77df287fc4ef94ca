//! Compares this tree with another commit. Both get the same work in turn, so their ratio holds even when the machine's
//! speed drifts.

pub(crate) mod bugs;
pub(crate) mod build;
pub(crate) mod runs;

use std::io;
use std::process::{Command, Stdio};

use wait4::Wait4;

/// The resources that a program and its children used.
#[derive(Clone, Copy)]
struct ResourceUsage {
    /// Processor time, in milliseconds.
    cpu: f64,
    /// The most memory that one process held, in MiB.
    memory: f64,
}

/// Runs a command that must succeed, and discards its output.
fn measure(command: &mut Command) -> io::Result<ResourceUsage> {
    let ended = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?.wait4()?;
    if !ended.status.success() {
        return Err(io::Error::other(format!("{command:?}: {}", ended.status)));
    }
    let cpu = (ended.rusage.utime + ended.rusage.stime).as_secs_f64() * 1e3;
    Ok(ResourceUsage { cpu, memory: ended.rusage.maxrss as f64 / f64::from(1 << 20) })
}
