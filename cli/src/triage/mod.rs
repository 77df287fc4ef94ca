//! Turns the failures of a sweep or a hunt into findings, one for each cause.
//!
//! ```text
//! Lead for each signature → variants joined → experiments → groups by cause → comparison with the earlier search → Triage → outputs
//! ```
//!
//! Each lead runs once without its faults. A search that writes a page also shrinks it, keeps the shrunk run in the
//! [folder of findings](folder), and tries the earlier findings that did not show.
//!
//! | Ground for naming a cause | Shown by |
//! |---|---|
//! | The run also fails without any fault. | `sweep` and `hunt`, and `run` for Linux programs; it costs one run |
//! | The run passes without a fault. | a search with `--report`, and `shrink` for Linux programs |
//! | A power loss took the failing value, or the failing node had just read the damaged data. | any run's evidence |
//! | A thread waits on a connection whose other end has lost power. | any run's evidence |
//! | A node has read damaged data, and the run passes with a kill in place of the power loss. | as for a fault |
//!
//! A fault may only shift the timing. So a sweep's report first tries up to four seeds of a finding without faults.
//!
//! Shrinking spends at most 60 runs of Linux programs on a finding, or 2 000 other runs. `seedbed test` shares as many
//! runs among the findings as its search had, but gives each at least 20.
//!
//! An earlier finding gets 40 nearby runs of Linux programs, or up to 1 000 others. The finding is undecided if three
//! quarters of those runs fail sooner or have no verdict. It is also undecided after a signal, and with `--isolate`.

mod folder;
pub(crate) mod job_summary;
pub(crate) mod json;
pub(crate) mod page;
pub(crate) mod text;
mod variants;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use testbed::cause::{Diagnosis, Experiment, brief_effort, diagnose, try_without_faults};
use testbed::refresh::{Retry, retry};
use testbed::report::{Explanation, Violation};
use testbed::scenario::Scenario;
use testbed::shrink::Effort;
use testbed::sweep::KindEffect;
use testbed::{Bug, RunSpec, Seed};

pub(crate) use self::folder::NAME as FINDINGS;
use self::folder::{FindingFolder, SavedFinding};
use self::variants::Variants;
use crate::cause::{CauseText, only_fault, symptoms};
use crate::commands::nearby::{self, effort_of};
use crate::commands::{command_of_replay, record};
use crate::interrupt;
use crate::limits::Limits;
use crate::problem::Problem;
use crate::progress_line::ProgressLine;
use crate::term::{OutputStream, Terminal};
use crate::text::one_line;
use crate::thread_pool::ThreadPool;
use crate::views::HtmlReportArgs;

/// Only this many leads get experiments, the most frequent first. A merge of shards has no other bound.
const LEADS_MAX: usize = 10;
/// Bisection takes a swarm down to a few faults in about so many runs.
const SHRINK_RUNS_MIN: u64 = 20;
/// The nearby runs of an earlier finding without Linux programs.
const RETRY_EFFORT: Effort = Effort { runs: 1_000, events: 10_000_000 };

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct TriageArgs {
    #[command(flatten)]
    pub(crate) page: HtmlReportArgs,
    /// Compare the report with the search that had this --out
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) since: Option<PathBuf>,
}

impl TriageArgs {
    /// Checks the paths. Call this before the work.
    pub(crate) fn prepare(&self) -> Result<(), Problem> {
        match &self.since {
            Some(_) if !self.page.is_wanted() => {
                Err(Problem::refused("only a report compares findings", "add --report FILE.html"))
            }
            Some(folder) if !FindingFolder::within(folder).exists() => Err(Problem::refused(
                format!("{} has no folder `findings`", folder.display()),
                "give the --out of a search that wrote a report",
            )),
            _ => self.page.prepare(),
        }
    }
}

/// The failures of one scenario that share a signature.
pub(crate) struct Lead<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) signature: String,
    pub(crate) short_signature: String,
    /// The violation of its first run. Results that an older version has saved lack it.
    pub(crate) violation: Option<Violation>,
    /// The message and the evidence of its first run.
    pub(crate) summary: Explanation,
    pub(crate) spec: RunSpec,
    /// A failing run with fewer faults, from which shrinking starts.
    pub(crate) simpler_spec: Option<RunSpec>,
    /// A few more of its failing runs.
    pub(crate) further_specs: Vec<RunSpec>,
    pub(crate) failures: u64,
    /// All finished runs of its scenario.
    pub(crate) runs: u64,
    /// Its lowest seeds. No seed repeats a run of a hunt.
    pub(crate) seeds: Vec<Seed>,
    pub(crate) likelier: Vec<KindEffect>,
    pub(crate) replay: Option<PathBuf>,
    /// Why it has no replay.
    pub(crate) save_error: Option<String>,
    /// The command that runs its first seed.
    pub(crate) command: Option<String>,
}

