//! Detects nondeterminism by repeating a run. A difference means that the program depends on more than the seed.

use std::cell::RefCell;
use std::fmt::{self, Write as _};
use std::path::PathBuf;
use std::rc::Rc;

use bundle::{Host, Moment};
use run::{RunContext, RunSpec};
use timeline::{Keep, Recorder, Timeline, What};

use crate::registry::run_spec;
use crate::report::{Report, Verdict};

/// A sweep repeats one in this many seeds, even if it passes.
const EVERY: u64 = 50;
const WATCHED_REPEATS: u64 = 4;
const WATCHED_EVENTS: usize = 1 << 16;
/// The maximum number of lines compared. They take a few hundred megabytes.
const LINES_MAX: usize = 1_000_000;
/// How many runs are compared with the first. A map with two keys has the same order in every second run.
const ATTEMPTS: usize = 8;

/// Whether a sweep repeats the run at this seed index. A failure is always repeated, because it will be saved as a
/// replay.
pub fn is_due(index: u64, report: &Report) -> bool {
    is_due_at(index, matches!(report.verdict, Verdict::Violation(_)))
}

pub(crate) fn is_due_at(index: u64, is_violation: bool) -> bool {
    is_violation || index.is_multiple_of(EVERY)
}

/// Whether a sweep of so many seeds [watches](watched) its repeat at this index.
///
/// That takes as long as two runs. So a long sweep begins with its second repeat, and reaches an early failure sooner.
pub(crate) fn is_watched_at(index: u64, seeds: u64) -> bool {
    let first = u64::from(seeds > EVERY);
    index.is_multiple_of(EVERY) && (first..first + WATCHED_REPEATS).contains(&(index / EVERY))
}

/// Repeats a run with a trace and a recording, and formats their texts.
///
/// Replays and reports do that with a failure. They would be worthless if it changed the run, or panicked.
pub(crate) fn watched<T>(spec: &RunSpec, run: impl FnOnce(RunContext) -> T) -> T {
    let keep = Keep { events: WATCHED_EVENTS, ..Keep::default() };
    let recorder = Recorder::new(Timeline::new(&spec.system.name, spec.world.nodes, keep));
    let mut context = RunContext::tracing(Some(Box::new(|_| ())));
    // The other lines only read the simulator's own state.
    context.traces_only_content = true;
    context.recorder = recorder.clone();
    let result = run(context);
    let mut line = String::new();
    for event in recorder.take().events {
        if let What::Send { text, .. } | What::Write(text) = event.what {
            line.clear();
            write!(line, "{text:#}").expect("a Display implementation should not fail");
        }
    }
    result
}

/// Whether two runs of a spec were the same.
pub fn agree(one: &Report, other: &Report) -> bool {
    one.digest == other.digest && one.verdict == other.verdict
}

/// Tells whether a change of the host's files explains why two runs differ. Start it before the first.
#[derive(Debug)]
pub struct HostWatch(Option<(Host, Moment)>);

impl HostWatch {
    /// Watches the files that the commands of a spec look at.
    pub fn start(spec: &RunSpec) -> Self {
        Self(spec.system.commands.as_ref().map(|commands| (commands.host.clone(), commands.host.now())))
    }

    /// The files that have changed since, as a sentence. `None` if there is none.
    pub fn change(&self) -> Option<String> {
        let (host, start) = self.0.as_ref()?;
        describe_changes(&host.changes_since(*start))
    }
}

/// Names the first of some changed files, if there is one.
pub fn describe_changes(paths: &[PathBuf]) -> Option<String> {
    Some(match paths {
        [] => return None,
        [only] => format!("{} changed", only.display()),
        [first, more @ ..] => format!("{} and {} more changed", first.display(), more.len()),
    })
}

/// Where the runs of a spec diverge. Its text lists the usual causes and fixes.
#[derive(Debug)]
pub struct Difference(Option<Divergence>);

#[derive(Debug)]
struct Divergence {
    /// The event's number, counted from 1.
    event: usize,
    /// The event's trace line in each run.
    lines: [String; 2],
    /// The last task that ran before, with its node.
    task: Option<String>,
}

impl Difference {
    /// Runs a spec whose runs did not [`agree`] a few more times, and finds the first event that differs.
    pub fn of_spec(spec: &RunSpec) -> Self {
        let first = trace(spec);
        Self((0..ATTEMPTS).find_map(|_| parting(&first, &trace(spec))))
    }
}

fn trace(spec: &RunSpec) -> Vec<String> {
    let lines: Rc<RefCell<Vec<String>>> = Rc::default();
    let kept = Rc::clone(&lines);
    let keep = move |line: &str| {
        let mut kept = kept.borrow_mut();
        if kept.len() < LINES_MAX {
            kept.push(line.to_owned());
        }
    };
    run_spec(spec, RunContext::tracing(Some(Box::new(keep))));
    lines.take()
}

fn parting(first: &[String], second: &[String]) -> Option<Divergence> {
    let index = (0..first.len().max(second.len())).find(|index| first.get(*index) != second.get(*index))?;
    let lines = [first, second].map(|lines| lines.get(index).map_or("the end", String::as_str).to_owned());
    let task = first[..index].iter().rev().find_map(|line| sim::traced_task(line));
    Some(Divergence { event: index + 1, lines, task: task.map(str::to_owned) })
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(Divergence { event, lines: [first, second], task }) => {
                writeln!(f, "  event {event}, the first time:  {first}")?;
                writeln!(f, "  event {event}, the second time: {second}")?;
                task.iter().try_for_each(|task| writeln!(f, "  the last task to run: {task}"))?;
            }
            None => writeln!(
                f,
                "  {ATTEMPTS} more runs had the same trace. Runs differ in bytes of a message or file that a trace leaves out, \
                 or only rarely."
            )?,
        }
        f.write_str(include_str!("twice.txt"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sweep_watches_a_repeat_and_a_long_one_spares_its_first_seed() {
        let watched = |seeds| Vec::from_iter((0..seeds).filter(|index| is_watched_at(*index, seeds)));
        assert_eq!([1, 50, 51, 1000].map(watched), [vec![0], vec![0], vec![50], vec![50, 100, 150, 200]]);
    }
}
