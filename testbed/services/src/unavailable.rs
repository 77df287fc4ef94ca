//! Stands in for `run/` in a build that cannot run commands. Scenarios and replays with commands are refused when
//! they are read, so nothing here has work to do.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{HostFacts, PendingRun, UNAVAILABLE};
use harness::report::limit::{Ask, Unfinished};
use harness::spec::CommandSpec;
use harness::{RunContext, RunResult, RunSpec};
use programs::Testbed;
use serde_json::Value;

/// Always fails.
///
/// # Errors
/// [`UNAVAILABLE`].
pub fn examine_host() -> std::io::Result<HostFacts> {
    Err(std::io::Error::new(std::io::ErrorKind::Unsupported, UNAVAILABLE.unwrap_or_default()))
}

pub(crate) fn fault_kinds() -> impl Iterator<Item = &'static harness::plan::KindInfo> {
    std::iter::empty()
}

/// There are no guests.
pub fn guest_cpu_time() -> std::time::Duration {
    std::time::Duration::ZERO
}

/// Accepts every pattern.
///
/// # Errors
/// None.
pub fn check_pattern(_: &str) -> Result<(), String> {
    Ok(())
}

/// Accepts every folder.
///
/// # Errors
/// None.
pub fn check_test_folder(_: &Path) -> Result<(), String> {
    Ok(())
}

/// Finds nothing.
pub fn missing_program(_: &RunSpec) -> Option<String> {
    None
}

/// Finds nothing.
pub fn named_files(_: &RunSpec) -> BTreeSet<PathBuf> {
    BTreeSet::new()
}

/// Always panics.
///
/// # Errors
/// None.
pub fn run(_: &RunSpec, _: RunContext, _: &mut Ask<'_>) -> Result<RunResult, Unfinished> {
    panic!("a spec with commands should have been refused: {}", UNAVAILABLE.unwrap_or_default())
}

/// Always panics.
///
/// # Errors
/// None.
pub fn run_with_setup(
    spec: &RunSpec,
    _: (CommandSpec, &dyn Fn(&mut Testbed)),
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    run(spec, context, exceeded)
}

/// No run has one.
pub struct Snapshots(());

impl Snapshots {
    /// Never calls its argument.
    pub fn new(_: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self(())
    }

    /// Never.
    pub fn fit(&self, _: &RunSpec) -> bool {
        false
    }

    /// Never.
    pub fn serve_many(&self, _: &RunSpec, _: &mut Ask<'_>) -> bool {
        false
    }

    /// Leaves each run to the caller.
    pub fn run<T>(&self, _: &RunSpec, _: Value, _: bool, _: &mut Ask<'_>) -> Option<T> {
        None
    }

    /// Has nothing to give up.
    pub fn abandon(&self, _: &str) {}

    /// Has no process to end.
    pub fn close(&self) {}
}

/// Never.
pub fn is_snapshot_server() -> bool {
    false
}

/// Has nothing to serve.
///
/// # Errors
/// None.
pub fn serve_snapshots(
    _: fn(Value, &RunSpec, PendingRun<'_>) -> serde_json::Result<Value>,
) -> std::io::Result<()> {
    Ok(())
}
