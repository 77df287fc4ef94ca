//! The program with the guests, run as a command.

use std::path::Path;
use std::process::Command;

/// The exit codes of a command that passes, and of one that finds a violation.
pub const HOLDS: Option<i32> = Some(0);
pub const VIOLATION: Option<i32> = Some(1);

/// Runs the program. Asserts its exit code, and that its output contains `expected`.
#[track_caller]
pub fn assert_outcome(arguments: &str, out: &str, code: Option<i32>, expected: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seedbed-guests"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments.split_whitespace());
    let output = command.arg("--out").arg(Path::new(env!("CARGO_TARGET_TMPDIR")).join(out)).output();
    let output = output.expect("the guests' binary should start");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), code, "wrong exit code from `{arguments}`:\n{text}");
    assert!(text.contains(expected), "the output of `{arguments}` lacks `{expected}`:\n{text}");
}
