//! Draws the runs near a saved one.
//!
//! Shrinking leaves a run that barely fails: its faults are as few and as short as they can be. So the farther distances
//! undo that. None uses a kind or a length of fault that neither the scenario nor the saved run has, because correct
//! code need not survive those.

use std::fmt;
use std::time::Duration;

use contract::{Seed, Time};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use run::RunSpec;
use serde::Serialize;
use sim::rng::{Keys, Purpose};

use crate::plan::{Draw, Kind, is_of_swarm};
use crate::scenario::Scenario;
use crate::spec::ScheduleEntry;

/// How many seeds are planned to find one with all saved kinds of faults.
const PLANS_MAX: usize = 32;
/// The most repetitions of the saved faults in one run.
const REPETITIONS_MAX: usize = 32;
/// The time to recover between two repetitions.
const RECOVERY_MIN: Duration = Duration::from_millis(100);
const RECOVERY_MAX: Duration = Duration::from_secs(1);

/// How much of the saved run a new run changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Distance {
    /// Nothing: only the events of the run differ.
    Same,
    /// The seed of latencies, timers and power losses.
    World,
    /// Also the times of faults. The operations that shrinking had removed are back, and the run may last longer.
    Timing,
    /// Also the clients' operations.
    Operations,
    /// Everything: it is another seed of the saved scenario.
    Scenario,
    /// The saved faults of a swarm strike again and again, for the scenario's whole time. They may last longer.
    Repeated,
    /// It is the saved seed as it was before shrinking, with other latencies.
    Unshrunk,
    /// It is another seed, whose swarm has only the saved kinds of faults.
    Kinds,
}

impl fmt::Display for Distance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Same => "the same faults, operations and seed",
            Self::World => "the same faults and operations, with other latencies",
            Self::Timing => "the same faults at nearby times",
            Self::Operations => "the same faults with other operations",
            Self::Scenario => "another seed of the same scenario",
            Self::Repeated => "the same faults, repeated",
            Self::Unshrunk => "the same seed before shrinking, with other latencies",
            Self::Kinds => "another seed with the same kinds of faults",
        })
    }
}

/// The source of the runs near a saved one.
pub(super) struct Neighbourhood<'a> {
    pub(super) saved: RunSpec,
    /// `None` if this version cannot parse the saved text.
    pub(super) scenario: Option<&'a Scenario>,
}

impl Neighbourhood<'_> {
    /// The run with this number at a distance. `None` if the saved run has no such neighbour.
    pub(super) fn spec(&self, distance: Distance, number: u64) -> Option<RunSpec> {
        let rng = &mut Keys::new(self.saved.seed).stream(Purpose::new("refresh"), number);
        let seed = draw_seed(rng);
        let mut spec = match distance {
            Distance::Same => return Some(self.saved.clone()),
            Distance::World => self.saved.clone(),
            Distance::Timing | Distance::Operations => self.shifted(rng),
            Distance::Repeated => self.repeated(rng)?,
            Distance::Unshrunk => self.drawn_anew(self.saved.seed)?,
            Distance::Kinds => return self.with_saved_kinds(rng),
            Distance::Scenario => return self.drawn_anew(seed),
        };
        spec.world.seed = seed;
        // The failure may need a race of the start-up.
        spec.start_up_seed = None;
        if matches!(distance, Distance::Operations | Distance::Repeated) {
            spec.seed = seed;
        }
        Some(spec)
    }

    /// A seed of the scenario. All specs that are no copies of the saved one get their settings of the host here.
    pub(super) fn drawn_anew(&self, seed: Seed) -> Option<RunSpec> {
        let mut spec = self.scenario?.spec(seed, self.saved.bugs.0).ok()?;
        // No seed changes the commands, and only the saved ones know where their files are now.
        if let (Some(drawn), Some(saved)) = (&mut spec.system.commands, &self.saved.system.commands) {
            drawn.clone_from(saved);
        }
        spec.busy_loops.clone_from(&self.saved.busy_loops);
        spec.passed_over.clone_from(&self.saved.passed_over);
        // The spec of an edited replay may not fit its scenario.
        (spec.agrees_on_services() && spec.agrees_on_sql() && spec.agrees_on_maelstrom()).then_some(spec)
    }

    /// A shrunk run ends at its failure. A run with a quiet tail or expectations is judged by its own times.
    fn may_last_longer(&self) -> bool {
        self.saved.quiet_from == self.saved.until && self.saved.expectations.is_empty()
    }

    fn shifted(&self, rng: &mut ChaCha8Rng) -> RunSpec {
        let mut spec = self.saved.clone();
        spec.only = None;
        if self.may_last_longer() {
            spec.until = spec.until + Duration::from_millis(rng.random_range(0..2_000));
            spec.quiet_from = spec.until;
        }
        // From 1 ms to a quarter of a second, with each doubling equally likely.
        let reach = 1_000_000_i64 << rng.random_range(0..=8);
        let last = spec.quiet_from.0.saturating_sub(1);
        for time in spec.schedule.iter_mut().filter_map(ScheduleEntry::time_mut) {
            *time = Time(time.0.saturating_add_signed(rng.random_range(-reach..=reach)).min(last));
        }
        spec.sort_schedule();
        spec
    }

    /// One run gets many chances to hit the moment, and starts its services only once.
    fn repeated(&self, rng: &mut ChaCha8Rng) -> Option<RunSpec> {
        let longest = self.scenario?.swarm.as_ref()?.lasts.max();
        // A listed fault may be survivable only once.
        let may_repeat =
            |entry: &ScheduleEntry| entry.time().is_some() && entry.fault().is_some_and(is_of_swarm);
        if !self.may_last_longer() || !self.saved.schedule.iter().all(may_repeat) {
            return None;
        }
        let first = self.saved.schedule.first()?.time()?;
        let until = self.drawn_anew(self.saved.seed)?.quiet_from.max(self.saved.until);
        let mut spec = self.saved.clone();
        spec.only = None;
        spec.until = until;
        spec.quiet_from = until;
        spec.schedule.clear();
        let mut start = first.min(Time::ZERO + RECOVERY_MAX);
        for _ in 0..REPETITIONS_MAX {
            let mut healed = start;
            for mut entry in self.saved.schedule.iter().cloned() {
                let at = start + entry.time()?.since(first);
                *entry.time_mut()? = at;
                healed = healed.max(at);
                if let Some(lasts) = &mut entry.fault_mut()?.action.lasts {
                    let length = stretched(lasts.max(), longest, rng).min(until.since(at));
                    *lasts = Draw::Fixed(length);
                    healed = healed.max(at + length);
                }
                spec.schedule.extend((at < until).then_some(entry));
            }
            start = healed + rng.random_range(RECOVERY_MIN..RECOVERY_MAX);
        }
        spec.renumber_schedule();
        Some(spec)
    }

    /// Most seeds of a swarm lack a needed kind, and their other faults keep the system from working.
    fn with_saved_kinds(&self, rng: &mut ChaCha8Rng) -> Option<RunSpec> {
        self.scenario?.swarm.as_ref()?;
        let has = |spec: &RunSpec, kind: Kind| spec.faults().any(|fault| fault.action.kind == kind);
        let mut specs = (0..PLANS_MAX).filter_map(|_| self.drawn_anew(draw_seed(rng)));
        let mut spec = specs.find(|spec| self.saved.faults().all(|fault| has(spec, fault.action.kind)))?;
        spec.schedule.retain(|entry| {
            entry.fault().is_none_or(|fault| !is_of_swarm(fault) || has(&self.saved, fault.action.kind))
        });
        Some(spec)
    }
}

