//! Errors that a user can cause, and how they are shown.

use std::fmt::Display;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use annotate_snippets::{AnnotationKind, Level as Severity, Renderer, Snippet};
use testbed::NotRecorded;
use testbed::checker::Consistency;
use testbed::checker::formats::{Format, FormatError};
use testbed::checker::isolation::IsolationLevel;
use testbed::checker::models::AnyModel;
use testbed::replay::ReplayError;
use testbed::report::Ending;
use testbed::scenario::{Diagnostic, ScenarioError, nearest};
use testbed::storage::inspect::NotOurs;

use crate::file_kind::FileKind;
use crate::scenarios;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{one_line, sanitize};

/// Why a command could not do its work.
#[derive(Debug)]
pub(crate) enum Problem {
    /// An invalid scenario.
    Scenario(ScenarioError),
    /// An invalid replay.
    Replay(ReplayError),
    /// A history that is invalid or does not fit the model.
    History(Box<BadHistory>),
    /// A run that ended with bad input.
    BadInput {
        /// Names the run, as in `seed 7`.
        run: String,
        /// What is wrong.
        why: String,
    },
    /// A scenario whose runs leave no history.
    NotRecorded(NotRecorded),
    /// A folder without a store in it.
    NoStore(PathBuf),
    /// A file that does not belong to a store.
    NotAStoreFile(PathBuf, NotOurs),
    /// A limit on the memory of runs, in a program that does not count it.
    MemoryNotCounted,
    /// An exploration that cannot start.
    Exploration(String),
    /// An unknown command, with a suggestion.
    NoCommand(String, Option<String>),
    /// A file that could not be read.
    Read(PathBuf, io::Error),
    /// A file that could not be written.
    Write(PathBuf, io::Error),
    /// A crate that cannot be created.
    NoCrate {
        /// The folder concerned.
        folder: PathBuf,
        /// The reason.
        why: String,
        /// What to do instead.
        help: String,
    },
    /// A planted bug that no run can reach.
    UnreachableBug {
        /// The scenario or exploration that cannot reach it.
        what: String,
        /// The component that contains the bug.
        why: String,
    },
    /// A request that cannot be met, and its remedy.
    Refused {
        /// What is wrong, and where.
        what: String,
        /// What to do instead.
        help: String,
    },
    /// A failed write to stdout.
    Stdout(&'static io::Error),
    /// A folder in which replays cannot be saved.
    NoRoomForReplays(PathBuf, io::Error),
}

/// An unusable history file.
#[derive(Debug)]
pub(crate) struct BadHistory {
    /// The file's path.
    pub(crate) path: PathBuf,
    /// The file's text, or empty if it could not be read.
    pub(crate) text: String,
    /// What is wrong.
    pub(crate) error: FormatError,
    /// A hint based on the file's content.
    pub(crate) help: Option<String>,
}

/// A line longer than this is not shown: some histories are one line.
const LINE_BYTES_MAX: usize = 400;

impl From<ScenarioError> for Problem {
    fn from(error: ScenarioError) -> Self {
        Self::Scenario(error)
    }
}

impl From<ReplayError> for Problem {
    fn from(error: ReplayError) -> Self {
        Self::Replay(error)
    }
}

impl Problem {
    pub(crate) fn refused(what: impl Into<String>, help: impl Into<String>) -> Self {
        Self::Refused { what: what.into(), help: help.into() }
    }

    pub(crate) fn bad_input(run: impl Display, why: &str) -> Self {
        Self::BadInput { run: run.to_string(), why: why.to_owned() }
    }

    /// Refuses a run that ended with bad input. `run` names it.
    pub(crate) fn check_input(run: impl Display, ending: &Ending) -> Result<(), Self> {
        if let Ending::BadInput(why) = ending { Err(Self::bad_input(run, why)) } else { Ok(()) }
    }

    /// The error for a file that is recognisably not of the `wanted` kind.
    pub(crate) fn of_wrong_kind(path: &Path, wanted: FileKind) -> Option<Self> {
        let kind = FileKind::of_file(path).filter(|kind| *kind != wanted)?;
        Some(Self::refused(format!("{}: {}", path.display(), kind.instead_of(wanted)), kind.remedy(path)))
    }

