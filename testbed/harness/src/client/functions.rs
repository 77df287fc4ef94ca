//! Clients that pass each operation to a function of a user's program.

use std::rc::Rc;

use checker::isolation::lists::Action;
use contract::kv::{Op, Ret};
use program::Node;

use super::{Client, Driver, Failure, Turn};
use crate::history::records::TransactionActions;
use crate::workload::transactions::{self, TransactionBody, TransactionOp, TransactionProgram};

struct FunctionClient<R> {
    node: Node,
    request: Rc<R>,
}

/// Runs a client of keys and values.
pub async fn run_requests<F: Future<Output = Result<Ret, Failure>>>(
    driver: Driver,
    request: Rc<impl Fn(Node, Op) -> F>,
) {
    driver.run_key_value(FunctionClient { node: driver.machine.clone(), request }).await;
}

/// Runs a client of transactions on lists.
pub async fn run_transactions<F: Future<Output = Result<Vec<Action>, Failure>>>(
    driver: Driver,
    request: Rc<impl Fn(Node, Vec<Action>) -> F>,
) {
    let workload = transactions::workload(&driver.spec, driver.me, &driver.records);
    driver.run(workload, &mut FunctionClient { node: driver.machine.clone(), request }).await;
}

impl<R: Fn(Node, Op) -> F, F: Future<Output = Result<Ret, Failure>>> Client<Op> for FunctionClient<R> {
    fn perform(&mut self, op: &Op, _: Turn) -> impl Future<Output = Result<Ret, Failure>> {
        (self.request)(self.node.clone(), op.clone())
    }
}

impl<R, F> Client<TransactionProgram> for FunctionClient<R>
where
    R: Fn(Node, Vec<Action>) -> F,
    F: Future<Output = Result<Vec<Action>, Failure>>,
{
    fn perform(
        &mut self,
        program: &TransactionProgram,
        _: Turn,
    ) -> impl Future<Output = Result<TransactionActions, Failure>> {
        let TransactionBody::Lists(ops) = &program.0 else {
            unreachable!("user programs support only transaction workloads that read and append to lists")
        };
        let asked: Vec<Action> = ops.iter().map(action).collect();
        let request = (self.request)(self.node.clone(), asked.clone());
        async move {
            let actions = request.await?;
            let is_done = actions.len() == asked.len() && actions.iter().zip(&asked).all(matches_request);
            assert!(
                is_done,
                "the transaction should perform the actions {asked:?}, but returned {actions:?}"
            );
            Ok(TransactionActions::Lists(actions))
        }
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
