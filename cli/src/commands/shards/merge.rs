//! `sweep merge`: adds up the shards, with the outputs and the exit code of a sweep on one machine.
//!
//! It saves replays in the folder `replays` of the plan.

use testbed::scenario::Scenario;
use testbed::sweep::End;
use testbed::sweep::saved::shards::ShardedSweep;

use super::{status, submit_line};
use crate::commands::sweep::args::OutputArgs;
use crate::commands::sweep::progress::ProgressReporter;
use crate::commands::sweep::{SweepReport, prepare, show};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::scenarios;
use crate::term::{OutputStream, Terminal};

pub(super) fn run(sharded: &ShardedSweep, output: &OutputArgs, term: &Terminal) -> Result<Exit, Problem> {
    let (work, status) = (sharded.work()?, sharded.status()?);
    prepare(output)?;
    term.write(OutputStream::Stderr, &status::problems(&status));
    let mut sources = work.scenarios.iter().map(Scenario::source).filter(|it| !it.is_imported());
    if let Some(source) =
        sources.find(|it| !scenarios::read_whole(it.file.as_ref()).is_ok_and(|text| text == it.text))
    {
        term.write(
            OutputStream::Stderr,
            &format!("{} has changed or moved since the plan; use replays to repeat failures\n", source.file),
        );
    }
    let sweep =
        sharded.merge(&work, &status, &mut ProgressReporter::start(work.runs(), None, output.json, term))?;
    let go_on = (sweep.end == End::Missing).then(|| submit_line(sharded));
    show(
        &SweepReport { sweep, took: status.took, go_on },
        output,
        (&sharded.folder().join("replays"), None),
        term,
    )
}
