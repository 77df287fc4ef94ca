//! A client that runs a scenario's transactions through a program's request function.

use std::future::Future;
use std::rc::Rc;

use checker::isolation::Outcome;
use checker::isolation::lists::Action;
use contract::ClientId;
use program::Node;
use program::time::{Instant, sleep_until, timeout};

use super::Failure;
use crate::arrivals::{Arrivals, of_client};
use crate::records::{Did, SharedRecords};
use crate::spec::RunSpec;
use crate::workload::transactions::{Body, Programs, Step};

/// Transactions arrive on the client's own schedule, and queue while another is in flight.
pub(super) async fn run<F: Future<Output = Result<Vec<Action>, Failure>>>(
    node: Node,
    spec: Rc<RunSpec>,
    records: SharedRecords,
    request: Rc<impl Fn(Node, Vec<Action>) -> F>,
) {
    let me = ClientId(node.number());
    let place = me.slot() % spec.workloads.len();
    let workload = &spec.workloads[place];
    let transactions = spec.transactions.as_ref().expect("a scenario with such clients has transactions");
    let mut arrivals = Arrivals::new(&spec, me);
    let mut programs = Programs::new(spec.seed, me, workload, transactions);
    let only = spec.only.as_ref().map(|only| of_client(only, me));
    let mut arrives = Instant::default();
    for arrival in 0.. {
        arrives += arrivals.gap();
        // Every arrival takes the same draws, whatever comes of it.
        let program = programs.draw();
        sleep_until(arrives).await;
        if only.as_ref().is_some_and(|only| !only.contains(&arrival)) {
            continue;
        }
        let Body::Lists(steps) = &program.0 else { unreachable!("a scenario's workloads are checked") };
        let asked: Vec<Action> = steps.iter().map(action).collect();
        records.borrow_mut().begin(node.clock(), me, arrival, program.may_do());
        let ended = timeout(workload.timeout, request(node.clone(), asked.clone())).await;
        let (outcome, did) = match ended.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(did) => {
                let is_done = did.len() == asked.len() && did.iter().zip(&asked).all(does);
                assert!(is_done, "a transaction does what it was asked to: {asked:?}, and not {did:?}");
                (Outcome::Committed, Did::Lists(did))
            }
            Err(Failure::NoEffect(_)) => (Outcome::Aborted, program.may_do()),
            Err(Failure::Unknown(_)) => (Outcome::Unknown, program.may_do()),
        };
        records.borrow_mut().end(node.clock(), me, outcome, did);
    }
}

fn action(step: &Step) -> Action {
    match *step {
        Step::Read(key) => Action::Read { key: key.into(), values: Vec::new() },
        Step::Write(key, value) => Action::Append { key: key.into(), value },
    }
}

/// Whether a performed action matches the requested one.
fn does((done, asked): (&Action, &Action)) -> bool {
    match (done, asked) {
        (Action::Read { key, .. }, Action::Read { key: asked, .. }) => key == asked,
        _ => done == asked,
    }
}
