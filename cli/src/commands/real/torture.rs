//! `seedbed torture`: faults against real servers, and a verdict on what their clients saw.

use std::cell::RefCell;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::{ValueHint, value_parser};
use rig::RigError;
use rig::cluster::Launch;
use rig::torture::{Torture, Tortured, Untested};
use serde_json::json;
use server::NODES_MAX;
use testbed::checker::formats::{Recording, jsonl};
use testbed::checker::{Budget, Verdict, judge_kv};

use super::{ServerOptions, scratch};
use crate::exit::Exit;
use crate::interrupt::{self, stop_on_interrupt};
use crate::problem::Problem;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{command_line, count, counted, myself, span};
use crate::values::duration;

/// The history is kept in memory, at about 1 KiB for each operation.
const OPERATIONS_MAX: f64 = 5e6;
/// The time between two lines of progress, unless a terminal shows each fault.
const PROGRESS: Duration = Duration::from_secs(30);

#[derive(Debug, clap::Args)]
pub(crate) struct TortureArgs {
    /// How many servers [default: 3, or 1 with --start]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=NODES_MAX.into()))]
    nodes: Option<u16>,
    #[command(flatten)]
    server: ServerOptions,
    /// How long faults go on
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "30s")]
    time: Duration,
    /// Operations per second, at most
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// The seed for faults and operations; real timing still varies
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u64,
    /// Test another server instead: its command, with {port}, and optionally {data}, {id} and {peers}
    #[arg(long, value_name = "COMMAND", value_parser = launch)]
    #[arg(conflicts_with_all = ["protocol", "engine", "sharded", "options", "bug", "upgrade_from"])]
    start: Option<Launch>,
    /// Start with this other `seedbed`, and upgrade the nodes one by one
    #[arg(long, value_name = "PROGRAM", value_hint = ValueHint::FilePath)]
    upgrade_from: Option<PathBuf>,
    /// Where a run's folder is made; it is kept unless the run passes
    #[arg(long, value_name = "DIR", default_value = "runs", value_hint = ValueHint::DirPath)]
    out: PathBuf,
    /// Keep the folder of a run that passes, too
    #[arg(long)]
    keep: bool,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    json: bool,
}

fn launch(text: &str) -> Result<Launch, String> {
    let words = shlex::split(text).ok_or("a quote is not closed")?;
    match words.split_first() {
        Some((program, arguments)) if arguments.iter().any(|word| word.contains("{port}")) => {
            Ok(Launch { program: program.into(), arguments: arguments.to_vec() })
        }
        _ => Err("the server must listen on the port that is chosen for it: write {port} there".to_owned()),
    }
}

impl TortureArgs {
    fn nodes(&self) -> u16 {
        self.nodes.unwrap_or(if self.start.is_some() { 1 } else { 3 })
    }

    fn check(&self) -> Result<(), Problem> {
        if self.server.sql {
            return Err(Problem::refused(
                "torture has no clients for SQL",
                "give --sharded to test the store below it",
            ));
        }
        let (protocol, operations) = (self.server.protocol(), self.time.as_secs_f64() * f64::from(self.rate));
        if operations > OPERATIONS_MAX {
            let what = format!("--time and --rate allow over {} operations", count(OPERATIONS_MAX as u64));
            return Err(Problem::refused(what, "lower one of them"));
        }
        if !protocol.is_durable && self.nodes() < 3 {
            return Err(Problem::refused(
                format!("{} survives no kill then", protocol.name),
                "give --nodes 3",
            ));
        }
        let spared = |bug| testbed::planting::spared_by_server(protocol.name, self.server.engine(), bug);
        match self.server.bug.and_then(spared) {
            Some(why) => {
                Err(Problem::UnreachableBug { what: "these servers cannot reach it".to_owned(), why })
            }
            None => Ok(()),
        }
    }

    fn torture(&self, folder: &Path) -> Result<Torture, Problem> {
        let launch =
            self.start.clone().map_or_else(|| self.server.launch("torture", &["--lose-unflushed"]), Ok)?;
        let old = self.upgrade_from.as_ref().map(|old| Launch { program: old.into(), ..launch.clone() });
        Ok(Torture {
            folder: folder.to_owned(),
            nodes: self.nodes(),
            launch,
            old,
            is_durable: self.server.protocol().is_durable,
            has_cas: self.start.is_none(),
            time: self.time,
            rate: self.rate,
            seed: self.seed,
        })
    }
}

