//! Runs a node's set-up in a world of its own, so that the result serves every seed.
//!
//! Such a *rehearsal* has one machine, a fixed seed and no fault. A run then waits as long as the rehearsal took, repeats
//! its output, and takes its files. A set-up that does more than write files, or that fails, runs within each run instead.
//!
//! Runs share a set-up only if their program, `cluster.options` and disk settings are equal. Traces omit its system
//! calls. A set-up is never shared if it:
//!
//! - fails, or lasts over 60 simulated seconds;
//! - sends data to another machine, listens on an address beyond the loopback, or has a shared volume;
//! - leaves a process or a System V IPC object behind;
//! - reports to Antithesis's SDK;
//! - runs after a `wipe` fault has erased the disk.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, NodeId, Seed, Time};
use process::MachineSnapshot;
use program::time::sleep;
use program::{Machine, Node, Packet, Shared};
use sim::code::FunctionCoverage;
use sim::{Digest, Event, World, WorldConfig};

use super::certificates;
use super::deployment::Deployment;
use super::gaps::GapLog;
use super::machine::{GuestMachine, await_last_lines};
use super::node;
use harness::hash::mix_bytes;
use harness::report::limit::{Ask, Exceeded};
use harness::report::{Ending, GuestReport, panics};
use harness::spec::RunSpec;
use harness::spec::plan::Checks;

/// A run with the same seed would draw the set-up's random bytes again. So this is none that people choose.
const SEED: Seed = Seed(0x5e70_9b1d_c4a3_86f2);
/// A set-up that lasts longer probably waits for another machine.
const LENGTH_MAX: Duration = Duration::from_secs(60);

pub(crate) struct Rehearsal {
    /// The host's files that it read, and the gaps that it met.
    pub(super) report: GuestReport,
    /// `None` if the set-up must run within each run.
    pub(super) result: Option<FinishedSetUp>,
    /// Whether the real machine has cut it short, so that another try may end differently.
    pub(super) was_disturbed: bool,
}

pub(super) struct FinishedSetUp {
    pub(super) snapshot: MachineSnapshot,
    lines: Vec<(Time, String)>,
    gaps: GapLog,
    end: Time,
    digest: Digest,
}

/// The parts of a spec that a set-up may depend on.
pub(super) fn spec_of_set_up(spec: &RunSpec) -> RunSpec {
    let WorldConfig { nodes, disk, .. } = spec.world;
    let world = WorldConfig { seed: SEED, nodes, disk, ..WorldConfig::default() };
    let checks = Checks { liveness: None, ..spec.checks.clone() };
    let mut engine = spec.engine.clone();
    engine.lists_files = false;
    let until = Time::ZERO + LENGTH_MAX;
    let mut bare = RunSpec::new(String::new(), spec.system.clone(), engine, world, Vec::new(), checks, until);
    bare.settings = spec.settings.clone();
    bare.takes_assertions = spec.takes_assertions;
    bare.extends_path = spec.extends_path;
    bare
}

impl Rehearsal {
    /// `spec` comes from [`spec_of_set_up`].
    pub(super) fn run(
        spec: &RunSpec,
        node: NodeId,
        functions: Option<FunctionCoverage>,
        exceeded: &mut Ask<'_>,
    ) -> Result<Self, Exceeded> {
        let world = Rc::new(World::with_settings(&spec.world, &spec.settings));
        let mut deployment = Deployment::new(spec, &world, &timeline::Recorder::default(), false);
        deployment.functions = functions;
        deployment.output.transcript.replace(Some(Vec::new()));
        let deployment = Rc::new(deployment);
        // The run meets the same panic, and reports it.
        let snapshot =
            panics::catch(|| simulate(spec, &world, &deployment, node, exceeded)).unwrap_or(Ok(None))?;
        let result = snapshot.map(|snapshot| FinishedSetUp {
            snapshot,
            lines: deployment.output.transcript.take().unwrap_or_default(),
            gaps: std::mem::take(&mut deployment.node(node).gaps),
            end: world.now(),
            digest: world.digest(),
        });
        let was_disturbed = matches!(deployment.control.ending.take(), Some(Ending::Limit(it))
            if matches!(it.limit, Exceeded::ProcessLost(_) | Exceeded::NotStarted { .. }));
        Ok(Self { report: deployment.report.take(), result, was_disturbed })
    }

    /// Stands in for the set-up of a node that has just booted. Returns false if it cannot.
    pub(super) async fn replace_set_up(&self, machine: &GuestMachine, node: NodeId) -> bool {
        let Some(FinishedSetUp { snapshot, lines, gaps, end, digest }) = &self.result else { return false };
        let deployment = &machine.deployment;
        let hash = mix_bytes(0, digest.to_string().as_bytes());
        Node::current()
            .note(&[hash], || format!("takes the set-up that all seeds share, with digest {digest}"));
        machine.linux.load(snapshot);
        self.add_to(&mut deployment.report.borrow_mut());
        deployment.node(node).gaps = gaps.clone();
        let mut reached = Time::ZERO;
        for (at, line) in lines {
            sleep(at.since(reached)).await;
            reached = *at;
            certificates::note_line(&deployment.report, line);
            deployment.output.record_line(&Node::current(), line);
        }
        sleep(end.since(reached)).await;
        true
    }

    fn add_to(&self, report: &mut GuestReport) {
        report.host_paths.extend(self.report.host_paths.iter().cloned());
        report.unsupported_calls.extend(self.report.unsupported_calls.iter().cloned());
        report.gaps.extend(self.report.gaps.iter().cloned());
    }
}

fn simulate(
    spec: &RunSpec,
    world: &World<Packet>,
    deployment: &Rc<Deployment>,
    node: NodeId,
    exceeded: &mut Ask<'_>,
) -> Result<Option<MachineSnapshot>, Exceeded> {
    let shared = Shared::new(spec.seed, spec.world.nodes, 0);
    let machine = Machine::start(&shared, node.into(), world.env(node), Some(world.fs(node)));
    let outcome = Rc::new(RefCell::new(None));
    let of_task = Rc::clone(&outcome);
    let owned = Rc::clone(deployment);
    machine.run(async move {
        let booted = node::boot_bare(&owned, node).await;
        await_last_lines().await;
        of_task.replace(Some(booted.ok().and_then(|machine| machine.linux.snapshot())));
        owned.control.alert();
    });
    loop {
        match world.next(spec.until) {
            Some(Event::Control(_)) => {}
            Some(Event::Message { to, from, message }) if to == Address::Node(node) => {
                machine.receive(from, message)
            }
            // The time is up, or the set-up talks to another machine.
            _ => return Ok(None),
        }
        if let Some(limit) = exceeded() {
            return Err(limit);
        }
        if concerns_the_run(deployment, node) {
            return Ok(None);
        }
        if let Some(snapshot) = outcome.take() {
            return Ok(snapshot);
        }
    }
}

/// Whether a set-up has done something that other machines or the verdict could notice.
fn concerns_the_run(deployment: &Deployment, node: NodeId) -> bool {
    deployment.control.ending.borrow().is_some()
        || deployment.lifecycle.is_setup_complete.get()
        || !deployment.assertions.properties.borrow().is_empty()
        || deployment.node(node).listening.iter().any(|address| !address.ip().is_loopback())
}
