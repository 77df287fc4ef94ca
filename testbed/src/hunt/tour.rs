//! A trial that strikes one point after another, as the run comes to them.
//!
//! One run so tries many points, each with new data, in the recovery from the last fault or amid that fault.
//!
//! The aims of a tour share its strikes equally, and the points share those of a step. So a rare point is struck as often
//! as a frequent one.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use run::coverage::{NodeStep, NodeTask, Occurrence, Point, StepGuide};
use serde::{Deserialize, Serialize};

use super::blow::{Blow, BlowPlanner, length};
use super::countdown::{Countdown, CountdownRange};
use super::itinerary::Itinerary;
use super::pursuit::Pursuit;
use super::sites::{Family, family_of};
use super::stir::{LeaderWatch, Stir};
use crate::plan::{Action, AwaitedCall, Kind, Trigger};
use crate::planning::fit::spread;
use crate::spec::{RunSpec, ScheduleEntry};

/// The bounds of a tour's pace, as fractions of the time for faults.
const PACES: (u32, u32) = (64, 8);
/// The share of tours that may strike while the system has no data yet.
const COLD_STARTS: f64 = 0.2;
/// The share of stopped nodes that are back at once, if others could take over.
const QUICK_RESTARTS: f64 = 0.5;
/// The share of the aftermaths in a cluster that are failovers. The others are probes.
const FAILOVERS: f64 = 0.75;
/// The same after an error of the disk. That parts a node's memory from its files, which only a restart shows.
const FAILOVERS_AFTER_ERRORS: f64 = 0.3;
/// The share of failovers that begin as the struck node returns. The old leader would otherwise repair its damage.
const PROMPT_FAILOVERS: f64 = 0.4;
/// The share of stirred tours of several nodes in which each outage begins as the last one ends.
///
/// Each quorum then has a node that lags, so all depends on the other one.
const RELAYS: f64 = 0.4;
/// The share of aftermaths that another one follows. A failover may have passed over the damaged node, and a recovery
/// may do damage that only the next one meets.
const FURTHER_AFTERMATHS: f64 = 0.4;
/// The share of the tours of several nodes that have a fault in the background.
const BACKGROUNDS: f64 = 0.4;
/// The share of the tours of several nodes that have a [`Stir`], although their steps need none.
const STIRRED: f64 = 0.3;
/// The share of tours that take their pace from a failover, if one is known.
const FITTED_PACES: f64 = 0.8;
/// The share of tours with long outages. A node then falls far behind, and the run has time for few faults.
const LONG_OUTAGES: f64 = 0.25;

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

const AFTER_ERRORS: [(Sequel, u32); 4] =
    [(Sequel::Chain, 1), (Sequel::Rest, 0), (Sequel::Aftermath, 4), (Sequel::LateAftermath, 3)];

/// A blow that a tour has dealt.
#[derive(Serialize, Deserialize)]
pub(super) struct TourStrike {
    pub(super) point: Point,
    pub(super) blow: Blow,
    /// The name of its fault.
    pub(super) name: String,
}

/// What a tour has done and seen. Its trial reads that afterwards.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct TourLog {
    pub(super) strikes: Vec<TourStrike>,
    /// The times that the cluster took to replace a leader.
    pub(super) failovers: Vec<Duration>,
}

impl TourLog {
    /// Lets a fault that has struck a call wait for that call. It then names the call, and meets it after shrinking.
    pub(super) fn awaiting_its_call(&self, entry: &ScheduleEntry) -> Option<ScheduleEntry> {
        let mut fault = entry.fault()?.clone();
        let strike =
            self.strikes.iter().find(|it| it.name == fault.name && it.blow != Blow::LatePowerLoss)?;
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
    has_long_outages: bool,
    /// With the time of the next one.
    stir: Option<(Stir, Time)>,
    /// It chooses the step at which the next stir begins.
    ambush: Option<Countdown>,
    ambush_range: CountdownRange,
    is_relay: bool,
    pursuits: Vec<Pursuit>,
    pursuit_range: CountdownRange,
    leaders: LeaderWatch,
    /// The ends of the faults in force.
    ends: Vec<Time>,
    counts: BTreeMap<Family, BTreeMap<Point, u32>>,
    /// Its aims, as far as the run has shown them.
    seen_aims: BTreeSet<(Family, Blow)>,
}

impl Tour {
    /// No fault begins before `from`.
    pub(super) fn new(
        mut planner: BlowPlanner,
        itinerary: Itinerary,
        from: Time,
        mut rng: ChaCha8Rng,
    ) -> Self {
        let whole = planner.spec.quiet_from.since(Time::ZERO);
        let pace = match itinerary.failover {
            Some(failover) if rng.random_bool(FITTED_PACES) => failover.min(whole / PACES.1),
            _ => spread(whole / PACES.0, whole / PACES.1, &mut rng),
        };
        let pace = pace.max(Duration::from_nanos(1));
        let rests_until =
            if rng.random_bool(COLD_STARTS) { Time::ZERO } else { planner.cold_until() }.max(from);
        let mut style = if rng.random() { CAREFUL } else { VOLLEY };
        let is_alone = planner.spec.world.nodes == 1;
        let is_stirred = itinerary.needs_faults || !is_alone && rng.random_bool(STIRRED);
        // Frequent strikes would drown the stirs.
        if is_stirred && !itinerary.needs_faults {
            style.density = CAREFUL.density / 8.0;
        }
        let stir = is_stirred.then(|| (Stir::draw(&mut rng), rests_until + pace));
        let has_long_outages = rng.random_bool(LONG_OUTAGES);
        let mut ends = Vec::new();
        let has_room = !is_alone && planner.swarm.at_once.max() > 1;
        let is_relay = has_room && is_stirred && rng.random_bool(RELAYS);
        if has_room
            && !is_relay
            && rng.random_bool(BACKGROUNDS)
            && planner.add_background(from, pace, &mut rng)
        {
            ends.push(Time::FAR);
        }
        Self {
            style,
            planner,
            itinerary,
            rng,
            pace,
            rests_until,
            unprobed: None,
            has_long_outages,
            stir,
            ambush: None,
            ambush_range: CountdownRange::default(),
            is_relay,
            pursuits: Vec::new(),
            pursuit_range: CountdownRange::default(),
            leaders: LeaderWatch::default(),
            ends,
            counts: BTreeMap::new(),
            seen_aims: BTreeSet::new(),
        }
    }

