//! A run of commands, from its spec to its result.

mod attempts;
mod evidence;
mod host;
mod supervisor;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use checker::models::AnyModel;
use contract::{FailureModel, Time};
pub use process::guest_cpu_time;
use serde_json::Value;

use self::attempts::{Attempt, until_no_new_loop};
use self::evidence::Evidence;
pub use self::host::{examine_host, missing_program, named_files};
use self::supervisor::ServiceSupervisor;
use crate::nodes::deployment::Deployment;
pub use crate::nodes::output::check_pattern;
use crate::nodes::rehearsal_cache;
use crate::protocol::{self, Protocol};
use crate::suite::Suite;
pub use crate::suite::folder::check_test_folder;
use crate::traffic::Traffic;
use harness::history::models::call_check;
use harness::report::limit::{Ask, Unfinished};
use harness::report::{Ending, RunWarning};
use harness::spec::CommandSpec;
use harness::spec::plan::is_of_swarm;
use harness::{Harness, RunContext, RunResult, RunSpec};
use programs::{States, Testbed};

/// Carries out a run of commands.
///
/// # Errors
/// If `exceeded` reports a limit. A limit of the guests makes the run inconclusive instead, because callers that set no
/// limit expect no error: see [`RunResult::finished`].
///
/// # Panics
/// If the spec has no commands, or they would not pass [`check`](crate::check).
pub fn run(spec: &RunSpec, context: RunContext, exceeded: &mut Ask<'_>) -> Result<RunResult, Unfinished> {
    until_no_new_loop(spec, context, |spec, context| supervise(spec, None, context, exceeded))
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
    until_no_new_loop(&spec, context, |spec, context| supervise(spec, Some(setup), context, exceeded))
}

fn supervise(
    spec: &RunSpec,
    own_setup: Option<&dyn Fn(&mut Testbed)>,
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Attempt {
    let commands = spec.system.commands.as_deref().expect("a run of commands needs a spec with commands");
    let rehearsals = rehearsal_cache::of_run(spec, context.functions.as_ref(), exceeded);
    let rehearsals = rehearsals.map_err(|limit| Unfinished::during(limit, Time::ZERO))?;
    let keeps_output = context.keep_disks;
    let cores = context.cores.clone();
    let shell = context.shell.clone();
    let functions = context.functions.clone();
    let (extended, more_machines) = protocol::extend_world(spec.clone());
    let mut harness = Harness::new(&extended, context, more_machines, program::who_runs);
    let world = Rc::new(harness.world.clone());
    let traffic = Traffic::record(&harness.recorder, &world);
    let records = Rc::clone(&harness.records);
    let mut deployment = Deployment::new(spec, &world, &harness.recorder);
    deployment.traps = Rc::clone(&harness.traps);
    deployment.rehearsals = RefCell::new(rehearsals);
    deployment.output.keeps_all = keeps_output;
    deployment.functions = functions;
    let deployment = Rc::new(deployment);

    let client = (own_setup.is_none() && spec.world.clients > 0).then_some(&commands.client);
    let protocol = client.map(|client| protocol::open(&deployment, spec, client));
    let evidence = Evidence {
        deployment: Rc::clone(&deployment),
        served: spec.served_nodes(),
        protocol: client.map(|client| client.speaks),
    };
    harness.review =
        Some(Box::new(move |ending, records, fired, now| evidence.review(ending, records, fired, now)));
    let supervisor = Rc::new(ServiceSupervisor {
        deployment: Rc::clone(&deployment),
        suite: commands.test.as_ref().map(|test| Rc::new(Suite::new(&deployment, spec, test, &records))),
        console: protocol.clone().and_then(Protocol::console),
        served: spec.served_nodes(),
        cores,
        shell,
    });
    let names_messages = Cell::new(false);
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
            add_clients(bed, spec, Rc::clone(protocol));
        }
        if let Some(model) = commands.test.as_ref().and_then(|test| AnyModel::named(test.history.as_ref()?)) {
            records.borrow_mut().set_call_model(model);
            // The test's commands record the operations, and the run has no clients.
            bed.driven_clients(|_| Box::pin(async {}), Some(call_check(spec, model)));
        }
        supervisor.add_servers(bed);
        names_messages.set(bed.names_messages());
    };
    let mut result = programs::run_on(harness, &setup, FailureModel::MINORITY, exceeded)?;
    if let Some(traffic) = traffic {
        traffic.decode(&world, names_messages.get());
    }

    let mut guests = deployment.report.take();
    guests.output = deployment.output.take_kept();
    guests.host = commands.host.clone();
    guests.stalls = deployment.stalls.borrow().stalls(result.report.simulated);
    guests.busy_loops.clone_from(&spec.busy_loops);
    let was_to_stall = spec.faults().any(|fault| fault.action.kind.stalls_threads() && !is_of_swarm(fault));
    if result.ending == Ending::Passed && was_to_stall && guests.stalls.is_empty() {
        result.warnings.insert(RunWarning::NoStall);
    }
    if result.ending == Ending::Passed {
        let exited = deployment.exited_containers().map(|node| deployment.expander.names.of(node));
        result.warnings.extend(exited.map(RunWarning::ExitedContainer));
    }
    if let Ending::Limit(unfinished) = result.ending {
        guests.unfinished = Some(unfinished);
    }
    let has_checks = own_setup.is_some() || protocol.is_some() || commands.test.is_some();
    let watches_output = deployment.output.has_patterns() || commands.output.converges;
    if result.ending == Ending::Passed && !has_checks && !watches_output && !deployment.has_asserted.get() {
        result.warnings.insert(RunWarning::NoChecks);
    }
    if let Some(protocol) = protocol {
        protocol.report(&mut records.borrow_mut(), &mut guests);
    }
    result.guests = Some(guests);
    // Another attempt would open the shell again.
    Ok((result, deployment.new_loop.take().filter(|_| supervisor.shell.is_none())))
}

fn add_clients(bed: &mut Testbed, spec: &RunSpec, protocol: Rc<dyn Protocol>) {
    if let Some(namer) = protocol.message_namer() {
        bed.name_messages(namer);
    }
    let check = Rc::clone(&protocol).history_check(spec);
    bed.driven_clients(move |driver| Rc::clone(&protocol).run_client(driver), check);
}
