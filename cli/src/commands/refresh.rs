//! `seedbed replay --refresh`: replaces a replay that diverged with a nearby run that has the same finding.
//!
//! A failed Rust assertion matches by its message, or by its file and line. The search gives up after 1 000 runs of
//! Linux programs, or after 100 000 runs or 100 million events of other code.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use testbed::RunContext;
use testbed::refresh::refresh;
use testbed::replay::SavedRun;
use testbed::report::Ending;
use testbed::shrink::Effort;

use super::nearby::{NearbyArgs, describe, effort_of};
use super::record;
use crate::problem::Problem;
use crate::progress_line::ProgressLine;
use crate::term::Terminal;
use crate::text::counted;

/// The most nearby runs of commands. The usual effort would take hours.
const COMMAND_RUNS: u64 = 1_000;

/// What became of a replay that had diverged.
pub(super) struct RefreshOutcome {
    /// The new content of the file, if a run was found.
    pub(super) replay: Option<SavedRun>,
    /// The first bad input of a nearby run.
    pub(super) bad_input: Option<String>,
    pub(super) text: String,
    pub(super) json: Value,
}

/// Refreshes a file. Returns `None` if it still reproduces, or has bad input. The file changes only if a run is found.
pub(super) fn run(
    args: &NearbyArgs,
    file: &Path,
    saved: &SavedRun,
    term: &Terminal,
) -> Result<Option<RefreshOutcome>, Problem> {
    let now = testbed::run_spec(&saved.spec, RunContext::default());
    if saved.is_reproduced_by(&now.report) || matches!(now.ending, Ending::BadInput(_)) {
        return Ok(None);
    }
    let usual =
        if saved.spec.system.commands.is_some() { effort_of(COMMAND_RUNS) } else { Effort::default() };
    let mut progress = ProgressLine::new(term);
    let result = refresh(saved, args.effort().unwrap_or(usual), &args.workers(), &mut |runs| {
        progress.show(format!("{}: {}", file.display(), counted(runs, "run")));
        true
    });
    drop(progress);
    let runs = counted(result.runs, "run");
    let bad_input = result.misses.bad_input.clone();
    let Some((spec, distance)) = result.found else {
        let text = format!(
            "refresh     no run had this verdict in {runs}, so the file is unchanged\n{}{:12}\
             if the bug is fixed, use --expect pass\n",
            describe(&result.misses),
            ""
        );
        let json = json!({ "replaced": false, "runs": result.runs, "misses": result.misses });
        return Ok(Some(RefreshOutcome { replay: None, bad_input, text, json }));
    };
    let replay = record(saved.scenario.clone(), spec);
    let old = keep_copy(file)?;
    replay.save(file)?;
    let text = format!("refreshed   {distance}; {runs}\nold file    {}\n", old.display());
    let json = json!({ "replaced": true, "runs": result.runs, "distance": distance, "old": old });
    Ok(Some(RefreshOutcome { replay: Some(replay), bad_input, text, json }))
}

/// Copies a file to the first free name of `FILE.old`, `FILE.old2` and so on. No `*.json` matches those.
fn keep_copy(file: &Path) -> Result<PathBuf, Problem> {
    let content = fs::read(file).map_err(|error| Problem::Read(file.to_owned(), error))?;
    let mut number = 1;
    loop {
        let mut path = file.to_owned();
        path.as_mut_os_string().push(if number == 1 { ".old".to_owned() } else { format!(".old{number}") });
        let copy = OpenOptions::new().write(true).create_new(true).open(&path);
        match copy.and_then(|mut copy| copy.write_all(&content).and_then(|()| copy.sync_all())) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(Problem::Write(path, error)),
        }
    }
}
