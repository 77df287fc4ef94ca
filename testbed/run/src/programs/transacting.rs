//! A client that runs a scenario's transactions through a program's request function.

use std::future::Future;
use std::rc::Rc;

use checker::isolation::Outcome;
use checker::isolation::lists::Action;
use contract::ClientId;
use program::Node;
use program::time::{Instant, sleep_until, timeout};

use super::Failure;
use crate::history::records::{SharedRecords, TransactionActions};
use crate::spec::RunSpec;
use crate::spec::arrivals::{Arrivals, arrivals_of_client};
use crate::workload::transactions::{TransactionBody, TransactionGenerator, TransactionOp};

/// Transactions arrive on the client's own schedule, and queue while another is in flight.
pub(super) async fn run<F: Future<Output = Result<Vec<Action>, Failure>>>(
    node: Node,
    spec: Rc<RunSpec>,
    records: SharedRecords,
    request: Rc<impl Fn(Node, Vec<Action>) -> F>,
) {
    let me = ClientId(node.number());
    let workload = &spec.workloads[spec.workload_of(me)];
    let transactions = spec
        .transactions
        .as_ref()
        .expect("a run with transaction clients must have a `[transactions]` section");
    let mut arrivals = Arrivals::new(&spec, me);
    let mut programs = TransactionGenerator::new(spec.seed, me, workload, transactions);
    let only = spec.only.as_ref().map(|only| arrivals_of_client(only, me));
    let mut arrives = Instant::default();
    for arrival in 0.. {
        arrives += arrivals.next_gap();
        // Generate the transaction even if this run skips it, so that later transactions get the same random numbers.
        let program = programs.draw();
        sleep_until(arrives).await;
        if only.as_ref().is_some_and(|only| !only.contains(&arrival)) {
            continue;
        }
        let TransactionBody::Lists(ops) = &program.0 else {
            unreachable!("user programs support only transaction workloads that read and append to lists")
        };
        let asked: Vec<Action> = ops.iter().map(action).collect();
        records.borrow_mut().arrived(me, arrivals.latest());
        records.borrow_mut().begin_transaction(node.clock(), me, arrival, program.possible_writes());
        let ended = timeout(workload.timeout, request(node.clone(), asked.clone())).await;
        let (outcome, actions) = match ended.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(actions) => {
                let is_done = actions.len() == asked.len() && actions.iter().zip(&asked).all(matches_request);
                assert!(
                    is_done,
                    "the transaction should perform the actions {asked:?}, but returned {actions:?}"
                );
                (Outcome::Committed, TransactionActions::Lists(actions))
            }
            Err(Failure::NoEffect(_)) => (Outcome::Aborted, program.possible_writes()),
            Err(Failure::Unknown(_)) => (Outcome::Unknown, program.possible_writes()),
        };
        records.borrow_mut().end_transaction(node.clock(), me, outcome, actions);
    }
}

fn action(op: &TransactionOp) -> Action {
    match *op {
        TransactionOp::Read(key) => Action::Read { key: key.into(), values: Vec::new() },
        TransactionOp::Write(key, value) => Action::Append { key: key.into(), value },
    }
}

/// Whether a performed action matches the requested one.
fn matches_request((done, asked): (&Action, &Action)) -> bool {
    match (done, asked) {
        (Action::Read { key, .. }, Action::Read { key: asked, .. }) => key == asked,
        _ => done == asked,
    }
}
