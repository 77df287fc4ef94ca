//! The settings that remove differences which the user did not vary.

use std::time::Duration;

use contract::Time;
use run::RunSpec;

use super::Cell;
use super::settings::suspicion;
use crate::registry;
use crate::scenario::Scenario;
use crate::spec::ScheduleEntry;
use crate::units::format_duration;

/// Compared engines get equal memory. This much lets a run of a few seconds fill an LSM tree's memtable.
const EQUAL_MEMORY: &str = "engine.memory=2MiB";
/// Each seed puts the first leader of all variants in one place.
const RANDOM_LEADER: &str = "cluster.first-leader=random";
/// A client that cannot retry would otherwise wait for its timeout, far into the measurements.
const KEPT_REQUESTS: &str = "cluster.keep-first-requests=true";

/// The overrides that make a comparison fair. None overrides a key that a cell gives. `specs` has one run of each cell.
pub fn fair_settings(cells: &[Cell], specs: &[RunSpec]) -> Vec<String> {
    let scenarios = || cells.iter().map(|cell| &cell.scenario);
    let mut settings = Vec::new();
    let varies_engine = specs.iter().any(|spec| spec.engine.name != specs[0].engine.name);
    if varies_engine && !scenarios().any(|it| it.comparison().has_engine_memory) {
        settings.push(EQUAL_MEMORY.to_owned());
    }
    if scenarios().all(leaves_leader_open) && scenarios().any(Scenario::has_unequal_nodes) {
        settings.push(RANDOM_LEADER.to_owned());
    }
    let lacks_retries = specs.iter().any(|spec| registry::lacks_retries(&spec.system.name));
    if lacks_retries && scenarios().all(|it| it.file.cluster.keeps_first_requests.is_none()) {
        settings.push(KEPT_REQUESTS.to_owned());
    }
    if specs.iter().all(|spec| spec.warm_up.is_none()) {
        let length = longer_warm_up(specs).map(format_duration);
        settings.extend(length.map(|length| format!("budget.warm-up={length}")));
    }
    settings
}

fn leaves_leader_open(scenario: &Scenario) -> bool {
    // A scheduler spreads the leaders itself.
    registry::is_protocol(scenario.file.cluster.protocol.text)
        && scenario.places.first_leader.is_none()
        && scenario.file.placement.is_none()
}

/// A warm-up in which each of these runs elects its first leader, if the usual one is too short for that. It leaves half
/// of each run, and ends before the first fault.
fn longer_warm_up(specs: &[RunSpec]) -> Option<Duration> {
    // Those that start loaded have a leader by then.
    let electing = || specs.iter().filter(|spec| !spec.starts_loaded());
    let start = |spec: &RunSpec| Time::ZERO + spec.preload();
    // The first election may end without a winner.
    let needed =
        electing().filter_map(|spec| Some((*suspicion(spec)?.end() * 5 / 2).saturating_sub(spec.preload())));
    let room = |spec: &RunSpec| {
        let first_fault = spec.schedule.iter().find_map(ScheduleEntry::time).unwrap_or(Time::FAR);
        (spec.until.since(start(spec)) / 2).min(first_fault.since(start(spec)))
    };
    let length = needed.max()?.min(specs.iter().map(room).min()?);
    let length = Duration::from_millis(length.as_millis() as u64);
    electing().any(|spec| start(spec) + length > spec.measured_from()).then_some(length)
}
