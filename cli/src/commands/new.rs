//! `seedbed new`: writes a scenario or a crate to start from.

mod command;
pub(crate) mod node;
mod start;

use std::fs::File;
use std::io::Write;
use std::path::Path;

use crate::args::NewArgs;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::scenarios;
use crate::term::{OutputStream, Terminal};
use crate::text::{myself, quoted};

/// Writes the scenario or crate. Never overwrites a file.
pub(crate) fn run(args: &NewArgs, term: &Terminal) -> Result<Exit, Problem> {
    if let Some(given) = &args.command {
        return command::run(&args.file, given, term);
    }
    if let Some(language) = args.node {
        return node::run(&args.file, language, term);
    }
    if let Some(template) = start::template(args) {
        return start::run(template, args, term);
    }
    let text = scenarios::read(&args.from)?;
    if args.file == Path::new("-") {
        term.data(&text);
        return Ok(Exit::Holds);
    }
    let written = File::create_new(&args.file).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| Problem::Write(args.file.clone(), error))?;
    let file = quoted(&args.file.display().to_string());
    term.write(
        OutputStream::Stdout,
        &format!("wrote {file}; run it with\n  {} run {file}\n", quoted(&myself())),
    );
    Ok(Exit::Holds)
}
