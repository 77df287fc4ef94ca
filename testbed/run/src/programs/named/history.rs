//! Records operations that are a name and a JSON value.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use checker::formats::{self, Kind, Record, Recording};
use checker::models::AnyModel;
use contract::{ClientId, Outcome, Time};
use serde_json::Value;

use crate::history::records::SharedRecords;
use crate::observe;
use crate::text::shown;

/// The history of all clients. The run's records only count its operations.
pub(crate) struct NamedHistory {
    records: SharedRecords,
    recorder: RefCell<formats::Recorder>,
    events: Cell<usize>,
    /// The start of each client's open operation, and whether it has a value.
    open: RefCell<BTreeMap<ClientId, (Time, bool)>>,
}

impl NamedHistory {
    pub(crate) fn new(records: &SharedRecords) -> Self {
        let (recorder, events, open) = Default::default();
        Self { records: Rc::clone(records), recorder, events, open }
    }

    fn add(&self, now: Time, client: ClientId, kind: Kind, f: &str, [key, value]: [Value; 2]) {
        let recorder = &mut *self.recorder.borrow_mut();
        self.events.update(|events| events + 1);
        // The clocks of clients may disagree. The order of the events decides.
        let (line, time) = (self.events.get(), now.max(recorder.now()));
        let record = Record { line, time, process: client.0.into(), kind, f: f.to_owned(), key, value };
        recorder.add(record, None).expect("a client has one operation at a time");
    }

    /// Records an invocation. `arguments` are its key and its value. An earlier operation that is still open was given up.
    pub(crate) fn invoke(
        &self,
        now: Time,
        (client, arrival): (ClientId, u64),
        f: &str,
        arguments: [Value; 2],
    ) {
        self.complete(now, client, Outcome::Unknown);
        self.open.borrow_mut().insert(client, (now, !arguments[1].is_null()));
        self.records.borrow_mut().count_invocation(now, client, arrival);
        self.records.borrow().recorder().with(|timeline| {
            let given =
                Vec::from_iter(arguments.iter().filter(|it| !it.is_null()).map(|it| shown(&it.to_string())));
            timeline.invoke(now, client, Rc::new(format!("{f}({})", given.join(", "))))
        });
        self.add(now, client, Kind::Invoke, f, arguments);
    }

    /// Records the end of a client's open operation, if it has one.
    pub(crate) fn complete(&self, now: Time, client: ClientId, outcome: Outcome<Value>) {
        let Some((since, has_value)) = self.open.borrow_mut().remove(&client) else { return };
        self.records.borrow_mut().count_outcome(now, client, since, &outcome);
        observe::complete(&self.records.borrow().recorder(), now, client, &outcome, |answer| {
            // Null is a read's answer, but only ends a write.
            Rc::new(if has_value && answer.is_null() {
                "done".to_owned()
            } else {
                shown(&answer.to_string())
            })
        });
        let (kind, value) = match outcome {
            Outcome::Ok(value) => (Kind::Ok, value),
            Outcome::Fail => (Kind::Fail, Value::Null),
            Outcome::Unknown => (Kind::Info, Value::Null),
        };
        self.add(now, client, kind, "", [Value::Null, value]);
    }

    /// Ends the history.
    pub(crate) fn take(&self, model: AnyModel) -> Recording {
        let mut recording = self.recorder.take().finish();
        recording.model = Some(model.name().to_owned());
        recording
    }
}
