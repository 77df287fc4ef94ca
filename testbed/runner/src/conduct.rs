//! The event loop and the verdict of a run, shared by protocols and programs.

use std::hash::Hash;
use std::rc::Rc;

use contract::kv::{Op, Ret};
use contract::{ClientId, GroupId, History, LogShape, NodeId, OpId, Replica, Time, WireSize};
use sim::fault::Fault;
use sim::{CrashReport, Event, Injected, World};
use timeline::Blame;

use crate::coverage;
use crate::expectations::Expectations;
use crate::judge::{Judge, liveness};
use crate::limit::{self, Ask, Exceeded, Unfinished};
use crate::measure::Sample;
use crate::nemesis::{Ground, Nemesis, SharedAlarms, Wake};
use crate::observe;
use crate::panics::{self, Caught};
use crate::plan::Plan;
use crate::records::{Records, SharedRecords, TransactionHistory};
use crate::report::{Finding, Fired, Latency, Report, Verdict};
use crate::watch::{Alert, Surroundings, Watch};

/// The participants of a run: a protocol's servers and their clients, or programs.
pub(crate) trait Population: Ground {
    /// The messages that they exchange.
    type Message: 'static;
    /// Starts everyone.
    fn start(&mut self);
    /// Delivers an event to its participant.
    fn take(&mut self, event: Event<Self::Message>);
    /// Returns the next event up to `until`.
    fn next(&mut self, world: &World<Self::Message>, until: Time) -> Option<Event<Self::Message>>;
    /// Called at the start, and after the nemesis has acted.
    fn look_around(&mut self, nemesis: &Nemesis);
    /// The violation observed so far, if any.
    fn finding(&self) -> Option<Finding>;
    /// The current measurements.
    fn sample(&self, records: &Records) -> Sample;
    /// Describes each node's final state, to show why a cluster does not recover.
    fn state_of_nodes(&self) -> Vec<String>;
    /// Whether the protocol promises progress in the present state.
    fn owes_progress(&self) -> bool {
        true
    }
    /// Stops watching.
    fn close(&mut self);
    /// Turns a participant's panic into a finding.
    fn explain(&self, panic: &Caught) -> Finding;
    /// Which acknowledged writes were lost in which crash, a sentence each.
    fn losses(&self) -> Vec<String> {
        Vec::new()
    }
    /// The faults that fired without the nemesis.
    fn fired(&self) -> Vec<Fired> {
        Vec::new()
    }
    /// A guess at the order in which operations took effect.
    fn order(&self, records: &Records) -> Vec<OpId>;
}

/// Takes the lines of a trace.
pub type TraceSink = Box<dyn FnMut(&str)>;

/// What to keep of a run beside its report.
#[derive(Default)]
pub struct RunOptions {
    /// Gets one line for each event.
    pub trace: Option<TraceSink>,
    /// Whether to keep [`Run::history`] even if it is checked during the run.
    pub keep_history: bool,
}

/// A finished run.
pub struct Run {
    /// The result.
    pub report: Report,
    /// The history of operations.
    pub history: History<Op, Ret>,
    /// The history of transactions.
    pub transactions: TransactionHistory,
    /// The observed order in which the service applied operations. It is not collected if the history is checked during
    /// the run.
    pub order: Vec<OpId>,
    /// Which arrivals became operations, in order of invocation.
    pub invoked: Vec<(ClientId, u64)>,
}

/// Creates a group's watch, which alerts the nemesis. The caller must close it, because its alarm holds the world.
pub(crate) fn watch_over<R: Replica, M: Clone + Hash + WireSize + 'static>(
    of: (GroupId, LogShape),
    plan: &Plan,
    world: &World<M>,
    alarms: &SharedAlarms,
    records: &SharedRecords,
) -> Watch<R> {
    let (alarms, clock, world) = (Rc::clone(alarms), world.clone(), world.clone());
    let alarm = Box::new(move |alert| {
        match alert {
            Alert::Reached(condition, node) => alarms.borrow_mut().reached.push_back((condition, node)),
            Alert::Stopped(node) => alarms.borrow_mut().stopped.push_back(node),
        }
        world.schedule(world.now(), Wake::Alarm.encode());
    });
    let around = Surroundings { alarm, clock: Box::new(move || clock.now()) };
    let nodes = usize::from(plan.world.nodes);
    let watch =
        Watch::of_log(of, &plan.checks.monitors, nodes, plan.conditions(), Rc::clone(records), around);
    watch.cover(|replicas| replicas.founded_by(plan.founders()));
    watch
}

/// Which node a fault takes down.
pub(crate) fn takes_down(fault: &Fault) -> Option<NodeId> {
    match fault {
        Fault::Crash(crash) => Some(crash.node),
        Fault::Kill(kill) => Some(kill.node),
        Fault::Wipe(wipe) => Some(wipe.node),
        _ => None,
    }
}

/// Injects a fault, and describes the data that it destroyed.
pub(crate) fn strike<M: Clone + Hash + WireSize>(
    world: &World<M>,
    fault: &Fault,
) -> (Injected, Option<String>) {
    let before = world.stats().lost;
    let injected = world.inject(fault);
    if takes_down(fault).is_none() {
        return (injected, None);
    }
    let after = world.stats().lost;
    let lost = |report: CrashReport| report.sectors_dropped + report.sectors_torn + report.sectors_garbage;
    let gone = lost(after) - lost(before);
    let unflushed = gone + after.sectors_kept - before.sectors_kept;
    (injected, Some(format!("{gone} of {unflushed} un-flushed sectors lost")))
}

/// Why a run ended early.
enum Stopped {
    Finding(Finding),
    OutOf(String),
    At(Exceeded),
    /// A search has seen enough of it.
    Recovered,
}

