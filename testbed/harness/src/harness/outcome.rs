//! Turns a run that has stopped into its result.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::hash::Hash;
use std::rc::Rc;

use contract::{ClientId, NodeId, WireSize};

use super::context::RunResult;
use super::expectations::MetricSnapshots;
use super::system::{Remains, System};
use super::{Harness, sample, vacuity};
use crate::client::FINAL;
use crate::nemesis::Nemesis;
use crate::report::limit::{Ask, Unfinished};
use crate::report::measurements::Measurements;
use crate::report::{Basis, Ending, Latency, Report};
use crate::spec::RunSpec;

impl<M: Clone + Display + Hash + WireSize + 'static> Harness<M> {
    /// Checks the history and the expectations, unless `ending` has settled the run, and builds the report. The system's
    /// `last_verdict` counts only if all other checks pass.
    pub(super) fn finish<S: System<Message = M>>(
        self,
        mut system: S,
        nemesis: Nemesis,
        expectations: &MetricSnapshots,
        (ending, last_verdict): (Option<Ending>, Option<Ending>),
        exceeded: &mut Ask<'_>,
    ) -> Result<RunResult, Unfinished> {
        let Self { spec, world, records, recorder, judge, keep_disks, warm, calm_until, mut loaded, .. } =
            self;
        let records = &mut *records.borrow_mut();
        let mut last = sample(&spec, &world, records, &system);
        let profile = system.profile();
        system.close();
        let Remains { order, mut faults, facts, review, elections } = system.remains(records);
        records.close();
        let digest = world.digest();
        let simulated = world.now();
        let extent = nemesis.extent();
        faults.faults.splice(..0, nemesis.faults().iter().cloned());
        faults.faults.sort_by_key(|fault| fault.at);
        let mut disks = Vec::new();
        if keep_disks {
            disks.extend((1..=spec.world.nodes).map(|node| world.disk_entries(NodeId(node))));
        }
        // Drop the simulated nodes and disks first, because the history check can use a lot of memory.
        drop((system, nemesis, world));
        let is_whole = ending.is_none();
        let checked = judge.finish(ending, records, &order, exceeded);
        let checked = checked.map_err(|limit| Unfinished { limit, simulated, is_over: true })?;
        // Only the check of the history knows this count.
        for sample in loaded.iter_mut().chain([&mut last]) {
            sample.transactions.write_skews = records.counts.write_skews;
        }
        let judged = if spec.has_overtime_for_read_back() { loaded.unwrap_or(last) } else { last };
        let mut ending = match (checked, expectations.unmet(&spec, &records.timings, &judged)) {
            (Ending::Passed, Some(violation)) => Ending::Violation(violation),
            (Ending::Passed, None) => last_verdict.unwrap_or(Ending::Passed),
            (ending, _) => ending,
        };
        let names = spec.node_names();
        if let Ending::Violation(violation) = &mut ending {
            violation.name_nodes(&names);
        }
        if let Some(review) = &review {
            ending = review.ending(ending, records, &faults.faults, simulated);
        }
        if ending == Ending::Passed
            && let Some(doubt) = vacuity::doubt(&spec, profile, records, &extent.damaged)
        {
            ending = Ending::Undecided(doubt);
        }
        let until = loaded.unwrap_or(last);
        let from = warm.filter(|it| it.at <= until.at).unwrap_or(until);
        if ending == Ending::Passed && vacuity::is_preload_too_short(&spec, &from, &faults.faults) {
            ending = Ending::Undecided(vacuity::SHORT_PRELOAD.to_owned());
        }
        let mut basis = Basis::default();
        if let Some(review) = review.as_ref().filter(|_| ending == Ending::Passed) {
            basis = review.basis(records, &faults.faults);
            basis.extend(vacuity::unanswered_nodes(&spec, records, &extent.damaged));
        }
        if let Some(doubt) = basis.doubt_of_run() {
            ending = Ending::Undecided(doubt.to_string());
            basis = Basis::default();
        }
        let mut warnings = BTreeSet::new();
        if is_whole && ending.violation().is_none() {
            warnings = vacuity::warnings(&spec, records, &faults.faults);
            warnings.extend(basis.gaps().into_iter().map(|(gap, _)| gap));
        }
        if let Ending::Violation(violation) = &mut ending {
            violation.add_all(facts);
            recorder.with(|timeline| timeline.blame(violation.blame()));
        } else {
            // A monitor may have marked a consequence of bad input or of a limit.
            recorder.with(|timeline| timeline.blame = None);
        }
        let report = Report {
            scenario: spec.scenario.clone(),
            seed: spec.seed,
            bug: spec.bugs.0,
            verdict: ending.clone().into(),
            digest,
            simulated,
            world: last.world,
            seen: last.seen,
            operations: last.operations,
            latency: Latency::of(records),
            availability: records.timings.availability(last.waiting_since, simulated),
            storage: last.storage,
            transactions: spec.transactions.is_some().then_some(records.counts),
            fired: faults.entries(&names),
            extent,
        };
        let transactions = std::mem::take(&mut records.transactions);
        let history = std::mem::take(&mut records.history);
        let shown = ending.violation().into_iter().flat_map(|violation| &violation.subjects.operations);
        let witnesses = shown.filter_map(|op| records.invoked.get(op.0 as usize).copied()).collect();
        let invoked = invoked_arrivals(&spec, std::mem::take(&mut records.invoked));
        let violated_at = records.violated_at;
        let load_start = spec.load_start;
        let log = Rc::new(std::mem::take(&mut records.timings));
        let measurements = Measurements { spec, log, from, until, calm_until, elections };
        Ok(RunResult {
            ending,
            report,
            faults,
            measurements,
            history,
            transactions,
            calls: records.call_history(),
            order,
            invoked,
            witnesses,
            disks,
            guests: None,
            answers: records.answers.rows(),
            warnings,
            basis,
            violated_at,
            load_start,
        })
    }
}

/// The arrivals of the operations, each once. A read-back shares the arrival of its write, or has none. The operations
/// of a test's own history have none.
fn invoked_arrivals(spec: &RunSpec, mut invoked: Vec<(ClientId, u64)>) -> Vec<(ClientId, u64)> {
    if spec.has_start_up() && spec.world.clients == 0 {
        return Vec::new();
    }
    if spec.read_back.after_restarts || spec.read_back.at_end {
        let mut seen = BTreeSet::new();
        invoked.retain(|&(client, number)| number != FINAL && seen.insert((client, number)));
    }
    invoked
}
