//! Database maintenance. Each task has its own operator: an extra client, numbered after those of the spec.

use std::rc::Rc;
use std::time::Duration;

use contract::ClientId;
use harness::RunSpec;
use harness::plan::TransactionPlan;
use harness::records::SharedRecords;
use harness::spec::PlacementSpec;
use sim::rng::{Keys, Purpose};
use transaction::ClusterLink;

use super::audit::{self, AuditSchedule};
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
    /// Reads all keys.
    Audit(AuditSchedule),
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
        .map(|liveness| MaintenanceTask::Audit(AuditSchedule::new(spec, liveness.after_heal)));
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
        let (id, env) = (me.0, Rc::clone(&me.1));
        let watch = |link| match self {
            Self::Audit(schedule) => schedule.watch(link, env, Rc::clone(records)),
            _ => link,
        };
        let client = StoreClient::open(me, spec, store, spec.workloads[0].retry_after, records, watch);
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
            Self::Audit(schedule) => {
                records.borrow_mut().audit_client = Some(id);
                database.spawn(audit::run(client, schedule));
            }
        }
        link
    }
}