fn draw_seed(rng: &mut ChaCha8Rng) -> Seed {
    Seed(rng.random::<u32>().into())
}

/// Up to eight times a fault's length, but not beyond the `longest` of its swarm.
fn stretched(length: Duration, longest: Duration, rng: &mut ChaCha8Rng) -> Duration {
    length.saturating_mul(1 << rng.random_range(0..=3)).min(longest).max(length)
}

#[cfg(all(test, feature = "built-in"))]
mod tests {
    use super::*;

    const SWARM: &str = "name = 's'\nbudget.time = '10s'\n[swarm]\nfor = { min = '100ms', max = '300ms' }";

    /// As after shrinking, the saved run has one pause and ends soon.
    fn near_one_pause(scenario: &Scenario) -> Neighbourhood<'_> {
        let cut = |seed| {
            let mut spec = scenario.spec(Seed(seed), None).expect("the scenario is valid");
            spec.schedule.retain(|entry| entry.fault().is_some_and(|it| it.action.kind == Kind::Pause));
            spec.schedule.truncate(1);
            spec.until = spec.schedule.first()?.time()? + Duration::from_millis(300);
            spec.quiet_from = spec.until;
            spec.expectations.clear();
            Some(spec)
        };
        Neighbourhood {
            saved: (0..100).find_map(cut).expect("a seed should pause"),
            scenario: Some(scenario),
        }
    }

    fn parse(text: &str) -> Scenario {
        Scenario::parse_row("s.toml", text, &[], None).expect("the scenario is valid")
    }

    #[test]
    fn repeated_faults_grow_up_to_the_longest_of_their_swarm() {
        let spec =
            near_one_pause(&parse(SWARM)).spec(Distance::Repeated, 1).expect("a swarm's fault repeats");
        assert!(spec.schedule.len() > 4);
        assert!(spec.schedule.iter().all(|entry| entry.time() < Some(spec.quiet_from)));
        let lengths = spec.faults().filter_map(|fault| fault.action.lasts.as_ref()).map(Draw::max);
        assert_eq!(lengths.max(), Some(Duration::from_millis(300)));
    }

    #[test]
    fn listed_fault_does_not_repeat() {
        let scenario = parse(&format!("{SWARM}\n[[fault]]\nkind = 'pause'\nat = '0s'\nfor = '1ms'"));
        assert_eq!(near_one_pause(&scenario).spec(Distance::Repeated, 1), None);
    }

    #[test]
    fn other_seeds_keep_the_saved_kinds_and_the_listed_faults() {
        let scenario = parse(&format!("{SWARM}\n[[fault]]\nkind = 'kill'\nat = '0s'\nrestart-after = '1ms'"));
        let near = near_one_pause(&scenario);
        for number in 0..10 {
            let spec = near.spec(Distance::Kinds, number).expect("a seed should pause");
            let mut kinds = Vec::from_iter(spec.faults().map(|fault| fault.action.kind));
            kinds.dedup();
            assert_eq!(kinds, [Kind::Kill, Kind::Pause]);
        }
    }
}
