//! The checks before a run of commands, and the notes after it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::{Args, ValueHint};
use testbed::bundle::Bundle;
use testbed::commands::{examine_host, missing_program};
use testbed::fingerprint::Fingerprints;
use testbed::replay::{ReplayError, ReplayFile, SavedRun};
use testbed::report::GuestReport;
use testbed::scenario::ReadyDependency;
use testbed::spec::{CommandSpec, ContainerSpec, MissingVariables, ServiceSpec, VolumeSource};
use testbed::{RunSpec, Seed};

#[cfg(feature = "images")]
use crate::commands::images::take_images;
use crate::file_kind::FileKind;
use crate::problem::{Problem, warn};
use crate::real_systems;
use crate::text::{counted, one_line, quoted};
use crate::wrap::wrapped;

/// How many differences of fingerprints are printed.
const DIFFERENCES_MAX: usize = 10;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct CommandPermission {
    /// Run the commands that a replay holds; they run with your rights
    #[arg(long)]
    allow_commands: bool,
    /// Take the files of a replay's commands from this folder; by default the scenario's, found relative to the replay
    #[arg(long, value_name = "DIR", value_parser = existing_folder, value_hint = ValueHint::DirPath)]
    pub(crate) folder: Option<PathBuf>,
}

// All that a replay's commands need from their user.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ReplayInputs {
    #[command(flatten)]
    pub(crate) permission: CommandPermission,
    /// Run the container images of this archive, in place of the replay's own
    #[arg(long, value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub(crate) images: Vec<PathBuf>,
}

fn existing_folder(text: &str) -> io::Result<PathBuf> {
    let path = fs::canonicalize(text)?;
    if path.is_dir() { Ok(path) } else { Err(io::ErrorKind::NotADirectory.into()) }
}

impl ReplayInputs {
    /// Reads a replay. One with commands needs the permission, and a machine that can run them.
    pub(crate) fn load(&self, path: &Path) -> Result<ReplayFile, Problem> {
        let read =
            if self.permission.allow_commands { ReplayFile::load_with_commands } else { ReplayFile::inspect };
        let mut file = read(path).map_err(|error| {
            Problem::of_wrong_kind(path, FileKind::Replay).unwrap_or_else(|| error.into())
        })?;
        let ReplayFile::Run(replay) = &mut file else { return Ok(file) };
        if let Some(folder) = &self.permission.folder {
            if replay.is_bundle() {
                let what = format!("{}: a bundle runs only its own files", path.display());
                return Err(Problem::refused(
                    what,
                    "leave out --folder, or take the bundle's replay.json with tar",
                ));
            }
            replay.set_folder(folder);
        }
        let all = replay.commands();
        if !all.is_empty() && !self.permission.allow_commands {
            let what =
                format!("{} would run these commands:\n{}", path.display(), listing(&all, &replay.spec));
            let help = match Bundle::is_one(path) {
                true => "a bundle brings its own programs; if you trust its author, add --allow-commands",
                false => "if you trust them, add --allow-commands",
            };
            return Err(Problem::refused(what, help));
        }
        check_folder(path, replay)?;
        if !self.images.is_empty() {
            take_images(path, replay, &self.images)?;
        }
        require(&replay.spec)?;
        Ok(file)
    }

    /// Like [`ReplayInputs::load`], for a command that cannot use a counterexample.
    pub(crate) fn load_run(&self, path: &Path) -> Result<SavedRun, Problem> {
        match self.load(path)? {
            ReplayFile::Run(replay) => Ok(*replay),
            _ => Err(ReplayError::NotARun { path: path.display().to_string() }.into()),
        }
    }
}

#[cfg(not(feature = "images"))]
fn take_images(_: &Path, _: &mut SavedRun, _: &[PathBuf]) -> Result<(), Problem> {
    Err(Problem::refused("this build lacks the feature `images`", "leave out --images"))
}

/// Warns of a replay that may run another project's code, and refuses one whose code is gone.
fn check_folder(path: &Path, replay: &SavedRun) -> Result<(), Problem> {
    let Some(folder) = replay.folder().filter(|_| replay.is_stray()) else { return Ok(()) };
    let what = one_line(&format!("{} runs the files in {}", path.display(), folder.display()));
    if !folder.is_dir() {
        return Err(Problem::refused(what + ", which is gone", "name the scenario's folder with --folder"));
    }
    warn(&what, "to run those of another folder, name it with --folder");
    Ok(())
}

/// Warns if runs have looked for files about which their bundle knows nothing.
pub(crate) fn warn_of_misses(spec: &RunSpec) {
    let misses = spec.system.commands.as_ref().map(|commands| commands.host.misses()).unwrap_or_default();
    let Some(first) = misses.first() else { return };
    let paths = counted(misses.len() as u64, "path");
    let what = format!("programs found nothing at {paths} outside the bundle, such as {}", first.display());
    warn(&one_line(&what), "a bundle has only the files of its own run, and those of `pack --with`");
}

