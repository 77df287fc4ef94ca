//! A client that follows a scenario's workload through a program's request function.

use std::future::Future;
use std::rc::Rc;

use checker::models::Kv;
use contract::ClientId;
use contract::kv::{Op, Ret};
use program::Node;
use program::time::{Instant, sleep_until, timeout};

use super::{Client, Failure};
use crate::history::records::SharedRecords;
use crate::spec::RunSpec;
use crate::spec::arrivals::Arrivals;
use crate::workload::OperationGenerator;

/// Operations arrive on the client's own schedule, and queue while another is in flight.
pub(super) async fn run<F: Future<Output = Result<Ret, Failure>>>(
    client: Client<Kv>,
    spec: Rc<RunSpec>,
    records: SharedRecords,
    request: Rc<impl Fn(Node, Op) -> F>,
) {
    let me = ClientId(client.number());
    let workload = &spec.workloads[spec.workload_of(me)];
    let mut arrivals = Arrivals::new(&spec, me);
    let mut ops = OperationGenerator::new(&spec, me);
    let mut arrives = Instant::default();
    for arrival in 0.. {
        arrives += arrivals.next_gap();
        sleep_until(arrives).await;
        if client.only().is_some_and(|only| !only.contains(&arrival)) {
            continue;
        }
        records.borrow_mut().arrived(me, arrivals.latest());
        let op = ops.op(arrival, &records);
        let asked = async { timeout(workload.timeout, request(client.clone(), op.clone())).await? };
        let outcome = Failure::outcome(client.call_of(arrival, op.clone(), asked).await);
        ops.learn(&op, &outcome, &records);
    }
}
