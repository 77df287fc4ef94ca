//! The flags for reports, exports and logs, and the files that they write.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use clap::{Args, ValueHint};
use testbed::RunSpec;
use testbed::bundle::claim_output;
use testbed::report::{NodeActivity, NodeStage};
use testbed::show::{self, Filter, Logging};
use testbed::timeline::{Keep, Timeline, What};
use testbed::view::export;
use testbed::view::page::{self, Chapter, Packed};
use testbed::{Exceeded, RunContext, RunResult, Unfinished};

use crate::interrupt;
use crate::problem::Problem;
use crate::progress_line::ProgressLine;
use crate::term::{OutputStream, Terminal};
use crate::text::{bytes, count, one_line, percent, span};

/// The default report path for `--open`.
const DEFAULT_REPORT_PATH: &str = "runs/report.html";

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct HtmlReportArgs {
    /// Write a self-contained HTML report
    #[arg(long, value_name = "FILE.html", value_parser = html, value_hint = ValueHint::FilePath)]
    report: Option<PathBuf>,
    /// Open the report in a browser; without --report, it is written to runs/report.html
    #[arg(long)]
    open: bool,
}

#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Views")]
pub(crate) struct VisualizationArgs {
    #[command(flatten)]
    pub(crate) page: HtmlReportArgs,
    /// Write Chrome trace events for Perfetto
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    perfetto: Option<PathBuf>,
    /// Write a log with vector clocks for ShiViz
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    shiviz: Option<PathBuf>,
    /// Write throughput and latency over time as CSV
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    measures: Option<PathBuf>,
    /// Log filter: debug, or raft=debug,lsm=info. Lines go to the trace and the report, or to stderr if neither is
    /// written
    #[arg(long, value_name = "FILTER")]
    log: Option<Filter>,
}

/// Requires an HTML extension. Browsers need it, and `replay --report *.json` must not overwrite a replay.
fn html(text: &str) -> Result<PathBuf, &'static str> {
    let is_html = [".html", ".htm"].iter().any(|ending| text.to_ascii_lowercase().ends_with(ending));
    is_html.then(|| text.into()).ok_or("a report's file name ends in .html, as in --report run.html")
}

/// Requires the extension of SVG, so that a picture cannot overwrite its script.
pub(crate) fn svg(text: &str) -> Result<PathBuf, &'static str> {
    let is_svg = text.to_ascii_lowercase().ends_with(".svg");
    is_svg.then(|| text.into()).ok_or("a picture's file name ends in .svg, as in --picture steps.svg")
}

/// Checks that a file is writable without changing it, so that a bad path is reported before the work.
pub(crate) fn prepare(path: &Path) -> Result<(), Problem> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    claim_output(path);
    let tried = match path.exists() {
        true => File::options().append(true).open(path),
        false => fs::create_dir_all(folder).and_then(|()| tempfile::tempfile_in(folder)),
    };
    tried.map(drop).map_err(|error| Problem::Refused {
        what: format!("{}: {error}", path.display()),
        help: "name a file in a folder that you can write to".to_owned(),
    })
}

impl HtmlReportArgs {
    pub(crate) fn at(path: PathBuf) -> Self {
        Self { report: Some(path), open: false }
    }

    pub(crate) fn default_to(&mut self, path: PathBuf) {
        self.report.get_or_insert(path);
    }

    pub(crate) fn path(&self) -> Option<&Path> {
        self.report.as_deref().or(self.open.then_some(Path::new(DEFAULT_REPORT_PATH)))
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.path().is_some()
    }

    /// Checks the report path. Call this before the work.
    pub(crate) fn prepare(&self) -> Result<(), Problem> {
        self.path().map_or(Ok(()), prepare)
    }

