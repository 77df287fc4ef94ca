//! One type for all kinds of clients in a run.

use std::rc::Rc;

use contract::{Address, ClientId, Response, TimerId};

use crate::client::Client;
use crate::plan::Plan;
use crate::records::SharedRecords;
use crate::service::Answer;
use crate::session::{Env, Wire};
use crate::transaction::Link;
use crate::transaction::operator::chores;
use crate::transaction_client;

/// A client of either kind of store, or an operator.
pub(crate) enum AnyClient<M> {
    Operations(Box<Client<M>>),
    /// A client whose tasks receive events through this link.
    Tasks(Link<M>),
}

impl<M: Wire> AnyClient<M> {
    /// Starts a plan's clients and then its operators, each in its own environment. `retries` says whether the protocol
    /// deduplicates retried requests.
    pub(crate) fn start_all(
        plan: &Plan,
        env: impl Fn(ClientId) -> Env<M>,
        retries: bool,
        records: &SharedRecords,
    ) -> Vec<Self> {
        let transactions = plan.transactions.clone().map(Rc::new);
        let client = |me: ClientId| {
            let place = me.slot() % plan.workloads.len();
            let (me, work) = ((me, env(me)), &plan.workloads[place]);
            match &transactions {
                None => Self::Operations(Box::new(Client::start(me, plan, work, retries, records))),
                Some(transactions) => {
                    Self::Tasks(transaction_client::start(me, plan, transactions, work, records))
                }
            }
        };
        let mut clients: Vec<Self> = (1..=plan.world.clients).map(ClientId).map(client).collect();
        let operators = (plan.world.clients + 1..).map(ClientId).zip(chores(plan));
        clients.extend(operators.map(|(me, chore)| {
            let transactions = transactions.as_ref().expect("only a database has chores");
            Self::Tasks(chore.start((me, env(me)), plan, transactions, records))
        }));
        clients
    }

    pub(crate) fn on_response(&mut self, from: Address, response: Response<Answer>) {
        match self {
            Self::Operations(client) => client.on_response(from, response),
            Self::Tasks(link) => link.on_response(from, response),
        }
    }

    pub(crate) fn on_timer(&mut self, timer: TimerId) {
        match self {
            Self::Operations(client) => client.on_timer(timer),
            Self::Tasks(link) => link.on_timer(timer),
        }
    }
}
