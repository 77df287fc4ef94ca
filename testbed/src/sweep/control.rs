//! The control of a sweep: one run that a working test must fail.
//!
//! A test may be unable to fail in countless ways, such as a script without `set -e`. Few of them leave a sign. So the
//! control wipes every service during the load. A test that passes even then has shown little by its other passes.

use std::time::Duration;

use contract::Time;

use crate::plan::{Action, Draw, Kind, Limits, PlannedFault, Target, Targets, Trigger};
use crate::spec::{Exposure, RunSpec, ScheduleEntry};

const NAME: &str = "control";
/// In a shorter load, the wipes might come before the first write.
const LOAD_MIN: Duration = Duration::from_millis(100);
const DOWNTIME: Duration = Duration::from_millis(1);

/// The control for a run whose load took this long. `None` if no fault could destroy all data, or if Seedbed's own
/// clients check it.
pub(super) fn control_of(run: &RunSpec, load: Duration) -> Option<RunSpec> {
    let commands = run.system.commands.as_ref()?;
    let test = commands.test.as_ref()?;
    let mut spec = run.clone();
    spec.fault_details.clear();
    let exposed = Exposure::of(&spec).candidates(NAME, Kind::Wipe);
    let is_job = |node: &_| commands.replica(*node).is_some_and(|(service, _)| service.is_job());
    let nodes = Vec::from_iter((1..test.node.0).map(contract::NodeId).filter(|node| !is_job(node)));
    let can_lose_all =
        nodes.iter().all(|node| exposed.contains(node)) && commands.shared_volumes().is_empty();
    if nodes.is_empty() || !can_lose_all || run.world.clients > 0 || load < LOAD_MIN {
        return None;
    }
    let action = Action {
        kind: Kind::Wipe,
        aim: Targets::Nodes(nodes.into_iter().map(Target::Node).collect()),
        measures: Default::default(),
        settings: Default::default(),
        lasts: Some(Draw::Fixed(DOWNTIME)),
    };
    // Without its faults, the load may end sooner. The first wipe then still strikes.
    let wipe = |(id, at)| {
        let trigger = Trigger::At(Time::ZERO + at);
        ScheduleEntry::Fault(PlannedFault { id, name: NAME.to_owned(), trigger, action: action.clone() })
    };
    spec.schedule = (0..).zip([load / 4, load * 3 / 4]).map(wipe).collect();
    spec.limits = Limits::Any;
    Some(spec)
}
