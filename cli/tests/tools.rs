//! Optional tools. Without its tool a test says so and passes, unless `SEEDBED_SKIP_NONE` is set.

use std::io::Write;
use std::process::Command;

/// Says why a test is skipped. The test harness would capture `eprintln!`.
pub(crate) fn skip(why: &str) {
    assert!(std::env::var_os("SEEDBED_SKIP_NONE").is_none(), "{why}");
    let _ = writeln!(std::io::stderr(), "skipped: {why}");
}

/// Debian's wrapper of `pgbench` comes with the client, and fails without the server.
pub(crate) fn has_postgres() -> bool {
    has_tool("PostgreSQL", "pgbench", &["--version"])
}

pub(crate) fn has_psycopg() -> bool {
    has_tool("psycopg", "/usr/bin/python3", &["-c", "import psycopg"])
}

/// The tool is there if the command succeeds.
pub(crate) fn has_tool(name: &str, program: &str, arguments: &[&str]) -> bool {
    let is_there = Command::new(program).args(arguments).output().is_ok_and(|it| it.status.success());
    if !is_there {
        skip(&format!("{name} is not installed"));
    }
    is_there
}