    /// Writes the page, if one is wanted.
    pub(crate) fn write(
        &self,
        term: &Terminal,
        chapters: impl FnOnce() -> Vec<Packed>,
    ) -> Result<(), Problem> {
        let Some(path) = self.path() else { return Ok(()) };
        let html = page::html(&chapters());
        interrupt::defer(|| fs::write(path, &html))
            .map_err(|error| Problem::Write(path.to_owned(), error))?;
        term.write(
            OutputStream::Stderr,
            &format!("report      {} ({})\n", path.display(), bytes(html.len() as u64)),
        );
        if self.open
            && let Err(error) = std::path::absolute(path).and_then(open::that_detached)
        {
            term.write(
                OutputStream::Stderr,
                &format!("note        no browser could be started ({error}): open the file yourself\n"),
            );
        }
        Ok(())
    }
}

type ExportFn = fn(&Timeline, &mut dyn Write) -> io::Result<()>;

impl VisualizationArgs {
    pub(crate) fn of_page(page: HtmlReportArgs) -> Self {
        Self { page, ..Self::default() }
    }

    fn exports(&self) -> impl Iterator<Item = (&Path, ExportFn)> {
        let all: [(_, ExportFn); 3] = [
            (&self.perfetto, export::perfetto),
            (&self.shiviz, export::shiviz),
            (&self.measures, export::csv),
        ];
        all.into_iter().filter_map(|(path, export)| Some((path.as_deref()?, export)))
    }

    /// Whether a run has to be recorded.
    pub(crate) fn is_wanted(&self) -> bool {
        self.page.is_wanted() || self.log.is_some() || self.exports().next().is_some()
    }

    /// Checks the output paths for `runs` runs, the first of which comes from `input`. Call this before the work.
    pub(crate) fn prepare<'a>(
        &'a self,
        input: &Path,
        runs: usize,
        term: &'a Terminal,
    ) -> Result<VisualizationWriter<'a>, Problem> {
        for (path, _) in self.exports() {
            let refuse = |why: &str, help: &str| {
                Err(Problem::Refused { what: format!("{}: {why}", path.display()), help: help.to_owned() })
            };
            if runs > 1 {
                return refuse(
                    &format!("an export holds one run, and there are {runs}"),
                    "give one, or use --report",
                );
            }
            if path.canonicalize().is_ok_and(|path| input.canonicalize().is_ok_and(|input| input == path)) {
                return refuse("the export would overwrite its own input", "give it another name");
            }
            prepare(path)?;
        }
        self.page.prepare()?;
        Ok(VisualizationWriter { args: self, runs, chapters: Vec::new(), term })
    }

    /// Runs a spec with a progress line, and records its timeline if a view was requested.
    pub(crate) fn run(
        &self,
        spec: &RunSpec,
        mut context: RunContext,
        exceeded: &mut dyn FnMut() -> Option<Exceeded>,
        term: &Terminal,
    ) -> Result<(RunResult, Option<Timeline>), Unfinished> {
        let (is_traced, reached) = (context.trace.is_some(), Rc::clone(&context.reached));
        let activities = Rc::clone(context.activities.get_or_insert_default());
        // Log lines on stderr would tear a line that is rewritten.
        let mut stderr = *term;
        stderr.watched &= self.log.is_none() || is_traced || self.page.is_wanted();
        let mut line = ProgressLine::new(&stderr);
        let exceeded = &mut || {
            if line.is_due() {
                let start_up = start_up(&activities.borrow());
                line.show(start_up.unwrap_or_else(|| progress(reached.get().0, spec.until.0)));
            }
            exceeded()
        };
        if !self.is_wanted() {
            return Ok((testbed::run_spec_within(spec, context, exceeded)?, None));
        }
        let logging = self.logging(is_traced, term);
        let (run, timeline) = show::record_within(spec, context, Keep::default(), logging, exceeded)?;
        Ok((run, Some(timeline)))
    }

    /// Runs a spec without limits, and records its timeline.
    pub(crate) fn record(&self, spec: &RunSpec, term: &Terminal) -> (RunResult, Timeline) {
        show::record(spec, Keep::default(), self.logging(false, term))
    }

    /// The logging of `--log`. Lines go to stderr only if neither a trace nor a page keeps them.
    fn logging(&self, is_traced: bool, term: &Terminal) -> Option<Logging> {
        let (term, is_kept) = (*term, is_traced || self.page.is_wanted());
        let echo = Box::new(move |line: &str| {
            if !is_kept {
                term.write(OutputStream::Stderr, &format!("{line}\n"));
            }
        });
        self.log.clone().map(|filter| Logging { filter, echo })
    }
}