    /// Prints the error on stderr.
    pub(crate) fn show(&self, term: &Terminal) {
        match self {
            Self::Scenario(error @ ScenarioError::Unreadable { path, .. }) => {
                let path = Path::new(path);
                let help = match path.is_file() {
                    true => FileKind::of_file(path).map(|kind| kind.remedy(path)),
                    false => Some(similar_scenario(path)),
                };
                error_line(term, error, help);
            }
            Self::Scenario(ScenarioError::Invalid { diagnostics }) => {
                for diagnostic in diagnostics {
                    term.write_styled(OutputStream::Stderr, &render_diagnostic(diagnostic, term));
                }
            }
            Self::Replay(error) => error_line(term, error, None),
            Self::History(bad) => match Self::of_wrong_kind(&bad.path, FileKind::History) {
                Some(problem) => problem.show(term),
                None => bad.show(term),
            },
            Self::BadInput { run, why } => error_line(
                term,
                one_line(&format!("bad input in {run}: {why}")),
                Some("such a run cannot be judged; correct the scenario, or the program that is named".to_owned()),
            ),
            Self::NotRecorded(why) => {
                error_line(term, "`--history` has nothing to write", Some(why.to_string()));
            }
            Self::NoStore(path) => error_line(
                term,
                format!("{}: there is no store in it or below it", path.display()),
                Some("a store has a file CURRENT (LSM), data (B-tree), *.segment (log-structured) or *.journal".to_owned()),
            ),
            Self::NotAStoreFile(path, error) => error_line(term, format!("{}: {error}", path.display()), None),
            Self::MemoryNotCounted => error_line(
                term,
                "this program does not count the memory of its runs, and cannot limit it",
                Some("its `main` must call `seedbed_cli::count_memory(seedbed_allocator::held)` first".to_owned()),
            ),
            Self::Exploration(error) => error_line(term, error, None),
            Self::Refused { what, help } => error_line(term, what, Some(help.clone())),
            Self::UnreachableBug { what, why } => error_line(
                term,
                format!("--bug {why}, and {what}"),
                Some("`seedbed list bugs` shows where each bug applies".to_owned()),
            ),
            Self::Stdout(error) => {
                error_line(term, format!("not all of the output could be written: {error}"), None);
            }
            Self::NoRoomForReplays(path, error) => error_line(
                term,
                format!("{}: {error}", path.display()),
                Some("failures are saved there; give a writable folder with --out".to_owned()),
            ),
            Self::NoCrate { folder, why, help } => {
                error_line(term, format!("{}: {why}", folder.display()), Some(help.clone()));
            }
            Self::NoCommand(name, help) => error_line(term, format!("there is no command `{name}`"), help.clone()),
            Self::Read(path, error) | Self::Write(path, error) => {
                error_line(term, format!("{}: {error}", path.display()), None)
            }
        }
    }
}

impl BadHistory {
    /// Prints the error and underlines the offending line.
    fn show(&self, term: &Terminal) {
        let message = self.message();
        let help = self.help.clone().or_else(|| self.usual_help());
        let location = self.error.line().and_then(|line| Some((line, self.line(line)?)));
        let Some((line, span)) = location else {
            let path = self.path.display();
            let location =
                self.error.line().map_or_else(|| path.to_string(), |line| format!("{path}:{line}"));
            return error_line(term, format!("{location}: {message}"), help);
        };
        let diagnostic = Diagnostic {
            source: self.path.display().to_string(),
            text: self.text.as_str().into(),
            line,
            column: 1,
            span,
            message,
            help,
        };
        term.write_styled(OutputStream::Stderr, &render_diagnostic(&diagnostic, term));
    }

    /// The general hint for this kind of error.
    fn usual_help(&self) -> Option<String> {
        match &self.error {
            FormatError::NoModel => {
                Some("give one with --model; `seedbed list models` shows them".to_owned())
            }
            FormatError::NoFormat => {
                let names = Format::ALL.map(|(_, name)| name).join(", ");
                Some(format!("give one with --format: {names}"))
            }
            FormatError::UnknownModel(name) => {
                let meant = nearest(name, AnyModel::all().map(AnyModel::name));
                let meant = meant.map(|name| format!("did you mean --model {name}?"));
                let all = || AnyModel::all().map(AnyModel::name).collect::<Vec<_>>().join(", ");
                Some(meant.unwrap_or_else(|| format!("give --model one of {}", all())))
            }
            FormatError::NoRegister(_) => Some(
                "give --consistency linearizable, sequential or stale-bounded=DURATION, which apply to any \
                 model, or a --model of registers: kv, register, cas-register"
                    .to_owned(),
            ),
            FormatError::NoLevel(..) => {
                let levels: Vec<&str> = IsolationLevel::ALL.iter().map(|level| level.name()).collect();
                Some(format!("give --consistency one of {}", levels.join(", ")))
            }
            FormatError::NoPromise(..) => {
                let promises = Consistency::NAMED.map(|(_, name)| name).join(", ");
                Some(format!("give --consistency one of {promises}, or a --model of transactions"))
            }
            FormatError::Io { source, .. } => match source.kind() {
                io::ErrorKind::NotFound => similar_file(&self.path),
                io::ErrorKind::IsADirectory => {
                    let inside = self.path.join("history.edn");
                    inside.exists().then(|| format!("give {}", inside.display()))
                }
                _ => None,
            },
            _ => None,
        }
    }

