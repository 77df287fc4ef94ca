//! The subject `database`: SQL sessions on a store of one data group.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use contract::figure::{self, Figure, Row};
use contract::{Bugs, ClientId, GroupId};
use protocols::percolator::{Region, Span};
use sql::{Command, Outcome, Session, Settings};
use timeline::Stage;
use transaction::Isolation;

use super::{CLIENTS_MAX, ShardedStore, client};
use crate::subject::{CommandResult, Options, Subject, unknown, words};
use crate::syntax::Argument;

/// The client that runs the watched queries.
const WATCHER: ClientId = ClientId(CLIENTS_MAX + 1);
/// A statement may sleep, as an index build does. It gets this many waits of a second.
const WAITS_MAX: usize = 60;

/// The rows of a result, or else its tag or its error.
type Answer = Result<Vec<String>, String>;

/// The code of a statement's error, once it has failed.
type ErrorSlot = Rc<Cell<Option<&'static str>>>;

struct SqlDatabase {
    store: ShardedStore,
    /// A statement takes its session out while it runs.
    sessions: BTreeMap<ClientId, Rc<Cell<Option<Session>>>>,
    /// The label and the query of each row of the figures.
    watches: Vec<(String, String)>,
    /// That of the script's latest statement.
    latest_error: ErrorSlot,
}

pub(crate) fn start_database(bugs: Bugs, options: Options<'_>) -> CommandResult<Box<dyn Subject>> {
    options.finish()?;
    let founding = vec![Region { span: Span::all(), version: 1, group: GroupId(1), moving_from: None }];
    let mut store = ShardedStore::new("sql", 1, founding, Isolation::Serializable, bugs);
    // The keys of SQL are binary, so the requests would tell a reader nothing.
    store.records_messages = false;
    Ok(Box::new(SqlDatabase {
        store,
        sessions: BTreeMap::new(),
        watches: Vec::new(),
        latest_error: Rc::default(),
    }))
}

fn answer_of(outcome: &Outcome) -> Answer {
    let line = |row: &Vec<_>| Vec::from_iter(row.iter().map(ToString::to_string)).join(" ").trim().to_owned();
    let lines = outcome.rows.iter().map(line);
    match outcome.command {
        _ if outcome.columns.is_empty() => Err(outcome.tag()),
        // An empty line separates the plan from its bytecode, which is too long for a step.
        Command::Explain => Ok(lines.take_while(|line| !line.is_empty()).collect()),
        _ => Ok(lines.collect()),
    }
}

impl SqlDatabase {
    fn statement(
        &mut self,
        client: ClientId,
        text: String,
        code: ErrorSlot,
    ) -> impl Future<Output = Answer> + use<> {
        let (database, slot) =
            (self.store.database(client), Rc::clone(self.sessions.entry(client).or_default()));
        async move {
            let mut session = slot.take().unwrap_or_else(|| Session::new(database, Settings::default()));
            let result = session.execute(&text, &[]).await;
            slot.set(Some(session));
            code.set(result.as_ref().err().map(|error| error.state.code()));
            answer_of(&result.map_err(|error| format!("error {}: {error}", error.state.code()))?)
        }
    }

    fn wait_until(&mut self, is_done: impl Fn(&ShardedStore) -> bool) {
        self.store.settle();
        for _ in 0..WAITS_MAX {
            if is_done(&self.store) {
                return;
            }
            self.store.wait(Duration::from_secs(1));
        }
    }
}

impl Subject for SqlDatabase {
    fn stage(&self) -> &Stage {
        &self.store.stage
    }

    fn execute(&mut self, name: &str, arguments: &[Argument]) -> CommandResult<String> {
        match (name, &words(arguments)[..]) {
            ("sql", [who, text]) => {
                let who = client(who)?;
                self.latest_error = Rc::default();
                let statement = self.statement(who, text.clone(), Rc::clone(&self.latest_error));
                let work = async {
                    match statement.await {
                        Ok(rows) if rows.is_empty() => "no rows".to_owned(),
                        Ok(rows) => rows.join("; "),
                        Err(text) => text,
                    }
                };
                self.store.call(who, text.clone(), work)?;
                self.wait_until(|store| !store.open.contains_key(&who));
            }
            ("watch", [label, query]) => self.watches.push((label.clone(), query.clone())),
            _ => return unknown("`sql C \"STATEMENT\"` and `watch LABEL \"QUERY\"`"),
        }
        Ok(String::new())
    }

    fn bare_answer(&self) -> Option<String> {
        self.latest_error.get().map(|code| format!("error {code}"))
    }

    fn figure(&mut self) -> Figure {
        let watches = (0..).step_by(2).zip(self.watches.clone());
        let row = |(colour, (label, query)): (u64, (String, String))| {
            let statement = self.statement(WATCHER, query, Rc::default());
            let answer = self.store.spawn(WATCHER, statement);
            self.wait_until(|_| answer.borrow().is_some());
            let answer = answer.take().unwrap_or_else(|| Err("no answer".to_owned()));
            let mut row =
                Row::new(label, answer.iter().flatten(), |text| figure::Cell::new(text, colour).into());
            row.remarks.extend(answer.err());
            row
        };
        watches.map(row).collect()
    }
}