/// What the nodes that are not ready yet are doing, the least advanced first. A terminal cuts the line's end.
fn start_up(activities: &[NodeActivity]) -> Option<String> {
    let mut unready = Vec::from_iter(activities.iter().filter(|it| it.stage < NodeStage::Waiting));
    unready.sort_by_key(|activity| activity.stage);
    let texts = Vec::from_iter(unready.iter().map(|activity| one_line(&activity.to_string())));
    (!texts.is_empty()).then(|| texts.join(" | "))
}

/// How far a run has come. Both times are simulated nanoseconds.
fn progress(reached: u64, end: u64) -> String {
    let [done, all] = [reached, end].map(|time| span(Duration::from_nanos(time)));
    match reached > end {
        true => "checking the history".to_owned(),
        false => format!("simulated {done} of {all}, {}", percent(reached, end)),
    }
}

/// Writes the exports and the report for a command's runs.
pub(crate) struct VisualizationWriter<'a> {
    args: &'a VisualizationArgs,
    runs: usize,
    chapters: Vec<Packed>,
    term: &'a Terminal,
}

impl VisualizationWriter<'_> {
    /// Writes the exports of a run, and keeps its chapter for the page.
    pub(crate) fn add(&mut self, chapter: &Chapter, timeline: Timeline) -> Result<(), Problem> {
        let Self { args, term, .. } = *self;
        if timeline.counts_steps && (args.measures.is_some() || args.log.is_some()) {
            let what = format!("{}: a script or a counterexample has no timestamps", chapter.title);
            return Err(Problem::Refused { what, help: "leave out --measures and --log".to_owned() });
        }
        for (path, export) in args.exports() {
            let write = |mut file: BufWriter<File>| export(&timeline, &mut file).and_then(|()| file.flush());
            interrupt::defer(|| File::create(path).map(BufWriter::new).and_then(write))
                .map_err(|error| Problem::Write(path.to_owned(), error))?;
        }
        let note = |text: &str| term.write(OutputStream::Stderr, &format!("note        {text}\n"));
        if timeline.left_out > 0 && args.perfetto.is_some() {
            let ((first, last), others) = (timeline.span(), count(timeline.left_out as u64));
            note(&format!(
                "--perfetto has the events from {first} to {last}, and leaves out {others} others"
            ));
        }
        if args.shiviz.is_some()
            && let Some(export::ShivizWindow { from, until, events, .. }) = export::shiviz_window(&timeline)
        {
            let events = count(events as u64);
            let place = if timeline.blame.is_some() { "around the failure" } else { "at the end" };
            let at = |time: u64| match timeline.counts_steps {
                true => format!("step {time}"),
                false => format!("{:.3} s", time as f64 / 1e9),
            };
            note("--shiviz is cut to the size that ShiViz can load");
            note(&format!("it has {events} events {place}, from {} to {}", at(from.0), at(until.0)));
        }
        if args.log.is_some()
            && timeline.left_out == 0
            && !timeline.events.iter().any(|event| matches!(event.what, What::Log(_)))
        {
            note("--log matched no line; --log trace shows all targets");
        }
        if args.page.is_wanted() {
            self.chapters.push(chapter.pack(Some(timeline), self.runs));
        }
        Ok(())
    }

    /// Writes the page.
    pub(crate) fn finish(self) -> Result<(), Problem> {
        self.args.page.write(self.term, || self.chapters)
    }
}
