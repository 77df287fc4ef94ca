//! Records calls: operations that are a name and JSON values, as in a history file.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use checker::formats::{self, Kind, Record, Recording};
use checker::models::AnyModel;
use contract::{ClientId, Outcome, Time};
use serde_json::Value;

use super::records::Records;
use crate::observe;
use crate::text::shown;

/// The calls of all clients.
#[derive(Debug, Default)]
pub(super) struct CallHistory {
    recorder: formats::Recorder,
    /// `None` if the run's history does not consist of calls.
    model: Option<AnyModel>,
    finished: Option<Arc<Recording>>,
    events: usize,
    /// The start of each client's open call, and whether it has a value.
    open: BTreeMap<ClientId, (Time, bool)>,
}

impl CallHistory {
    pub(super) fn add(&mut self, now: Time, client: ClientId, kind: Kind, f: &str, [key, value]: [Value; 2]) {
        self.events += 1;
        let record = Record {
            line: self.events,
            time: now,
            process: client.0.into(),
            kind,
            f: f.to_owned(),
            key,
            value,
        };
        self.recorder.add(record, None).expect("a client has one operation at a time");
    }
}

impl Records {
    /// Records an invocation. `arguments` are its key and its value. An earlier operation that is still open was given up.
    pub fn invoke_call(
        &mut self,
        now: Time,
        (client, arrival): (ClientId, u64),
        f: &str,
        arguments: [Value; 2],
    ) {
        self.complete_call(now, client, Outcome::Unknown);
        self.calls.open.insert(client, (now, !arguments[1].is_null()));
        self.count_invocation(now, client, arrival);
        let given = || arguments.iter().filter(|it| !it.is_null()).map(|it| shown(&it.to_string()));
        self.recorder().with(|timeline| {
            timeline.invoke(now, client, Rc::new(format!("{f}({})", Vec::from_iter(given()).join(", "))))
        });
        observe::note_data(&self.recorder(), client, |data| data.arguments.extend(given()));
        self.calls.add(now, client, Kind::Invoke, f, arguments);
    }

    /// Records the end of a client's open operation, if it has one.
    pub fn complete_call(&mut self, now: Time, client: ClientId, outcome: Outcome<Value>) {
        self.expire_leases(now);
        let Some((since, has_value)) = self.calls.open.remove(&client) else { return };
        self.count_outcome(now, client, since, &outcome);
        if let Outcome::Ok(answer) = &outcome {
            observe::note_data(&self.recorder(), client, |data| {
                data.results.push(shown(&answer.to_string()))
            });
        }
        observe::complete(&self.recorder(), now, client, &outcome, |answer| {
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
        self.calls.add(now, client, kind, "", [Value::Null, value]);
    }

    /// Makes the calls the run's history, even if the run ends before they are judged.
    pub fn set_call_model(&mut self, model: AnyModel) {
        self.calls.model = Some(model);
    }

    /// Ends the history of calls.
    pub fn take_calls(&mut self, model: AnyModel) -> Recording {
        let mut recording = std::mem::take(&mut self.calls.recorder).finish();
        recording.model = Some(model.name().to_owned());
        recording
    }

    /// Like [`Self::take_calls`], but keeps the history for the run's result.
    pub fn finish_calls(&mut self, model: AnyModel) -> Arc<Recording> {
        let finished = self.calls.finished.take().unwrap_or_else(|| Arc::new(self.take_calls(model)));
        Arc::clone(self.calls.finished.insert(finished))
    }

    /// The history for the run's result, if it consists of calls.
    pub(crate) fn call_history(&mut self) -> Option<Arc<Recording>> {
        self.calls.model.map(|model| self.finish_calls(model))
    }
}
