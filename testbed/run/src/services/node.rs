//! The life of a node between two crashes: its files, its set-up and its processes.

use std::io;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use contract::NodeId;
use futures::future::{LocalBoxFuture, select_all};
use process::{Command, DATA, Exit};
use program::time::sleep;

use super::deployment::Deployment;
use super::machine::{GuestMachine, GuestProcess};
use super::model::{ExpectedExit, Readiness, Stage};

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
struct Boot {
    deployment: Rc<Deployment>,
    node: NodeId,
    version: usize,
    console: Option<Rc<dyn Console>>,
    running: Vec<RunningProcess>,
    machine: GuestMachine,
}

struct RunningProcess {
    guest: Rc<GuestProcess>,
    program: String,
    expected: ExpectedExit,
}

/// Runs one version of a node, until a process ends that should not. The error says how.
pub(crate) async fn run(
    deployment: Rc<Deployment>,
    node: NodeId,
    version: usize,
    console: Option<Rc<dyn Console>>,
) -> Result<(), String> {
    let mapped = deployment.node(node).mapped.clone();
    let machine = GuestMachine::boot(&deployment, mapped).await;
    deployment.node(node).linux = Rc::downgrade(&machine.linux);
    let mut boot = Boot { deployment, node, version, console, running: Vec::new(), machine };
    boot.prepare().await?;
    boot.start(Stage::Serving).await?;
    boot.await_exits().await
}

impl Boot {
    /// Writes the node's files, and sets up an empty disk. A set-up that a fault interrupts starts again from nothing.
    async fn prepare(&mut self) -> Result<(), String> {
        let was_set_up = self.deployment.node(self.node).is_set_up;
        if was_set_up && !self.machine.linux.is_disk_empty().await {
            // A program may rewrite a file on its disk, so only the files in memory are written at each start.
            return self.write_files(|path| !Path::new(DATA).join(path).starts_with(DATA)).await;
        }
        let failed = |error: io::Error| format!("its disk failed during the set-up: {error}");
        self.deployment.node(self.node).is_set_up = false;
        self.machine.linux.erase_disk().await.map_err(failed)?;
        self.write_files(|_| true).await?;
        self.start(Stage::SetUp).await?;
        self.machine.linux.sync_disk().await.map_err(failed)?;
        self.deployment.node(self.node).is_set_up = true;
        Ok(())
    }

    async fn write_files(&self, is_wanted: fn(&str) -> bool) -> Result<(), String> {
        for (path, content) in self.deployment.expander.files(self.node).filter(|(path, _)| is_wanted(path)) {
            let written = self.machine.linux.write_file(&path, content.as_bytes()).await;
            written.map_err(|error| format!("{path} was not written: {error}"))?;
        }
        Ok(())
    }

    /// Starts the processes of a stage in order, each when the one before it is ready.
    async fn start(&mut self, stage: Stage) -> Result<(), String> {
        let expander = &self.deployment.expander;
        for process in expander.service(self.node).processes.iter().filter(|process| process.stage == stage) {
            let command = expander.command(process.command(self.version), self.node);
            let guest = match self.console.clone().filter(|_| process.is_main) {
                Some(console) => console.start(self.node, &self.machine, &command).await,
                None => self.machine.start(&command, false).await,
            };
            let running = RunningProcess { guest, program: command.program, expected: process.exit };
            match process.readiness {
                Readiness::Start => self.running.push(running),
                Readiness::Exit => {
                    // A process that reads its input would otherwise never end.
                    running.guest.child.stdin.close();
                    let exit = running.guest.child.wait().await;
                    self.judge_exit(&running, exit).await?;
                }
            }
        }
        Ok(())
    }

    async fn await_exits(&mut self) -> Result<(), String> {
        while !self.running.is_empty() {
            let exits = self.running.iter().map(|process| Box::pin(process.guest.child.wait()));
            let (exit, index, _) = select_all(exits).await;
            self.judge_exit(&self.running[index], exit).await?;
            self.running.remove(index);
        }
        Ok(())
    }

    async fn judge_exit(&self, process: &RunningProcess, exit: Exit) -> Result<(), String> {
        if let (ExpectedExit::Success, Exit::Status(0)) = (process.expected, exit) {
            return Ok(());
        }
        // The last lines of its output are still in their pipes.
        sleep(Duration::from_micros(1)).await;
        self.deployment.node(self.node).exit = Some((self.deployment.now(), exit));
        Err(format!("{} {exit}", process.program.rsplit('/').next().unwrap_or_default()))
    }
}
