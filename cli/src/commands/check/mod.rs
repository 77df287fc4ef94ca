//! `seedbed check`: checks recorded histories.
//!
//! An unreadable file does not stop the others from being checked. It does decide the exit code, because its verdict is
//! unknown.
//!
//! Single operations and transactions are read and counted alike. [`object`] and [`transactions`] format their results.
//! [`advice`] adds hints based on the history's content. [`vacuity`] finds histories that pass only because they show
//! nothing.

mod advice;
mod object;
mod page;
mod source;
mod transactions;
mod vacuity;

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;

use serde_json::{Value, json};
use testbed::checker::formats::{FormatError, Recording, Skipped};
use testbed::checker::models::AnyModel;
use testbed::checker::{Budget, Consistency, Exhausted, Resource, Verdict};
use testbed::shrink::Workers;
use testbed::view::page::Packed;

use self::transactions::IsolationVerdict;
use self::vacuity::Vacuity;
use crate::args::{CheckArgs, Guarantee};
use crate::exit::Exit;
use crate::memory;
use crate::problem::{BadHistory, Problem};
use crate::stopwatch::Stopwatch;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{bytes, count, counted, span};
use crate::thread_pool::ThreadPool;

/// An upper estimate of a history's memory use per byte of its file.
const MEMORY_PER_BYTE: u64 = 16;

/// A file's history, judged by a model.
enum HistoryVerdict {
    Object(object::ConsistencyResult),
    Transactions(transactions::IsolationResult),
}

/// The result for one file, with notes on how it was read.
struct FileReport {
    judgement: HistoryVerdict,
    /// If set, the verdict is unknown, although the judge found nothing wrong.
    vacuity: Option<Vacuity>,
    skipped: Option<Skipped>,
    notes: Vec<String>,
    /// The file's chapter of the HTML report, if a report was requested.
    chapter: Option<Packed>,
}

type CheckResult = Result<FileReport, Box<BadHistory>>;

pub(super) use source::{HistorySource, read, require_events};

/// Checks all files and prints their verdicts. If memory runs out, the finished verdicts are still printed.
pub(crate) fn run(args: &CheckArgs, term: &Terminal) -> Result<Exit, Problem> {
    args.page.prepare()?;
    let watch = Stopwatch::start();
    let memory = args.memory.unwrap_or_else(memory::to_spare);
    let mut all: Vec<Option<CheckResult>> = args.files.iter().map(|_| None).collect();
    let owned = args.clone();
    let judge_all = move |results: Sender<(usize, CheckResult)>| {
        // Check large files last, because running out of memory stops all remaining checks.
        let size = |file: &PathBuf| fs::metadata(file).map_or(0, |metadata| metadata.len());
        let is_large = |(_, file): &(usize, &PathBuf)| size(file) > memory / MEMORY_PER_BYTE;
        let (large, others): (Vec<_>, Vec<_>) = owned.files.iter().enumerate().partition(is_large);
        for files in [others, large] {
            ThreadPool::of(None).until(files.len(), &|job| {
                let (index, file) = files[job];
                // The send fails only if the receiver has stopped waiting.
                let _ = results.send((index, check(file, &owned)));
                false
            });
        }
    };
    memory::within(memory, judge_all, |(index, checked)| all[index] = Some(checked));
    let mut counts = VerdictCounts::default();
    let out = Terminal::people(args.json);
    let (mut documents, mut chapters) = (Vec::new(), Vec::new());
    for (file, checked) in args.files.iter().zip(all) {
        counts.add(checked.as_ref());
        documents.push(document(file, checked.as_ref()));
        chapters.extend(args.page.is_wanted().then(|| page::of_file(file, checked.as_ref())));
        match checked {
            Some(Ok(report)) => term.write(out, &report.render(file, out, term)),
            Some(Err(bad)) => Problem::History(bad).show(term),
            None => {
                let verdict = term.paint(out, Style::Yellow, "unknown: out of memory");
                let help = format!(
                    "  help        more than {} were needed: give --memory, or fewer files at once\n",
                    bytes(memory)
                );
                term.write(out, &format!("{}: {verdict}\n{help}", file.display()));
            }
        }
    }
    if args.json {
        term.json(&json!({ "histories": documents }));
    }
    if args.files.len() > 1 {
        term.write(out, &format!("{counts}, in {}\n", span(watch.elapsed())));
    }
    args.page.write(term, || chapters)?;
    Ok(counts.exit())
}

