//! The applications of `examples/`, and the built-in scenarios with operators. `.ci/full` searches them for longer.

use std::process::Command;

use crate::binaries::{dir, has};
use crate::command::{CommandOutput, TestDir};
use crate::tools;

/// Debian's Python comes first, because it has the packages that the checks install.
fn line(dir: &TestDir, line: &str) -> CommandOutput {
    let path = format!("/usr/bin:{}", std::env::var("PATH").unwrap_or_default());
    let output = dir.command(&Vec::from_iter(line.split_whitespace())).env("PATH", path).output();
    CommandOutput::from(output.expect("seedbed should start"))
}

/// The one fault must show the bug, and the fixed version must survive it.
fn fails_until_fixed(dir: &TestDir, service: &str, fault: &str, finding: &str) {
    let run =
        format!("run app/scenario.toml --set swarm.on=0 --set budget.time=4s --set fault=[{{{fault}}}]");
    has(&line(dir, &run).exits(1).out, &[finding]);
    line(dir, &format!("{run} --set service.{service}.environment.FIXED=yes")).exits(0);
}

#[test]
fn double_payment() {
    if !tools::has_postgres() || !tools::has_psycopg() {
        return;
    }
    let Some(dir) = dir("example-payment", &[]) else { return };
    dir.line("new app --from examples/double-payment").exits(0);
    // The steps from the look to the commit then take longer than the client waits before it repeats.
    let fault = "kind='slow-link',target='db',at='500ms',for='3s',by='100ms'";
    fails_until_fixed(&dir, "api", fault, "charged twice");
}

#[test]
fn lost_job() {
    let Some(dir) = dir("example-job", &["redis-server", "go"]) else { return };
    dir.line("new app --from examples/lost-job").exits(0);
    has(&dir.line("run app/scenario.toml").exits(2).err, &["go build jobs.go"]);
    let built = Command::new("go").args(["build", "jobs.go"]).current_dir(dir.0.join("app")).status();
    assert!(built.expect("Go should start").success());
    fails_until_fixed(
        &dir,
        "worker",
        "kind='kill',target='worker',every='700ms',restart-after='10ms'",
        "a job was lost",
    );
}

#[test]
fn paused_lock() {
    let Some(dir) = dir("example-lock", &["redis-server"]) else { return };
    dir.line("new app --from paused-lock").exits(0);
    has(&dir.line("new app --from paused-lock").exits(2).err, &["exists"]);
    fails_until_fixed(
        &dir,
        "counter",
        "kind='pause',among='counter',every={min='450ms',max='700ms'},for='400ms'",
        "signature linearizable",
    );
}

#[test]
fn redis_cluster_forms_and_fails_over() {
    let Some(dir) = dir("redis-cluster", &["redis-server", "redis-cli"]) else { return };
    let run = dir.line("run real/redis-cluster --set budget.time=5s --json").exits(0);
    has(&run.err, &["held the operator's `failover` succeeds"]);
    assert!(
        run.err.lines().any(|line| line.starts_with("  failover ")),
        "no replica won an election:\n{}",
        run.err
    );
}