/// The result of a lead's experiments.
enum Tried {
    Nothing,
    WithoutFaults(Experiment),
    Shrunk(Box<Diagnosis>),
}

/// The leads with one cause.
pub(crate) struct Finding<'a> {
    /// The most frequent one.
    pub(crate) lead: Lead<'a>,
    /// Those whose errors differ from its own only in names, or have its stack.
    variants: Vec<Lead<'a>>,
    /// The other symptoms of its cause.
    pub(crate) others: Vec<Lead<'a>>,
    tried: Tried,
    /// The replay in the folder of findings.
    kept: Option<PathBuf>,
    /// `None` without an earlier search.
    is_new: Option<bool>,
}

/// A finding of the earlier search that this one has not met.
pub(crate) struct Absent {
    scenario: String,
    signature: String,
    message: String,
    has_commands: bool,
    /// `None` if it was not tried.
    fate: Option<Retry>,
    replay: PathBuf,
}

pub(crate) struct Triage<'a> {
    pub(crate) findings: Vec<Finding<'a>>,
    absent: Vec<Absent>,
    /// Whether an earlier search has left its findings.
    is_compared: bool,
    has_several_scenarios: bool,
}

/// The settings of the search whose leads are examined.
pub(crate) struct Search<'a> {
    pub(crate) scenarios: &'a [Scenario],
    pub(crate) bug: Option<Bug>,
    pub(crate) out: &'a Path,
    pub(crate) args: &'a TriageArgs,
    pub(crate) jobs: Option<u16>,
    /// `None` if runs in this process would not be valid, so that no experiment is made.
    pub(crate) limits: Option<Limits>,
    /// Whether a user waits. Each step is then named on stderr, and shrinking takes about as long as the search.
    pub(crate) is_awaited: bool,
}

