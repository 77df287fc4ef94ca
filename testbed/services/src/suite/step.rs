//! One command of a test, from its start to its verdict.

use std::future::pending;
use std::rc::Rc;

use contract::{NodeId, Time};
use futures::FutureExt;
use process::{Command, Exit};
use program::spawn;
use program::time::timeout;
use timeline::{Sentence, sentence};

use super::Session;
use super::commands::CommandLog;
use super::history::HistoryWriter;
use crate::nodes::gist::short_gist;
use crate::nodes::lifecycle::Phase;
use crate::nodes::machine::{ANSWER_BYTES_MAX, GuestMachine, GuestProcess};
use crate::nodes::runners::{FailedTest, JunitReader};
use crate::nodes::transcript::FatalError;
use harness::report::{Ending, PropertyKind, Violation};
use harness::text::shown;

#[derive(Clone)]
pub(super) struct Step {
    /// Its name in signatures: its key, or its file's name.
    name: String,
    /// Its name in the [`CommandLog`].
    check: String,
    /// Its name in messages.
    text: String,
    command: Command,
    /// The node on which it runs.
    node: NodeId,
}

impl Step {
    pub(super) fn of_key(key: &str, text: &str, command: Command, node: NodeId) -> Self {
        let text = shown(&Vec::from_iter(text.split_whitespace()).join(" "));
        Self { name: key.to_owned(), check: format!("test.{key}"), text, command, node }
    }

    pub(super) fn of_file(name: &str, command: Command, node: NodeId) -> Self {
        Self { name: shown(name), check: shown(name), text: shown(name), command, node }
    }

    pub(super) fn as_copy(&self, number: u16) -> Self {
        let mut copy = self.clone();
        copy.command.environment.insert("SEEDBED_COPY".to_owned(), number.to_string());
        copy
    }

    /// Its row in the table of properties.
    pub(super) fn property(&self) -> String {
        format!("`{}` succeeds", self.text)
    }
}

/// A command that runs. Dropping it before its exit kills it. The children of one that has exited stay.
struct RunningStep<'a> {
    machine: &'a GuestMachine,
    commands: &'a CommandLog,
    step: &'a Step,
    process: Rc<GuestProcess>,
    started: Time,
    is_of_load: bool,
    has_exited: bool,
}

impl Drop for RunningStep<'_> {
    fn drop(&mut self) {
        let name = &self.step.check;
        self.commands.end(name);
        self.commands.note_complaints(name, &self.process.complaints.borrow(), self.is_of_load);
        if self.has_exited {
            return;
        }
        let linux = &self.machine.linux;
        for path in linux.unwritten_files(&self.process.child) {
            self.commands.note_unwritten(name, path);
        }
        linux.kill(&self.process.child);
    }
}