/// Runs a plan in a world with its population. A panic becomes a finding, because assertions state laws.
pub(crate) fn conduct<P: Population>(
    world: World<P::Message>,
    plan: &Plan,
    mut population: P,
    mut nemesis: Nemesis,
    records: &SharedRecords,
    mut judge: Judge,
    exceeded: &mut Ask<'_>,
) -> Result<Run, Unfinished> {
    let mut expectations = Expectations::schedule(plan, &population);
    let clock = world.clone();
    coverage::set_clock(Some(Box::new(move || (clock.now(), clock.stats().events))));
    let stopped = panics::catch(|| {
        simulate(
            &world,
            plan,
            &mut population,
            &mut nemesis,
            records,
            &mut judge,
            &mut expectations,
            exceeded,
        )
    });
    coverage::set_clock(None);
    observe::end(
        &world,
        match &stopped {
            Ok(None) => Some("The run ends"),
            Ok(Some(_)) => None,
            Err(_) => Some("An assertion fails"),
        },
    );
    let stopped = stopped.unwrap_or_else(|panic| Some(Stopped::Finding(population.explain(&panic))));
    if let Some(Stopped::At(limit)) = stopped {
        population.close();
        return Err(Unfinished { limit, simulated: world.now(), is_over: false });
    }

    let records = &mut *records.borrow_mut();
    let sample = population.sample(records);
    let failed = expectations.unmet(&plan.expectations, &sample);
    let moment = sample.moment;
    population.close();

    let order = population.order(records);
    records.close();
    let ended = match stopped {
        Some(Stopped::Finding(finding)) => Some(Verdict::Violation(finding)),
        Some(Stopped::OutOf(what)) => Some(Verdict::Inconclusive { what }),
        Some(Stopped::At(_)) => unreachable!("such a run is not judged"),
        Some(Stopped::Recovered) => None,
        None if !population.owes_progress() => {
            records.audited = None;
            None
        }
        None => liveness(plan, records, || population.state_of_nodes()),
    };
    let (digest, simulated) = (world.digest(), world.now());
    let (mut fired, extent) = (nemesis.fired().to_vec(), nemesis.extent());
    fired.extend(population.fired());
    fired.sort_by_key(|fired| fired.at);
    let losses = population.losses();
    // The judge takes the memory that servers and disks held.
    drop((population, nemesis, world));
    let judged = judge.finish(ended, records, &order, exceeded);
    let judged = judged.map_err(|limit| Unfinished { limit, simulated, is_over: true })?;
    let mut verdict = match (judged, failed) {
        (Verdict::Ok, Some(finding)) => Verdict::Violation(finding),
        (verdict, _) => verdict,
    };
    if let Verdict::Violation(finding) = &mut verdict {
        finding.evidence.extend(losses);
        observe::tell(|timeline| timeline.blame(Blame::of_law(&finding.check, &finding.message)));
    }
    let report = Report {
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        bug: plan.bugs.0,
        verdict,
        digest,
        simulated,
        world: moment.world,
        seen: moment.seen,
        operations: moment.operations,
        latency: Latency::of(records),
        availability: records.availability(simulated),
        storage: moment.storage,
        transactions: plan.transactions.is_some().then_some(records.counts),
        fired,
        extent,
    };
    let transactions = std::mem::take(&mut records.transactions);
    let (history, invoked) = (std::mem::take(&mut records.history), std::mem::take(&mut records.invoked));
    Ok(Run { report, history, transactions, order, invoked })
}

#[expect(clippy::too_many_arguments, reason = "they are the parts of one run, and it has one caller")]
fn simulate<P: Population>(
    world: &World<P::Message>,
    plan: &Plan,
    population: &mut P,
    nemesis: &mut Nemesis,
    records: &SharedRecords,
    judge: &mut Judge,
    expectations: &mut Expectations,
    exceeded: &mut Ask<'_>,
) -> Option<Stopped> {
    population.start();
    population.look_around(nemesis);
    let interest = coverage::interest();
    let mut events = 0;
    while let Some(event) = population.next(world, plan.until) {
        match event {
            Event::Control(number) => match Wake::decode(number) {
                Wake::Measure => expectations.measure(population.sample(&records.borrow())),
                wake => {
                    let deeds = |nemesis: &Nemesis| (nemesis.fired().len(), world.stats().crashes);
                    let before = deeds(nemesis);
                    nemesis.on_wake(wake, population);
                    // Most alarms fire no fault.
                    if wake != Wake::Alarm || deeds(nemesis) != before {
                        population.look_around(nemesis);
                    }
                }
            },
            event => population.take(event),
        }
        let seen = population.finding();
        if let Some(finding) = seen.or_else(|| judge.listen(&mut records.borrow_mut())) {
            return Some(Stopped::Finding(finding));
        }
        if let Some((node, stop)) = nemesis.unexplained() {
            observe::prompt(world.now(), *node, || "stops by itself".to_owned());
            let message = format!("{node} stopped by itself: {}", stop.why);
            return Some(Stopped::Finding(Finding::of_run("node-stopped", message, Vec::new())));
        }
        events += 1;
        if limit::is_due(events) {
            if let Some(limit) = exceeded() {
                return Some(Stopped::At(limit));
            }
            if interest.as_ref().is_some_and(|interest| interest.within.contains(&world.now())) {
                coverage::measure(&population.sample(&records.borrow()).moment);
            }
        }
        if interest.as_ref().is_some_and(|interest| interest.is_over(world.now(), plan, &records.borrow())) {
            return Some(Stopped::Recovered);
        }
        if events > plan.events {
            return Some(Stopped::OutOf(format!(
                "the budget of {} events ended at {}",
                plan.events,
                world.now()
            )));
        }
    }
    None
}
