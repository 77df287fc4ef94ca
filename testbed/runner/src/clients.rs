//! One type for all kinds of clients in a run.

use std::rc::Rc;

use ::transaction::ClusterLink;
use contract::{Address, ClientId, Response, TimerId};
use run::RunSpec;
use run::records::SharedRecords;

use crate::client::KvClientDriver;
use crate::client_env::Env;
use crate::service::AnyAnswer;
use crate::transaction::operator::maintenance_tasks;
use crate::transaction::{self, StoreMetadata};

/// A client of either kind of store, or an operator.
pub(crate) enum AnyClient {
    Operations(Box<KvClientDriver>),
    /// A client whose tasks receive events through this link.
    Tasks(Rc<ClusterLink>),
}

impl AnyClient {
    /// Starts a spec's clients and then its operators, each in its own environment. `retries` says whether the protocol
    /// deduplicates retried requests.
    pub(crate) fn start_all(
        spec: &RunSpec,
        env: &dyn Fn(ClientId) -> Env,
        retries: bool,
        records: &SharedRecords,
    ) -> Vec<Self> {
        let store = spec.transactions.clone().map(StoreMetadata::new);
        let client = |me: ClientId| {
            let (me, work) = ((me, env(me)), &spec.workloads[spec.workload_of(me)]);
            match &store {
                None => Self::Operations(Box::new(KvClientDriver::start(me, spec, work, retries, records))),
                Some(store) => Self::Tasks(transaction::client::start(me, spec, store, work, records)),
            }
        };
        let mut clients: Vec<Self> = (1..=spec.world.clients).map(ClientId).map(client).collect();
        let operators = (spec.world.clients + 1..).map(ClientId).zip(maintenance_tasks(spec));
        clients.extend(operators.map(|(me, task)| {
            let store = store.as_ref().expect("maintenance tasks require a transactional store");
            Self::Tasks(task.start((me, env(me)), spec, store, records))
        }));
        clients
    }

    pub(crate) fn on_response(&mut self, from: Address, response: Response<AnyAnswer>) {
        match self {
            Self::Operations(client) => client.on_response(from, response),
            Self::Tasks(link) => {
                let result = response.result.map(|answer| match answer {
                    AnyAnswer::Percolator(answer) => *answer,
                    other => unreachable!("expected an answer of the store, got {other}"),
                });
                link.on_response(from, Response { seq: response.seq, result });
            }
        }
    }

    pub(crate) fn on_timer(&mut self, timer: TimerId) {
        match self {
            Self::Operations(client) => client.on_timer(timer),
            Self::Tasks(link) => link.on_timer(timer),
        }
    }
}
