//! One attempt at a run: its parts are joined and started, and then they carry the load.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use checker::models::AnyModel;
use contract::{FailureModel, NodeId, Time};
use serde_json::Value;
use sim::World;
use sim::code::StallTape;

use super::attempts::Attempt;
use super::basis::BasisReader;
use super::cluster::ServiceCluster;
use super::evidence::Evidence;
use crate::nodes::deployment::Deployment;
use crate::nodes::lifecycle::Lifecycle;
use crate::nodes::node::{self, Console};
use crate::nodes::rehearsal_cache;
use crate::nodes::steps::StepFeed;
use crate::protocol::{self, Protocol};
use crate::suite::Suite;
use crate::traffic::Traffic;
use harness::history::models::call_check;
use harness::history::records::SharedRecords;
use harness::report::limit::{Ask, Exceeded, Unfinished};
use harness::report::{Ending, GuestReport, NodeActivity, NodeStage, RunWarning};
use harness::spec::CommandSpec;
use harness::spec::plan::is_of_swarm;
use harness::text::Mask;
use harness::watch::coverage::Coverage;
use harness::{Harness, RunContext, RunSpec, StartedRun};
use program::{Node, Packet};
use programs::{ProgramCluster, States, Testbed};

/// The limits are polled after each event, which is far more often than a person reads.
const POLLS_PER_ACTIVITY: u64 = 256;

/// See [`RunContext::activities`].
type Activities = Option<Rc<RefCell<Vec<NodeActivity>>>>;

/// The services of a run, at the end of their start-up.
pub(super) struct StartedServices {
    pub(super) run: StartedRun<ServiceCluster>,
    pub(super) deployment: Rc<Deployment>,
    pub(super) coverage: Coverage,
    world: Rc<World<Packet>>,
    traffic: Option<Rc<Traffic>>,
    protocol: Option<Rc<dyn Protocol>>,
    records: SharedRecords,
    activities: Activities,
    tape: StallTape,
    names_messages: bool,
    has_shell: bool,
}

pub(super) fn commands_of(spec: &RunSpec) -> &CommandSpec {
    spec.system.commands.as_deref().expect("a run of commands needs a spec with commands")
}

/// Polls the limits, and now and then tells the caller what the nodes are doing.
fn reporting<'a>(
    exceeded: &'a mut dyn FnMut() -> Option<Exceeded>,
    activities: &'a Activities,
    deployment: &'a Deployment,
) -> impl FnMut() -> Option<Exceeded> + 'a {
    let mut polls = 0_u64;
    move || {
        let limit = exceeded();
        if let Some(activities) = activities
            && (limit.is_some() || polls.is_multiple_of(POLLS_PER_ACTIVITY))
        {
            activities.replace(deployment.activities());
        }
        polls += 1;
        limit
    }
}

impl StartedServices {
    pub(super) fn new(
        spec: &RunSpec,
        own_setup: Option<&dyn Fn(&mut Testbed)>,
        context: RunContext,
        tape: StallTape,
        exceeded: &mut Ask<'_>,
    ) -> Result<Self, Unfinished> {
        Self::within(spec, own_setup, context, tape, u64::MAX, exceeded)
    }

    /// Whether the start-up of a spec has at least so many events.
    pub(super) fn reaches(spec: &RunSpec, events: u64, exceeded: &mut Ask<'_>) -> Result<bool, Unfinished> {
        let mut limit = None;
        let noting = &mut || exceeded().inspect(|reached| limit = Some(*reached));
        let started = Self::within(spec, None, RunContext::default(), StallTape::default(), events, noting)?;
        let has_reached = started.world.stats().events >= events;
        let now = started.world.now();
        started.run.abandon();
        limit.map_or(Ok(has_reached), |limit| Err(Unfinished::during(limit, now)))
    }

