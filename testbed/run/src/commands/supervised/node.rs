//! The life of a node between two crashes: files, set-up and its commands.

use std::future::{Future, poll_fn};
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use contract::NodeId;
use process::{Command, DATA, Exit};
use program::Node;
use program::time::sleep;

use super::clients::serve_lines;
use super::machine::GuestMachine;
use super::{CommandRun, maelstrom};
use crate::spec::ClientProtocol;

/// Runs one version of a node until one of its commands ends. The error says how.
pub(super) async fn run(run: Rc<CommandRun>, node: Node, version: usize) -> Result<(), String> {
    let id = NodeId(node.number());
    let (commands, client) = (run.expander.commands.of_node(id.0), &run.expander.commands.client);
    let mapped = run.nodes.borrow_mut().entry(id).or_default().mapped.clone();
    let machine = GuestMachine::boot(&run, mapped).await;
    run.nodes.borrow_mut().entry(id).or_default().linux = Rc::downgrade(&machine.linux);
    prepare(&run, &machine, id).await?;
    // A node with fewer versions than others stays at its last.
    let main = &commands.versions[version.min(commands.versions.len() - 1)];
    let mut processes = Vec::new();
    for text in [main].into_iter().chain(&commands.beside) {
        let answers = processes.is_empty()
            && client.speaks == ClientProtocol::Lines
            && client.command.is_none()
            && !run.has_own_clients;
        let command = run.expander.command(text, id);
        let is_relayed = processes.is_empty() && run.maelstrom.is_some();
        let process =
            if is_relayed { machine.launch(&command).await } else { machine.start(&command, answers).await };
        if is_relayed {
            maelstrom::relay(&run, id, &process);
        }
        if answers {
            serve_lines(Rc::clone(&process)).await;
        }
        processes.push((command, process));
    }
    let mut waits = Vec::from_iter(
        processes.iter().map(|(command, it)| Box::pin(async move { (command, it.child.wait().await) })),
    );
    let (command, exit) = poll_fn(|context| {
        waits.iter_mut().map(|wait| wait.as_mut().poll(context)).find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await;
    Err(stop(&run, id, command, exit).await)
}

/// Writes the node's files, and sets up an empty disk. A set-up that a fault interrupts starts again from nothing.
async fn prepare(run: &CommandRun, machine: &GuestMachine, id: NodeId) -> Result<(), String> {
    let (linux, failed) =
        (&machine.linux, |error: io::Error| format!("its disk failed during the set-up: {error}"));
    let is_set_up = run.nodes.borrow()[&id].is_set_up && !linux.is_disk_empty().await;
    let mark = |is_set_up| run.nodes.borrow_mut().entry(id).or_default().is_set_up = is_set_up;
    if !is_set_up {
        mark(false);
        linux.erase_disk().await.map_err(failed)?;
    }
    // A program may rewrite a file on its disk, so only the files in memory are written at each start.
    for (path, content) in
        run.expander.files(id).filter(|(path, _)| !is_set_up || !Path::new(DATA).join(path).starts_with(DATA))
    {
        linux
            .write_file(&path, content.as_bytes())
            .await
            .map_err(|error| format!("{path} was not written: {error}"))?;
    }
    if is_set_up {
        return Ok(());
    }
    for text in &run.expander.commands.of_node(id.0).setup {
        let command = run.expander.command(text, id);
        let process = machine.start(&command, false).await;
        process.child.stdin.close();
        match process.child.wait().await {
            Exit::Status(0) => {}
            exit => return Err(stop(run, id, &command, exit).await),
        }
    }
    linux.sync_disk().await.map_err(failed)?;
    mark(true);
    Ok(())
}

async fn stop(run: &CommandRun, id: NodeId, command: &Command, exit: Exit) -> String {
    // The last lines of its output are still in their pipes.
    sleep(Duration::from_micros(1)).await;
    run.nodes.borrow_mut().entry(id).or_default().exit = Some((run.now(), exit));
    format!("{} {exit}", command.program.rsplit('/').next().unwrap_or_default())
}
