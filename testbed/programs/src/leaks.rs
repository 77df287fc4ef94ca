//! Turns a program's use of the real machine into a warning, or into a finding.

use std::backtrace::Backtrace;
use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf, absolute};
use std::sync::{Mutex, PoisonError};

use contract::Address;
use program::intercept::{Leak, LeakKind};

use super::Testbed;
use harness::report::Violation;
use harness::report::panics::portable_path;
use harness::text::shown;

/// How many functions of the stack a leak shows.
const CALLERS_MAX: usize = 3;
/// The crates between a caller and the hook, or between the run and the caller.
const PLUMBING: [&str; 6] =
    ["std::", "core::", "alloc::", "seedbed_program::", "seedbed_run::", "seedbed_sim::"];

/// The kinds of leaks that each system has been warned of in this process.
static WARNED: Mutex<BTreeSet<(String, &str)>> = Mutex::new(BTreeSet::new());

#[derive(Default)]
pub(super) struct LeakPolicy {
    is_strict: bool,
    allowed: Vec<PathBuf>,
}

impl Testbed {
    /// Makes a program's use of a real file, socket or thread fail the run. Without this, it gives a warning. Both need
    /// [`intercept_std!`](program::intercept_std), which `#[seedbed::test]` includes.
    pub fn strict(&mut self) {
        self.leaks.is_strict = true;
    }

    /// Lets programs use a real file, or all files in a real folder.
    pub fn allow(&mut self, path: impl AsRef<Path>) {
        self.leaks.allowed.extend(absolute(path));
    }
}

impl LeakPolicy {
    /// Warns of a leak, once for each system and kind. Returns the finding instead, if the policy is strict.
    pub(super) fn judge(&self, system: &str, machine: Address, leak: &Leak) -> Option<Violation> {
        let (kind, deed, remedy) = match &leak.kind {
            LeakKind::File(path)
                if absolute(path).is_ok_and(|path| self.allowed.iter().any(|it| path.starts_with(it))) =>
            {
                return None;
            }
            LeakKind::File(path) => (
                "file",
                format!("uses the real file {}", shown(&path.to_string_lossy())),
                "Use `seedbed::fs` or `seedbed::fs::blocking`, or `allow` the path.",
            ),
            LeakKind::Socket => ("socket", "uses the real network".to_owned(), "Use `seedbed::net`."),
            LeakKind::Thread => (
                "thread",
                "starts a real thread".to_owned(),
                "Use `seedbed::spawn` or `seedbed::spawn_blocking`.",
            ),
            _ => ("sleep", "sleeps in real time".to_owned(), "Await `seedbed::time::sleep`."),
        };
        let is_new =
            || WARNED.lock().unwrap_or_else(PoisonError::into_inner).insert((system.to_owned(), kind));
        if !self.is_strict && !is_new() {
            return None;
        }
        let mut evidence = callers(&leak.backtrace);
        evidence
            .extend([remedy, "To change no code, run the binary with `bed.command(…)`."].map(str::to_owned));
        let finding =
            Violation::new("leak", format!("{machine} {deed}")).with_shape(kind).with_facts(evidence);
        if self.is_strict {
            return Some(finding.with_machine(Some(machine)));
        }
        // The test harness would hide `eprintln!` in a test that passes.
        let warning =
            format!("warning: {system}: {}\n  {}\n", finding.message, finding.evidence.join("\n  "));
        let _ = std::io::stderr().write_all(warning.as_bytes());
        None
    }
}

/// The innermost functions of the program. Stable Rust offers a backtrace only as text: a numbered line for each
/// function, and then one with its place if that is known.
fn callers(backtrace: &Backtrace) -> Vec<String> {
    let text = backtrace.to_string();
    let mut lines = text.lines().map(str::trim).peekable();
    let mut callers = Vec::new();
    while callers.len() < CALLERS_MAX
        && let Some(line) = lines.next()
    {
        let place =
            lines.next_if(|next| next.starts_with("at ")).map(|place| portable_path(&place["at ".len()..]));
        let function =
            line.split_once(": ").map_or(line, |(_, function)| function).replace("::{{closure}}", "");
        let is_plumbing =
            PLUMBING.iter().any(|name| function.trim_start_matches(['<', '&']).starts_with(name))
                || place.is_some_and(|place| place.starts_with("library/"));
        if !is_plumbing && function.contains("::") {
            callers.push(format!(
                "in {function}{}",
                place.map_or(String::new(), |place| format!(" at {place}"))
            ));
        } else if function.starts_with("seedbed_program::task::") {
            // The executor begins here.
            break;
        }
    }
    callers
}