fn check(file: &Path, args: &CheckArgs) -> CheckResult {
    let budget = Budget { steps: args.steps };
    let (recording, model, text) = read(file, &args.reading)?;
    let judged = model.map_or_else(|| recording.any_model(None), Ok).and_then(|model| {
        require_events(&recording)?;
        if args.reading.initial.is_some() {
            source::check_initial(file, &recording, model)?;
        }
        transactions::check_options(file, model, args)?;
        judge(file, &recording, model, args.consistency, args.infer_initial, budget)
    });
    match judged {
        Ok(judgement) => {
            let mut notes: Vec<String> = recording.notes().iter().map(|note| (*note).to_owned()).collect();
            let model = model.or_else(|| recording.any_model(None).ok()).filter(|_| judgement.is_violation());
            notes.extend(model.and_then(|model| advice::initial_hint(&recording, model)));
            if let HistoryVerdict::Transactions(result) = &judgement {
                notes.extend(result.initial_hint());
            }
            notes.extend(advice::eventual_hint(&judgement));
            notes.extend(advice::maelstrom_hint(&recording, &judgement));
            let vacuity = Vacuity::of(&recording, &judgement);
            let mut report =
                FileReport { judgement, vacuity, skipped: recording.skipped(), notes, chapter: None };
            report.chapter = args.page.is_wanted().then(|| page::of_history(file, &recording, &report, args));
            Ok(report)
        }
        Err(error) => {
            let help = advice::model_hint(&recording, model, &error);
            Err(Box::new(BadHistory { path: file.to_owned(), text: text.into_string(), error, help }))
        }
    }
}

/// Checks a history against `promise`, or against the model's default.
fn judge(
    file: &Path,
    recording: &Recording,
    model: AnyModel,
    promise: Option<Guarantee>,
    infers_initial: bool,
    budget: Budget,
) -> Result<HistoryVerdict, FormatError> {
    match (model, promise) {
        (AnyModel::Object(model), Some(_)) if model.is_rule() => Err(source::option_error(
            file,
            "--consistency",
            &format!("the model `{}` has its own", model.name),
        )),
        (model, Some(Guarantee::Eventual)) => {
            object::ConsistencyResult::of_eventual(file, recording, model).map(HistoryVerdict::Object)
        }
        (AnyModel::Object(model), None) => {
            object::ConsistencyResult::of(recording, model, Consistency::default(), budget)
                .map(HistoryVerdict::Object)
        }
        (AnyModel::Object(model), Some(Guarantee::Consistency(promise))) => {
            object::ConsistencyResult::of(recording, model, promise, budget).map(HistoryVerdict::Object)
        }
        (AnyModel::Transactions(model), None) => {
            transactions::IsolationResult::of(recording, model, model.level.into(), infers_initial, budget)
                .map(HistoryVerdict::Transactions)
        }
        (AnyModel::Transactions(model), Some(Guarantee::Level(level))) => {
            transactions::IsolationResult::of(recording, model, level, infers_initial, budget)
                .map(HistoryVerdict::Transactions)
        }
        (AnyModel::Object(_), Some(Guarantee::Level(_))) => {
            unreachable!("check_options refuses an isolation level for single operations")
        }
        (AnyModel::Transactions(model), Some(Guarantee::Consistency(promise))) => {
            Err(FormatError::NoLevel(promise, model.name))
        }
    }
}

impl HistoryVerdict {
    fn is_violation(&self) -> bool {
        match self {
            Self::Object(judgement) => matches!(judgement.judged.verdict, Verdict::Violation(_)),
            Self::Transactions(judgement) => matches!(judgement.verdict(), IsolationVerdict::Violation),
        }
    }
}