impl<'a> Search<'a> {
    /// A signal ends the experiments, and keeps their results so far.
    pub(crate) fn triage<'l>(&self, mut leads: Vec<Lead<'l>>, term: &Terminal) -> Triage<'l> {
        leads.sort_by_key(|lead| Reverse(lead.failures));
        // Many scenarios may share one signature, and must not crowd out the others.
        let mut signatures = BTreeSet::new();
        leads.sort_by_cached_key(|lead| !signatures.insert(lead.signature.clone()));
        let wants_page = self.args.page.is_wanted();
        let folder = FindingFolder::within(self.out);
        let source = self.args.since.as_deref().map_or_else(|| folder.clone(), FindingFolder::within);
        let earlier = if wants_page { source.read(self.scenarios, term) } else { None };
        let is_compared = earlier.is_some();
        let mut earlier = earlier.unwrap_or_default();
        let mut findings = Vec::new();
        let groups = variants::join(leads);
        let experiments = groups.len().min(LEADS_MAX);
        for (index, group) in groups.into_iter().enumerate() {
            let is_its = |saved: &mut SavedFinding<'_>| {
                saved.scenario.name() == group.lead.scenario.name()
                    && saved.replay.signature().is_some_and(|signature| group.covers(signature))
            };
            let own_earlier = Vec::from_iter(earlier.extract_if(.., is_its));
            let is_new = is_compared.then_some(own_earlier.is_empty());
            let Variants { lead, others: variants } = group;
            let tried = if index < experiments {
                self.experiment(&lead, index, experiments, term)
            } else {
                Tried::Nothing
            };
            let kept = if wants_page { keep(&folder, &lead, &tried, term) } else { None };
            if let Some(path) = &kept {
                // The file of a variant has another name, and would count as a second finding once the bug is gone.
                own_earlier.iter().for_each(|saved| folder.remove_for(saved, path, term));
            }
            add_to_its_cause(
                &mut findings,
                Finding { lead, variants, others: Vec::new(), tried, kept, is_new },
            );
        }
        if wants_page {
            folder.create(term);
        }
        let absent = earlier.into_iter().map(|saved| self.examine_absent(saved, &folder, term)).collect();
        Triage { findings, absent, is_compared, has_several_scenarios: self.scenarios.len() > 1 }
    }

    /// `index` counts the leads that get experiments, which are `all` in number.
    fn experiment(&self, lead: &Lead<'_>, index: usize, all: usize, term: &Terminal) -> Tried {
        let Some(limits) = self.limits else { return Tried::Nothing };
        let shrinks = self.args.page.is_wanted();
        let pool = ThreadPool::of(self.jobs);
        let spec = lead.spec.clone();
        let simpler_spec = lead.simpler_spec.clone();
        let further_specs = lead.further_specs.clone();
        let signature = lead.signature.clone();
        let known = lead.scenario.known_findings().to_vec();
        let mut effort = brief_effort(&spec);
        if self.is_awaited && lead.scenario.commands().is_some() {
            effort.runs = effort.runs.min(SHRINK_RUNS_MIN.max(lead.runs / all as u64));
        }
        let verb = if shrinks { "shrinking" } else { "trying without faults" };
        let task = format!("{verb} {} of {all}: {signature}", index + 1);
        self.announce(&task, term);
        let tried = with_progress(&task, term, move || {
            let runner = interrupt::runner(&pool).with_limits(move || limits.watch());
            if !shrinks {
                return Tried::WithoutFaults(try_without_faults(runner.limits(), &spec, &signature));
            }
            let runner = runner.with_snapshots(limits.snapshots());
            // A fault may only have shifted a program's random draws. Another seed then needs none.
            let needs_no_fault = |spec: &RunSpec| {
                try_without_faults(runner.limits(), spec, &signature) == Experiment::FailsAlike
            };
            let spec = further_specs.into_iter().find(needs_no_fault).or(simpler_spec).unwrap_or(spec);
            let diagnosis = diagnose(&runner, &spec, &signature, &known, effort);
            diagnosis.map_or(Tried::Nothing, |diagnosis| Tried::Shrunk(Box::new(diagnosis)))
        });
        tried.unwrap_or(Tried::Nothing)
    }

    fn announce(&self, task: &str, term: &Terminal) {
        if self.is_awaited && !interrupt::is_requested() {
            let line = term.folder(OutputStream::Stderr).line(&one_line(task), 2);
            term.write(OutputStream::Stderr, &format!("{line}\n"));
        }
    }

    fn examine_absent(&self, saved: SavedFinding<'a>, folder: &FindingFolder, term: &Terminal) -> Absent {
        let signature = saved.replay.signature().unwrap_or_default().to_owned();
        let has_commands = saved.scenario.commands().is_some();
        let effort = if has_commands { effort_of(nearby::RUNS) } else { RETRY_EFFORT };
        let pool = ThreadPool::of(self.jobs);
        let replay = saved.replay.clone();
        let scenario = saved.scenario.clone();
        let bug = self.bug;
        let attempt = move || retry(&replay, &scenario, bug, effort, &pool);
        let task = format!("trying an earlier finding in up to {} runs: {signature}", effort.runs);
        self.announce(&task, term);
        let fate = if self.limits.is_some() { with_progress(&task, term, attempt) } else { None };
        let is_over = matches!(fate, Some(Retry::Gone(_) | Retry::Accepted));
        Absent {
            scenario: saved.scenario.name(),
            message: saved.message(),
            replay: folder.carry_over(saved, is_over, term),
            signature,
            has_commands,
            fate,
        }
    }
}

/// `None` after a signal, because that may have spoilt the runs.
fn with_progress<T: Send + 'static>(
    task: &str,
    term: &Terminal,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    if interrupt::is_requested() {
        return None;
    }
    let mut line = ProgressLine::new(term);
    let work = |_: &_| work();
    let result =
        interrupt::follow(std::time::Duration::ZERO, work, |_: Option<()>| line.show(one_line(task)));
    if interrupt::is_requested() { None } else { result }
}

/// Saves a lead's smallest run, so that a later search can compare with it.
fn keep(folder: &FindingFolder, lead: &Lead<'_>, tried: &Tried, term: &Terminal) -> Option<PathBuf> {
    let source = lead.scenario.source().clone();
    let spec = if let Tried::Shrunk(diagnosis) = tried { diagnosis.spec.clone() } else { lead.spec.clone() };
    let replay = with_progress("saving a replay", term, move || record(source, spec))?;
    folder.save(&replay, false).inspect_err(|error| note(&format!("not saved: {error}"), term)).ok()
}

