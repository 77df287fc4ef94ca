//! The latest lines of one command, and the error of which it has died.

use std::collections::VecDeque;
use std::time::Duration;

use contract::Time;
use harness::report::Violation;
use harness::text::{shown, shown_up_to};
use process::CodeSite;
use timeline::{Sentence, sentence};

use super::deployment::Deployment;
use super::gist::{self, Gist, Severity};
use super::stacks::{self, Stack};

/// A crash of Go or Redis prints hundreds of lines after its error.
const BYTES_MAX: usize = 256 << 10;
/// A line of JSON must stay whole to be read.
const LINE_CHARACTERS_MAX: usize = 4000;
/// The lines of this time before an exit are about that exit.
pub(super) const LAST_MOMENT: Duration = Duration::from_millis(50);
/// A program may take this long to shut down after an error, or after a fatal one.
const SHUTDOWN_AFTER_ERROR: Duration = Duration::from_secs(1);
const SHUTDOWN_AFTER_FATAL: Duration = Duration::from_secs(10);
/// The lines before a stack that evidence shows.
const CONTEXT_LINES: usize = 4;

#[derive(Default)]
pub(crate) struct Transcript {
    lines: VecDeque<(Time, String)>,
    bytes: usize,
}

/// The error with which a command has ended.
#[derive(Clone, Debug, Default)]
pub(crate) struct FatalError {
    pub(crate) message: String,
    /// The top of its stack.
    pub(crate) function: Option<String>,
    frames: Vec<String>,
    /// Its own lines, if it has a stack.
    pub(super) stack: Vec<String>,
    /// The lines before that stack.
    pub(super) context: Vec<String>,
}

impl FatalError {
    pub(crate) fn of_line(line: &str) -> Self {
        Self { message: shown(gist::message(line).trim_start()), ..Self::default() }
    }

    pub(super) fn of_crash(site: &CodeSite) -> Self {
        // The brackets keep the line and the address out of the gist.
        let message = shown(&format!("a crash [in {}]", site.description()));
        Self { message, function: site.function_name().map(|name| shown(&name)), ..Self::default() }
    }

    pub(super) fn of_stack(stack: &Stack, lines: &[&str]) -> Self {
        let before =
            lines[..stack.span.start].iter().rev().filter(|it| !it.is_empty() && !stacks::is_frame(it));
        let mut context = Vec::from_iter(before.take(CONTEXT_LINES).map(|line| shown(line)));
        context.reverse();
        Self {
            message: shown(&stack.message),
            function: stack.function.clone(),
            frames: stack.frames.iter().map(|frame| shown(frame.trim_start())).collect(),
            stack: stack.lines.iter().map(|line| shown(line)).collect(),
            context,
        }
    }

    /// Ends a violation's statement with it, and adds the subjects by which its variants are known.
    pub(crate) fn add_to(&self, violation: &mut Violation, deployment: &Deployment) {
        violation.subjects.message_words = deployment.recent_text.borrow().words_of(&self.message);
        violation.subjects.frames.clone_from(&self.frames);
        let statement = violation.account().statement;
        violation.restate(sentence!(
            "{statement}: {error}",
            statement,
            error = Sentence::quote(&self.message)
        ));
    }

    /// Its part of a service's signature.
    pub(crate) fn shape(&self) -> Option<String> {
        self.with_function(Gist::of(&self.message).text())
    }

    /// Its part of a test's signature. One check may be called from many places, so only a bare error names its place.
    pub(crate) fn shape_in_test(&self) -> Option<String> {
        let gist = Gist::of(&self.message).without_cases();
        if gist.word_count() > 1 { gist.text() } else { self.with_function(gist.text()) }
    }

    fn with_function(&self, words: Option<String>) -> Option<String> {
        match (words, &self.function) {
            (Some(words), Some(function)) => Some(format!("{words}, in {function}")),
            (words, function) => words.or_else(|| function.clone()),
        }
    }
}

impl Transcript {
    pub(super) fn push(&mut self, at: Time, line: &str) {
        let line = shown_up_to(line, LINE_CHARACTERS_MAX);
        self.bytes += size_of::<(Time, String)>() + line.len();
        self.lines.push_back((at, line));
        while let Some((_, oldest)) = self.lines.pop_front_if(|_| self.bytes > BYTES_MAX) {
            self.bytes -= size_of::<(Time, String)>() + oldest.len();
        }
    }

