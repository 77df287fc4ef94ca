//! `cargo xtask soak`: sweeps every scenario of our own code with fresh seeds.
//!
//! CI uses fixed seeds, so that a rare old bug cannot reject an unrelated change. A soak looks for those bugs.

use std::io;
use std::path::Path;
use std::process::Command;

use crate::release;

#[derive(clap::Args)]
pub(crate) struct SoakArgs {
    /// How long to sweep.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    minutes: u32,
    /// Derive the seeds from this text, to repeat an earlier soak; a new text by default.
    #[arg(long, value_name = "TEXT")]
    salt: Option<String>,
}

/// Returns whether the sweep ended without a finding. The sweep saves its replays in `runs/`.
pub(crate) fn run(root: &Path, options: &SoakArgs) -> io::Result<bool> {
    let program = release::build(root)?;
    let SoakArgs { minutes, salt } = options;
    let salt = salt.clone().unwrap_or_else(|| format!("{:016x}", fastrand::u64(..)));
    let seeds = format!("0..@{salt}");
    println!("soak: seeds {seeds}; repeat with `cargo xtask soak --minutes {minutes} --salt {salt}`");
    let mut scenarios =
        Vec::from_iter(std::fs::read_dir(root.join("scenarios"))?.flatten().map(|entry| entry.file_name()));
    // A finding in `real` is a bug of another system, and those scenarios need its binaries.
    scenarios.retain(|name| name != "real");
    scenarios.sort();
    let mut sweep = Command::new(program);
    sweep.current_dir(root).arg("sweep").args(scenarios.iter().map(|name| Path::new("scenarios").join(name)));
    sweep.args(["--seeds", &seeds, "--for", &format!("{minutes}m")]);
    let status = sweep.status()?;
    passed(status.code()).ok_or_else(|| io::Error::other(format!("the sweep gave no verdict: {status}")))
}

/// Whether an exit code of `seedbed sweep` means that the soak passed. `None` if the code is not a verdict.
fn passed(code: Option<i32>) -> Option<bool> {
    match code? {
        0 => Some(true),
        // Exit code 1 means a violation, 4 a nondeterministic run, and 70 a bug in Seedbed itself.
        1 | 4 | 70 => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sweep_exit_codes_map_to_pass_fail_or_no_result() {
        assert_eq!(passed(Some(0)), Some(true));
        assert_eq!([1, 4, 70].map(Some).map(passed), [Some(false); 3]);
        assert_eq!([Some(2), Some(3), Some(75), None].map(passed), [None; 4]);
    }
}
