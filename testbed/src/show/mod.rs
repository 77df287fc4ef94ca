//! Records a run's [`Timeline`] and builds its report chapter.

mod curves;

use contract::Bug;
use runner::limit::{Ask, Unfinished};
use runner::observe;
pub use runner::observe::{BadFilter, Filter, Logging};
use timeline::{Keep, Timeline};
use view::page::{Chapter, Tone};

pub use self::curves::Curves;
use crate::plan::Plan;
use crate::registry::run_within;
use crate::report::{Report, Verdict};
use crate::run::{Run, RunOptions};

/// How a run is recorded.
#[derive(Default)]
pub struct Recording {
    /// Which events are kept.
    pub keep: Keep,
    /// What is logged.
    pub logging: Option<Logging>,
    /// The usual run options.
    pub options: RunOptions,
}

impl Recording {
    /// Runs a plan and records it. Recording changes neither the run nor its digest.
    ///
    /// # Panics
    /// As [`run`](fn@crate::run) does.
    pub fn run(self, plan: &Plan) -> (Run, Timeline) {
        self.run_within(plan, &mut || None).expect("nothing limits it")
    }

    /// Runs and records a plan within limits. If a checker blames a moment whose events were already dropped, the plan
    /// is run again to record up to that moment.
    ///
    /// # Errors
    /// If a limit was reached.
    pub fn run_within(self, plan: &Plan, exceeded: &mut Ask<'_>) -> Result<(Run, Timeline), Unfinished> {
        let Self { keep, logging, options } = self;
        let mut once = |keep, logging, options| {
            let timeline = Timeline::new(&plan.protocol, plan.world.nodes, keep);
            let (run, timeline) = observe::record(timeline, logging, || run_within(plan, options, exceeded));
            run.map(|run| (run, timeline))
        };
        let filter = logging.as_ref().map(|logging| logging.filter.clone());
        let (run, timeline) = once(keep, logging, options)?;
        let is_forgotten = timeline.left_out > 0 && timeline.events_to_failure() < keep.events / 2;
        let Some(until) = timeline.blame.as_ref().map(|blame| blame.at).filter(|_| is_forgotten) else {
            return Ok((run, timeline));
        };
        drop(timeline);
        let quietly = filter.map(|filter| Logging { filter, echo: Box::new(|_| ()) });
        Ok((run, once(Keep { until, ..keep }, quietly, RunOptions::default())?.1))
    }
}

/// The report chapter for a run, without its timeline.
pub fn chapter(plan: &Plan, report: &Report, reproduce: String) -> Chapter {
    let title = format!("{}, seed {}", report.scenario, report.seed);
    let mut chapter = Chapter::new(title, Tone::Open, report.verdict.to_string());
    match &report.verdict {
        Verdict::Ok => chapter.tone = Tone::Good,
        Verdict::Inconclusive { .. } => {}
        Verdict::Violation(finding) => {
            (chapter.tone, chapter.reason) = (Tone::Bad, finding.message.clone());
            chapter.evidence.clone_from(&finding.evidence);
        }
    }
    chapter.reproduce = reproduce;
    let has_engine = crate::registry::by_name(&plan.protocol).is_some_and(|known| known.replicates);
    let engine = if has_engine { format!(" on {}", plan.engine_alone()) } else { String::new() };
    chapter.facts = vec![
        ("Nodes", format!("{} × {}{engine}", plan.world.nodes, plan.protocol)),
        ("Answered", format!("{} of {}", report.operations.answered, report.operations.invoked)),
        ("Messages", report.world.messages_sent.to_string()),
        ("Digest", report.digest.to_string()),
    ];
    chapter.facts.extend(planted(report.bug));
    let faults = report.faults().map(|fired| [fired.at.to_string(), fired.name.clone(), fired.what.clone()]);
    chapter.table("Faults", ["Time", "Name", "What it did"], faults);
    let reached = report.counts().filter(|(_, times)| *times > 0);
    chapter.table(
        "Situations reached",
        ["Situation", "Times"],
        reached.map(|(name, times)| [name.to_owned(), times.to_string()]),
    );
    chapter
}

/// A chapter fact that names and describes the planted bug.
pub fn planted(bug: Option<Bug>) -> Option<(&'static str, String)> {
    let (_, name, about) = Bug::ALL.iter().find(|(known, ..)| Some(*known) == bug)?;
    Some(("Planted bug", format!("{name} ({about})")))
}
