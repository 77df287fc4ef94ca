//! The server, its templates and their branches. Each has one thread.

use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use contract::Time;
use harness::text::Mask;
use harness::watch::coverage::{Coverage, Interest};
use harness::{RunContext, RunSpec};
use process::template::{
    ForkSide, Template, TemplateError, await_children, fork_process, reap_children, receive_stream,
};
use serde_json::Value;
use sim::code::StallTape;

use super::channel::{BranchAnswer, BranchRequest, Channel, TemplateRequest, TemplateState};
use crate::PendingRun;
use crate::nodes::rehearsal_cache;
use crate::run::assembly::StartedServices;
use crate::run::attempts::AttemptSeries;

/// The environment variable that makes a process the server. Its standard input is then its channel.
pub(super) const SERVER: &str = "SEEDBED_SNAPSHOT_SERVER";

/// Takes a reading, a spec and the function that carries out its run. Returns the facts.
type RunReader = fn(Value, &RunSpec, PendingRun<'_>) -> serde_json::Result<Value>;

/// Whether [`Snapshots`](super::Snapshots) have started this process. It must then call [`serve_snapshots`] before it
/// starts any thread, and exit.
pub fn is_snapshot_server() -> bool {
    std::env::var_os(SERVER).is_some()
}

/// Serves a search until it ends. Each template and each branch returns from this call too.
///
/// # Errors
/// If a channel or a fork fails.
pub fn serve_snapshots(read: RunReader) -> io::Result<()> {
    let requests = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    while let Some(stream) = receive_stream(&requests) {
        reap_children();
        let mut channel = Channel::new(stream);
        let Ok(Some(TemplateRequest { spec, has_coverage })) = channel.receive() else { continue };
        let spec = spec.into_spec();
        rehearse(&spec, &mut channel);
        if fork_process()? == ForkSide::Child {
            return serve_template(&spec, has_coverage, channel, read);
        }
    }
    await_children();
    Ok(())
}

/// Fills the cache, which all later templates inherit.
fn rehearse(spec: &RunSpec, channel: &mut Channel) {
    let _mask = Mask::of(spec.system.commands.iter().flat_map(|commands| commands.secrets()));
    // The template meets any limit again, and reports it.
    let _ = rehearsal_cache::of_run(spec, None, &mut process::once_a_tick(|| channel.limit()));
}

fn serve_template(
    spec: &RunSpec,
    has_coverage: bool,
    mut channel: Channel,
    read: RunReader,
) -> io::Result<()> {
    let mut context = RunContext::default();
    if has_coverage {
        // Nothing is collected before the load, and each branch brings its own interest.
        context.coverage = Coverage::new(Interest { within: Time::ZERO..Time::ZERO, enough: Time::FAR });
    }
    let started = StartedServices::new(spec, None, context, StallTape::default(), &mut || channel.limit());
    let Some(started) = started.ok().filter(|started| started.run.is_ready()) else {
        return channel.send(&TemplateState::Ended);
    };
    let mut template = match freeze(spec, &started) {
        Ok(template) => template,
        Err(error) => return channel.send(&TemplateState::Refused(error.to_string())),
    };
    channel.send(&TemplateState::Frozen { bytes: template.bytes() })?;
    while let Some(stream) = receive_stream(channel.stream()) {
        let of_run = Channel::new(stream);
        match template.branch() {
            Ok(ForkSide::Child) => {
                // The search must notice the death of the template, and the run must be able to free its machines.
                drop((channel, template));
                return serve_branch(started, of_run, read);
            }
            Ok(_) => {}
            Err(error) => {
                let _ = of_run.send(&BranchAnswer::<()>::Refused(error.to_string()));
                // A branch that is half made still holds parts of its template, so it must not clean up.
                std::process::exit(1);
            }
        }
    }
    template.close();
    Ok(())
}

fn freeze(spec: &RunSpec, started: &StartedServices) -> Result<Template, TemplateError> {
    let machines = started.deployment.live_kernels();
    // Exactly the runs with the fault `thread-stall` have this setting.
    if spec.settings.bytecode_stalls {
        machines.iter().for_each(|machine| machine.read_places());
    }
    Template::freeze(&machines)
}

fn serve_branch(started: StartedServices, mut channel: Channel, read: RunReader) -> io::Result<()> {
    let BranchRequest { spec, reading } = channel.receive()?.ok_or(io::ErrorKind::TimedOut)?;
    let spec = spec.into_spec();
    let run = |context| {
        AttemptSeries { own_setup: None, started: Some(started), exceeded: &mut || channel.limit() }
            .run(&spec, context)
    };
    let facts = read(reading, &spec, Box::new(run))?;
    channel.send(&BranchAnswer::Facts(facts))
}
