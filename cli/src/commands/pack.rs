//! `seedbed pack`: writes a replay and all that its run read from the host into one file.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use testbed::bundle::Bundle;
use testbed::replay::SavedRun;
use testbed::shell::Shell;
use testbed::{NodeId, Time};

use super::{replay_line, shell};
use crate::exit::Exit;
use crate::guests::ReplayInputs;
use crate::problem::Problem;
use crate::show;
use crate::term::{OutputStream, Terminal};
use crate::text::{bytes, counted, one_line};
use crate::version::VERSION;

pub(super) const EXTENSION: &str = "bundle";

/// These hold only the files of packages. `/etc`, `/opt` and `/usr/local` may hold the user's own.
const SYSTEM_PATHS: &[&str] = &[
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/usr/bin",
    "/usr/sbin",
    "/usr/lib",
    "/usr/lib64",
    "/usr/libexec",
    "/usr/share",
    "/etc/ld.so.cache",
];

#[derive(Debug, Args)]
pub(crate) struct PackArgs {
    /// The replay of a run of Linux programs
    #[arg(value_hint = ValueHint::FilePath)]
    replay: PathBuf,
    /// The bundle [default: the replay's name with .bundle]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    out: Option<PathBuf>,
    /// Also pack a shell and all that this command reads, for `replay --shell`
    #[arg(long, value_name = "COMMAND")]
    with: Vec<String>,
    #[command(flatten)]
    commands: ReplayInputs,
}

pub(crate) fn run(args: &PackArgs, term: &Terminal) -> Result<Exit, Problem> {
    let replay = args.commands.load_run(&args.replay)?;
    if replay.spec.system.commands.is_none() {
        let what = format!("{}: the run has no Linux programs, so it reads no file", args.replay.display());
        return Err(Problem::refused(what, "the replay alone repeats on any machine"));
    }
    let path = args.out.clone().unwrap_or_else(|| args.replay.with_extension(EXTENSION));
    pack(&replay, &args.with, &path, OutputStream::Stdout, term)
}

/// Writes a bundle and describes it, unless the replay has lost its verdict.
pub(super) fn pack(
    replay: &SavedRun,
    tools: &[String],
    path: &Path,
    out: OutputStream,
    term: &Terminal,
) -> Result<Exit, Problem> {
    if fs::metadata(path).is_ok_and(|old| !old.is_file() || old.len() > 0) && !Bundle::is_one(path) {
        return Err(Problem::refused(
            format!("{}: it exists, and is no bundle", path.display()),
            "choose another name",
        ));
    }
    let mut bundle = replay.packed();
    if !bundle.verdict.agrees(&replay.verdict) {
        let text = format!(
            "diverged    the replay has another verdict here, so {} was not written\n\
             help        `seedbed replay` says why, and its --refresh finds the failure again\n",
            path.display()
        );
        term.write_summary(out, &text);
        return Ok(Exit::Diverged);
    }
    // Even a new name in a folder that a program lists can alter a run. The failure is still worth keeping.
    if bundle.digest != replay.digest {
        term.write_summary(out, "note        this run has the replay's verdict, but another digest\n");
    }
    for command in tools {
        let tool = Tool { command: command.clone(), term: *term };
        shell::open(&bundle.spec, Some(Time::ZERO), tool).map_err(|error| {
            Problem::refused(
                format!("--with {command}: {error}"),
                "give one that needs no server, such as `psql --version`",
            )
        })?;
    }
    VERSION.clone_into(&mut bundle.seedbed);
    bundle.save(path)?;
    term.write_summary(
        out,
        &(summary(&bundle, path) + &show::reproduce_line(&replay_line(path, true), out, term)),
    );
    Ok(Exit::Holds)
}

fn summary(bundle: &SavedRun, path: &Path) -> String {
    // Each file with the name of its image.
    let mut files =
        Vec::from_iter(bundle.host().recorded_files().into_iter().map(|(file, size)| (None, file, size)));
    let containers = bundle.spec.system.commands.iter().flat_map(|commands| commands.containers());
    for (digest, name) in BTreeMap::from_iter(containers.map(|it| (&it.digest, &it.image))) {
        let recorded = bundle.host().image(digest).map(|image| image.recorded_files()).unwrap_or_default();
        files.extend(recorded.into_iter().map(|(file, size)| (Some(name), file, size)));
    }
    let mut text = format!(
        "packed      {} of {} into {} ({})\n",
        counted(files.len() as u64, "file"),
        bytes(files.iter().map(|(.., size)| size).sum()),
        path.display(),
        bytes(fs::metadata(path).map_or(0, |file| file.len())),
    );
    // A project may lie in a system folder. One in the root holds those folders, but not as its own.
    let project = bundle.folder().filter(|folder| folder.parent().is_some());
    let is_own = |file: &Path| {
        project.is_some_and(|folder| file.starts_with(folder))
            || !SYSTEM_PATHS.iter().any(|it| file.starts_with(it))
    };
    files.retain(|(_, file, _)| is_own(file));
    if !files.is_empty() {
        text += "check       these lie outside the system's folders, and may hold secrets:\n";
    }
    for (image, file, _) in files {
        let place = image.map_or(String::new(), |name| format!(" of {name}"));
        text += &format!("  {}\n", one_line(&format!("{}{place}", file.display())));
    }
    text
}

/// A command that runs only so that its files are recorded.
struct Tool {
    command: String,
    term: Terminal,
}

impl Shell for Tool {
    fn node(&self) -> NodeId {
        NodeId(1)
    }

    fn arguments(&self) -> Vec<String> {
        vec!["-c".to_owned(), self.command.clone()]
    }

    fn on_open(&self, _: Time) {}

    fn input(&self) -> Vec<u8> {
        Vec::new()
    }

    fn on_output(&self, _: &[u8]) {}

    fn on_error(&self, bytes: &[u8]) {
        self.term.write(OutputStream::Stderr, &String::from_utf8_lossy(bytes));
    }
}
