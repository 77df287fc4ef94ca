//! The life of a node between two crashes: its files, its set-up and its processes.
//!
//! A node's `files` are written before its set-up. Those in memory, as in `/tmp`, `/run` and `/dev/shm`, are written at
//! each start. Outside a container their mode is 600, or 700 if they start with `#!`.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use contract::{NodeId, Time};
use futures::future::{Either, LocalBoxFuture, join_all, select, select_all};
use process::{Command, Exit, STOP_FAULTS, StopSignal};
use program::time::{sleep, timeout};

use super::deployment::Deployment;
use super::lifecycle::Phase;
use super::machine::{GuestMachine, GuestProcess, await_last_lines};
use super::{agreement, errands, quiet, readiness};
use crate::model::{Process, Stage};
use harness::spec::{ContainerSpec, ExitPolicy, SignalName};

/// The pause before a process starts again. It is systemd's default `RestartSec` (systemd.service(5)).
const RESTART_PAUSE: Duration = Duration::from_millis(100);
/// The pause doubles up to this while a process keeps failing sooner, because each start takes much real time.
const RESTART_PAUSE_MAX: Duration = Duration::from_millis(1600);

/// Talks to the main process of each node through its standard input and output.
pub(crate) trait Console {
    /// Starts the process, and the tasks that serve its pipes.
    fn start<'a>(
        self: Rc<Self>,
        node: NodeId,
        machine: &'a GuestMachine,
        command: &'a Command,
    ) -> LocalBoxFuture<'a, Rc<GuestProcess>>;
}

/// One boot of a node. Each error is the reason why the node stops.
struct Boot<'a> {
    deployment: &'a Deployment,
    node: NodeId,
    version: usize,
    console: Option<Rc<dyn Console>>,
    running: Vec<RunningProcess<'a>>,
    restart_pause: Duration,
    machine: GuestMachine,
}

struct RunningProcess<'a> {
    process: &'a Process,
    guest: Rc<GuestProcess>,
    program: String,
    started: Time,
}

/// Runs one version of a node, until a process ends that should not, or it is asked to stop. The error says how.
pub(crate) async fn run(
    deployment: Rc<Deployment>,
    node: NodeId,
    version: usize,
    console: Option<Rc<dyn Console>>,
) -> Result<(), String> {
    let mut boot = Boot { version, console, ..Boot::begin(&deployment, node).await };
    let needs_probes =
        deployment.expander.service(node).is_probed || deployment.lifecycle.status(node).is_awaited;
    if needs_probes {
        readiness::watch(&boot.machine, node).await;
    }
    boot.prepare().await?;
    deployment.lifecycle.watch_caches();
    boot.serve_all().await;
    boot.complete(Stage::PostStart).await?;
    boot.note_start();
    if deployment.expander.service(node).rules.has_templates {
        drop(program::spawn(errands::serve(boot.machine.clone(), node)));
    }
    if deployment.expander.service(node).rules.state.is_some() {
        drop(program::spawn(agreement::read_states(boot.machine.clone(), node)));
    }
    if needs_probes {
        deployment.lifecycle.announce();
    }
    boot.await_exits().await
}

/// Boots a node and sets it up, but starts no server.
pub(crate) async fn boot_bare(deployment: &Rc<Deployment>, node: NodeId) -> Result<GuestMachine, String> {
    let mut boot = Boot::begin(deployment, node).await;
    boot.prepare().await?;
    Ok(boot.machine)
}

impl<'a> Boot<'a> {
    async fn begin(deployment: &'a Rc<Deployment>, node: NodeId) -> Self {
        let mapped = deployment.node(node).mapped.clone();
        let machine = GuestMachine::boot(deployment, mapped).await;
        deployment.node(node).linux = Rc::downgrade(&machine.linux);
        deployment.stalls.on_boot(node, &machine.linux);
        if let Some(functions) = &deployment.functions {
            machine.linux.watch_functions(functions.clone());
        }
        Self {
            deployment,
            node,
            version: 0,
            console: None,
            running: Vec::new(),
            restart_pause: RESTART_PAUSE,
            machine,
        }
    }

    fn processes(&self, stage: Stage) -> impl Iterator<Item = &'a Process> + use<'a> {
        self.deployment.expander.service(self.node).processes.iter().filter(move |it| it.stage == stage)
    }