pub(crate) fn run(args: &TortureArgs, term: &Terminal) -> Result<Exit, Problem> {
    args.check()?;
    let (mut folder, stop) = (scratch(&args.out, "torture-")?, stop_on_interrupt());
    let shown = args.out.join(folder.path().file_name().expect("a temporary folder should have a file name"));
    let log = RefCell::new((String::new(), Duration::ZERO));
    let log_fault = |at: Duration, fault: &str| {
        let (line, (text, last_printed)) =
            (format!("{:8.3} s  {fault}\n", at.as_secs_f64()), &mut *log.borrow_mut());
        *text += &line;
        if term.watched || at >= *last_printed + PROGRESS {
            *last_printed = at;
            term.write(OutputStream::Stderr, &line);
        }
    };
    let torture = args.torture(&shown)?;
    let tortured = match rig::block_on(torture.run(&stop, log_fault)) {
        Ok(tortured) => Arc::new(tortured),
        Err(error) => {
            // Keep the folder, because the error message may refer to a server's log in it. I/O errors do not refer to
            // a log, so delete the folder after those.
            folder.disable_cleanup(!matches!(error, RigError::Io { .. }));
            return Err(error.into());
        }
    };
    let shared = Arc::clone(&tortured);
    let verdict = interrupt::wait_for(move || {
        judge_kv(&shared.history, Budget::default())
            .expect("a torture client should have at most one operation in flight")
    });
    let (exit, mut text, mut document) = summary(args, &tortured, verdict.as_ref(), term);
    let is_interrupted = exit != Exit::Violation && interrupt::is_requested();
    if is_interrupted {
        text += "  interrupted, so the final reads may be missing\n";
    }
    let untested = torture.untested(&tortured);
    document["untested"] = untested.iter().map(|it| json!({ "what": it.what, "why": it.why })).collect();
    // A violation stands whatever else was left out.
    if exit != Exit::Violation {
        for (Untested { what, why, .. }, label) in untested.iter().zip(labels("not tested")) {
            let what = what.join(", ");
            let gap = if 12 + what.len() + 2 + why.len() > 80 { "\n              " } else { " " };
            text += &format!("{label:<12}{what}:{gap}{why}\n");
        }
    }
    if exit != Exit::Holds || args.keep {
        folder.disable_cleanup(true);
        let (history, recording) = (shown.join("history.jsonl"), Recording::of_kv(&tortured.history));
        for (path, text) in [(&history, jsonl::write(&recording)), (&shown.join("faults.log"), log.take().0)]
        {
            interrupt::defer(|| fs::write(path, text))
                .map_err(|error| Problem::Write(path.clone(), error))?;
        }
        let again = command_line(&[myself(), "check".to_owned(), history.display().to_string()]);
        text += &format!("kept        {}\ncheck       {again}\n", shown.display());
        document["folder"] = json!(shown.to_string_lossy());
    }
    if args.json {
        term.json(&document);
    }
    term.write(Terminal::people(args.json), &text);
    Ok(if is_interrupted { Exit::Interrupted } else { exit })
}

/// The labels of a field with several lines.
fn labels(first: &str) -> impl Iterator<Item = &str> {
    [first].into_iter().chain(std::iter::repeat(""))
}

fn summary(
    args: &TortureArgs,
    tortured: &Tortured,
    verdict: Option<&Verdict>,
    term: &Terminal,
) -> (Exit, String, serde_json::Value) {
    let Tortured { history, faults, failure } = tortured;
    let (invoked, (answered, written)) = (history.operations() as u64, tortured.answered());
    let (exit, style, word, why) = match (verdict, failure) {
        (Some(Verdict::Violation(violation)), _) => {
            let window = violation.window.iter().map(|line| format!("    {line}\n"));
            (
                Exit::Violation,
                Style::Red,
                "violation",
                format!("  {violation}\n") + &String::from_iter(window),
            )
        }
        (_, Some(_)) => (Exit::Violation, Style::Red, "violation", String::new()),
        (None, None) => {
            (Exit::Inconclusive, Style::Yellow, "unknown", "  the check did not finish\n".to_owned())
        }
        (Some(Verdict::Unknown(why)), None) => {
            (Exit::Inconclusive, Style::Yellow, "unknown", format!("  {why}\n"))
        }
        (Some(Verdict::Ok), None) if written == 0 => {
            (Exit::Inconclusive, Style::Yellow, "unknown", "  no write was acknowledged\n".to_owned())
        }
        (Some(Verdict::Ok), None) => (Exit::Holds, Style::Green, "ok", String::new()),
    };
    let runs = match &args.start {
        Some(launch) => launch.program.to_string_lossy().into_owned(),
        None if args.server.sharded => {
            format!("sharded {} on {}", args.server.protocol().name, args.server.engine())
        }
        None => format!("{} on {}", args.server.protocol().name, args.server.engine()),
    };
    let took = history.events().last().map_or(Duration::ZERO, |event| Duration::from_nanos(event.time.0));
    let mut text =
        format!("cluster     {} of {runs}, for {}\n", counted(args.nodes().into(), "node"), span(took));
    for ((name, times), label) in faults.iter().zip(labels("faults")) {
        text += &format!("{label:<12}{} {name}\n", count((*times).into()));
    }
    text += &format!("operations  {} invoked, {} answered\n", count(invoked), count(answered));
    text += &format!("verdict     {}\n{why}", term.paint(Terminal::people(args.json), style, word));
    text.extend(failure.iter().map(|failure| format!("  {failure}\n")));
    let document = json!({
        "verdict": word, "history": verdict, "failure": failure.as_ref().map(ToString::to_string),
        "faults": faults, "operations": invoked, "answered": answered, "seconds": took.as_secs_f64(),
    });
    (exit, text, document)
}
