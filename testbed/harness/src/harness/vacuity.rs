//! Tells whether the clients of a run without a violation have tested what its scenario says.
//!
//! [`Basis`](crate::report::Basis) judges the checks, the services and the faults of Linux programs.
//!
//! A run may pass without an acknowledged write only if it has expectations, and no Linux programs.

use std::collections::BTreeSet;

use contract::NodeId;

use super::system::SystemProfile;
use crate::history::records::Records;
use crate::measure::Sample;
use crate::report::{BasisFact, FiredFault, RunWarning};
use crate::spec::RunSpec;
use crate::spec::plan::{Kind, is_of_swarm, origin};

/// The reason why a run without answers is undecided.
pub const SILENCE: &str = "no operation was answered";

/// The reason why a run is undecided if its load has met a half-filled store.
pub const SHORT_PRELOAD: &str =
    "the preload outlasts the warm-up, so write `preload = true` or give it more time";

/// Whether a timed preload was still going on at the end of the warm-up, although no fault had delayed it.
pub(super) fn is_preload_too_short(spec: &RunSpec, warm: &Sample, fired: &[FiredFault]) -> bool {
    // A shrunk run may have dropped writes of the preload.
    spec.only.is_none()
        && (warm.ended as u64) < spec.preloaded_keys()
        && !fired.iter().any(|fault| fault.action.is_some() && fault.at < warm.at)
}

/// Why the run proves nothing. A node with a `damaged` disk may stay down.
pub(super) fn doubt(
    spec: &RunSpec,
    profile: SystemProfile,
    records: &Records,
    damaged: &[NodeId],
) -> Option<String> {
    let written = &records.written;
    let unread = written.epochs.len() - written.read_at_end;
    if !records.has_acknowledged_write() {
        if needs_write(spec, profile) && written.invoked > 0 {
            let what = if records.answered == 0 { SILENCE } else { "no write was acknowledged" };
            return Some(with_cause(what, written.last_failure.as_deref()));
        }
    } else if spec.read_back.at_end && unread > 0 {
        let what = format!("no node answered the final read of {unread} of {} keys", written.epochs.len());
        return Some(with_cause(&what, records.last_failure.as_deref()));
    }
    let silent = records.answers.silent_nodes().into_iter().find(|node| !damaged.contains(node))?;
    let silent = spec.node_names().of(silent);
    spec.all_nodes_serve.then(|| format!("{silent} never answered, but `check.all-nodes-serve` is set"))
}

/// A shrunk run may have kept only writes that fail. An experiment may expect that none succeeds, as in a minority.
fn needs_write(spec: &RunSpec, profile: SystemProfile) -> bool {
    let is_experiment = !profile.must_acknowledge && !spec.expectations.is_empty();
    spec.only.is_none() && !is_experiment
}

fn with_cause(what: &str, cause: Option<&str>) -> String {
    cause.map_or_else(|| what.to_owned(), |cause| format!("{what}: {cause}"))
}

/// The nodes that once answered clients, but none of their final reads. A node with a `damaged` disk may stay down.
pub(super) fn unanswered_nodes(spec: &RunSpec, records: &Records, damaged: &[NodeId]) -> Vec<BasisFact> {
    let silent = records.answers.silent_nodes();
    let is_unanswered = |(node, has_answered): &(&NodeId, &bool)| {
        !**has_answered && !silent.contains(node) && !damaged.contains(node)
    };
    let nodes = records.written.final_answers.iter().filter(is_unanswered);
    nodes.map(|(node, _)| BasisFact::Unanswered(spec.node_names().of(*node), None)).collect()
}

pub(super) fn warnings(spec: &RunSpec, records: &Records, fired: &[FiredFault]) -> BTreeSet<RunWarning> {
    // A `chance` fires under the names of its points.
    let listed = spec.faults().filter(|it| !is_of_swarm(it) && it.action.kind != Kind::Chance);
    let mut idle = BTreeSet::from_iter(listed.map(|fault| origin(&fault.name)));
    for struck in fired.iter().filter(|fired| fired.action.is_some()) {
        idle.remove(origin(&struck.name));
    }
    let mut warnings =
        BTreeSet::from_iter(idle.into_iter().map(|name| RunWarning::IdleFault(name.to_owned())));
    warnings.extend(records.answers.silent_nodes().into_iter().map(RunWarning::SilentNode));
    warnings.extend(records.written.lacks_reads.then_some(RunWarning::NoReads));
    warnings
}
