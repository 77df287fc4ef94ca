//! Maps names to protocols, programs, engines, workloads, checks and monitors.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Once, PoisonError, RwLock};

use contract::kv::Op;
use contract::{Channel, FailureModel};
#[cfg(feature = "explore")]
use explore::{Exploration, Explored};
use run::commands::{self, SYSTEM_NAME};
use run::limit::{Ask, Unfinished};
use run::programs::{self, SetupSummary, Testbed};
use run::spec::{CommandSpec, SystemSpec};
use run::{RunContext, RunResult, RunSpec};

pub use self::names::{HISTORY_CHECKS, MONITORS, WORKLOADS};
pub(crate) use self::names::{STABILITY, is_default_monitor};
use self::options::OptionReader;
#[cfg(feature = "built-in")]
pub use self::protocols::{ENGINES, PROTOCOLS, protocol};
#[expect(deprecated, reason = "a released path")]
pub use crate::compat::{by_name, run_plan as run, run_within};
pub use run::Named;

mod names;
mod options;
#[cfg(feature = "built-in")]
mod protocols;

/// The built-in protocols. There are none without the feature `built-in`.
#[cfg(not(feature = "built-in"))]
pub const PROTOCOLS: &[Protocol] = &[];
/// The storage engines. There are none without the feature `built-in`.
#[cfg(not(feature = "built-in"))]
pub const ENGINES: &[Named] = &[];

#[cfg(feature = "built-in")]
pub(crate) use runner::engine::{memory as engine_memory, overflows_from};

/// The bytes of an engine's memtable and of its cache. There are no engines without the feature `built-in`.
#[cfg(not(feature = "built-in"))]
pub(crate) fn engine_memory(_: &run::spec::EngineSpec) -> Option<(usize, usize)> {
    None
}

/// The smallest pair that takes an overflow page. There are no engines without the feature `built-in`.
#[cfg(not(feature = "built-in"))]
pub(crate) fn overflows_from(_: &run::spec::EngineSpec, _: usize) -> Option<usize> {
    None
}

/// A replication protocol and its properties.
#[derive(Clone, Copy, Debug)]
pub struct Protocol {
    /// Its name.
    pub named: Named,
    /// The operations that it serves, by their names.
    pub operations: &'static [&'static str],
    /// Whether it replicates a log of commands for any service.
    pub replicates: bool,
    /// The failures that it tolerates.
    pub failures: FailureModel,
    /// The values from which swarms draw its options: see [`contract::ProtocolOptions::RANGES`].
    pub ranges: &'static [(&'static str, &'static str)],
    /// The links between its replicas. `None` for a system that is no protocol.
    pub(crate) channel: Option<Channel>,
    /// Whether its clients may send a request again.
    pub(crate) allows_retries: bool,
    pub(crate) options: OptionReader,
    launcher: RunLauncher,
    /// `None` if the system cannot be explored.
    #[cfg(feature = "explore")]
    explore: Option<ExploreFn>,
}

impl Protocol {
    /// Whether a program's clients run transactions. `None` for a protocol.
    pub fn transacts(&self) -> Option<bool> {
        match self.launcher {
            RunLauncher::System(..) => None,
            RunLauncher::Program(ProgramSetupFn(setup)) => Some(programs::transacts(setup)),
            RunLauncher::Commands => Some(false),
        }
    }

    /// Whether it is a program, in which no built-in bugs are planted.
    pub(crate) fn is_program(&self) -> bool {
        !matches!(self.launcher, RunLauncher::System(..))
    }

    fn setup(&self) -> Option<ProgramSetupFn> {
        if let RunLauncher::Program(setup) = self.launcher { Some(setup) } else { None }
    }
}

/// Starts the runs of a registered system.
#[derive(Clone, Copy, Debug)]
enum RunLauncher {
    /// A system that builds itself, with a check for its options.
    System(RunFn, CheckFn),
    /// A program. Its setup can be combined with those of other versions.
    Program(ProgramSetupFn),
    /// The commands of the spec.
    Commands,
}

/// A function that registers the programs of a testbed.
#[derive(Clone, Copy)]
struct ProgramSetupFn(&'static (dyn Fn(&mut Testbed) + Send + Sync));

// Each run calls the setup function on a fresh `Testbed`, so a panic in one run leaves no broken state for the next.
impl UnwindSafe for ProgramSetupFn {}
impl RefUnwindSafe for ProgramSetupFn {}

impl fmt::Debug for ProgramSetupFn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Setup")
    }
}

