//! The subject of a grading: a given program, the skeleton in the current folder, or built-in code.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::builder::PossibleValuesParser;
use clap::{Args, ValueHint};
use testbed::{Bug, registry};
use toml::Table;

use crate::labs::{GUIDE, Lab, SubjectKind};
use crate::node_program;
use crate::problem::Problem;
use crate::values::{bug_parser, protocol_parser};

#[derive(Debug, Args)]
pub(super) struct SubjectArgs {
    /// Grade this program; by default the skeleton in the current folder is built
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "own")]
    bin: Option<PathBuf>,
    #[command(flatten)]
    own: BuiltInArgs,
}

#[derive(Debug, Args)]
#[group(id = "own", multiple = true)]
struct BuiltInArgs {
    /// Grade Seedbed's own solution
    #[arg(long)]
    built_in: bool,
    /// Grade it with another protocol
    #[arg(long, value_name = "NAME", value_parser = protocol_parser(), hide_possible_values = true)]
    protocol: Option<String>,
    /// Grade it with another engine
    #[arg(long, value_name = "NAME", hide_possible_values = true,
        value_parser = PossibleValuesParser::new(registry::ENGINES.iter().map(|engine| engine.name)))]
    engine: Option<String>,
    /// Grade it with a planted bug; `seedbed list bugs` shows them
    #[arg(long, value_name = "NAME", value_parser = bug_parser(), hide_possible_values = true)]
    bug: Option<Bug>,
}

/// The file that marks a kind of folder, the command that builds it, and the program that results.
const BUILDS: [(&str, &[&str], &str); 4] = [
    (
        "Cargo.toml",
        &["cargo", "build", "--quiet", "--release", "--target-dir", "target"],
        "target/release/node",
    ),
    ("go.mod", &["go", "build", "-o", "node"], "node"),
    ("Makefile", &["make", "--silent"], "node"),
    ("node.py", &[], "node.py"),
];

pub(super) struct Subject {
    kind: SubjectKind,
    /// The scenario's keys that select it.
    keys: Table,
    bug: Option<Bug>,
}

impl Subject {
    pub(super) fn of(args: &SubjectArgs, lab: &Lab) -> Result<Self, Problem> {
        let BuiltInArgs { built_in, protocol, engine, bug } = &args.own;
        let mut cluster = Table::new();
        let kind = if *built_in || protocol.is_some() || engine.is_some() || bug.is_some() {
            if !lab.has_built_in() {
                let what = format!("no built-in code solves the lab {}", lab.name);
                return Err(Problem::refused(what, "grade a skeleton's folder, or give --bin"));
            }
            let given = [("protocol", protocol), ("engine", engine)].into_iter();
            cluster.extend(given.filter_map(|(key, name)| Some((key.to_owned(), name.clone()?.into()))));
            SubjectKind::BuiltIn
        } else {
            let program = args.bin.clone().map_or_else(|| build(lab), Ok)?;
            cluster.extend(
                node_program::cluster_keys(&node_program::locate(&program)?, &[])
                    .into_iter()
                    .map(|(key, value)| (key.to_owned(), value)),
            );
            SubjectKind::Program
        };
        Ok(Self { kind, keys: Table::from_iter([("cluster".to_owned(), cluster.into())]), bug: *bug })
    }

    pub(super) fn kind(&self) -> SubjectKind {
        self.kind
    }

    pub(super) fn keys(&self) -> &Table {
        &self.keys
    }

    pub(super) fn bug(&self) -> Option<Bug> {
        self.bug
    }
}

/// Builds the skeleton in the current folder, and returns its program.
fn build(lab: &Lab) -> Result<PathBuf, Problem> {
    // Another project's build could take long, or do anything. So only a folder that `new --lab` has marked is built.
    let found = BUILDS.iter().find(|(marker, ..)| Path::new(marker).is_file() && Path::new(GUIDE).is_file());
    let Some((_, words, program)) = found else {
        let help = format!("start with `seedbed new NAME --lab {}`, or give --bin or --built-in", lab.name);
        return Err(Problem::refused("this folder holds no skeleton of a lab", help));
    };
    if let [tool, arguments @ ..] = words {
        // Standard output may carry JSON.
        match Command::new(tool).args(arguments).stdout(io::stderr()).status() {
            Ok(status) if status.success() => {}
            Ok(_) => {
                return Err(Problem::refused(
                    format!("`{}` failed", words.join(" ")),
                    "fix the errors above",
                ));
            }
            Err(error) => {
                return Err(Problem::refused(format!("{tool}: {error}"), "install it, or give --bin"));
            }
        }
    }
    Ok(program.into())
}
