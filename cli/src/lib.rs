//! The `seedbed` command, for built-in protocols and those of other crates.
//!
//! This crate handles terminals, threads and process arguments. The logic of the commands is in `testbed`. Exit codes
//! are in `exit.rs`, and every error that a user can cause is in `problem.rs`.

mod args;
mod basis;
mod calendar;
mod cause;
mod changes;
mod commands;
mod examples;
mod exit;
mod file_kind;
mod float_bits;
mod guests;
mod help;
mod interrupt;
mod junit;
mod labs;
mod language;
mod lessons;
mod limits;
mod lines;
mod memory;
mod node_program;
mod panics;
mod problem;
mod progress_line;
mod properties;
mod real_systems;
mod scenarios;
mod show;
mod snapshots;
mod stack;
mod stopwatch;
mod term;
mod text;
mod thread_pool;
mod triage;
mod values;
mod version;
mod views;
mod wrap;
mod xml;

use std::io::{self, Write};
use std::iter;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use testbed::registry;

pub use memory::count_memory;
pub use testbed::registry::{Protocol, program, protocol};

use args::{Args, Command, HistoryCommand, StorageCommand};
use exit::Exit;
use problem::Problem;
use term::Terminal;

/// Runs the command given by the process arguments, with `guests` added to the built-in protocols. Use it as the whole
/// body of a program's `main`.
pub fn main(guests: Vec<Protocol>) -> ExitCode {
    registry::invite(guests);
    if testbed::sweep::isolated::is_child() {
        return limits::serve_isolated_run();
    }
    if let Some(exit) = snapshots::serve().or_else(commands::test::suite::serve_capture) {
        return exit;
    }
    // macOS allows only 256 open files by default, and a store keeps each of its tables open.
    if cfg!(target_os = "macos") {
        server::raise_file_limit();
    }
    let exit = match stack::own_shortage() {
        Some(shortage) => {
            let _ = writeln!(io::stderr(), "error: {shortage}\nhelp: {}", stack::REMEDY);
            Exit::BadInput
        }
        None if cfg!(windows) => stack::on_large_stack(run),
        None => run(),
    };
    snapshots::close();
    // This must not depend on parsing, because a usage error has another code too.
    let is_maelstrom = std::env::args_os().nth(1).is_some_and(|command| command == "maelstrom");
    ExitCode::from(if is_maelstrom { commands::maelstrom::exit_code(exit) } else { exit as u8 })
}

fn run() -> Exit {
    let args = match parse() {
        Ok(args) => args,
        Err(error) => {
            // clap reports `--help` and `--version` as errors too, with exit code 0.
            term::record_write_error(error.print().and_then(|()| io::stdout().flush()));
            return if error.exit_code() == 0 {
                check_stdout(Exit::Holds, &Terminal::detect())
            } else {
                Exit::BadInput
            };
        }
    };
    let term = Terminal::detect();
    let done = panics::catch(|| match args.command {
        Command::Run(args) => commands::run::run(&args, &term),
        Command::Sweep(mut args) => match args.command.take() {
            Some(command) => commands::shards::run(command, &term),
            None => commands::sweep::run(*args, &term),
        },
        Command::Test(args) => commands::test::run(*args, &term),
        Command::Hunt(args) => commands::hunt::run(&args, &term),
        Command::Explain(args) => commands::explain::run(&args, &term),
        Command::Budget(args) => commands::budget::run(&args, &term),
        Command::Replay(args) => commands::replay::run(&args, &term),
        Command::Pack(args) => commands::pack::run(&args, &term),
        Command::Play(args) => commands::play::run(&args, &term),
        Command::Shrink(args) => commands::shrink::run(&args, &term),
        Command::Compare(args) => commands::compare::run(&args, &term),
        Command::Explore(args) => commands::explore::run(&args, &term),
        Command::Maelstrom(command) => commands::maelstrom::run(command, &term),
        Command::Grade(args) => commands::grade::run(&args, &term),
        Command::Check(args) => commands::check::run(&args, &term),
        Command::History(HistoryCommand::Convert(args)) => commands::convert::run(&args, &term),
        Command::Serve(args) => commands::real::serve::run(*args),
        Command::Cluster(args) => commands::real::cluster::run(&args, &term),
        Command::Kv(args) => commands::real::kv::run(&args, &term),
        #[cfg(feature = "sql")]
        Command::Sql(args) => commands::sql::run(&args, &term),
        Command::Torture(args) => commands::real::torture::run(&args, &term),
        Command::Calibrate(args) => commands::real::calibrate::run(&args, &term),
        Command::List(args) => Ok(commands::list::run(&args, &term)),
        Command::Storage(StorageCommand::Verify(args)) => commands::storage::verify(&args, &term),
        Command::Storage(StorageCommand::Dump(args)) => commands::storage::dump(&args, &term),
        Command::New(args) => commands::new::run(&args, &term),
        Command::Shelf(args) => commands::shelf::run(&args, &term),
        Command::Doctor(args) => Ok(commands::doctor::run(&args, &term)),
        #[cfg(feature = "images")]
        Command::Images(command) => commands::images::run(&command, &term),
        Command::Schema => Ok(commands::schema::run(&term)),
        Command::Completions(args) => Ok(commands::completions::run(&args, &term)),
        Command::Man(args) => commands::man::run(&args, &term),
    });
    let exit = match done {
        Ok(Ok(exit)) => exit,
        Ok(Err(problem)) => {
            problem.show(&term);
            Exit::BadInput
        }
        Err(panic) => {
            panic.show(&term);
            Exit::OwnBug
        }
    };
    check_stdout(exit, &term)
}

fn parse() -> Result<Args, clap::Error> {
    // The shells of Windows leave wildcards to the program. Elsewhere these are the plain arguments.
    let words = Vec::from_iter(wild::args_os());
    // Only an error can show the help, so only then is its page built.
    let mut matches = Args::command()
        .try_get_matches_from(&words)
        .or_else(|_| help::command(words.iter().any(|word| word == "-h")).try_get_matches_from(&words))?;
    // Parsed seeds no longer tell `100` from `100..101`, so look at the text.
    let commands = iter::successors(Some(&matches), |outer| Some(outer.subcommand()?.1));
    let seeds = commands.filter_map(|command| command.try_get_raw("seeds").ok()?).flatten();
    seeds.for_each(|text| values::warn_of_one_seed(&text.to_string_lossy()));
    Args::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut Args::command()))
}

/// Turns success into an error if output was lost.
fn check_stdout(exit: Exit, term: &Terminal) -> Exit {
    let Some(error) = term::write_error() else { return exit };
    Problem::Stdout(error).show(term);
    if exit == Exit::Holds { Exit::BadInput } else { exit }
}
