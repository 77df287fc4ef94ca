//! Records a run's [`Timeline`] and builds its report chapter.

mod curves;

use contract::Bug;
use run::limit::{Ask, Unfinished};
use run::{RunContext, RunResult, RunSpec};
use timeline::sentence::rounded_time;
use timeline::{Keep, Recorder, Timeline};
use view::page::{Chapter, Tone};

use crate::registry::{self, run_spec_within};
use crate::report::{Explanation, Properties, PropertyRuns, Report, Verdict};

pub use self::curves::Curves;
pub use crate::compat::{Recording, chapter};
pub use run::observe::{BadFilter, Filter, Logging};

/// Carries out a run and records it. Recording changes neither the run nor its digest.
///
/// # Panics
/// As [`run_spec`](crate::run_spec) does.
pub fn record(spec: &RunSpec, keep: Keep, logging: Option<Logging>) -> (RunResult, Timeline) {
    let recorded = record_within(spec, RunContext::default(), keep, logging, &mut || None);
    recorded.expect("a run without limits always finishes")
}

/// Carries out and records a run within limits. The context's own recorder is replaced. If a checker blames a moment
/// whose events were already dropped, the run is repeated to record up to that moment.
///
/// # Errors
/// If a limit was reached.
pub fn record_within(
    spec: &RunSpec,
    context: RunContext,
    keep: Keep,
    logging: Option<Logging>,
    exceeded: &mut Ask<'_>,
) -> Result<(RunResult, Timeline), Unfinished> {
    let mut once = |keep, logging: Option<Logging>, mut context: RunContext| {
        let recorder = Recorder::new(Timeline::new(&spec.system.to_string(), spec.world.nodes, keep));
        context.recorder = recorder.clone();
        let run = || run_spec_within(spec, context, exceeded);
        let result = match logging {
            Some(logging) => logging.during(run),
            None => run(),
        };
        result.map(|result| (result, recorder.take()))
    };
    let filter = logging.as_ref().map(|logging| logging.filter.clone());
    let (result, timeline) = once(keep, logging, context)?;
    let is_forgotten = timeline.left_out > 0 && timeline.events_to_failure() < keep.events / 2;
    let Some(until) = timeline.blame.as_ref().map(|blame| blame.at).filter(|_| is_forgotten) else {
        return Ok((result, timeline));
    };
    drop(timeline);
    let quietly = filter.map(|filter| Logging { filter, echo: Box::new(|_| ()) });
    Ok((result, once(Keep { until, ..keep }, quietly, RunContext::default())?.1))
}

/// The report chapter for a run, without its timeline. A report has only exact texts, so prefer [`result_chapter`].
pub fn run_chapter(spec: &RunSpec, report: &Report, reproduce: String) -> Chapter {
    let mut chapter = outline(spec, report, reproduce);
    if let Verdict::Violation(finding) = &report.verdict {
        explain(&mut chapter, finding.into());
    }
    let faults =
        report.faults().map(|fired| [rounded_time(fired.at), fired.name.clone(), fired.what.clone()]);
    add_events(&mut chapter, faults, report.counts());
    chapter
}

/// The report chapter for a run, without its timeline.
pub fn result_chapter(spec: &RunSpec, run: &RunResult, reproduce: String) -> Chapter {
    let mut chapter = outline(spec, &run.report, reproduce);
    if let Some(violation) = run.ending.violation() {
        explain(&mut chapter, violation.account().for_people());
    }
    let names = spec.node_names();
    let faults = run.faults.faults.iter();
    let faults = faults.map(|it| [rounded_time(it.at), it.name.clone(), it.effect.for_people(&names)]);
    add_events(&mut chapter, faults, run.counts());
    if let Some(guests) = &run.guests {
        add_properties(&mut chapter, "Properties", &guests.properties);
    }
    chapter
}

/// The title, the verdict and the facts.
fn outline(spec: &RunSpec, report: &Report, reproduce: String) -> Chapter {
    let title = format!("{}, seed {}", report.scenario, report.seed);
    let tone = match &report.verdict {
        Verdict::Ok => Tone::Good,
        Verdict::Inconclusive { .. } => Tone::Open,
        Verdict::Violation(_) => Tone::Bad,
    };
    let mut chapter = Chapter::new(title, tone, report.verdict.headline());
    chapter.reproduce = reproduce;
    let has_engine = registry::find(&spec.system.name).is_some_and(|known| known.replicates);
    let engine = if has_engine { format!(" on {}", spec.engine) } else { String::new() };
    let names = spec.node_names();
    let nodes = match names.all() {
        [] => format!("{} × {}{engine}", spec.world.nodes, spec.system),
        all => all.join(", "),
    };
    chapter.facts = vec![("Nodes", nodes)];
    if spec.world.clients > 0 || report.operations.invoked > 0 {
        chapter
            .facts
            .push(("Answered", format!("{} of {}", report.operations.answered, report.operations.invoked)));
    }
    chapter.facts.push(("Messages", report.world.messages_sent.to_string()));
    chapter.facts.push(("Digest", report.digest.to_string()));
    chapter.facts.extend(planted(report.bug));
    chapter
}

fn explain(chapter: &mut Chapter, explanation: Explanation) {
    chapter.reason = explanation.message;
    chapter.evidence = explanation.evidence;
}

fn add_events(
    chapter: &mut Chapter,
    faults: impl Iterator<Item = [String; 3]>,
    counts: impl Iterator<Item = (&'static str, u64)>,
) {
    chapter.table("Faults", ["Time", "Name", "What it did"], faults);
    let reached =
        counts.filter(|(_, times)| *times > 0).map(|(name, times)| [name.to_owned(), times.to_string()]);
    chapter.table("Situations reached", ["Situation", "Times"], reached);
}

/// Adds the table of properties to a chapter, if there are any.
pub fn add_properties(chapter: &mut Chapter, title: &str, properties: &Properties) {
    let row = |(name, runs): (&str, PropertyRuns)| {
        [name.to_owned(), runs.kind.to_string(), runs.status().to_string(), runs.deciding_runs().to_string()]
    };
    chapter.table(
        title,
        ["Property", "Demand", "Result", "Runs"],
        properties.by_status().into_iter().map(row),
    );
}

/// A chapter fact that names and describes the planted bug.
pub fn planted(bug: Option<Bug>) -> Option<(&'static str, String)> {
    bug.map(|bug| ("Planted bug", format!("{bug} ({})", bug.about())))
}
