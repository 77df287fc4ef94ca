//! The operations that a test's commands print, as events of a history file without times.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use contract::{ClientId, Outcome, Time};
use serde_json::{Map, Value};

use harness::client::FINAL;
use harness::history::records::SharedRecords;

/// More clients than this mean that each operation names a new one.
const CLIENTS_MAX: u16 = 1000;

#[derive(Clone)]
pub(super) struct PrintedHistory {
    records: SharedRecords,
    /// By the worker that runs a command, and the JSON of the field `client`. So copies need not agree on numbers.
    clients: Rc<RefCell<BTreeMap<(usize, String), ClientId>>>,
}

impl PrintedHistory {
    pub(super) fn new(records: &SharedRecords) -> Self {
        Self { records: Rc::clone(records), clients: Rc::default() }
    }
}

/// Records the events of one process.
pub(super) struct HistoryWriter {
    history: PrintedHistory,
    worker: usize,
    /// Its clients with an open operation.
    open: BTreeSet<ClientId>,
}

impl HistoryWriter {
    pub(super) fn new(history: &PrintedHistory, worker: usize) -> Self {
        Self { history: history.clone(), worker, open: BTreeSet::new() }
    }

    /// Records a line if it is an event, and returns whether it is one. The error says why it cannot follow.
    pub(super) fn take(&mut self, now: Time, line: &str) -> Result<bool, String> {
        let Ok(mut event) = serde_json::from_str::<Map<String, Value>>(line) else { return Ok(false) };
        let mut field = |name| event.remove(name).unwrap_or_default();
        let outcome = match field("type").as_str() {
            Some("invoke") => None,
            Some("ok") => Some(Outcome::Ok(field("value"))),
            Some("fail") => Some(Outcome::Fail),
            Some("info") => Some(Outcome::Unknown),
            _ => return Ok(false),
        };
        let client = self.client(&field("client"))?;
        let records = &mut *self.history.records.borrow_mut();
        match outcome {
            Some(outcome) if self.open.remove(&client) => records.complete_call(now, client, outcome),
            Some(_) => return Err("its client has no open operation".to_owned()),
            None if !self.open.insert(client) => {
                return Err("its client has an open operation; give each thread its own `client`".to_owned());
            }
            None => {
                let Value::String(f) = field("f") else { return Err("it needs a name in `f`".to_owned()) };
                records.invoke_call(now, (client, FINAL), &f, [field("key"), field("value")]);
            }
        }
        Ok(true)
    }

    fn client(&self, name: &Value) -> Result<ClientId, String> {
        let clients = &mut *self.history.clients.borrow_mut();
        let next = ClientId(clients.len() as u16 + 1);
        let client = *clients.entry((self.worker, name.to_string())).or_insert(next);
        if client.0 > CLIENTS_MAX {
            Err(format!("there are more than {CLIENTS_MAX} clients"))
        } else {
            Ok(client)
        }
    }

    /// The process has ended, so nobody learns the outcomes of its open operations.
    pub(super) fn close(self, now: Time) {
        for client in self.open {
            self.history.records.borrow_mut().complete_call(now, client, Outcome::Unknown);
        }
    }
}
