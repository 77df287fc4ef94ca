//! One type for all kinds of clients in a run.

use std::rc::Rc;

use ::transaction::ClusterLink;
use contract::{Address, ClientId, Response, TimerId};
use harness::RunSpec;
use harness::records::SharedRecords;

use crate::client::KvClientDriver;
use crate::client_env::Env;
use crate::service::AnyAnswer;
use crate::transaction::operator::maintenance_tasks;
use crate::transaction::{self, StoreMetadata};
use crate::transport::store_response;

/// A client of either kind of store, or an operator.
pub(crate) enum AnyClient {
    Operations(Box<KvClientDriver>),
    /// A client whose tasks receive events through this link.
    Tasks(Rc<ClusterLink>),
    /// A client that the SQL tier runs.
    Sql,
}

impl AnyClient {
    /// Starts a spec's clients and then its operators, each in its own environment. `retries` says whether the protocol
    /// deduplicates retried requests.
    pub(crate) fn start_all(
        spec: &RunSpec,
        env: &dyn Fn(ClientId) -> Env,
        retries: bool,
        store: Option<&Rc<StoreMetadata>>,
        records: &SharedRecords,
    ) -> Vec<Self> {
        let client = |me: ClientId| {
            let (me, work) = ((me, env(me)), &spec.workloads[spec.workload_of(me)]);
            match store {
                _ if spec.sql.is_some() => Self::Sql,
                None => Self::Operations(Box::new(KvClientDriver::start(me, spec, work, retries, records))),
                Some(store) => Self::Tasks(transaction::client::start(me, spec, store, work, records)),
            }
        };
        let mut clients: Vec<Self> = (1..=spec.world.clients).map(ClientId).map(client).collect();
        let operators = (spec.world.clients + 1..).map(ClientId).zip(maintenance_tasks(spec));
        clients.extend(operators.map(|(me, task)| {
            let store = store.expect("maintenance tasks require a transactional store");
            Self::Tasks(task.start((me, env(me)), spec, store, records))
        }));
        clients
    }

    pub(crate) fn begin_load(&mut self, spec: &RunSpec) {
        match self {
            Self::Operations(client) => client.begin_load(spec),
            Self::Tasks(_) | Self::Sql => unreachable!("only a key-value workload has a preload"),
        }
    }

    pub(crate) fn on_response(&mut self, from: Address, response: Response<AnyAnswer>) {
        match self {
            Self::Operations(client) => client.on_response(from, response),
            Self::Tasks(link) => link.on_response(from, store_response(response)),
            Self::Sql => unreachable!("the SQL tier takes the events of its clients"),
        }
    }

    pub(crate) fn on_timer(&mut self, timer: TimerId) {
        match self {
            Self::Operations(client) => client.on_timer(timer),
            Self::Tasks(link) => link.on_timer(timer),
            Self::Sql => unreachable!("a SQL client sets no timer"),
        }
    }
}
