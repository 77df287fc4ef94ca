//! A trial that strikes one point after another, as the run comes to them.
//!
//! One run so tries many points, each with new data, in the recovery from the last fault or amid that fault.
//!
//! A tour's tactics are equally frequent. The steps share the strikes of a tactic equally, and the points share those of
//! a step. So a rare point is struck as often as a frequent one.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use run::coverage::{NodeStep, NodeTask, Occurrence, Point, StepGuide};

use super::blow::{Blow, BlowPlanner, length};
use super::sites::{Family, family_of};
use super::tally::{Itinerary, Tactic, plain};
use crate::plan::{Action, AwaitedCall, Kind, Trigger};
use crate::planning::fit::spread;
use crate::spec::ScheduleEntry;

/// The bounds of a tour's pace, as fractions of the time for faults.
const PACES: (u32, u32) = (64, 8);
/// The share of tours that may strike while the system has no data yet.
const COLD_STARTS: f64 = 0.2;
/// With a higher chance, only the first call of a burst would ever be struck.
const CHANCE_MAX: f64 = 0.5;
/// The share of stopped nodes that are back at once, if others could take over.
const QUICK_RESTARTS: f64 = 0.5;
/// The share of the aftermaths in a cluster that are failovers. The others are probes.
const FAILOVERS: f64 = 0.75;

/// What follows a strike.
#[derive(Clone, Copy)]
enum Sequel {
    /// The next strike may come while this one is in force.
    Chain,
    /// The next strike may come in the recovery from this one.
    Rest,
    /// A fault brings the damage to light.
    Aftermath,
    /// That fault waits until the struck step has been done again, on top of the remains of the first attempt.
    LateAftermath,
}

/// A way to spend a tour.
#[derive(Clone, Copy)]
struct Style {
    /// The strikes in the time of one pace, unless the tour rests.
    density: f64,
    /// The weights of the sequels.
    sequels: [(Sequel, u32); 4],
}

/// It looks at the damage of most strikes, before the next one can heal it.
const CAREFUL: Style = Style {
    density: 2.0,
    sequels: [(Sequel::Chain, 1), (Sequel::Rest, 1), (Sequel::Aftermath, 2), (Sequel::LateAftermath, 2)],
};
/// It lets the damage of many strikes add up.
const VOLLEY: Style = Style {
    density: 6.0,
    sequels: [(Sequel::Chain, 3), (Sequel::Rest, 7), (Sequel::Aftermath, 1), (Sequel::LateAftermath, 1)],
};

/// A blow that a tour has dealt.
pub(super) struct TourStrike {
    pub(super) point: Point,
    pub(super) blow: Blow,
    /// The name of its fault.
    pub(super) name: String,
}

/// The strikes of a tour, which its trial reads afterwards.
#[derive(Clone, Default)]
pub(super) struct TourLog(pub(super) Rc<RefCell<Vec<TourStrike>>>);

impl TourLog {
    /// Lets a fault that has struck a call wait for that call. It then names the call, and meets it after shrinking.
    pub(super) fn awaiting_its_call(&self, entry: &ScheduleEntry) -> Option<ScheduleEntry> {
        let mut fault = entry.fault()?.clone();
        let strikes = self.0.borrow();
        let strike = strikes.iter().find(|it| it.name == fault.name && it.blow != Blow::LatePowerLoss)?;
        let NodeStep::File(call, _) = strike.point.step else { return None };
        fault.trigger = Trigger::At(Time(entry.time()?.0.checked_sub(1)?));
        Some(ScheduleEntry::BeforeCall { call: AwaitedCall::Next(call), fault })
    }
}

/// The latest strike, if no aftermath has followed it.
#[derive(Clone)]
struct UnprobedStrike {
    node: NodeId,
    blow: Blow,
    end: Time,
    /// The step for which its aftermath waits.
    awaited: Option<Family>,
    /// The aftermath comes at this time at the latest, unless another strike does.
    deadline: Time,
}

impl UnprobedStrike {
    fn is_due(&self, point: &Point, now: Time) -> bool {
        now >= self.end
            && (now >= self.deadline || self.awaited.as_ref().is_some_and(|it| *it == family_of(point)))
    }
}

#[derive(Clone)]
pub(super) struct Tour {
    planner: BlowPlanner,
    itinerary: Itinerary,
    rng: ChaCha8Rng,
    style: Style,
    /// The scale of its waits. Outages last a few times as long.
    pace: Duration,
    /// No step is struck before this time.
    rests_until: Time,
    unprobed: Option<UnprobedStrike>,
    /// The ends of the faults in force.
    ends: Vec<Time>,
    counts: BTreeMap<Family, BTreeMap<Point, u32>>,
    /// The steps that each tactic may strike, as far as the run has shown them.
    targets: BTreeMap<Tactic, BTreeSet<Family>>,
}

impl Tour {
    pub(super) fn new(planner: BlowPlanner, itinerary: Itinerary, mut rng: ChaCha8Rng) -> Self {
        let whole = planner.spec.quiet_from.since(Time::ZERO);
        let pace = spread(whole / PACES.0, whole / PACES.1, &mut rng).max(Duration::from_nanos(1));
        let rests_until = if rng.random_bool(COLD_STARTS) { Time::ZERO } else { planner.cold_until() };
        let style = if rng.random() { CAREFUL } else { VOLLEY };
        Self {
            style,
            planner,
            itinerary,
            rng,
            pace,
            rests_until,
            unprobed: None,
            ends: Vec::new(),
            counts: BTreeMap::new(),
            targets: BTreeMap::new(),
        }
    }

