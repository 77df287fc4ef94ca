//! A run of commands, from its spec to its result.

mod assembly;
mod attempts;
mod basis;
mod cluster;
mod evidence;
mod host;
mod reconnections;
mod redundancy;
mod sharing;
mod snapshots;

pub use process::guest_cpu_time;

use self::attempts::AttemptSeries;
pub use self::host::{examine_host, missing_program, named_files};
pub use self::snapshots::{Snapshots, is_snapshot_server, serve_snapshots};
pub(crate) use crate::faults::kinds as fault_kinds;
pub use crate::nodes::output::check_pattern;
pub use crate::suite::folder::check_test_folder;
use harness::report::limit::{Ask, Unfinished};
use harness::spec::CommandSpec;
use harness::{RunContext, RunResult, RunSpec};
use programs::Testbed;

/// Carries out a run of commands.
///
/// # Errors
/// If `exceeded` reports a limit. A limit of the guests makes the run inconclusive instead, because callers that set no
/// limit expect no error: see [`RunResult::finished`].
///
/// # Panics
/// If the spec has no commands, or they would not pass [`check`](crate::check).
pub fn run(spec: &RunSpec, context: RunContext, exceeded: &mut Ask<'_>) -> Result<RunResult, Unfinished> {
    let spec = sharing::settled(spec, exceeded)?;
    AttemptSeries { own_setup: None, started: None, exceeded }.run(&spec, context)
}

/// Like [`run`], for a setup that has named a [command](Testbed::command). The setup has the clients and the properties.
///
/// # Errors
/// As [`run`].
pub fn run_with_setup(
    spec: &RunSpec,
    (command, setup): (CommandSpec, &dyn Fn(&mut Testbed)),
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    let mut spec = spec.clone();
    spec.system.commands = Some(Box::new(command));
    spec.start_up_seed = None;
    AttemptSeries { own_setup: Some(setup), started: None, exceeded }.run(&spec, context)
}