    pub(crate) fn lines(&self) -> Vec<&str> {
        self.lines.iter().map(|(_, line)| line.as_str()).collect()
    }

    /// The error of a command that has ended at `end`. One that has not `exited` had no time for plain last words.
    pub(crate) fn fatal_error(&self, end: Time, has_exited: bool) -> Option<FatalError> {
        let lines = self.lines();
        let stacks = stacks::all(&lines);
        let stack_at = |index: usize| stacks.iter().find(|stack| stack.span.end == index + 1);
        let severity = |index: usize| match stack_at(index) {
            Some(_) => Severity::Panic,
            None => gist::severity(lines[index]),
        };
        let within =
            |time: Duration| self.lines.partition_point(|(at, _)| end.since(*at) > time)..lines.len();
        let gravest = |time: Duration, least: Severity| {
            let (severity, index) = within(time).map(|index| (severity(index), index)).max()?;
            (severity >= least).then_some(index)
        };
        let last_words = || {
            let index = within(LAST_MOMENT).rfind(|index| !lines[*index].is_empty())?;
            let is_sentence = Gist::of(lines[index]).word_count() > 1;
            (has_exited && is_sentence && severity(index) == Severity::Plain).then_some(index)
        };
        let index = gravest(LAST_MOMENT, Severity::Error)
            .or_else(last_words)
            .or_else(|| gravest(SHUTDOWN_AFTER_ERROR, Severity::Error))
            .or_else(|| has_exited.then(|| gravest(SHUTDOWN_AFTER_FATAL, Severity::Fatal)).flatten())?;
        Some(match stack_at(index) {
            Some(stack) => FatalError::of_stack(stack, &lines),
            None => FatalError::of_line(lines[index]),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `earlier` is printed half a second before the exit.
    fn shape(earlier: &str, last: &str) -> Option<String> {
        let end = Time(500_000_000);
        let mut transcript = Transcript::default();
        earlier.lines().for_each(|line| transcript.push(Time::ZERO, line));
        last.lines().for_each(|line| transcript.push(end, line));
        transcript.fatal_error(end, true)?.shape()
    }

    #[test]
    fn stack_gives_its_error_and_its_innermost_function() {
        let python = "Traceback (most recent call last):\n  File \"a.py\", line 9, in <module>\n    pay()\n  \
                      File \"a.py\", line 2, in pay\n    carts[id]\n    ~~~~~^^^^\nKeyError: 'c7'";
        let node = "a.js:3\n  throw error;\n  ^\n\nError: no pool\n    at TCP.read (node:net:9:1)\n    \
                    at Timeout.poll [as _onTimeout] (a.js:3:1)\nEmitted 'error' event on Client instance at:\n    \
                    at emit (b.js:1:1) {\n  code: undefined\n}\n\nNode.js v20.1.0";
        let java = "Exception in thread \"main\" java.lang.RuntimeException: no start\n\tat A.main(A.java:3)\n\
                    Caused by: java.io.EOFException\n\tat java.base/java.io.In.read(In.java:1)\n\tat a.Log.open(Log.java:7)";
        let go = "panic: index 3 is gone\n\ngoroutine 7 [running]:\npanic({0x4, 0x5})\n\t/go/panic.go:8 +0x2\n\
                  main.(*Log).find(0xc0)\n\t/a/log.go:4 +0x1\n\ngoroutine 1 [select]:\nmain.fail()\n\t/a/main.go:1";
        let rust =
            "thread 'main' (7) panicked at src/log.rs:9:5:\nentry 4 is torn\nnote: run with a backtrace";
        for (output, expected) in [
            (python, "KeyError, in pay"),
            (node, "Error: no pool, in poll"),
            (java, "EOFException, in open"),
            (go, "panic: index # is gone, in find"),
            (rust, "entry # is torn, in log.rs"),
        ] {
            assert_eq!(shape("", output).as_deref(), Some(expected));
        }
    }

    #[test]
    fn gravest_line_of_the_last_moment_is_the_fatal_one() {
        let postgres = "PANIC:  no sync\nFATAL:  the system is in recovery\nLOG:  aborting after a failure";
        assert_eq!(shape("", postgres).as_deref(), Some("PANIC: no sync"));
        assert_eq!(shape("error: no peer", "the queue is full").as_deref(), Some("the queue is full"));
        assert_eq!(shape("ERROR no disk", "INFO shutting down").as_deref(), Some("ERROR no disk"));
        assert_eq!(shape("WARNING a save may fail", "INFO shutting down"), None);
    }
}
