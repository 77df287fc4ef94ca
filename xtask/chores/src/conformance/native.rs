//! Runs a job on the host's kernel, in namespaces that keep it from the host's network, processes and files.

use std::io;
use std::path::Path;
use std::process::Command;

use super::suite::{Job, Transcript};

pub(super) const SCRIPT: &str = include_str!("isolate.sh");
/// Where a job finds the programs. User 1000 may have no access to the checkout.
pub(super) const PROGRAMS: &str = "/run/programs";

/// Fails unless jobs can be isolated. Otherwise every test would just seem to fail natively.
pub(super) fn check(programs: &Path) -> io::Result<()> {
    let transcript = run(programs, &Job { sources: Some("/usr/share".into()), words: vec!["true".into()] })?;
    if transcript.has_succeeded {
        return Ok(());
    }
    let output = transcript.lines.join("\n");
    Err(io::Error::other(format!("native runs need root, `ip`, namespaces and overlays: {output}")))
}

pub(super) fn run(programs: &Path, job: &Job) -> io::Result<Transcript> {
    let scratch = tempfile::tempdir()?;
    let mut command = Command::new("unshare");
    command.args(["--net", "--pid", "--mount", "--ipc", "--uts", "--fork", "--kill-child", "--mount-proc"]);
    command.args(["sh", "-c", SCRIPT, "isolate"]);
    command.arg(programs).arg(job.sources.clone().unwrap_or_default());
    command.arg("sh").args(job.shell_arguments());
    let output = command.current_dir(scratch.path()).output()?;
    let text = [output.stdout, output.stderr].concat();
    Ok(Transcript {
        lines: String::from_utf8_lossy(&text).lines().map(str::to_owned).collect(),
        has_succeeded: output.status.success(),
        interruption: None,
    })
}
