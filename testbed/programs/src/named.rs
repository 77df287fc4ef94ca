//! Clients whose operations are a name and a JSON value, as in a history file. Any model of `seedbed check` judges them.

use std::collections::BTreeSet;
use std::future::Future;
use std::ops::Deref;
use std::rc::Rc;

use checker::Budget;
use checker::models::AnyModel;
use contract::ClientId;
use program::Node;
use program::time::sleep;
use serde_json::Value;

use super::client::SKIPPED;
use super::{Failure, Testbed};
use harness::history::judge::HistoryCheck;
use harness::history::models::judge_recording;
use harness::history::records::{Records, SharedRecords};
use harness::spec::RunSpec;
use harness::spec::arrivals::arrivals_of_client;

/// A client of [`Testbed::clients_of_model`]. It dereferences to its machine.
pub struct NamedClient {
    node: Node,
    records: SharedRecords,
    /// The operations to invoke. `None` means all.
    only: Option<BTreeSet<u64>>,
    arrived: u64,
}

impl NamedClient {
    /// Runs `request`, and records it as the operation `f` with the argument `value`. Its answer is null if it has no
    /// result. The outcome is unknown if the request never ends, or if the caller cancels it.
    ///
    /// # Errors
    /// The error of `request`.
    pub async fn call(
        &mut self,
        f: &str,
        value: impl Into<Value>,
        request: impl Future<Output = Result<Value, Failure>>,
    ) -> Result<Value, Failure> {
        let (me, arrival) = (ClientId(self.node.number()), self.arrived);
        self.arrived += 1;
        if self.only.as_ref().is_some_and(|only| !only.contains(&arrival)) {
            sleep(SKIPPED).await;
            return Err(Failure::no_effect("this run does without it"));
        }
        self.records.borrow_mut().invoke_call(
            self.node.clock(),
            (me, arrival),
            f,
            [Value::Null, value.into()],
        );
        let ended = request.await;
        self.records.borrow_mut().complete_call(self.node.clock(), me, Failure::outcome(ended.clone()));
        ended
    }
}

impl Deref for NamedClient {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Testbed {
    /// Sets the program of each client, and the model that checks their operations. `seedbed list models` shows the
    /// models and their operations.
    ///
    /// # Panics
    /// If no model has this name.
    pub fn clients_of_model<F: Future<Output = ()> + 'static>(
        &mut self,
        model: &str,
        program: impl Fn(NamedClient) -> F + 'static,
    ) {
        let model = AnyModel::named(model)
            .unwrap_or_else(|| panic!("there is no model `{model}`; `seedbed list models` shows them"));
        self.clients = Some(Box::new(move |spec, records| {
            records.borrow_mut().set_call_model(model);
            let records = Rc::clone(records);
            let only = spec.only.clone();
            let consistency = spec.consistency();
            let client = move |node: Node, _: &Rc<RunSpec>| -> super::BoxedFuture<()> {
                let only = only.as_ref().map(|only| arrivals_of_client(only, ClientId(node.number())));
                Box::pin(program(NamedClient { node, records: Rc::clone(&records), only, arrived: 0 }))
            };
            let judge = move |budget, records: &mut Records, _: &mut harness::report::limit::Ask<'_>| {
                Ok(judge_recording(
                    &records.finish_calls(model),
                    (model, consistency, &[]),
                    budget,
                    &records.recorder(),
                )
                .0)
            };
            (Box::new(client), HistoryCheck::Model(Box::new(judge), Budget { steps: spec.checks.steps }))
        }));
    }
}
