//! `sweep plan`: divides a sweep into shards.

use testbed::sweep::saved::shards::ShardedSweep;

use super::args::PlanArgs;
use super::submit_line;
use crate::commands::sweep::args::SweepArgs;
use crate::commands::sweep::config;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::counted;
use crate::version::VERSION;

pub(super) fn run(args: PlanArgs, term: &Terminal) -> Result<Exit, Problem> {
    let mut sweep = SweepArgs { work: args.work, ..SweepArgs::default() };
    let work = config::load(&mut sweep, term)?;
    let sharded = ShardedSweep::create(&args.out, &work, args.shard_seeds, VERSION)?;
    let text = format!(
        "{}: {}, {}, {}\nnext: {}\nENGINE is slurm, kubernetes or parallel\n",
        sharded.plan_file().display(),
        counted(work.scenarios.len() as u64, "scenario"),
        counted(work.seeds.len(), "seed"),
        counted(sharded.shards(), "shard"),
        submit_line(&sharded)
    );
    term.write(OutputStream::Stdout, &text);
    Ok(Exit::Holds)
}