/// The commands, and all else that decides what they do.
fn listing(all: &[CommandSpec], spec: &RunSpec) -> String {
    let options = spec.system.options.as_object().into_iter().flatten();
    let mut sources = Vec::new();
    let mut conditions = Vec::from_iter(options.map(|(name, value)| format!("with {{{name}}} = {value}")));
    for (index, commands) in all.iter().enumerate() {
        let texts =
            commands.commands().map(|command| command.split_whitespace().collect::<Vec<_>>().join(" "));
        let tests = commands.test.iter().flat_map(|test| &test.folder).map(String::as_str);
        let folders = tests.chain(commands.has_templates().then_some(ServiceSpec::TEMPLATES));
        add_new(&mut sources, texts.chain(folders.map(|folder| format!("the commands in {folder}"))));

        let settings = commands.variables_and_files().map(|(name, text)| format!("with {name} = {text:?}"));
        let variables =
            commands.variables.iter().map(|(key, it)| format!("with {{{key}}} = your {}", it.name));
        let settings = settings.chain(variables);
        let flags = commands.first_flags().map(|flags| format!("with first flags {flags}"));
        let folder = (index == 0).then(|| format!("with {{here}} = {}", commands.folder.display()));
        let of_shelf = commands.shelf.iter().flat_map(|it| it.programs.iter().chain(&it.python_drivers));
        let of_shelf = of_shelf.map(|folder| format!("with the programs in {}", folder.display()));
        let of_containers = container_lines(commands).into_iter();
        add_new(&mut conditions, of_containers.chain(flags).chain(settings).chain(folder).chain(of_shelf));
    }
    Vec::from_iter(sources.iter().chain(&conditions).map(|line| format!("  {}", one_line(line)))).join("\n")
}

/// Appends those of `more` that `lines` lacks.
fn add_new(lines: &mut Vec<String>, more: impl Iterator<Item = String>) {
    let new = Vec::from_iter(more.filter(|line| !lines.contains(line)));
    lines.extend(new);
}

fn container_lines(commands: &CommandSpec) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for container in commands.containers() {
        lines.insert(format!("with the image {} = {}", container.image, container.digest));
        for volume in &container.volumes {
            if let VolumeSource::Host(path) = &volume.source {
                lines.insert(format!("with the host's {} at {}", path.display(), volume.target));
            }
        }
    }
    lines
}

/// Refuses a run whose commands this machine cannot start.
pub(crate) fn require(spec: &RunSpec) -> Result<(), Problem> {
    let Some(commands) = &spec.system.commands else { return Ok(()) };
    commands.require_variables().map_err(|missing| {
        Problem::refused(one_line(&format!("{}: {missing}", spec.scenario)), MissingVariables::REMEDY)
    })?;
    for ContainerSpec { image, digest, .. } in commands.containers() {
        if let Err(error) = commands.host.image(digest) {
            let what = format!("{}: the image {image} ({digest}): {error}", spec.scenario);
            let help = format!(
                "run `docker save --output images.tar {}`, and `seedbed images load images.tar`",
                quoted(image)
            );
            return Err(Problem::refused(one_line(&what), one_line(&help)));
        }
    }
    let from_shelf = real_systems::examine(commands)?;
    if let Some(program) = missing_program(spec) {
        let install =
            commands.install.as_deref().map(one_line).or_else(|| ReadyDependency::installation_of(&program));
        let help = match (from_shelf, install) {
            (Some(shelf), Some(other)) => format!("install it with `{shelf}`, or with: {other}"),
            (Some(shelf), None) => format!("install it with `{shelf}`"),
            (None, Some(install)) => format!("the scenario says to install it with: {install}"),
            (None, None) => {
                "install it, or give its path; a relative path starts at the scenario's folder".to_owned()
            }
        };
        return Err(Problem::refused(format!("{}: there is no program `{program}`", spec.scenario), help));
    }
    let refuse = |error| {
        Problem::refused(
            format!("this machine cannot supervise programs: {error}"),
            "`seedbed doctor` gives the remedy",
        )
    };
    examine_host().map(drop).map_err(refuse)
}

/// Like [`require`], for a scenario.
pub(crate) fn require_of(scenario: &testbed::scenario::Scenario) -> Result<(), Problem> {
    if scenario.commands().is_some() { require(&scenario.spec(Seed(0), None)?) } else { Ok(()) }
}

/// The lines about the system calls that failed with `ENOSYS`, about all else that guests have missed, and about their
/// busy loops.
pub(crate) fn unsupported_note(guests: Option<&GuestReport>) -> String {
    let Some(GuestReport { unsupported_calls, gaps, busy_loops, .. }) = guests else { return String::new() };
    let listed = |names: &BTreeSet<String>| one_line(&Vec::from_iter(names.iter().cloned()).join(", "));
    let mut text = String::new();
    if !unsupported_calls.is_empty() {
        text += &format!("unsupported {}: each failed with ENOSYS\n", listed(unsupported_calls));
    }
    if !gaps.is_empty() {
        text += &(wrapped("not offered ", &listed(gaps)) + "\n");
    }
    for busy in busy_loops {
        let what = format!("other threads ran while one waited in {} ({})", busy.function, busy.place);
        text += &(wrapped("busy loop   ", &one_line(&what)) + "\n");
    }
    text
}

/// The lines about fingerprints that differ from those of a replay.
pub(crate) fn fingerprint_notes(
    replay: &SavedRun,
    guests: Option<&GuestReport>,
    has_diverged: bool,
) -> Vec<String> {
    let (Some(saved), Some(guests)) = (&replay.fingerprints, guests) else { return Vec::new() };
    let mut differences = saved.differences(&Fingerprints::of(guests));
    if has_diverged && differences.is_empty() {
        differences = saved.changed_folders();
    }
    let more = differences.len().saturating_sub(DIFFERENCES_MAX);
    differences.truncate(DIFFERENCES_MAX);
    differences.extend((more > 0).then(|| format!("and {more} more")));
    differences
}