    /// Its spec, with the faults so far.
    pub(super) fn spec(&self) -> &RunSpec {
        &self.planner.spec
    }

    pub(super) fn guide(mut self, log: Rc<RefCell<TourLog>>) -> StepGuide {
        // A run that meets a busy loop starts again, with a new guide.
        log.take();
        Box::new(move |point, occurrence| self.on_step(point, occurrence, &mut log.borrow_mut()))
    }

    fn on_step(&mut self, point: &Point, occurrence: &Occurrence, log: &mut TourLog) -> Vec<ScheduleEntry> {
        let known = self.planner.spec.schedule.len();
        let now = occurrence.at;
        let mut blows = self.count(point, occurrence);
        log.failovers.extend(self.leaders.observe(point, occurrence));
        self.ends.retain(|end| *end > now);
        let has_room = self.ends.len() < self.planner.swarm.at_once.max() as usize;
        if now < self.rests_until || !has_room {
            blows.clear();
        }
        // A pursuit must count each step, even one that it cannot strike.
        let pursued = self.pursue(point, occurrence);
        let pursued = if has_room { pursued } else { None };
        if let Some(strike) = self.unprobed.take_if(|strike| strike.is_due(point, now)) {
            self.add_aftermath(strike.node, strike.blow, now);
        } else if let Some(blow) = pursued.or_else(|| self.draw_blow(&blows, point, now)) {
            self.strike(blow, point, occurrence);
            let fault = self.planner.spec.schedule.get(known).and_then(ScheduleEntry::fault);
            let strike =
                fault.map(|fault| TourStrike { point: point.clone(), blow, name: fault.name.clone() });
            log.strikes.extend(strike);
        } else if has_room
            && let Some((stir, due)) = self.stir
            && now >= due
            && let Some(at) = self.start_of_stir(stir, due, point, occurrence)
        {
            self.add_stir(stir, occurrence.node, at);
        }
        self.planner.spec.schedule[known..].to_vec()
    }

    /// The blow for a step that a pursuit has waited for.
    fn pursue(&mut self, point: &Point, occurrence: &Occurrence) -> Option<Blow> {
        for pursuit in self.pursuits.extract_if(.., |pursuit| pursuit.is_over(occurrence.at)) {
            self.pursuit_range.learn(&pursuit.countdown);
        }
        if !self.pursuits.iter_mut().any(|pursuit| pursuit.meets(point, occurrence)) {
            return None;
        }
        let promises = self.planner.promises(point, occurrence);
        // A catch-up has several writes that must be atomic together, which only a stop tests.
        let weight = |(blow, promise): &(Blow, f64)| {
            if matches!(blow, Blow::Error(_)) { promise / 4.0 } else { *promise }
        };
        Some(promises.choose_weighted(&mut self.rng, weight).ok()?.0)
    }

    /// Returns the blows with which this tour may strike the point.
    fn count(&mut self, point: &Point, occurrence: &Occurrence) -> Vec<Blow> {
        let family = family_of(point);
        let mut blows = self.planner.blows(point, occurrence);
        blows.retain(|blow| self.itinerary.chance_max(point, *blow).is_some());
        self.seen_aims.extend(blows.iter().map(|blow| (family.clone(), *blow)));
        if !blows.is_empty() {
            *self.counts.entry(family).or_default().entry(point.clone()).or_default() += 1;
        }
        blows
    }

