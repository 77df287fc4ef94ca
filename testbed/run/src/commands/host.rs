//! Checks the real machine before a run.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use contract::{NodeId, Seed, Time};
use process::{Command, DATA, Exit, Linux, MappedFiles, StartError};
use program::{Machine, Packet, Shared};
use sim::{World, WorldConfig};

use crate::RunSpec;
use crate::services::expansion::Expander;

/// The facts of a host that can run commands.
#[non_exhaustive]
pub struct HostFacts {
    /// Its processor.
    pub cpu_model: String,
    /// Whether guests can be kept from using `RDRAND`.
    pub hides_rdrand: bool,
    /// The version of the Linux that commands see.
    pub linux_version: u32,
}

/// Supervises `true` to its end.
///
/// # Errors
/// The kernel's refusal. A container gives `PermissionDenied` or `Unsupported`.
pub fn examine_host() -> io::Result<HostFacts> {
    let (world, node) =
        (World::<Packet>::new(&WorldConfig { nodes: 1, ..WorldConfig::default() }), NodeId(1));
    let exit = Rc::new(RefCell::new(None));
    let shared = Rc::clone(&exit);
    Machine::start(&Shared::new(Seed(0), 1, 0), node.into(), world.env(node), None).run(async move {
        let supervise = async {
            let linux = Linux::boot(Rc::new(|_| {}), MappedFiles::default())?;
            Ok(linux.spawn(&Command::new("true", [""; 0]))?.wait().await)
        };
        shared.replace(Some(supervise.await));
    });
    while world.next(Time::FAR).is_some() {}
    match exit.take() {
        Some(Ok(Exit::Status(0))) => Ok(HostFacts {
            cpu_model: process::cpu_model(),
            hides_rdrand: process::can_hide_rdrand(),
            linux_version: process::LINUX_VERSION,
        }),
        Some(Ok(exit)) => Err(io::Error::other(format!("a supervised `true` {exit}"))),
        Some(Err(StartError::Host(error))) => Err(error),
        Some(Err(other)) => Err(io::Error::other(other)),
        None => Err(io::Error::other("a supervised `true` died")),
    }
}

/// The first program of a run that this machine lacks, and that is none of the scenario's `files`.
pub fn missing_program(spec: &RunSpec) -> Option<String> {
    let expander = Expander::new(spec, spec.system.commands.as_ref()?);
    let given = expander.nodes().flat_map(|node| expander.files(node));
    let given = BTreeSet::from_iter(given.map(|(path, _)| Path::new(DATA).join(path)));
    let is_given = |command: &Command| {
        command.program.contains('/') && given.contains(&Path::new(DATA).join(&command.program))
    };
    let missing = expander.host_commands().into_iter().find(|it| !is_given(it) && it.locate().is_err());
    missing.map(|command| command.program)
}

/// The programs of a run, and the files among their arguments.
pub fn named_files(spec: &RunSpec) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for command in host_commands(spec) {
        files.extend(command.locate());
        let arguments = command.arguments.iter().map(PathBuf::from);
        files.extend(arguments.filter(|path| path.is_absolute() && path.is_file()));
    }
    files
}

/// Each command of a run, with the paths of the host.
fn host_commands(spec: &RunSpec) -> Vec<Command> {
    spec.system.commands.iter().flat_map(|given| Expander::new(spec, given).host_commands()).collect()
}
