//! Runs unmodified Linux programs as nodes and clients.
//!
//! A run needs the feature `commands` and Linux on x86-64 or aarch64. The checks of its commands build everywhere.
//!
//! | Module | Subject |
//! |---|---|
//! | `run` | joins the parts below into a system under test, and gathers their evidence |
//! | `faults` | the faults that only services have |
//! | `protocol` | the clients: Redis, HTTP, lines, PostgreSQL and Maelstrom |
//! | `suite` | the commands of a user's own test |
//! | `nodes` | real processes, their output and their writes |
//! | `traffic` | turns recorded packets into requests and replies |
//! | `model`, `template` | services and their commands, as data |

#[cfg(supervises)]
mod faults;
#[cfg_attr(not(supervises), expect(dead_code, reason = "only a run starts processes"))]
mod model;
#[cfg(supervises)]
mod nodes;
#[cfg(supervises)]
mod protocol;
#[cfg_attr(not(supervises), path = "unavailable.rs")]
mod run;
#[cfg(supervises)]
mod suite;
mod template;
#[cfg(supervises)]
mod traffic;

use checker::models::AnyModel;
use harness::plan::{KINDS, KindInfo};
use harness::report::limit::Unfinished;

pub use self::run::{
    Snapshots, check_pattern, check_test_folder, examine_host, guest_cpu_time, is_snapshot_server,
    missing_program, named_files, run, run_with_setup, serve_snapshots,
};
use crate::model::Service;
pub use crate::template::{
    NODE_PLACEHOLDERS, REQUEST_PLACEHOLDERS, Template, TemplateError, Vocabulary, placeholders,
};
use harness::spec::CommandSpec;
pub use harness::spec::protocols::operations;
use harness::{RunContext, RunResult};

/// The [name](harness::spec::SystemSpec::name) of a system of commands.
pub const SYSTEM_NAME: &str = "command";

/// Why this build cannot run commands, with the remedy. `None` if it can.
pub const UNAVAILABLE: Option<&str> = if cfg!(supervises) {
    None
} else if cfg!(not(any(target_arch = "x86_64", target_arch = "aarch64"))) {
    Some(
        "Linux programs need Linux on x86-64 or aarch64; use such a machine, or emulate a whole one with QEMU",
    )
} else if cfg!(target_os = "linux") {
    Some("this build lacks the feature `commands`; build Seedbed with its default features")
} else if cfg!(all(windows, target_arch = "x86_64")) {
    Some("Linux programs need Linux; run Seedbed in WSL 2")
} else if cfg!(target_arch = "x86_64") {
    Some("Linux programs need Linux; run Seedbed in a Linux container or virtual machine")
} else {
    // Rosetta and qemu-user run x86-64 containers without ptrace.
    Some(
        "Linux programs need Linux; run Seedbed in an arm64 container or virtual machine with Linux 6.12 or newer",
    )
};

/// Carries out a run with the observers of a context.
pub type PendingRun<'a> = Box<dyn FnOnce(RunContext) -> Result<RunResult, Unfinished> + 'a>;

/// The facts of a host that can run commands.
#[non_exhaustive]
pub struct HostFacts {
    /// Its processor.
    pub cpu_model: String,
    /// Whether the processor traps `CPUID`. Otherwise code that a guest generates sees the real one, with `RDRAND`.
    pub hides_rdrand: bool,
    /// The features of the guests' processor that it lacks.
    pub missing_cpu_features: Vec<&'static str>,
    /// The release of its own kernel.
    pub kernel: String,
    /// The version of the Linux that commands see.
    pub linux_version: u32,
    /// Whether a small program gives the same digest as on other hosts.
    pub has_pinned_digest: bool,
}

/// Every kind of fault that a scenario can name: the released [`KINDS`], and then the services' own.
///
/// An own fault has the kind `operator` or `kill`, and its name is in its [details](harness::spec::FaultDetails::own_kind).
pub fn fault_kinds() -> impl Iterator<Item = &'static KindInfo> {
    KINDS.iter().chain(run::fault_kinds().filter(|info| info.is_own()))
}

/// Checks commands that did not come from a scenario, such as those of a replay.
///
/// # Errors
/// The first mistake, or [`UNAVAILABLE`].
pub fn check(commands: &CommandSpec, options: &serde_json::Value) -> Result<(), String> {
    UNAVAILABLE.map_or(Ok(()), Err)?;
    let CommandSpec { client, output, .. } = commands;
    let known = Vocabulary::of_run(options.as_object().into_iter().flat_map(|it| it.keys()), commands);
    let mut of_requests = known.clone();
    of_requests.values.extend(REQUEST_PLACEHOLDERS);
    let mut first_starts = Vec::new();
    for Service { name, processes, .. } in Service::all_of(commands) {
        if processes.iter().any(|process| process.versions.is_empty()) {
            return Err(format!("`{name}` has no command"));
        }
        first_starts.extend(processes.iter().map(|process| process.command(0, true)));
    }
    let texts = commands.variables_and_files().flat_map(|(name, text)| [name, text]);
    let texts = texts.chain(client.headers.values()).chain(commands.probes().flat_map(|probe| &probe.path));
    let requests = client.requests.values().flat_map(|request| [&request.request, &request.body]);
    let parsed =
        commands.commands().chain(&first_starts).map(|text| Template::parse_command_with(text, &known));
    let parsed = parsed.chain(texts.map(|text| Template::parse_with(text, &known)));
    let mut parsed = parsed.chain(requests.map(|text| Template::parse_with(text, &of_requests)));
    parsed.try_for_each(|template| template.map(drop).map_err(|error| error.to_string()))?;
    let model = commands.test.as_ref().and_then(|test| test.history.as_deref());
    if let Some(name) = model.filter(|name| AnyModel::named(name).is_none()) {
        return Err(format!("there is no model `{name}`"));
    }
    let patterns =
        output.leader.iter().chain(&output.follower).chain(&output.fail).chain(output.sometimes.values());
    let awaited = commands.probes().flat_map(|probe| &probe.output);
    patterns.chain(awaited).try_for_each(|pattern| check_pattern(pattern))
}