    pub(super) fn guide(mut self, log: TourLog) -> StepGuide {
        // A run that meets a busy loop starts again, with a new guide.
        log.0.take();
        Box::new(move |point, occurrence| self.on_step(point, occurrence, &log))
    }

    fn on_step(&mut self, point: &Point, occurrence: &Occurrence, log: &TourLog) -> Vec<ScheduleEntry> {
        let known = self.planner.spec.schedule.len();
        let now = occurrence.at;
        let blows = self.count(point, occurrence);
        self.ends.retain(|end| *end > now);
        if let Some(strike) = self.unprobed.take_if(|strike| strike.is_due(point, now)) {
            self.add_aftermath(strike.node, strike.blow, now);
        } else if now >= self.rests_until
            && self.ends.len() < self.planner.swarm.at_once.max() as usize
            && let Some(blow) = self.draw_blow(&blows, point, now)
        {
            self.strike(blow, point, occurrence);
            let fault = self.planner.spec.schedule.get(known).and_then(ScheduleEntry::fault);
            let strike =
                fault.map(|fault| TourStrike { point: point.clone(), blow, name: fault.name.clone() });
            log.0.borrow_mut().extend(strike);
        }
        self.planner.spec.schedule[known..].to_vec()
    }

    /// Returns the blows with which this tour may strike the point.
    fn count(&mut self, point: &Point, occurrence: &Occurrence) -> Vec<Blow> {
        let family = family_of(point);
        let plain = plain(point);
        let mut blows = self.planner.blows(point, occurrence);
        blows.retain(|blow| {
            let spared = self.itinerary.get(&Tactic::of(blow.kind(), point));
            spared.map_or(self.itinerary.is_empty(), |spared| !spared.contains(&plain))
        });
        for blow in &blows {
            self.targets.entry(Tactic::of(blow.kind(), point)).or_default().insert(family.clone());
        }
        if !blows.is_empty() {
            *self.counts.entry(family).or_default().entry(point.clone()).or_default() += 1;
        }
        blows
    }

    fn draw_blow(&mut self, blows: &[Blow], point: &Point, now: Time) -> Option<Blow> {
        let points = self.counts.get(&family_of(point))?;
        let strikes = 1.0 + self.style.density * now.since(Time::ZERO).div_duration_f64(self.pace);
        let of_point = strikes / f64::from(*points.get(point)?) / (points.len() * self.targets.len()) as f64;
        let chance = |blow: &Blow| {
            let equals = blows.iter().filter(|other| other.kind() == blow.kind()).count();
            of_point / (equals * self.targets[&Tactic::of(blow.kind(), point)].len()) as f64
        };
        let is_due = self.rng.random_bool(blows.iter().map(chance).sum::<f64>().min(CHANCE_MAX));
        if is_due { blows.choose_weighted(&mut self.rng, chance).ok().copied() } else { None }
    }

    fn strike(&mut self, blow: Blow, point: &Point, occurrence: &Occurrence) {
        let is_alone = self.planner.spec.world.nodes == 1;
        let is_stop = matches!(blow.kind(), Kind::Kill | Kind::Crash);
        let is_brief = is_stop && (is_alone || self.rng.random_bool(QUICK_RESTARTS));
        let lasts = if is_brief { Duration::ZERO } else { self.outage() };
        let at = match blow {
            Blow::LatePowerLoss => occurrence.at + spread(self.pace / 256, self.pace, &mut self.rng),
            _ => occurrence.at,
        };
        let action = self.planner.blow(blow, &point.step, occurrence, lasts, &mut self.rng);
        let end = self.add(action, at);
        let whole = self.planner.spec.quiet_from.since(Time::ZERO);
        let last_call = Time::ZERO + whole.saturating_sub(2 * self.pace);
        let mut strike =
            UnprobedStrike { node: occurrence.node, blow, end, awaited: None, deadline: last_call };
        // Each start has the same steps, so a volley there would never let the node get to work.
        let style = if point.task == NodeTask::Recovery { CAREFUL } else { self.style };
        match style.sequels.choose_weighted(&mut self.rng, |it| it.1).expect("the weights are positive").0 {
            Sequel::Chain => self.rests_until = Time(at.0 + 1),
            Sequel::Rest => self.rests_until = end,
            Sequel::Aftermath => return self.add_aftermath(strike.node, blow, end),
            Sequel::LateAftermath => {
                strike.awaited = Some(family_of(point));
                // The step may never come again.
                strike.deadline = last_call.min(end + whole / 4);
                self.rests_until = Time::FAR;
            }
        }
        self.unprobed = Some(strike);
    }

    fn add_aftermath(&mut self, node: NodeId, blow: Blow, earliest: Time) {
        self.unprobed = None;
        let at = earliest + spread(self.pace / 8, 2 * self.pace, &mut self.rng);
        let action = if self.planner.has_peers(node) && self.rng.random_bool(FAILOVERS) {
            let lasts = self.outage();
            self.planner.failover(node, lasts, &mut self.rng)
        } else {
            self.planner.probe(node, blow.probe(&mut self.rng), &mut self.rng)
        };
        self.rests_until = action.map_or(earliest, |action| self.add(action, at));
    }

    fn outage(&mut self) -> Duration {
        spread(self.pace, 8 * self.pace, &mut self.rng)
    }

    /// Returns the end.
    fn add(&mut self, action: Action, at: Time) -> Time {
        let end = at + length(&action);
        self.ends.push(end);
        self.planner.add_fault(action, at, None);
        end
    }
}
