//! The program with the guests, run as a command.

use std::path::Path;
use std::process::Command;

/// What a command says when it holds, and when something does not.
pub const HOLDS: Option<i32> = Some(0);
pub const VIOLATION: Option<i32> = Some(1);

/// Runs it, and asserts how it ends and what it says.
#[track_caller]
pub fn ends(arguments: &str, out: &str, code: Option<i32>, says: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seedbed-guests"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments.split_whitespace());
    let output = command.arg("--out").arg(Path::new(env!("CARGO_TARGET_TMPDIR")).join(out)).output();
    let output = output.expect("it was built");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), code, "{arguments}\n{text}");
    assert!(text.contains(says), "{arguments}: not `{says}` but\n{text}");
}