    fn draw_blow(&mut self, blows: &[Blow], point: &Point, now: Time) -> Option<Blow> {
        let points = self.counts.get(&family_of(point))?;
        let strikes = 1.0 + self.style.density * now.since(Time::ZERO).div_duration_f64(self.pace);
        let of_step = strikes * blows.len() as f64 / self.seen_aims.len() as f64;
        let chance = of_step / points.len() as f64 / f64::from(*points.get(point)?);
        let blow = *blows.choose(&mut self.rng)?;
        let most = self.itinerary.chance_max(point, blow)?;
        self.rng.random_bool(chance.min(most)).then_some(blow)
    }

    /// `None` while the stir still waits for its step.
    fn start_of_stir(
        &mut self,
        stir: Stir,
        due: Time,
        point: &Point,
        occurrence: &Occurrence,
    ) -> Option<Time> {
        let Occurrence { at: now, node, .. } = *occurrence;
        if self.is_relay {
            return Some(now.max(due + self.pace / 4));
        }
        let ambush = self.ambush.get_or_insert_with(|| self.ambush_range.draw(&mut self.rng));
        let is_victim = stir.absentee(&self.planner, node, &self.leaders).is_none_or(|it| it == node);
        let at = if is_victim && ambush.meets(point) {
            now
        } else if now >= due + self.pace {
            // The first step after the wait would otherwise be struck each time.
            now + spread(self.pace / 64, self.pace / 8, &mut self.rng)
        } else {
            return None;
        };
        self.ambush_range.learn(ambush);
        self.ambush = None;
        Some(at)
    }

    fn add_stir(&mut self, stir: Stir, node: NodeId, at: Time) {
        let lasts = self.outage();
        let Some(action) = stir.action(&self.planner, node, &self.leaders, lasts, &mut self.rng) else {
            return;
        };
        let end = self.add(action, at);
        let absentee = stir.absentee(&self.planner, node, &self.leaders);
        if self.itinerary.is_pursuit
            && let Some(absentee) = absentee
        {
            let countdown = self.pursuit_range.draw(&mut self.rng);
            self.pursuits.push(Pursuit::new(absentee, end..end + self.pace, countdown));
        }
        if matches!(stir, Stir::Failover(_)) {
            self.leaders.note_failover(at, end);
        }
        // A node without peers has done no work during its outage.
        let has_worked = absentee.is_some();
        self.is_relay &= has_worked;
        let rest = if has_worked { self.pace } else { 6 * self.pace };
        let due = match self.is_relay {
            // A step must come before the end, so that the next outage is planned in time.
            true => Time::ZERO + end.since(Time::ZERO + self.pace / 4),
            false => end + spread(rest / 8, rest, &mut self.rng),
        };
        self.stir = Some((stir, due));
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
        let mut style = if point.task == NodeTask::Recovery { CAREFUL } else { self.style };
        // Only a restart shows the damage of an error, and a cluster has too few runs to leave that out.
        if matches!(blow, Blow::Error(_)) && !is_alone {
            style.sequels = AFTER_ERRORS;
        }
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
        let is_error = matches!(blow, Blow::Error(_));
        let failovers = if is_error { FAILOVERS_AFTER_ERRORS } else { FAILOVERS };
        let is_failover = self.planner.has_peers(node) && self.rng.random_bool(failovers);
        let is_prompt = is_failover && self.rng.random_bool(PROMPT_FAILOVERS);
        // The next snapshot or compaction rewrites a file that an error has damaged.
        let latest = if is_error { self.pace } else { 2 * self.pace };
        let at = if is_prompt { earliest } else { earliest + spread(latest / 16, latest, &mut self.rng) };
        let action = if is_failover {
            let lasts = self.outage();
            // A restart would hide damage that only the leader's memory has.
            let kind = if self.rng.random() { Kind::Partition } else { Kind::Crash };
            self.planner.failover(node, kind, lasts, &mut self.rng)
        } else {
            self.planner.probe(node, blow.probe(&mut self.rng), &mut self.rng)
        };
        let end = action.map_or(earliest, |action| self.add(action, at));
        self.rests_until = end;
        if is_failover {
            self.leaders.note_failover(at, end);
        }
        if self.rng.random_bool(FURTHER_AFTERMATHS) {
            // The node has stopped since the error, so only the time after its start matters now.
            let blow = if is_error && !is_failover { Blow::Kill } else { blow };
            self.unprobed = Some(UnprobedStrike { node, blow, end, awaited: None, deadline: end });
        }
    }

    fn outage(&mut self) -> Duration {
        let paces = if self.has_long_outages { 12 } else { 3 };
        spread(self.pace, paces * self.pace, &mut self.rng)
    }

    /// Returns the end.
    fn add(&mut self, action: Action, at: Time) -> Time {
        let end = at + length(&action);
        self.ends.push(end);
        self.planner.add_fault(action, at, None);
        end
    }
}
