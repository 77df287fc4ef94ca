//! `seedbed replay --until`: stops a replay at a time, and can leave each node's folder and log.

use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;
use std::time::Duration;

use testbed::replay::SavedRun;
use testbed::timeline::NodeNames;
use testbed::units::format_duration;
use testbed::{DiskEntry, FileKind, FileView, NodeId, RunContext, RunResult, RunSpec, Time};

use super::replay::chapter;
use crate::args::ReplayArgs;
use crate::exit::Exit;
use crate::lines::LineWriter;
use crate::problem::{Problem, warn};
use crate::term::{OutputStream, Terminal};
use crate::text::span;

/// Files are copied in parts of this size. A part of zeros becomes a hole.
const PART_BYTES: usize = 64 << 10;

pub(super) fn run(
    args: &ReplayArgs,
    (file, replay): (&Path, &SavedRun),
    term: &Terminal,
) -> Result<Exit, Problem> {
    let until = args.until.map(|until| Time(until.as_nanos().try_into().unwrap_or(u64::MAX)));
    if let Some(node) = &args.shell {
        return super::shell::run(args, replay, node, until, term);
    }
    if let Some(folder) =
        args.keep.as_deref().filter(|folder| fs::read_dir(folder).is_ok_and(|mut it| it.next().is_some()))
    {
        return Err(Problem::refused(
            format!("{}: the folder is not empty", folder.display()),
            "give --keep a new folder",
        ));
    }
    let mut views = args.view.prepare(file, 1, term)?;
    let mut spec = replay.spec.clone();
    // The times of such a spec count from the end of its start-up, and a shorter load would end with the last commands.
    let stop_at = until.filter(|_| spec.has_start_up());
    if let Some(until) = until.filter(|_| stop_at.is_none()) {
        shorten(&mut spec, until);
    }
    let cores = args.keep.clone().filter(|_| args.cores);
    if let Some(folder) = &cores {
        fs::create_dir_all(folder).map_err(|error| Problem::Write(folder.clone(), error))?;
    }
    let (run, timeline) = LineWriter::tracing(args.trace.as_deref(), |trace| {
        let mut context = RunContext::tracing(trace);
        context.keep_disks = args.keep.is_some();
        context.cores = cores;
        context.stop_at = stop_at;
        args.view.run(&spec, context, &mut || None, term).expect("a run without limits should finish")
    })?;
    if let Some(until) = stop_at {
        warn_if_beyond(until, run.report.simulated);
    }
    let mut text = format!("stopped     at {:?}\n", Duration::from_nanos(run.report.simulated.0));
    if let Some(folder) = &args.keep {
        keep(&run, &spec.node_names(), folder).map_err(|error| Problem::Write(folder.clone(), error))?;
        text += &format!("kept        the folder of each node in {}\n", folder.display());
    }
    text += "verdict     not judged; replay without --until and --keep for that\n";
    term.write_summary(OutputStream::Stdout, &text);
    if let Some(timeline) = timeline {
        views.add(&chapter(file, replay, &run), timeline)?;
    }
    views.finish()?;
    Problem::check_input(file.display(), &run.ending)?;
    Ok(Exit::Holds)
}

fn shorten(spec: &mut RunSpec, until: Time) {
    warn_if_beyond(until, spec.until);
    // These judge a whole run.
    spec.read_back.at_end &= until > spec.until;
    spec.until = spec.until.min(until);
    spec.checks.liveness = spec.checks.liveness.filter(|_| spec.until >= spec.quiet_from);
    spec.expectations.clear();
}

pub(super) fn warn_if_beyond(until: Time, end: Time) {
    if until > end {
        let [until, end] = [until, end].map(|time| Duration::from_nanos(time.0));
        let what = format!("--until {} is beyond the run's end at {}", format_duration(until), span(end));
        warn(&what, "give an earlier time, or leave out --until");
    }
}

/// Writes a folder and a log for each node, as in `n1/` and `n1.log`. A simulated path has no `..`, so none leaves the folder.
fn keep(run: &RunResult, names: &NodeNames, folder: &Path) -> io::Result<()> {
    for (number, disk) in (1..).zip(&run.disks) {
        let root = folder.join(names.of(NodeId(number)));
        fs::create_dir_all(&root)?;
        for DiskEntry { path, file, .. } in disk {
            let path = root.join(&**path);
            fs::create_dir_all(if file.is_some() { path.parent().unwrap_or(&root) } else { &path })?;
            file.iter().try_for_each(|view| keep_file(view, &path))?;
        }
    }
    for (machine, lines) in run.guests.iter().flat_map(|guests| &guests.output) {
        let text: String = lines.iter().map(|(at, line)| format!("{at} {line}\n")).collect();
        fs::write(folder.join(format!("{}.log", names.of(*machine))), text)?;
    }
    let core_error = run.guests.as_ref().and_then(|guests| guests.core_error.as_ref());
    core_error.map_or(Ok(()), |error| Err(io::Error::other(format!("a core file is incomplete: {error}"))))
}

/// A link becomes a file that holds its target, because an absolute target would lead into the host's files.
fn keep_file(view: &FileView, path: &Path) -> io::Result<()> {
    let mut file = File::create_new(path)?;
    match view.attributes().map(|attributes| attributes.kind) {
        Some(FileKind::Link(target)) => writeln!(file, "link to {}", target.display()),
        _ => copy(view, file),
    }
}

fn copy(view: &FileView, mut file: File) -> io::Result<()> {
    let mut offset = 0;
    loop {
        let part = view.read(offset, PART_BYTES);
        if part.is_empty() {
            return file.set_len(offset);
        }
        if part.iter().any(|byte| *byte != 0) {
            file.seek(SeekFrom::Start(offset))?;
            file.write_all(&part)?;
        }
        offset += part.len() as u64;
    }
}
