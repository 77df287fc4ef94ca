//! Decides whether a run takes its [shared start-up](RunSpec::start_up_seed).
//!
//! Servers draw their random seeds as they start, so a shared start-up costs a search some variety. Only a slow one is
//! worth that. Events measure its length, because a result must not depend on the host.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use harness::RunSpec;
use harness::report::limit::{Ask, Unfinished};

use super::assembly::{StartedServices, commands_of};

/// They take about a third of a CPU second.
const SLOW_EVENTS: u64 = 10_000;
const KNOWN_MAX: usize = 64;

/// The latest start-ups that this process has tried, each with whether it is slow.
fn known() -> MutexGuard<'static, VecDeque<(RunSpec, bool)>> {
    static KNOWN: Mutex<VecDeque<(RunSpec, bool)>> = Mutex::new(VecDeque::new());
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The spec as it runs: without the seed of a shared start-up, if that is quick.
pub(super) fn settled<'a>(spec: &'a RunSpec, exceeded: &mut Ask<'_>) -> Result<Cow<'a, RunSpec>, Unfinished> {
    if spec.start_up_seed.is_none() || commands_of(spec).awaits_servers() && is_slow(spec, exceeded)? {
        return Ok(Cow::Borrowed(spec));
    }
    let mut own = spec.clone();
    own.start_up_seed = None;
    Ok(Cow::Owned(own))
}

fn is_slow(spec: &RunSpec, exceeded: &mut Ask<'_>) -> Result<bool, Unfinished> {
    let mut start_up = spec.without_load();
    // A replay has the loops that its run has found, and must come to the same decision.
    start_up.busy_loops.clear();
    // A bundle must record the files that this trial reads, and may have other files than this machine.
    if !commands_of(spec).host.is_live() {
        return StartedServices::reaches(&start_up, SLOW_EVENTS, exceeded);
    }
    if let Some((_, is_slow)) = known().iter().find(|(other, _)| *other == start_up) {
        return Ok(*is_slow);
    }
    let is_slow = StartedServices::reaches(&start_up, SLOW_EVENTS, exceeded)?;
    let mut known = known();
    known.truncate(KNOWN_MAX - 1);
    known.push_front((start_up, is_slow));
    Ok(is_slow)
}
