//! A run of commands, from its spec to its result.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;

use contract::{FailureModel, NodeId};
pub use process::guest_cpu_time;
use program::Node;
use serde_json::Value;
use sim::fault::Fault;

use super::evidence::Evidence;
pub use super::host::{HostFacts, examine_host, missing_program, named_files};
use crate::programs::{self, States, Supervisor, Testbed};
use crate::protocol::{self, Protocol};
use crate::report::limit::{Ask, Unfinished};
use crate::report::{Ending, GuestReport};
use crate::services::deployment::Deployment;
use crate::services::expansion::Expander;
use crate::services::node::{self, Console};
use crate::services::output::OutputLog;
pub use crate::services::output::check_pattern;
use crate::services::writes::WriteLedger;
use crate::spec::CommandSpec;
use crate::{Harness, RunContext, RunResult, RunSpec};

/// Carries out a run of commands.
///
/// # Errors
/// If `exceeded` reports a limit. A limit of the guests makes the run inconclusive instead, because callers that set no
/// limit expect no error: see [`RunResult::finished`].
///
/// # Panics
/// If the spec has no commands, or they would not pass [`check`](super::check).
pub fn run(spec: &RunSpec, context: RunContext, exceeded: &mut Ask<'_>) -> Result<RunResult, Unfinished> {
    supervise(spec, None, context, exceeded)
}

/// Like [`run`], for a setup that has named a [command](Testbed::command). The setup has the clients and the properties.
///
/// # Errors
/// As [`run`].
pub fn run_with_setup(
    spec: &RunSpec,
    (command, setup): (CommandSpec, &dyn Fn(&mut Testbed)),
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    let mut spec = spec.clone();
    spec.system.commands = Some(Box::new(command));
    supervise(&spec, Some(setup), context, exceeded)
}

fn supervise(
    spec: &RunSpec,
    own_setup: Option<&dyn Fn(&mut Testbed)>,
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    let commands = spec.system.commands.as_deref().expect("a run of commands needs a spec with commands");
    let output = OutputLog::new(&commands.output, context.keep_disks, context.recorder.clone());
    let cores = context.cores.clone();
    let (extended, more_machines) = protocol::extend_world(spec.clone());
    let mut harness = Harness::new(&extended, context, more_machines, program::who_runs);
    let world = Rc::new(harness.world.clone());
    let records = Rc::clone(&harness.records);
    let deployment = Rc::new(Deployment {
        expander: Expander::new(spec, commands),
        world: Rc::downgrade(&world),
        traps: Rc::clone(&harness.traps),
        poll_slack: spec.settings.poll_slack.unwrap_or_default(),
        nodes: RefCell::default(),
        output,
        writes: RefCell::new(WriteLedger::new(spec)),
        report: RefCell::default(),
        ending: RefCell::default(),
    });

    let client = own_setup.is_none().then_some(&commands.client);
    let protocol = client.map(|client| protocol::open(&deployment, spec, client));
    let evidence = Evidence {
        deployment: Rc::clone(&deployment),
        nodes: spec.world.nodes,
        protocol: client.map(|client| client.speaks),
    };
    harness.review =
        Some(Box::new(move |ending, records, fired, now| evidence.review(ending, records, fired, now)));
    let supervisor = Rc::new(ServiceSupervisor {
        deployment: Rc::clone(&deployment),
        console: protocol.clone().and_then(Protocol::console),
        cores,
    });
    let setup = |bed: &mut Testbed| {
        if commands.output.converges {
            bed.eventually("equal states", |states: &States<Value>| {
                states.values().all(|it| Some(it) == states.values().next())
            });
        }
        if let Some(setup) = own_setup {
            setup(bed);
        }
        if let Some(protocol) = &protocol {
            add_clients(bed, Rc::clone(protocol));
        }
        supervisor.add_servers(bed, commands.versions());
    };
    let mut result = programs::run_on(harness, &setup, FailureModel::MINORITY, exceeded)?;

    let mut guests = GuestReport { output: deployment.output.take_kept(), ..deployment.report.take() };
    if let Ending::Limit(unfinished) = result.ending {
        guests.unfinished = Some(unfinished);
    }
    if let Some(protocol) = protocol {
        protocol.report(&mut records.borrow_mut(), &mut guests);
    }
    result.guests = Some(guests);
    Ok(result)
}

fn add_clients(bed: &mut Testbed, protocol: Rc<dyn Protocol>) {
    if let Some(namer) = protocol.message_namer() {
        bed.name_messages(namer);
    }
    let check = Rc::clone(&protocol).history_check();
    bed.driven_clients(move |driver| Rc::clone(&protocol).run_client(driver), check);
}

/// Presents the services as the programs of the nodes.
struct ServiceSupervisor {
    deployment: Rc<Deployment>,
    console: Option<Rc<dyn Console>>,
    /// See [`RunContext::cores`].
    cores: Option<PathBuf>,
}

impl ServiceSupervisor {
    fn add_servers(self: &Rc<Self>, bed: &mut Testbed, versions: usize) {
        let programs = (0..versions).map(|version| {
            let this = Rc::clone(self);
            let program = move |node: Node| {
                node::run(Rc::clone(&this.deployment), NodeId(node.number()), version, this.console.clone())
            };
            (format!("version {}", version + 1), program)
        });
        bed.supervised(programs, Rc::<Self>::clone(self));
    }
}

impl Supervisor for ServiceSupervisor {
    fn ending(&self) -> Option<Ending> {
        self.deployment.ending.borrow().clone()
    }

    fn stopped_on_working_disk(&self, node: NodeId) -> bool {
        let state = self.deployment.node(node);
        state.exit.is_some() && !state.has_seen_disk_error
    }

    fn awaits_set_up(&self, node: NodeId) -> bool {
        self.deployment.awaits_set_up(node)
    }

    fn before_down(&self, node: NodeId) {
        self.deployment.before_down(node);
    }

    fn after_down(&self, node: NodeId, fault: &Fault) {
        let lost_power = !matches!(fault, Fault::Kill(_));
        self.deployment.after_down(node, lost_power);
    }

    fn close(&self) {
        if let Some(folder) = &self.cores {
            self.deployment.write_cores(folder);
        }
    }
}