    /// Cancels the start-up soon after `events_max` events.
    fn within(
        spec: &RunSpec,
        own_setup: Option<&dyn Fn(&mut Testbed)>,
        context: RunContext,
        tape: StallTape,
        events_max: u64,
        exceeded: &mut Ask<'_>,
    ) -> Result<Self, Unfinished> {
        // A snapshot has only this part. So no run may start from more, or it could differ from a branch.
        let has_snapshot_form = own_setup.is_none() && commands_of(spec).awaits_servers();
        let spec = &if has_snapshot_form { spec.without_load() } else { spec.clone() };
        let commands = commands_of(spec);
        let _mask = Mask::of(commands.secrets());
        let exceeded = &mut process::once_a_tick(exceeded);
        let activities = context.activities.clone();
        if let Some(activities) = &activities {
            let in_set_up = |node| NodeActivity::new(spec.node_names().of(node), NodeStage::SetUp);
            activities.replace(rehearsal_cache::nodes_with_set_up(spec).into_iter().map(in_set_up).collect());
        }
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
        let mut deployment = Deployment::new(spec, &world, &harness.recorder, keeps_output);
        deployment.traps = Rc::clone(&harness.traps);
        deployment.steps = StepFeed::of(&harness.coverage, &records);
        deployment.rehearsals = RefCell::new(rehearsals);
        deployment.functions = functions;
        deployment.stalls.tape = Some(tape.clone());
        let deployment = Rc::new(deployment);

        let client = (own_setup.is_none() && spec.world.clients > 0).then_some(&commands.client);
        let protocol = client.map(|client| protocol::open(&deployment, spec, client));
        let suite = commands.test.as_ref().map(|test| Rc::new(Suite::new(&deployment, spec, test, &records)));
        let redundancy = Rc::default();
        let basis = BasisReader {
            redundancy: Rc::clone(&redundancy),
            spec: Rc::clone(&harness.spec),
            deployment: Rc::clone(&deployment),
            suite: suite.clone(),
            has_setup: own_setup.is_some(),
        };
        let evidence = Evidence {
            deployment: Rc::clone(&deployment),
            served: spec.served_nodes(),
            protocol: client.map(|client| client.speaks),
            basis,
        };
        let node_program = Rc::new(NodeProgram {
            deployment: Rc::clone(&deployment),
            suite: suite.clone(),
            console: protocol.clone().and_then(Protocol::console),
            served: spec.served_nodes(),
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
                if let Some(model) = spec.call_model() {
                    records.borrow_mut().set_call_model(model);
                }
            }
            if let Some(model) =
                commands.test.as_ref().and_then(|test| AnyModel::named(test.history.as_ref()?))
            {
                records.borrow_mut().set_call_model(model);
                // The test's commands record the operations, and the run has no clients.
                bed.driven_clients(|_| Box::pin(async {}), Some(call_check(spec, model)));
            }
            node_program.add_versions(bed);
            names_messages.set(bed.names_messages());
        };
        let has_shell = shell.is_some();
        let cluster = ServiceCluster {
            programs: ProgramCluster::new(&mut harness, &setup, FailureModel::MINORITY),
            spec: Rc::clone(&harness.spec),
            world: harness.world.clone(),
            deployment: Rc::clone(&deployment),
            suite,
            records: Rc::clone(&records),
            redundancy,
            evidence,
            cores,
            shell,
        };

        let coverage = harness.coverage.clone();
        let exceeded = &mut || {
            (world.stats().events >= events_max).then_some(Exceeded::Cancelled).or_else(&mut *exceeded)
        };
        let run = harness.start_up(cluster, &mut reporting(exceeded, &activities, &deployment));
        let names_messages = names_messages.get();
        Ok(Self {
            run,
            deployment,
            coverage,
            world,
            traffic,
            protocol,
            records,
            activities,
            tape,
            names_messages,
            has_shell,
        })
    }

    /// Carries out the load of a spec that has this start-up.
    pub(super) fn finish(self, spec: &RunSpec, exceeded: &mut Ask<'_>) -> Result<Attempt, Unfinished> {
        let Self { mut run, deployment, world, traffic, protocol, records, activities, .. } = self;
        let commands = commands_of(spec);
        let _mask = Mask::of(commands.secrets());
        let exceeded = &mut process::once_a_tick(exceeded);
        let extended = Rc::new(protocol::extend_world(spec.clone()).0);
        run.system_mut().adopt(&extended);
        let mut result = run.finish(extended, &mut reporting(exceeded, &activities, &deployment))?;
        if let Some(traffic) = traffic {
            traffic.decode(&world, self.names_messages);
        }

        let mut guests = deployment.report.take();
        guests.output = deployment.output.take_kept();
        guests.properties = deployment.assertions.properties.take();
        guests.host = commands.host.clone();
        guests.stalls =
            deployment.stalls.stalls(result.report.simulated, result.ending.violation().is_some());
        let Lifecycle { load_start, recovery_start, .. } = &*deployment.lifecycle;
        guests.load = recovery_start.get().map(|end| end.since(load_start.get())).unwrap_or_default();
        guests.busy_loops.clone_from(&spec.busy_loops);
        match result.ending {
            Ending::Passed if has_missed_stalls(spec, &guests) => {
                _ = result.warnings.insert(RunWarning::NoStall)
            }
            Ending::Limit(unfinished) => guests.unfinished = Some(unfinished),
            _ => {}
        }
        if result.ending == Ending::Passed {
            result.warnings.extend(deployment.stalls.warnings.take());
        }
        if let Some(protocol) = protocol {
            protocol.report(&mut records.borrow_mut(), &mut guests);
        }
        result.guests = Some(guests);
        // Another attempt would open the shell again.
        let new_loop = if self.has_shell { None } else { deployment.new_loop.take() };
        Ok(Attempt { result, new_loop, tape: self.tape })
    }
}

fn has_missed_stalls(spec: &RunSpec, guests: &GuestReport) -> bool {
    let was_to_stall = spec.faults().any(|fault| fault.action.kind.stalls_threads() && !is_of_swarm(fault));
    was_to_stall && guests.stalls.is_empty()
}

/// The program of every node: it runs a service, or the test.
struct NodeProgram {
    deployment: Rc<Deployment>,
    suite: Option<Rc<Suite>>,
    console: Option<Rc<dyn Console>>,
    /// The nodes that clients talk to.
    served: Vec<NodeId>,
}

impl NodeProgram {
    fn add_versions(self: &Rc<Self>, bed: &mut Testbed) {
        bed.server_versions((0..self.deployment.expander.commands.versions()).map(|version| {
            let this = Rc::clone(self);
            let program = move |node: Node| Rc::clone(&this).run(NodeId(node.number()), version);
            (format!("version {}", version + 1), program)
        }));
    }

    async fn run(self: Rc<Self>, node: NodeId, version: usize) -> Result<(), String> {
        if let Some(suite) = &self.suite
            && self.deployment.expander.commands.test_on(node).is_some()
        {
            return Rc::clone(suite).run().await;
        }
        let console = if self.served.contains(&node) { self.console.clone() } else { None };
        node::run(Rc::clone(&self.deployment), node, version, console).await
    }
}

fn add_clients(bed: &mut Testbed, spec: &RunSpec, protocol: Rc<dyn Protocol>) {
    if let Some(namer) = protocol.message_namer() {
        bed.name_messages(namer);
    }
    let check = Rc::clone(&protocol).history_check(spec);
    bed.driven_clients(move |driver| Rc::clone(&protocol).run_client(driver), check);
}