/// Validates options for a number of voters, if that is known.
pub type CheckFn = fn(&serde_json::Value, Option<usize>) -> Result<(), String>;
/// Carries out a run within limits.
pub type RunFn = fn(&RunSpec, RunContext, &mut Ask<'_>) -> Result<RunResult, Unfinished>;
/// Prepares a protocol for exploration.
#[cfg(feature = "explore")]
type ExploreFn = fn(&Exploration) -> Result<Box<dyn Explored>, String>;

/// The system of a scenario with `cluster.command`. No scenario names it, so it is in no list.
static COMMANDS: Protocol =
    entry(Named { name: SYSTEM_NAME, about: "unmodified programs" }, RunLauncher::Commands);

/// Protocols and programs of other crates: see [`invite`] and [`enlist`]. Entries are never removed.
static GUESTS: RwLock<Vec<&'static Protocol>> = RwLock::new(Vec::new());
static INVITED: Once = Once::new();

/// Registers protocols of other crates beside [`PROTOCOLS`], for use in scenarios, replays and explorations. Call it
/// once, before anything else.
///
/// # Panics
/// If it was called before, or if a name is already taken.
pub fn invite(guests: Vec<Protocol>) {
    assert!(!INVITED.is_completed(), "registry::invite must be called only once");
    INVITED.call_once(|| guests.into_iter().for_each(enlist));
}

/// Registers a single guest. It may be called at any time.
///
/// # Panics
/// If the name is already taken, because a name's meaning must not change.
pub fn enlist(guest: Protocol) {
    let name = guest.named.name;
    assert!(try_enlist(guest), "duplicate protocol name {name}");
}

/// Registers a guest, unless its name is taken. Returns whether it did.
pub(crate) fn try_enlist(guest: Protocol) -> bool {
    let name = guest.named.name;
    let mut guests = GUESTS.write().unwrap_or_else(PoisonError::into_inner);
    let is_taken = PROTOCOLS.iter().chain(guests.iter().copied()).any(|known| known.named.name == name);
    if !is_taken {
        guests.push(Box::leak(Box::new(guest)));
    }
    !is_taken
}

/// Defines a program that scenarios can name like a protocol, with a one-line description. `setup` registers the code
/// to run, and is called again for each run.
pub fn program(
    name: &'static str,
    about: &'static str,
    setup: impl Fn(&mut Testbed) + Send + Sync + 'static,
) -> Protocol {
    // Leaking the closure is fine: registry entries are never removed.
    entry(Named { name, about }, RunLauncher::Program(ProgramSetupFn(Box::leak(Box::new(setup)))))
}

/// Defines any other [`System`](run::System) that scenarios can name like a protocol. `run` builds
/// the system on a [`Harness`](run::Harness) and runs it.
pub const fn system(named: Named, run: RunFn, check_options: CheckFn) -> Protocol {
    entry(named, RunLauncher::System(run, check_options))
}

const fn entry(named: Named, launcher: RunLauncher) -> Protocol {
    Protocol {
        named,
        operations: &Op::NAMES,
        replicates: false,
        failures: FailureModel::MINORITY,
        ranges: &[],
        channel: None,
        allows_retries: true,
        options: OptionReader::OPAQUE,
        launcher,
        #[cfg(feature = "explore")]
        explore: None,
    }
}

/// All protocols: [`PROTOCOLS`], then the guests.
fn all() -> impl Iterator<Item = &'static Protocol> {
    let guests = GUESTS.read().unwrap_or_else(PoisonError::into_inner).clone();
    PROTOCOLS.iter().chain(guests)
}

/// Looks up a protocol or a program.
pub fn find(name: &str) -> Option<&'static Protocol> {
    all().chain([&COMMANDS]).find(|protocol| protocol.named.name == name)
}

/// The operations that a system serves, and those among them that a workload uses unless it has a mix.
pub(crate) fn operations(name: &str, given: Option<&CommandSpec>) -> (Vec<&'static str>, Vec<&'static str>) {
    let of_protocol =
        || find(name).expect("the protocol name was validated during decoding").operations.to_vec();
    given.map_or_else(|| (of_protocol(), of_protocol()), |given| commands::operations(&given.client))
}

/// Whether a name is that of a program.
pub(crate) fn is_program(name: &str) -> bool {
    find(name).is_some_and(Protocol::is_program)
}

/// Whether a name is that of a protocol, which runs on the built-in cluster.
pub(crate) fn is_protocol(name: &str) -> bool {
    find(name).is_some_and(|system| system.channel.is_some())
}

/// Whether the clients of a protocol never send a request again.
pub(crate) fn lacks_retries(name: &str) -> bool {
    find(name).is_some_and(|system| !system.allows_retries)
}

