//! `seedbed sql`: a shell for a database in a folder or on a cluster.
//!
//! A script stops at its first error, unless `--keep-going` is given. In both cases, the exit code is then 2.

mod backend;
mod backslash;
mod input;
mod output;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::ValueHint;
use server::LocalDatabase;
use sql::{Command, Error, STATEMENT_BYTES_MAX, Script, SqlState, Status};

use self::backend::Backend;
use self::backslash::Backslash;
use self::input::{Input, Line};
use super::real::{ADDRESS, address, engine_parser};
use crate::exit::Exit;
use crate::problem::{Problem, warn};
use crate::term::Terminal;

#[derive(Debug, clap::Args)]
pub(crate) struct SqlArgs {
    /// Nodes of a cluster; the first that can be reached is used
    #[arg(long, value_name = "ADDR,ADDR", value_parser = address, value_delimiter = ',', default_value = ADDRESS)]
    addr: Vec<SocketAddr>,
    /// Use the database in this folder instead; it is created if it is missing
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, conflicts_with = "addr")]
    data: Option<PathBuf>,
    /// Run these statements instead of reading standard input
    #[arg(short, long, value_name = "SQL", allow_hyphen_values = true)]
    command: Option<String>,
    /// The engine for --data [default: the database's own, or lsm]
    #[arg(long, value_name = "NAME", value_parser = engine_parser(), requires = "data")]
    engine: Option<String>,
    /// Go on after a statement fails, as on a terminal
    #[arg(long)]
    keep_going: bool,
    /// Print one line of JSON for each statement
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(args: &SqlArgs, term: &Terminal) -> Result<Exit, Problem> {
    let input = Input::new(args.command.clone())?;
    let shell = async |backend: Backend<'_>| {
        Shell { args, term, backend, input, line: 1, has_failed: false }.run().await
    };
    match &args.data {
        Some(folder) => LocalDatabase::run(folder, args.engine.as_deref(), async |local| {
            for tail in local.torn_tails() {
                let help =
                    "a crash leaves such a tail; if there was none, the file is damaged and rows may be lost";
                warn(&format!("{}: cut off the tail of {tail}", folder.display()), help);
            }
            shell(Backend::folder(local)).await
        })?,
        None => rig::block_on(shell(Backend::server(&args.addr)?)),
    }
}

struct Shell<'a> {
    args: &'a SqlArgs,
    term: &'a Terminal,
    backend: Backend<'a>,
    input: Input,
    /// The line at which the next statement begins.
    line: usize,
    has_failed: bool,
}

impl Shell<'_> {
    async fn run(mut self) -> Result<Exit, Problem> {
        let mut script = Script::default();
        while !self.must_stop() {
            if let Some(statement) = script.next_statement() {
                self.execute(statement).await?;
                continue;
            }
            if script.rest().len() > STATEMENT_BYTES_MAX {
                // The session refuses it. Its end is unknown, so nothing after it can run.
                self.execute(script.rest()).await?;
                return Ok(Exit::BadInput);
            }
            match self.input.read(self.prompt(&script))? {
                Line::Text(line) => {
                    match Backslash::parse(&line).filter(|_| script.is_between_statements()) {
                        None => script.push_line(&line),
                        Some(Backslash::Quit) => break,
                        Some(command) => {
                            // Only blanks and comments are left.
                            self.line += std::mem::take(&mut script).rest().matches('\n').count();
                            self.backslash(command, &line).await?;
                            self.line += 1;
                        }
                    }
                }
                Line::Cancelled => script = Script::default(),
                Line::End => {
                    // The last statement needs no semicolon.
                    self.execute(script.rest()).await?;
                    break;
                }
            }
        }
        if self.backend.status() != Status::Idle {
            warn("the open transaction was rolled back", "only COMMIT keeps its changes");
        }
        Ok(if self.has_failed && !self.input.is_terminal() { Exit::BadInput } else { Exit::Holds })
    }

    fn must_stop(&self) -> bool {
        self.backend.has_failed() || (self.has_failed && !self.args.keep_going && !self.input.is_terminal())
    }

    /// The marks are those of `psql`.
    fn prompt(&self, script: &Script) -> &'static str {
        match self.backend.status() {
            _ if self.input.is_terminal() && script.has_statement() => "sql-> ",
            Status::InTransaction => "sql*> ",
            Status::Failed => "sql!> ",
            _ => "sql=> ",
        }
    }

    async fn backslash(&mut self, command: Backslash, line: &str) -> Result<(), Problem> {
        let query = match &command {
            Backslash::Relations(query) | Backslash::Columns(query) => query,
            Backslash::Quit | Backslash::Restriction => return Ok(()),
            Backslash::Help => {
                self.term.write(Terminal::people(self.args.json), backslash::HELP);
                return Ok(());
            }
            Backslash::Unknown => {
                let message = r"this shell supports only \d, \d NAME, \dt, \dv and \q";
                self.report(&SqlState::FeatureNotSupported.error(message), line);
                return Ok(());
            }
        };
        match self.backend.execute(query).await? {
            Ok(outcome) if matches!(command, Backslash::Columns(_)) && outcome.rows.is_empty() => {
                self.report(&SqlState::UndefinedTable.error("no table or valid view has this name"), line)
            }
            Ok(outcome) => output::outcome(&outcome, self.args.json, self.term),
            Err(error) => self.report(&error.state.error(&error), line),
        }
        Ok(())
    }

    fn report(&mut self, error: &Error, statement: &str) {
        self.has_failed = true;
        output::error(error, statement, (self.input.name(), self.line), self.args.json, self.term);
    }

    async fn execute(&mut self, statement: &str) -> Result<(), Problem> {
        match self.backend.execute(statement).await? {
            Ok(outcome) if outcome.command == Command::Empty => {}
            Ok(outcome) => output::outcome(&outcome, self.args.json, self.term),
            Err(error) => self.report(&error, statement),
        }
        self.line += statement.matches('\n').count();
        Ok(())
    }
}
