//! The commands for a sweep on many machines. An existing batch scheduler distributes the shards.
//!
//! A shard that is done exits with 0, even with findings. A scheduler would otherwise retry a real bug for ever.

pub(crate) mod args;
mod merge;
mod plan;
mod queue;
mod shard;
mod status;
mod submit;

use testbed::sweep::saved::shards::ShardedSweep;

use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::Terminal;
use crate::text::{myself, quoted};
use args::ShardCommand;

pub(crate) fn run(command: ShardCommand, term: &Terminal) -> Result<Exit, Problem> {
    match command {
        ShardCommand::Plan(args) => plan::run(*args, term),
        ShardCommand::Submit(args) => submit::run(&ShardedSweep::open(&args.of.dir)?, &args, term),
        ShardCommand::Shard(args) => shard::run(&ShardedSweep::open(&args.of.dir)?, &args, term),
        ShardCommand::Status { of, json } => status::show(&ShardedSweep::open(&of.dir)?, json, term),
        ShardCommand::Missing { of } => status::missing(&ShardedSweep::open(&of.dir)?, term),
        ShardCommand::Merge { of, output } => merge::run(&ShardedSweep::open(&of.dir)?, &output, term),
    }
}

/// The command line of a subcommand for the sweep's folder.
fn subcommand_line(sharded: &ShardedSweep, subcommand: &str) -> String {
    format!("{} sweep {subcommand} {}", quoted(&myself()), quoted(&sharded.folder().to_string_lossy()))
}

fn submit_line(sharded: &ShardedSweep) -> String {
    subcommand_line(sharded, "submit") + " --to ENGINE"
}
