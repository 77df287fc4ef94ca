//! Tells whether a run without a violation has tested what its scenario says.

use std::collections::BTreeSet;

use contract::NodeId;

use super::system::SystemProfile;
use crate::history::records::Records;
use crate::report::{FiredFault, RunWarning};
use crate::spec::RunSpec;
use crate::spec::plan::{Kind, is_of_swarm, origin};

/// The reason why a run without answers is undecided.
pub const SILENCE: &str = "no operation was answered";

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