    fn container(&self) -> Option<&'a ContainerSpec> {
        self.deployment.expander.service(self.node).rules.container.as_ref()
    }

    /// Whether the whole machine ends with a process. A test's command would count its death as a failure, so a
    /// container with such commands goes on.
    fn ends_with(&self, process: &Process) -> bool {
        let has_templates = self.deployment.expander.service(self.node).rules.has_templates;
        process.is_main && self.container().is_some() && !has_templates
    }

    async fn prepare(&mut self) -> Result<(), String> {
        self.prepare_files().await?;
        let is_spared =
            self.deployment.expander.commands.test_on(self.node).is_some_and(|test| test.is_spared);
        if self.deployment.settings.bytecode_stalls && !is_spared {
            self.machine.linux.allow_bytecode_stalls().await;
        }
        if self.deployment.recovery.grants_quiet {
            // A scenario may mount a read-only folder there. Only a request for quiet then fails.
            let _ = self.machine.linux.write_file(STOP_FAULTS, quiet::PLACEHOLDER).await;
        }
        Ok(())
    }

    /// Writes the node's files, and sets up an empty disk. A set-up that a fault interrupts starts again from nothing.
    async fn prepare_files(&mut self) -> Result<(), String> {
        let was_set_up = self.deployment.node(self.node).is_set_up;
        if was_set_up && !self.machine.linux.is_disk_empty().await {
            // A program may rewrite a file on its disk, so only the files in memory are written at each start.
            return self.write_files(|path| self.machine.linux.is_in_memory(Path::new(path))).await;
        }
        self.deployment.node(self.node).is_set_up = false;
        self.set_up().await?;
        // The cautions of a set-up that has succeeded, such as those of `initdb`, explain no later failure.
        self.deployment.output.forget_errors(self.node.into());
        self.deployment.node(self.node).is_set_up = true;
        Ok(())
    }

    async fn set_up(&self) -> Result<(), String> {
        let rehearsal = self.deployment.rehearsals.borrow_mut().remove(&self.node);
        if let Some(rehearsal) = rehearsal
            && rehearsal.replace_set_up(&self.machine, self.node).await
        {
            return Ok(());
        }
        let failed = |error: io::Error| format!("its disk failed during the set-up: {error}");
        self.machine.linux.erase_disk().await.map_err(failed)?;
        self.write_files(|_| true).await?;
        self.complete(Stage::SetUp).await?;
        self.machine.linux.sync_disk().await.map_err(failed)
    }

    /// Runs the processes of a stage in turn. Each must succeed.
    async fn complete(&self, stage: Stage) -> Result<(), String> {
        for process in self.processes(stage) {
            let running = self.start(process).await;
            // A process that reads its input would otherwise never end.
            running.guest.child.stdin.close();
            let exit = running.guest.child.wait().await;
            if exit != Exit::Status(0) {
                return Err(self.fail(&running, exit).await);
            }
        }
        Ok(())
    }

    async fn write_files(&self, is_wanted: impl Fn(&str) -> bool) -> Result<(), String> {
        for (path, content) in self.deployment.expander.files(self.node).filter(|(path, _)| is_wanted(path)) {
            let written = self.machine.linux.write_file(&path, content.as_bytes()).await;
            written.map_err(|error| format!("{path} was not written: {error}"))?;
        }
        Ok(())
    }

    async fn start(&self, process: &'a Process) -> RunningProcess<'a> {
        let is_first_start = !self.deployment.lifecycle.status(self.node).has_ever_run;
        let mut command =
            self.deployment.expander.command(&process.command(self.version, is_first_start), self.node);
        command.user.clone_from(&process.user);
        command.is_first = process.is_main && self.container().is_some();
        let guest = match &self.console {
            Some(console) if process.is_main => {
                Rc::clone(console).start(self.node, &self.machine, &command).await
            }
            _ => {
                let guest = self.machine.start(&command, false).await;
                if self.container().is_some_and(|container| !container.is_stdin_open) {
                    guest.child.stdin.close();
                }
                guest
            }
        };
        RunningProcess { process, guest, program: command.program, started: self.deployment.control.now() }
    }

    async fn serve(&mut self, process: &'a Process) {
        let running = self.start(process).await;
        self.running.push(running);
    }

    async fn serve_all(&mut self) {
        self.deployment.names.stopped.borrow_mut().remove(&self.node.into());
        for process in self.processes(Stage::Serving) {
            self.serve(process).await;
        }
    }

    fn note_start(&self) {
        let status = &mut self.deployment.lifecycle.status(self.node);
        status.is_running = !status.is_stopping;
        status.has_ever_run = true;
        status.lives.begin(self.deployment.control.now());
    }

    async fn await_exits(&mut self) -> Result<(), String> {
        while let Some((exit, index)) = self.next_exit().await {
            let ended = self.running.remove(index);
            if self.ends_with(ended.process) {
                self.machine.linux.kill_all();
                self.running.clear();
                self.deployment.note_stopped(self.node);
            }
            match (ended.process.on_exit, exit) {
                (ExitPolicy::MaySucceed | ExitPolicy::RestartOnFailure, Exit::Status(0)) => {
                    let status = &mut self.deployment.lifecycle.status(self.node);
                    status.has_completed = true;
                    status.lives.has_completed_start_up |=
                        self.deployment.lifecycle.phase() == Phase::StartUp;
                }
                (ExitPolicy::RestartOnFailure | ExitPolicy::RestartAlways, _) => {
                    self.restart(&ended, exit).await?;
                }
                _ => return Err(self.fail(&ended, exit).await),
            }
        }
        self.stop().await;
        Err("it was asked to".to_owned())
    }

    /// The next exit, with the index of its process. `None` if the node is asked to stop first.
    async fn next_exit(&self) -> Option<(Exit, usize)> {
        let asked =
            pin!(self.deployment.lifecycle.until(|| self.deployment.lifecycle.status(self.node).is_stopping));
        if self.running.is_empty() {
            asked.await;
            return None;
        }
        let exits = select_all(self.running.iter().map(|process| Box::pin(process.guest.child.wait())));
        match select(asked, exits).await {
            Either::Left(_) => None,
            Either::Right(((exit, index, _), _)) => Some((exit, index)),
        }
    }

    /// Starts a process again on the same machine, as systemd would. A container starts afresh.
    async fn restart(&mut self, ended: &RunningProcess<'a>, exit: Exit) -> Result<(), String> {
        self.machine.linux.kill(&ended.guest.child);
        await_last_lines().await;
        self.note_fatal_error(ended, exit);
        self.note_restart(exit);
        let what = format!("restarts its process, which {exit}");
        self.deployment.control.mark(self.node.into(), what);
        program::sometimes("process-restarted");
        if self.deployment.control.now().since(ended.started) > RESTART_PAUSE_MAX {
            self.restart_pause = RESTART_PAUSE;
        }
        sleep(self.restart_pause).await;
        self.restart_pause = RESTART_PAUSE_MAX.min(self.restart_pause * 2);
        if self.ends_with(ended.process) {
            // An operator's command may have begun during the pause.
            self.machine.linux.kill_all();
            self.machine.linux.erase_memory().await;
            self.prepare().await?;
            // Docker's daemon restarts a container, and only Compose runs its hooks (`daemon/monitor.go` of Moby).
            self.serve_all().await;
        } else {
            self.serve(ended.process).await;
        }
        self.note_start();
        self.deployment.lifecycle.announce();
        Ok(())
    }

    fn note_fatal_error(&self, process: &RunningProcess<'_>, exit: Exit) {
        let error = process.guest.fatal_error(self.deployment, self.node, exit);
        self.deployment.node(self.node).fatal_error = error;
    }

    fn note_restart(&self, exit: Exit) {
        let phase = self.deployment.lifecycle.phase();
        let status = &mut self.deployment.lifecycle.status(self.node);
        status.stop_running();
        status.lives.end(self.deployment.control.now());
        status.lives.last_exit = Some(exit);
        // During the start-up, a service may exit until those that it needs are ready.
        if phase == Phase::StartUp {
            return;
        }
        if exit == Exit::Status(0) {
            status.lives.successes += 1;
        } else if self.deployment.node(self.node).disk_errors == 0 {
            let error = self.deployment.node(self.node).fatal_error.as_ref().map(|it| it.message.clone());
            status.lives.first_failure.get_or_insert(error.unwrap_or_else(|| format!("it {exit}")));
        }
    }

    /// Signals the processes, and gives them time to end. The nemesis then kills the rest.
    async fn stop(&self) {
        let rules = &self.deployment.expander.service(self.node).rules;
        let signal = match rules.stop_signal {
            SignalName::Term => StopSignal::Terminate,
            SignalName::Int => StopSignal::Interrupt,
            SignalName::Quit => StopSignal::Quit,
            other => unreachable!("the signal {other:?} has no number"),
        };
        let linux = &self.machine.linux;
        let mut ends: Vec<LocalBoxFuture<'_, ()>> = Vec::new();
        for RunningProcess { process, guest, .. } in &self.running {
            if rules.container.is_none() {
                linux.signal(&guest.child, signal);
                ends.push(Box::pin(linux.wait_for_group(&guest.child)));
            } else if process.is_main {
                // Docker signals this process alone. Its end kills the others.
                linux.signal_first(&guest.child, signal);
                ends.push(Box::pin(async {
                    guest.child.wait().await;
                    if self.ends_with(process) {
                        linux.kill_all();
                    }
                }));
            }
        }
        let is_in_time = timeout(rules.stop_timeout, join_all(ends)).await.is_ok();
        program::sometimes(if is_in_time { "stopped-gracefully" } else { "stop-timed-out" });
        await_last_lines().await;
    }

    async fn fail(&self, process: &RunningProcess<'_>, exit: Exit) -> String {
        await_last_lines().await;
        self.note_fatal_error(process, exit);
        self.deployment.node(self.node).exit = Some((self.deployment.control.now(), exit));
        self.deployment.lifecycle.status(self.node).stop_running();
        format!("{} {exit}", process.program.rsplit('/').next().unwrap_or_default())
    }
}
