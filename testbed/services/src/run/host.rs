//! Checks the real machine before a run.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use bundle::{EntryKind, Host};
use process::{Command, DATA};

use crate::HostFacts;
use crate::nodes::expansion::Expander;
use harness::RunSpec;
use harness::spec::VolumeSource;

/// Supervises a tiny program.
///
/// # Errors
/// The kernel's refusal. A container gives `PermissionDenied` or `Unsupported`. An error of the latter kind without a
/// number names a flaw of the host, and its remedy.
pub fn examine_host() -> io::Result<HostFacts> {
    static HAS_PINNED_DIGEST: LazyLock<bool> = LazyLock::new(process::has_pinned_digest);
    process::check_tracing()?;
    Ok(HostFacts {
        cpu_model: process::cpu_model(),
        hides_rdrand: process::can_hide_rdrand(),
        missing_cpu_features: process::missing_cpu_features(),
        kernel: std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default().trim().to_owned(),
        linux_version: process::LINUX_VERSION,
        has_pinned_digest: *HAS_PINNED_DIGEST,
    })
}

/// The first program of a run that this machine lacks, and that is none of the scenario's `files`.
pub fn missing_program(spec: &RunSpec) -> Option<String> {
    let expander = Expander::new(spec, spec.system.commands.as_ref()?);
    let given = expander.nodes().flat_map(|node| expander.files(node));
    let given = BTreeSet::from_iter(given.map(|(path, _)| Path::new(DATA).join(path)));
    let is_given = |command: &Command| {
        command.program.contains('/') && given.contains(&Path::new(DATA).join(&command.program))
    };
    let missing = expander
        .host_commands()
        .into_iter()
        .find(|it| !is_given(it) && it.locate_on(&expander.commands.host).is_err());
    missing.map(|command| command.program)
}

/// The programs of a run, the files among their arguments, and those of its drivers and volumes.
pub fn named_files(spec: &RunSpec) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for command in host_commands(spec) {
        files.extend(command.locate());
        let arguments = command.arguments.iter().map(PathBuf::from);
        files.extend(arguments.filter(|path| path.is_absolute() && path.is_file()));
    }
    for commands in spec.system.commands.iter() {
        for folder in commands.shelf.iter().flat_map(|it| it.programs.iter().chain(&it.python_drivers)) {
            add_files(&commands.host, commands.folder.join(folder), &mut files);
        }
        for volume in commands.containers().flat_map(|container| &container.volumes) {
            if let VolumeSource::Host(path) = commands.resolved_source(volume) {
                add_files(&commands.host, path, &mut files);
            }
        }
    }
    files
}

fn add_files(host: &Host, path: PathBuf, files: &mut BTreeSet<PathBuf>) {
    match host.status(&path).map(|status| status.kind) {
        Ok(EntryKind::File) => _ = files.insert(path),
        Ok(EntryKind::Folder) => {
            for (name, _) in host.list(&path).unwrap_or_default() {
                add_files(host, path.join(name), files);
            }
        }
        _ => {}
    }
}

/// Each command of a run, with the paths of the host.
fn host_commands(spec: &RunSpec) -> Vec<Command> {
    spec.system.commands.iter().flat_map(|given| Expander::new(spec, given).host_commands()).collect()
}