/// Why the nodes of a system cannot have SQL clients. `None` if they can.
pub(crate) fn why_no_sql(name: &str) -> Option<&'static str> {
    match find(name)?.launcher {
        RunLauncher::Commands => None,
        RunLauncher::Program(_) => Some("a program brings its own clients"),
        RunLauncher::System(..) => (!cfg!(feature = "sql")).then_some("this build lacks the feature `sql`"),
    }
}

/// Whether a name is that of one of [`PROTOCOLS`].
pub(crate) fn is_built_in(name: &str) -> bool {
    PROTOCOLS.iter().any(|protocol| protocol.named.name == name)
}

/// The names of the protocols.
pub fn protocols() -> Vec<Named> {
    all().map(|protocol| protocol.named).collect()
}

/// The setup that registers all versions of a program. `None` if a name is not that of a program.
pub(crate) fn setup_of(system: &SystemSpec) -> Option<impl Fn(&mut Testbed) + Send + Sync + use<>> {
    let version = |name| find(name).and_then(|program| Some((program.named.name, program.setup()?.0)));
    let versions: Vec<_> = system.names().map(version).collect::<Option<_>>()?;
    Some(move |bed: &mut Testbed| match versions[..] {
        // The scenario names only one program, so call its setup function directly. That function may itself register
        // later versions with `Testbed::servers_of`.
        [(_, setup)] => setup(bed),
        _ => bed.versions(&Vec::from_iter(versions.iter().map(|&(name, setup)| (name, setup as _)))),
    })
}

/// What the setup of a system declares. `None` if it is no program.
pub fn summary(system: &SystemSpec) -> Option<SetupSummary> {
    setup_of(system).map(|setup| SetupSummary::of(&setup, &system.options))
}

/// How many versions of their program the nodes of a system can run.
pub(crate) fn versions(system: &SystemSpec) -> usize {
    if let Some(commands) = &system.commands {
        return commands.versions();
    }
    setup_of(system).map_or(1, |setup| programs::count_versions(&setup, &system.options))
}

/// Validates a system's names, and its options for a number of voters if that is known.
pub(crate) fn check_system(system: &SystemSpec, voters: Option<usize>) -> Result<(), String> {
    if let Some(given) = &system.commands {
        return commands::check(given, &system.options);
    }
    match (setup_of(system), find(&system.name).map(|protocol| protocol.launcher)) {
        (Some(setup), _) => {
            programs::check_options(&setup, &system.options)?;
            let command = SetupSummary::of(&setup, &system.options).command;
            command.map_or(Ok(()), |command| commands::check(&command, &system.options))
        }
        (None, Some(RunLauncher::System(_, check))) if system.later_versions.is_empty() => {
            check(&system.options, voters)
        }
        _ => Err(format!("`{system}` is not a known protocol")),
    }
}

/// Validates a protocol's options for a number of voters, if that is known.
pub fn check_options(
    protocol: &str,
    options: &serde_json::Value,
    voters: Option<usize>,
) -> Result<(), String> {
    check_system(&run::compat::system_of(protocol, options.clone()), voters)
}

/// Carries out a run.
///
/// # Panics
/// If the spec has an unregistered name. Scenarios and replays are checked for this when they are read.
pub fn run_spec(spec: &RunSpec, context: RunContext) -> RunResult {
    run_spec_within(spec, context, &mut || None).expect("a run without limits always finishes")
}

/// Carries out a run, and stops if `exceeded` reports a resource limit. `exceeded` is polled every few hundred events,
/// and while a whole history is checked.
///
/// # Errors
/// If a limit was reached. The error has the limit and the simulated time.
///
/// # Panics
/// As [`run_spec`] does.
pub fn run_spec_within(
    spec: &RunSpec,
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    match (setup_of(&spec.system), find(&spec.system.name)) {
        _ if spec.system.commands.is_some() => commands::run(spec, context, exceeded),
        (Some(setup), Some(program)) => match SetupSummary::of(&setup, &spec.system.options).command {
            Some(command) => commands::run_with_setup(spec, (command, &setup), context, exceeded),
            None => programs::run_on_own_thread(spec, &setup, program.failures, context, exceeded),
        },
        (_, Some(Protocol { launcher: RunLauncher::System(run, _), .. })) => run(spec, context, exceeded),
        _ => panic!("the protocol {} is not registered", spec.system),
    }
}

/// Prepares a protocol for exploration.
///
/// # Errors
/// If the protocol is unknown, or rejects the options or the bounds.
#[cfg(feature = "explore")]
pub fn explore(exploration: &Exploration) -> Result<Box<dyn Explored>, String> {
    let name = &exploration.protocol;
    let protocol = find(name).ok_or_else(|| format!("`{name}` is not a known protocol"))?;
    protocol.explore.ok_or_else(|| format!("`{name}` is a program: only protocols can be explored"))?(
        exploration,
    )
}
