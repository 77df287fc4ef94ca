//! Database maintenance. Each task has its own operator: an extra client, numbered after those of the spec.

use std::rc::Rc;
use std::time::Duration;

use contract::{ClientId, Time};
use run::RunSpec;
use run::plan::TransactionPlan;
use run::records::SharedRecords;
use run::spec::PlacementSpec;
use sim::rng::{Keys, Purpose};
use transaction::{ClusterLink, Order, Span};

use super::collect;
use super::mover::{self, RegionMovePolicy};
use super::store::{StoreClient, StoreMetadata, lifetime_of_transactions};
use crate::client_env::Env;

/// The number of movers, which race each other.
const MOVERS: u64 = 2;

/// A maintenance task. The duration of a recurring task is its mean interval.
pub(crate) enum MaintenanceTask {
    /// Splits and moves regions. The name and the number key its draws.
    Move(RegionMovePolicy, Duration, &'static str, u64),
    /// Splits the regions of a store with placement.
    Split(PlacementSpec),
    /// Collects garbage.
    Collect(Duration),
    /// Reads all keys, starting at this time.
    Audit(Time),
}

/// The maintenance tasks of a spec's database.
pub(crate) fn maintenance_tasks(spec: &RunSpec) -> Vec<MaintenanceTask> {
    let Some(transactions) = &spec.transactions else { return Vec::new() };
    let TransactionPlan { move_every, balance_every, split_above, collect_every, .. } = *transactions;
    let mover =
        |number| Some(MaintenanceTask::Move(RegionMovePolicy::AtRandom, move_every?, "mover", number));
    let evenly = RegionMovePolicy::Evenly { split_above };
    let balancer = balance_every.map(|every| MaintenanceTask::Move(evenly, every, "balancer", 1));
    let audit = spec
        .checks
        .liveness
        .map(|liveness| MaintenanceTask::Audit(spec.quiet_from + liveness.after_heal / 2));
    let others = [balancer, collect_every.map(MaintenanceTask::Collect), audit];
    let splitters = (1..=MOVERS).map(|_| spec.placement.map(MaintenanceTask::Split));
    (1..=MOVERS).map(mover).chain(splitters).chain(others).flatten().collect()
}

impl MaintenanceTask {
    /// Starts an operator for this task.
    pub(crate) fn start(
        self,
        me: (ClientId, Env),
        spec: &RunSpec,
        store: &Rc<StoreMetadata>,
        records: &SharedRecords,
    ) -> Rc<ClusterLink> {
        let draws = |name, number| Keys::new(spec.seed).stream(Purpose::new(name), number);
        let id = me.0;
        let client = StoreClient::open(me, spec, store, spec.workloads[0].retry_after, records);
        let (database, link, quiet_from) =
            (client.database.clone(), Rc::clone(&client.link), spec.quiet_from);
        match self {
            Self::Move(moves, every, name, number) => {
                database.spawn(mover::run(client, moves, every, quiet_from, draws(name, number)));
            }
            Self::Split(placement) => database.spawn(mover::split(client, placement, quiet_from)),
            Self::Collect(every) => {
                let lifetime = lifetime_of_transactions(spec);
                database.spawn(collect::run(client, every, lifetime, quiet_from, draws("collector", 1)));
            }
            Self::Audit(begins) => {
                records.borrow_mut().audit_client = Some(id);
                database.spawn(audit(client, begins));
            }
        }
        link
    }
}

/// Reads all keys well after the faults end, to check that no lock blocks for ever.
async fn audit(StoreClient { database, records, .. }: StoreClient, begins: Time) {
    database.sleep(begins.since(database.now())).await;
    records.borrow_mut().audit_finished = Some(false);
    let mut transaction =
        database.begin(Time::FAR).await.expect("a request without a deadline cannot time out");
    transaction
        .scan(&Span::all(), Order::Ascending, usize::MAX)
        .await
        .expect("a request without a deadline cannot time out");
    records.borrow_mut().audit_finished = Some(true);
}
