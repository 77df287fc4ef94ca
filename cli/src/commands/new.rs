//! `seedbed new`: writes a scenario or a crate to start from.

/// The text of a file in `templates/`, from the parts of its path. `build.rs` finds that folder.
macro_rules! template_text {
    ($($part:literal),+) => {
        include_str!(concat!(env!("SEEDBED_TEMPLATES"), "/", $($part),+))
    };
}

mod application;
mod command;
mod folder;
mod node;
mod real_system;
mod skeleton;
mod start;

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};

use crate::examples;
use crate::exit::Exit;
use crate::labs::{self, Lab};
use crate::language::Language;
use crate::problem::Problem;
use crate::scenarios;
use crate::term::{OutputStream, Terminal};
use crate::text::{myself, quoted};

#[derive(Debug, Args)]
pub(crate) struct NewArgs {
    /// The file or folder to create; - is stdout. Existing files are never overwritten
    #[arg(default_value = "-", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,
    /// The scenario or the example to copy; `seedbed list scenarios` and `seedbed list examples` show them. A FILE without an ending also gets the drivers of real/NAME
    #[arg(long, value_name = "NAME", default_value = "template", value_hint = ValueHint::FilePath)]
    pub(crate) from: PathBuf,
    /// Write a folder instead: an application over a database, for `seedbed test`
    #[arg(long, conflicts_with_all = ["from", "crate", "command", "node", "lab"])]
    pub(crate) application: bool,
    /// Write SKILL.md instead, which teaches a coding agent to use `seedbed test`
    #[arg(long, conflicts_with_all = ["from", "crate", "command", "node", "lab", "application"])]
    pub(crate) skill: bool,
    /// Write a crate instead: a service and its test
    #[arg(long, group = "crate", conflicts_with = "from")]
    pub(crate) program: bool,
    /// Write a crate instead: a protocol and its test
    #[arg(long, group = "crate", conflicts_with = "from")]
    pub(crate) protocol: bool,
    /// Write a crate instead: a service, custom clients and a model of correct answers
    #[arg(long, group = "crate", conflicts_with = "from")]
    pub(crate) workload: bool,
    /// Write a folder instead: a scenario whose nodes run this command, and a client
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["from", "crate"])]
    pub(crate) command: Option<String>,
    /// Write a folder instead: a node that speaks Maelstrom's protocol
    #[arg(long, value_name = "LANGUAGE", conflicts_with_all = ["from", "crate", "command"])]
    pub(crate) node: Option<Language>,
    /// Write a folder instead: the skeleton of a lab; `seedbed list labs` shows them
    #[arg(long, value_name = "LAB", value_parser = labs::parser(), conflicts_with_all = ["from", "crate", "command", "node"])]
    pub(crate) lab: Option<&'static Lab>,
    /// The language of the skeleton
    #[arg(long, value_name = "LANGUAGE", default_value = "rust", requires = "lab")]
    pub(crate) language: Language,
    /// The source of the new crate's `seedbed` dependency: a folder or a git URL; by default the source of this program
    #[arg(long, value_name = "SOURCE", requires = "crate")]
    pub(crate) seedbed: Option<String>,
}

/// Writes the scenario or crate. Never overwrites a file.
pub(crate) fn run(args: &NewArgs, term: &Terminal) -> Result<Exit, Problem> {
    let named = (args.file != Path::new("-")).then_some(args.file.as_path());
    if args.application {
        return application::write_application(named, term);
    }
    if args.skill {
        return application::write_skill(named, term);
    }
    if let Some(given) = &args.command {
        return command::run(&args.file, given, term);
    }
    if let Some(language) = args.node {
        return node::run(&args.file, language, term);
    }
    if let Some(lab) = args.lab {
        return skeleton::run(&args.file, lab, args.language, term);
    }
    if let Some(template) = start::template(args) {
        return start::run(template, args, term);
    }
    let files = examples::files(&args.from);
    if !files.is_empty() && !args.from.is_file() {
        return write_example(args, files, term);
    }
    let text = scenarios::read_whole(&args.from)?;
    if args.file == Path::new("-") {
        term.data(&text);
        return Ok(Exit::Holds);
    }
    if let Some(recipe) = real_system::recipe(&args.file, &args.from)? {
        return real_system::run(&args.file, &text, &recipe, term);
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

fn write_example(args: &NewArgs, files: Vec<(&str, &str)>, term: &Terminal) -> Result<Exit, Problem> {
    // Several files cannot go to stdout.
    let own_name = Path::new(args.from.file_name().unwrap_or_default());
    let path = if args.file == Path::new("-") { own_name } else { &args.file };
    folder::write(path, files)?;
    let folder = quoted(&path.display().to_string());
    let scenario = quoted(&path.join(examples::SCENARIO).display().to_string());
    let test = format!("{} test {scenario}", quoted(&myself()));
    term.write(
        OutputStream::Stdout,
        &format!("wrote {folder}; read its README.md, and find its bug with\n  {test}\n"),
    );
    Ok(Exit::Holds)
}