impl Session<'_> {
    /// Runs a command of the load. Its operations are those of the `worker`'s clients. A failure never returns.
    pub(super) async fn run(&self, step: &Step, worker: usize) {
        self.dispatch(step, async move |session, step| _ = session.run_here(step, worker).await).await;
    }

    /// Runs a command outside the load. A failure never returns.
    pub(super) async fn run_in_time(&self, step: &Step) {
        self.dispatch(step, async |session, step| session.run_here_in_time(step).await).await;
    }

    /// Calls `run` on the machine of a step.
    async fn dispatch(&self, step: &Step, run: impl AsyncFnOnce(&Session<'_>, &Step) + 'static) {
        let node = step.node;
        if node == self.suite.spec.node {
            return run(self, step).await;
        }
        let suite = Rc::clone(self.suite);
        let step = step.clone();
        let work =
            |machine| async move { run(&Session { suite: &suite, machine }, &step).await }.boxed_local();
        self.suite.deployment.errands.run_on(node, Box::new(work)).await;
    }

    /// Like [`run`](Self::run), on this machine. Returns whether the command's exit was judged.
    pub(super) async fn run_here(&self, step: &Step, worker: usize) -> bool {
        let disk_errors = || self.suite.deployment.node(step.node).disk_errors;
        let before = disk_errors();
        let mut running = self.start(step, worker).await;
        let exit = running.process.finish().await;
        running.has_exited = true;
        // Only a machine that is not spared has such errors, and a command may give up on them.
        let is_judged = exit == Exit::Status(0) || disk_errors() == before;
        if is_judged {
            self.judge(&running, exit).await;
        }
        is_judged
    }

    async fn run_here_in_time(&self, step: &Step) {
        let mut running = self.start(step, 0).await;
        let limit = self.suite.spec.timeout;
        if let Ok(exit) = timeout(limit, running.process.finish()).await {
            running.has_exited = true;
            return self.judge(&running, exit).await;
        }
        let message = format!("`{}` did not end within `test.timeout`, {} s", step.text, limit.as_secs_f64());
        let violation = self.violation(step, &running.process, message.into(), Some("timeout"), None);
        let deployment = &self.suite.deployment;
        deployment.has_test_timed_out.set(true);
        if deployment.lifecycle.phase() == Phase::StartUp {
            deployment.control.end(deployment.control.undecided(violation));
        } else {
            deployment.assertions.evaluate(&step.property(), PropertyKind::Always, false);
            deployment.control.fail(step.node.into(), violation);
        }
        pending().await
    }

    async fn start<'a>(&'a self, step: &'a Step, worker: usize) -> RunningStep<'a> {
        let deployment = Rc::clone(&self.suite.deployment);
        deployment.control.mark(step.node.into(), format!("runs `{}`", step.text));
        let mut command = step.command.clone();
        // The times of a history are those of its lines, so these must not wait in a buffer.
        command.has_terminal = true;
        deployment.node(step.node).junit = JunitReader::default();
        let started = deployment.control.now();
        let process = self.machine.launch(&command).await;
        process.is_of_test.set(true);
        let mut writer = self.suite.history.as_ref().map(|history| HistoryWriter::new(history, worker));
        let reader = Rc::clone(&process);
        drop(spawn(async move {
            while let Some(line) = reader.child.stdout.line(ANSWER_BYTES_MAX).await {
                match writer.as_mut().map_or(Ok(false), |writer| writer.take(deployment.control.now(), &line))
                {
                    Ok(true) => {}
                    Ok(false) => reader.record(&deployment, &line),
                    Err(why) => {
                        let what = format!("the test printed an invalid event: {why}: {}", shown(&line));
                        deployment.control.end(Ending::BadInput(what));
                    }
                }
            }
            if let Some(writer) = writer {
                writer.close(deployment.control.now());
            }
        }));
        let is_of_load = self.suite.is_loading();
        let commands = &self.suite.commands;
        commands.begin(&step.check);
        RunningStep {
            machine: &self.machine,
            commands,
            step,
            process,
            started,
            is_of_load,
            has_exited: false,
        }
    }

    async fn judge(&self, running: &RunningStep<'_>, exit: Exit) {
        let RunningStep { step, process, .. } = running;
        let deployment = &self.suite.deployment;
        if exit == Exit::Status(0) {
            deployment.assertions.evaluate(&step.property(), PropertyKind::Always, true);
            deployment.node(step.node).child_failures.note_pass(deployment.control.now());
            return running.commands.note_success(&step.check);
        }
        let error =
            process.excerpt.borrow().errors().find_map(|line| Some((line.to_owned(), short_gist(line)?)));
        let (line, gist) = error.unzip();
        let violation = self.failure(running, exit, gist.as_deref(), line.as_deref());
        match self.culpable_gaps(running, line.as_deref(), &violation) {
            Some((node, gaps)) => {
                deployment.control.end(deployment.control.blame_gaps(node, &gaps, &violation))
            }
            None => {
                deployment.assertions.evaluate(&step.property(), PropertyKind::Always, false);
                deployment.control.fail(step.node.into(), self.with_gaps(running, violation));
            }
        }
        pending().await
    }

    /// The violation of a command that has failed. `last_error` is its latest line that looks like one.
    fn failure(
        &self,
        running: &RunningStep<'_>,
        exit: Exit,
        short_gist: Option<&str>,
        last_error: Option<&str>,
    ) -> Violation {
        let RunningStep { step, process, .. } = running;
        let deployment = &self.suite.deployment;
        let reported = deployment.node(step.node).junit.failed.take();
        let test = reported.or_else(|| FailedTest::in_output(&process.transcript.borrow().lines()));
        let mut message = sentence!("`{command}` {exit}", command = step.text.as_str());
        let (shape, fatal) = match test {
            Some(test) => {
                message.push(sentence!(": `{name}` failed", name = Sentence::quote(&test.name)));
                (Some(test.shape()), test.error)
            }
            None => {
                // A script may go on for long after a failed check.
                let fatal =
                    process.fatal_error(deployment, step.node, exit).or(last_error.map(FatalError::of_line));
                (fatal.as_ref().and_then(FatalError::shape_in_test), fatal)
            }
        };
        let mut violation = self.violation(step, process, message, short_gist, fatal.as_ref());
        if let Some(fatal) = &fatal {
            fatal.add_to(&mut violation, deployment);
        }
        match shape {
            Some(shape) => violation.with_finer_shape(format!("{}/{shape}", step.name)),
            None => violation,
        }
    }

    /// The gaps of Seedbed that have probably failed a command with this error, and their node.
    fn culpable_gaps(
        &self,
        running: &RunningStep<'_>,
        error: Option<&str>,
        violation: &Violation,
    ) -> Option<(NodeId, Vec<String>)> {
        let deployment = &self.suite.deployment;
        let own = running.step.node;
        let gaps_of = |node| deployment.node(node).gaps.since(running.started);
        if let Some(gap) = error.and_then(|line| gaps_of(own).reported_in(line)) {
            return Some((own, vec![gap]));
        }
        // The weaker signs below must not hide the effect of a fault.
        if deployment.lifecycle.has_fault_struck() {
            return None;
        }
        let now = deployment.control.now();
        let suspects = gaps_of(own).just_before(now).suspects(&violation.subjects.output);
        if !suspects.is_empty() {
            return Some((own, suspects));
        }
        // A server may fail a request for a gap, and go on.
        deployment.expander.nodes().filter(|node| *node != own).find_map(|node| {
            let line = deployment.output.last_line(node.into())?;
            Some((node, vec![gaps_of(node).just_before(now).reported_in(&line)?]))
        })
    }

    /// Adds the gaps that a command has met to its violation, because one of them may still be the cause.
    fn with_gaps(&self, running: &RunningStep<'_>, mut violation: Violation) -> Violation {
        let gaps = self.suite.deployment.node(running.step.node).gaps.since(running.started);
        let suspects = gaps.suspects(&violation.subjects.output);
        if !suspects.is_empty() {
            violation
                .add(format!("the command asked for what Seedbed does not support: {}", suspects.join(", ")));
        }
        violation
    }

    fn violation(
        &self,
        step: &Step,
        process: &GuestProcess,
        message: Sentence,
        cause: Option<&str>,
        fatal: Option<&FatalError>,
    ) -> Violation {
        let shape = cause.map_or_else(|| step.name.clone(), |cause| format!("{}/{cause}", step.name));
        let mut violation = Violation::stating("test", message).with_shape(shape);
        process.excerpt.borrow().add_to(&mut violation, "the command", fatal);
        // A request that fails has its cause in a server.
        self.suite.deployment.output.add_last_errors(Some(step.node), &mut violation);
        violation
    }
}
