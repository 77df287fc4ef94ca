//! Checks the real machine before a run.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use contract::{NodeId, Seed, Time};
use process::{Command, Exit, Linux, MappedFiles, StartError};
use program::{Machine, Packet, Shared};
use sim::{World, WorldConfig};

use crate::RunSpec;
use crate::services::expansion::Expander;

/// The facts of a host that can run commands.
#[non_exhaustive]
pub struct HostFacts {
    /// Its processor.
    pub cpu_model: String,
    /// Whether guests can be kept from using `RDRAND`.
    pub hides_rdrand: bool,
}

/// Supervises `true` to its end.
///
/// # Errors
/// The kernel's refusal. A container gives `PermissionDenied` or `Unsupported`.
pub fn examine_host() -> io::Result<HostFacts> {
    let (world, node) =
        (World::<Packet>::new(&WorldConfig { nodes: 1, ..WorldConfig::default() }), NodeId(1));
    let exit = Rc::new(RefCell::new(None));
    let shared = Rc::clone(&exit);
    Machine::start(&Shared::new(Seed(0), 1, 0), node.into(), world.env(node), None).run(async move {
        let supervise = async {
            let linux = Linux::boot(Rc::new(|_| {}), MappedFiles::default())?;
            Ok(linux.spawn(&Command::new("true", [""; 0]))?.wait().await)
        };
        shared.replace(Some(supervise.await));
    });
    while world.next(Time::FAR).is_some() {}
    match exit.take() {
        Some(Ok(Exit::Status(0))) => {
            Ok(HostFacts { cpu_model: process::cpu_model(), hides_rdrand: process::can_hide_rdrand() })
        }
        Some(Ok(exit)) => Err(io::Error::other(format!("a supervised `true` {exit}"))),
        Some(Err(StartError::Host(error))) => Err(error),
        Some(Err(other)) => Err(io::Error::other(other)),
        None => Err(io::Error::other("a supervised `true` died")),
    }
}

/// The first program of a run that this machine lacks.
pub fn missing_program(spec: &RunSpec) -> Option<String> {
    let given = spec.system.commands.as_ref()?;
    let expander = Expander::new(spec, given);
    let commands = (1..=spec.world.nodes).flat_map(|node| {
        let processes = expander.service(NodeId(node)).processes.iter();
        let texts = processes.flat_map(|process| &process.versions).chain(&given.client.command);
        texts.map(|text| expander.command(text, NodeId(node))).collect::<Vec<_>>()
    });
    let mut programs =
        commands.map(|command| expander.project.host_path(&command.program).display().to_string());
    programs.find(|program| Command::new(program, [""; 0]).locate().is_err())
}
