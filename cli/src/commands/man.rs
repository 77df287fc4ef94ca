//! `seedbed man`: the manual, generated from the `--help` texts.
//!
//! To install the pages for one user, save them in `~/.local/share/man/man1`.

use std::fs;
use std::path::Path;

use clap::{Command, CommandFactory};
use clap_mangen::Man;
use testbed::scenario::suggest;

use crate::args::{Args, ManArgs};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::Terminal;

/// Prints one page, or writes all.
pub(crate) fn run(args: &ManArgs, term: &Terminal) -> Result<Exit, Problem> {
    let mut command = Args::command().disable_help_subcommand(true);
    // `build` gives each subcommand the global options and its full name, such as `seedbed-sweep`.
    command.build();
    if let Some(folder) = &args.out {
        fs::create_dir_all(folder).map_err(|error| Problem::Write(folder.clone(), error))?;
        write_all(&command, folder)?;
        return Ok(Exit::Holds);
    }
    let mut of = &command;
    for word in &args.of {
        of = of.find_subcommand(word).ok_or_else(|| {
            let known: Vec<&str> = of.get_subcommands().map(Command::get_name).collect();
            let help = (!known.is_empty()).then(|| suggest(word, known));
            Problem::NoCommand(args.of.join(" "), help)
        })?;
    }
    term.data(&page(of));
    Ok(Exit::Holds)
}

/// One page in roff format.
fn page(command: &Command) -> String {
    let mut text = Vec::new();
    let man =
        Man::new(command.clone()).source(concat!("seedbed ", env!("CARGO_PKG_VERSION"))).manual("Seedbed");
    man.render(&mut text).expect("writing to a Vec cannot fail");
    String::from_utf8(text).expect("the man page should be UTF-8")
}

/// Writes one page for the command and one for each subcommand.
fn write_all(command: &Command, folder: &Path) -> Result<(), Problem> {
    let name = command.get_display_name().unwrap_or(command.get_name());
    let path = folder.join(format!("{name}.1"));
    fs::write(&path, page(command)).map_err(|error| Problem::Write(path, error))?;
    command.get_subcommands().try_for_each(|command| write_all(command, folder))
}