pub(crate) fn note(text: &str, term: &Terminal) {
    term.write(OutputStream::Stderr, &format!("note        {}\n", one_line(text)));
}

fn add_to_its_cause<'a>(findings: &mut Vec<Finding<'a>>, finding: Finding<'a>) {
    let has_its_cause = |earlier: &&mut Finding<'_>| match (earlier.diagnosis(), finding.diagnosis()) {
        (Some(one), Some(other)) => {
            std::ptr::eq(earlier.lead.scenario, finding.lead.scenario) && one.has_cause_of(other)
        }
        _ => false,
    };
    match findings.iter_mut().find(has_its_cause) {
        Some(earlier) => {
            // A new symptom of an earlier cause is no new finding.
            earlier.is_new = earlier.is_new.min(finding.is_new);
            earlier.others.push(finding.lead);
            earlier.others.extend(finding.variants);
        }
        None => findings.push(finding),
    }
}

impl Finding<'_> {
    fn diagnosis(&self) -> Option<&Diagnosis> {
        if let Tried::Shrunk(diagnosis) = &self.tried { Some(diagnosis) } else { None }
    }

    fn leads(&self) -> impl Iterator<Item = &Lead<'_>> {
        [&self.lead].into_iter().chain(&self.variants).chain(&self.others)
    }

    fn cause(&self) -> CauseText {
        match &self.tried {
            Tried::Nothing => CauseText::untried(),
            Tried::WithoutFaults(experiment) => {
                CauseText::of_experiment(*experiment, only_fault(&self.lead.spec))
            }
            Tried::Shrunk(diagnosis) => CauseText::of_diagnosis(diagnosis),
        }
    }

    /// The message and the evidence of its smallest run.
    fn explanation(&self, lines_max: usize) -> Explanation {
        self.diagnosis().map_or_else(|| self.lead.summary.clone(), |diagnosis| symptoms(diagnosis, lines_max))
    }

    fn replay(&self) -> Option<&PathBuf> {
        self.kept.as_ref().or(self.lead.replay.as_ref())
    }

    /// The command line of `command` for its replay.
    fn with_replay(&self, command: &str) -> Option<String> {
        Some(command_of_replay(command, self.replay()?, self.lead.scenario.commands().is_some()))
    }

    fn status(&self) -> Option<&'static str> {
        self.is_new.map(|is_new| if is_new { "new" } else { "continuing" })
    }
}

impl Absent {
    fn status(&self) -> &'static str {
        match self.fate {
            Some(Retry::Continues) => "continuing",
            Some(Retry::Gone(_)) => "gone",
            Some(Retry::Accepted) => "known",
            _ => "undecided",
        }
    }

    fn reason(&self) -> String {
        match self.fate {
            Some(Retry::Continues) => {
                "no run of this search has it, but its saved run or a nearby one does".to_owned()
            }
            Some(Retry::Gone(runs)) => format!("neither its saved run nor {runs} nearby runs have it"),
            Some(Retry::Accepted) => "the scenario now lists it in [[known]]".to_owned(),
            None => "it was not tried, because of a signal or --isolate".to_owned(),
            Some(_) => "no run has it, but its saved run and most nearby ones did not get as far".to_owned(),
        }
    }
}

impl Triage<'_> {
    /// Counts the findings by their status, as in `1 new, 5 continuing, 1 gone`. `None` without an earlier search.
    pub(crate) fn changes(&self) -> Option<String> {
        let statuses =
            self.findings.iter().filter_map(Finding::status).chain(self.absent.iter().map(Absent::status));
        let statuses = Vec::from_iter(statuses);
        let count = |status: &str| statuses.iter().filter(|it| **it == status).count();
        let mut counts =
            ["new", "continuing", "gone"].map(|status| format!("{} {status}", count(status))).to_vec();
        let rare = ["known", "undecided"].into_iter().filter(|status| count(status) > 0);
        counts.extend(rare.map(|status| format!("{} {status}", count(status))));
        self.is_compared.then(|| counts.join(", "))
    }

    /// Whether an earlier finding still shows, although no run of this search has it.
    pub(crate) fn has_continuing_absentee(&self) -> bool {
        self.absent.iter().any(|absent| matches!(absent.fate, Some(Retry::Continues)))
    }

    fn of_scenario(&self, name: &str) -> String {
        if self.has_several_scenarios { format!(" of {name}") } else { String::new() }
    }
}