impl FileReport {
    /// The result as text.
    fn render(&self, file: &Path, out: OutputStream, term: &Terminal) -> String {
        let mut text = match (&self.vacuity, &self.judgement) {
            (Some(vacuity), _) => vacuity.render(file, out, term),
            (None, HistoryVerdict::Object(judgement)) => judgement.render(file, out, term),
            (None, HistoryVerdict::Transactions(judgement)) => judgement.render(file, out, term),
        };
        if let Some(Skipped { count, first }) = self.skipped {
            let what =
                if count == 1 { "is not a client operation" } else { "are not client operations, the first" };
            let _ = writeln!(
                text,
                "  skipped     {} that {what} in line {first}",
                crate::text::count(count as u64)
            );
        }
        for note in &self.notes {
            let _ = writeln!(text, "  note        {note}");
        }
        text
    }

    /// The result as JSON.
    fn document(&self, file: &Path) -> Value {
        let mut document = match &self.judgement {
            HistoryVerdict::Object(judgement) => judgement.document(file),
            HistoryVerdict::Transactions(judgement) => judgement.document(file),
        };
        if let Some(vacuity) = &self.vacuity {
            vacuity.amend(&mut document);
        }
        document["skipped"] = json!(self.skipped.map_or(0, |skipped| skipped.count));
        document["first_skipped"] = json!(self.skipped.map(|skipped| skipped.first));
        document["notes"] = json!(self.notes);
        document
    }
}

/// The number of histories per verdict.
#[derive(Default)]
struct VerdictCounts {
    ok: u64,
    violations: u64,
    unknown: u64,
    unreadable: u64,
}

impl VerdictCounts {
    /// Counts a result. `None` means that memory ran out, and counts as unknown.
    fn add(&mut self, checked: Option<&CheckResult>) {
        let Some(checked) = checked else {
            self.unknown += 1;
            return;
        };
        match checked.as_ref().map(|report| &report.judgement) {
            _ if checked.as_ref().is_ok_and(|report| report.vacuity.is_some()) => self.unknown += 1,
            Ok(HistoryVerdict::Object(judgement)) => match judgement.judged.verdict {
                Verdict::Ok => self.ok += 1,
                Verdict::Violation(_) => self.violations += 1,
                Verdict::Unknown(_) => self.unknown += 1,
            },
            Ok(HistoryVerdict::Transactions(judgement)) => match judgement.verdict() {
                IsolationVerdict::Ok => self.ok += 1,
                IsolationVerdict::Violation => self.violations += 1,
                IsolationVerdict::Unknown => self.unknown += 1,
            },
            Err(_) => self.unreadable += 1,
        }
    }

    fn exit(&self) -> Exit {
        match self {
            Self { unreadable: 1.., .. } => Exit::BadInput,
            Self { violations: 1.., .. } => Exit::Violation,
            Self { unknown: 1.., .. } => Exit::Inconclusive,
            _ => Exit::Holds,
        }
    }
}

impl std::fmt::Display for VerdictCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { ok, violations, unknown, unreadable } = *self;
        let all = ok + violations + unknown + unreadable;
        let files = if all == 1 { "history" } else { "histories" };
        write!(f, "{} {files}: {} ok, {}", count(all), count(ok), counted(violations, "violation"))?;
        write!(f, ", {} unknown, {} unreadable", count(unknown), count(unreadable))
    }
}

fn document(file: &Path, checked: Option<&CheckResult>) -> Value {
    match checked {
        None => {
            let exhausted = Exhausted { what: Resource::Memory, steps: 0, linearized: 0, operations: 0 };
            json!({ "file": file, "verdict": Verdict::Unknown(exhausted) })
        }
        Some(Ok(report)) => report.document(file),
        Some(Err(bad)) => json!({ "file": file, "error": bad.message(), "line": bad.error.line() }),
    }
}
