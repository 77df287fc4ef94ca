//! `sweep --pack`: a bundle beside the first replay of each finding.

use std::path::Path;

use testbed::replay::ReplayFile;
use testbed::sweep::Sweep;

use crate::commands::pack::{EXTENSION, pack};
use crate::interrupt;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};

/// A failure to pack is shown, but must not take the place of the sweep's verdict.
pub(super) fn write(sweep: &Sweep<'_>, out: OutputStream, term: &Terminal) {
    for finding in sweep.findings().filter(|finding| finding.scenario.commands().is_some()) {
        if interrupt::is_requested() {
            term.write(OutputStream::Stderr, "note        not packed; `seedbed pack` packs a replay\n");
            return;
        }
        if let Some(Err(problem)) = finding.details.replays.first().map(|path| write_one(path, out, term)) {
            problem.show(term);
        }
    }
}

fn write_one(path: &Path, out: OutputStream, term: &Terminal) -> Result<(), Problem> {
    // The sweep has saved this replay, so its commands are those of the user's scenario.
    if let ReplayFile::Run(replay) = ReplayFile::load_with_commands(path)? {
        pack(&replay, &[], &path.with_extension(EXTENSION), out, term)?;
    }
    Ok(())
}
