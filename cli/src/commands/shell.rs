//! `seedbed replay --shell`: opens a shell on a node of a stopped run.

use std::io::{self, BufRead, IsTerminal};
use std::sync::Arc;
use std::time::Duration;

use testbed::commands::examine_host;
use testbed::replay::SavedRun;
use testbed::shell::{Shell, ShellError};
use testbed::{NodeId, RunContext, RunSpec, Time};

use super::stop_early::warn_if_beyond;
use crate::args::ReplayArgs;
use crate::exit::Exit;
use crate::guests;
use crate::problem::{Problem, warn};
use crate::term::{OutputStream, Terminal};
use crate::text::one_line;

/// A shell on Seedbed's own input and outputs.
struct UserShell {
    node: NodeId,
    command: Option<String>,
    until: Option<Time>,
    term: Terminal,
}

impl Shell for UserShell {
    fn node(&self) -> NodeId {
        self.node
    }

    fn arguments(&self) -> Vec<String> {
        match &self.command {
            Some(command) => vec!["-c".to_owned(), command.clone()],
            // A machine has no terminal, so the shell must prompt without job control.
            None if io::stdin().is_terminal() => vec!["-i".to_owned(), "+m".to_owned()],
            None => Vec::new(),
        }
    }

    fn on_open(&self, at: Time) {
        if let Some(until) = self.until {
            warn_if_beyond(until, at);
        }
        self.term.write(OutputStream::Stderr, &format!("stopped     at {:?}\n", Duration::from_nanos(at.0)));
    }

    fn input(&self) -> Vec<u8> {
        let mut stdin = io::stdin().lock();
        let bytes = stdin.fill_buf().unwrap_or_default().to_vec();
        stdin.consume(bytes.len());
        bytes
    }

    fn on_output(&self, bytes: &[u8]) {
        self.term.guest_bytes(bytes);
    }

    fn on_error(&self, bytes: &[u8]) {
        self.term.write(OutputStream::Stderr, &String::from_utf8_lossy(bytes));
    }
}

pub(super) fn run(
    args: &ReplayArgs,
    replay: &SavedRun,
    name: &str,
    until: Option<Time>,
    term: &Terminal,
) -> Result<Exit, Problem> {
    if replay.spec.system.commands.is_none() {
        return Err(Problem::refused(
            "only nodes that run Linux programs have a shell",
            "--keep DIR leaves their folders",
        ));
    }
    if args.view.is_wanted() {
        return Err(Problem::refused(
            "a run with a shell has no report or export",
            "make those without --shell",
        ));
    }
    let node = find_node(&replay.spec, name)?;
    warn_of_change(replay);
    let result = open(
        &replay.spec,
        until,
        UserShell { node, command: args.shell_command.clone(), until, term: *term },
    );
    if result.is_err() {
        guests::warn_of_misses(&replay.spec);
    }
    result.map(|()| Exit::Holds).map_err(|error| {
        let help = match error {
            ShellError::NodeDown => "give --until another time, or read the node's folder with --keep",
            ShellError::NotStarted(_) if replay.is_bundle() => {
                "pack the shell and its tools with `pack --with COMMAND`"
            }
            _ => "the shell reaches only its own node, and the faults of that moment stay",
        };
        Problem::refused(format!("{name}: {error}"), help)
    })
}

/// Runs a spec of commands up to a time or to its end, and then a shell.
pub(super) fn open(
    spec: &RunSpec,
    until: Option<Time>,
    shell: impl Shell + 'static,
) -> Result<(), ShellError> {
    let mut context = RunContext::default();
    context.stop_at = until;
    context.shell = Some(Arc::new(shell));
    let end = testbed::run_spec(spec, context).guests.and_then(|guests| guests.shell);
    end.expect("a run of commands reports the end of its shell")
}

/// The name of a service with one replica stands for that replica.
fn find_node(spec: &RunSpec, name: &str) -> Result<NodeId, Problem> {
    if let Some([only]) =
        spec.system.commands.as_ref().and_then(|commands| commands.nodes_of(name)).as_deref()
    {
        return Ok(*only);
    }
    let names = spec.node_names();
    let nodes = (1..=spec.world.nodes).map(NodeId);
    nodes.clone().find(|node| names.of(*node) == name || node.to_string() == name).ok_or_else(|| {
        let known = Vec::from_iter(nodes.map(|node| names.of(node))).join(", ");
        Problem::refused(format!("the run has no node `{name}`"), format!("its nodes are {known}"))
    })
}

/// A stopped run has no digest to compare, so only the fingerprints can show that it is not the saved one.
fn warn_of_change(replay: &SavedRun) {
    let Some(saved) = &replay.fingerprints else { return };
    let change = match examine_host() {
        Ok(host) if host.linux_version != saved.linux => {
            Some("the Linux that Linux programs see has changed".to_owned())
        }
        _ => saved.changed_files().into_iter().next(),
    };
    if let Some(change) = change {
        warn(&one_line(&change), "this may not be the saved run; `seedbed replay` without --shell tells");
    }
}