    /// What is wrong, without the location.
    pub(crate) fn message(&self) -> String {
        match &self.error {
            FormatError::Io { source, .. } => source.to_string(),
            error => error.without_line(),
        }
    }

    /// The byte range of a line, if it can be shown.
    fn line(&self, line: usize) -> Option<Range<usize>> {
        let lines = self.text.split_inclusive('\n');
        let start = lines.clone().take(line - 1).map(str::len).sum();
        let content = lines.clone().nth(line - 1)?.trim_end();
        (content.len() <= LINE_BYTES_MAX).then(|| start..start + content.len())
    }
}

/// Prints a likely mistake that does not stop the command.
pub(crate) fn warn(what: &str, help: &str) {
    labelled_line(&Terminal::detect(), (Style::Yellow, "warning"), what, Some(help.to_owned()));
}

fn error_line(term: &Terminal, what: impl Display, help: Option<String>) {
    labelled_line(term, (Style::Red, "error"), what, help);
}

fn labelled_line(term: &Terminal, (style, label): (Style, &str), what: impl Display, help: Option<String>) {
    let mut text = format!("{}: {what}\n", term.paint(OutputStream::Stderr, style, label));
    if let Some(help) = help {
        text += &format!("  {}: {help}\n", term.paint(OutputStream::Stderr, Style::Bold, "help"));
    }
    term.write(OutputStream::Stderr, &text);
}

/// The file that a misspelt path most likely means.
fn similar_file(path: &Path) -> Option<String> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let names: Vec<String> = std::fs::read_dir(folder)
        .ok()?
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .filter(|name| Path::new(name).extension() == path.extension())
        .collect();
    let name = nearest(path.file_name()?.to_str()?, names.iter().map(String::as_str))?;
    Some(format!("did you mean {}?", path.with_file_name(name).display()))
}

/// A suggestion for an unknown scenario path or name.
fn similar_scenario(path: &Path) -> String {
    match (similar_file(path), scenarios::suggestions(path).as_slice()) {
        (Some(file), _) => file,
        (None, []) => "give a scenario file, or a name that `seedbed list scenarios` shows".to_owned(),
        (None, [name]) => format!("did you mean the built-in scenario {name}?"),
        (None, names) => format!("did you mean one of {}?", names.join(", ")),
    }
}

/// The diagnostic with its line and a mark under its span.
fn render_diagnostic(diagnostic: &Diagnostic, term: &Terminal) -> String {
    render_diagnostic_from(1, diagnostic, term)
}

/// Renders a diagnostic whose text begins at this line of its source.
pub(crate) fn render_diagnostic_from(line: usize, diagnostic: &Diagnostic, term: &Terminal) -> String {
    let location = AnnotationKind::Primary.span(diagnostic.span.clone());
    // The snippet renderer escapes only ASCII control characters, so replace the other control characters with `¿`.
    // Both they and `¿` take two bytes in UTF-8, so the span's byte offsets stay valid.
    let text = diagnostic.text.replace(|c: char| c.is_control() && !c.is_ascii(), "¿");
    let source =
        Snippet::source(text).line_start(line).path(sanitize(&diagnostic.source)).annotation(location);
    let mut shown = Severity::ERROR.primary_title(sanitize(&diagnostic.message)).element(source);
    if let Some(help) = &diagnostic.help {
        shown = shown.element(Severity::HELP.message(sanitize(help)));
    }
    let renderer = if term.colour(OutputStream::Stderr) { Renderer::styled() } else { Renderer::plain() };
    renderer.render(&[shown]) + "\n"
}
