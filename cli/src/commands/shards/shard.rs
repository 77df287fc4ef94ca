//! `sweep shard`: runs one shard of a plan.
//!
//! It exits with 0 if the shard had been done before. A shard's file appears only when it is complete, and a damaged
//! one counts as missing.

use testbed::sweep::End;
use testbed::sweep::saved::shards::{ShardSummary, ShardedSweep};

use super::args::ShardArgs;
use crate::commands::sweep::progress::{ProgressReporter, RunCounts};
use crate::commands::sweep::workers;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::stopwatch::Stopwatch;
use crate::term::{OutputStream, Terminal};
use crate::text::counted;

pub(super) fn run(sharded: &ShardedSweep, args: &ShardArgs, term: &Terminal) -> Result<Exit, Problem> {
    let shard = args.index.saturating_add(args.offset);
    let say = |text: &str| term.write(OutputStream::Stdout, &format!("shard {shard}: {text}\n"));
    if sharded.is_done(shard)? && !args.again {
        say("already done");
        return Ok(Exit::Holds);
    }
    let (work, mut writer) = (sharded.work()?, sharded.begin(shard)?);
    if let Some(aside) = writer.damaged_file() {
        say(&format!("moving its damaged file to {}", aside.display()));
    }
    let (watch, mut progress) =
        (Stopwatch::start(), ProgressReporter::start(Some(writer.planned_runs()), None, None, term));
    let end = workers::run(&work, work.tasks(writer.seed_indexes()), args.jobs, |done| {
        done.map_or(Ok(()), |(_, record)| writer.add(&record))?;
        progress.tick(watch.elapsed(), || RunCounts { runs: writer.runs(), violations: writer.violations() });
        Ok(None)
    })?;
    drop(progress);
    if end != End::Done {
        say("interrupted; it is still missing");
        return Ok(Exit::Interrupted);
    }
    let ShardSummary { runs, violations, has_unfinished, conflict, .. } = writer.finish(watch.elapsed())?;
    if let Some(conflict) = conflict {
        say(&conflict.to_string());
        return Ok(Exit::Diverged);
    }
    let unfinished = if has_unfinished { ", some runs not finished" } else { "" };
    say(&format!("{}, {}{unfinished}", counted(runs, "run"), counted(violations, "violation")));
    Ok(Exit::Holds)
}
