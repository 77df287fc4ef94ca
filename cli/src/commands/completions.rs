//! `seedbed completions`
//!
//! For bash, save the script as `~/.local/share/bash-completion/completions/seedbed`.

use clap::CommandFactory;

use crate::args::{Args, CompletionsArgs};
use crate::exit::Exit;
use crate::term::Terminal;

/// Prints the script.
pub(crate) fn run(args: &CompletionsArgs, term: &Terminal) -> Exit {
    let mut command = Args::command();
    let name = command.get_name().to_owned();
    // Generate the script into a buffer, because `clap_complete` panics if it writes to a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, name, &mut script);
    term.data(&String::from_utf8(script).expect("the completion script should be UTF-8"));
    Exit::Holds
}
