//! Judges the quiet tail: the cluster must answer again, serve each kind of operation, and leave no member behind.

use contract::{NodeId, Time};
use sim::World;
use timeline::sentence;

use crate::harness::system::{Laggard, System};
use crate::history::records::Records;
use crate::report::Violation;
use crate::spec::RunSpec;
use crate::spec::plan::Core;

const CHECK: &str = "liveness";

/// The first unmet demand at the end of a run.
pub(crate) fn violation<S: System>(
    spec: &RunSpec,
    world: &World<S::Message>,
    records: &Records,
    system: &S,
) -> Option<Violation> {
    let liveness = spec.checks.liveness?;
    let tail = liveness.after_heal.as_secs_f64();
    let violation = if records.answered_in_quiet < liveness.operations {
        let (answered, demanded) = (records.answered_in_quiet, liveness.operations);
        let message = format!(
            "only {answered} operations were answered in the {tail} s after the faults had ended, {demanded} were demanded"
        );
        Violation::new(CHECK, message)
    } else if let Some((kind, at)) = records.progress.as_ref().and_then(|progress| progress.overdue) {
        let from = spec.quiet_from;
        let statement =
            sentence!("no {kind} succeeded from the end of the faults at {from} until {at}", from, at);
        Violation::stating(CHECK, statement).with_shape("progress")
    } else if let Some(Laggard { description, node }) = laggard(spec, system) {
        let statement = sentence!("{description}, {tail} s after the faults had ended", description);
        Violation::stating(CHECK, statement).with_shape("catch-up").with_nodes(node)
    } else {
        let sizes = (1..=spec.world.nodes).map(NodeId).map(|node| (world.disk_bytes(node), node));
        let (space, (bytes, node)) =
            spec.recovery.space.zip(sizes.max()).filter(|(space, (bytes, _))| bytes > space)?;
        let statement = sentence!("the files of {node} have {bytes} bytes, and {space} are allowed", node);
        Violation::stating(CHECK, statement).with_shape("space").with_nodes([node])
    };
    Some(violation.with_facts(system.recovery().map(|it| it.describe_nodes()).unwrap_or_default()))
}

pub(crate) fn is_progress_owed(system: &impl System) -> bool {
    system.recovery().is_none_or(|recovery| recovery.owes_progress())
}

/// Whether a longer quiet tail could not change the verdict on progress and catching up.
pub(crate) fn is_settled(spec: &RunSpec, records: &Records, system: &impl System) -> bool {
    let has_progress = records.progress.as_ref().is_none_or(|it| it.overdue.is_none() && it.is_settled());
    has_progress && laggard(spec, system).is_none()
}

/// The time from which a run may end if it [has recovered](has_recovered), or [`Time::FAR`].
pub(crate) fn earliest_end(spec: &RunSpec) -> Time {
    let has_fixed_load = spec.has_overtime() && !spec.recovery.ends_load;
    // SQL's last checks, and a scheduler's repairs and balancing need the whole tail.
    let balances = spec
        .transactions
        .as_ref()
        .and_then(|store| store.balance_every)
        .is_some_and(|every| Time::ZERO + every < spec.until);
    let may_end = !has_fixed_load && spec.sql.is_none() && spec.placement.is_none() && !balances;
    if !may_end {
        return Time::FAR;
    }
    let Some(tail) = spec.recovery.ends_after else { return Time::FAR };
    // Each window of an expectation must begin. Only one that lasts to the end may be cut short.
    let bounds = spec.expectations.iter().flat_map(|expected| [expected.from, expected.until]);
    bounds.filter(|at| *at < spec.until).map(|at| at + tail).fold(spec.quiet_from + tail, Time::max)
}

/// Whether the run would meet every demand on its quiet tail if it ended now.
pub(crate) fn has_recovered<S: System>(
    spec: &RunSpec,
    world: &World<S::Message>,
    records: &Records,
    system: &S,
) -> bool {
    let has_read_all = spec.transactions.is_none() || records.audit_finished == Some(true);
    has_read_all && is_settled(spec, records, system) && violation(spec, world, records, system).is_none()
}

fn laggard(spec: &RunSpec, system: &impl System) -> Option<Laggard> {
    // Outside a core, the faults stay.
    let are_all_healed = spec.checks.liveness.is_some_and(|liveness| liveness.core == Core::All);
    if spec.recovery.catch_up && are_all_healed { system.recovery()?.laggard() } else { None }
}
