//! A run of commands, from its spec to its result.

mod clients;
mod expansion;
mod host;
mod machine;
mod maelstrom;
mod node;
mod output;
mod reports;
mod writes;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::time::Duration;

use contract::{FailureModel, NodeId, Time};
use process::{Linux, MappedFiles};
use program::Packet;
use serde_json::Value;
use sim::World;
use sim::fault::Fault;
use timeline::Recorder;

use self::clients::ClientPool;
use self::expansion::Expander;
pub use self::host::{HostFacts, examine_host, missing_program};
use self::maelstrom::MaelstromRun;
use self::output::OutputLog;
pub use self::output::check_pattern;
use self::writes::WriteLedger;
use crate::nemesis::{CallTraps, Wake};
use crate::programs::{self, States, Supervisor, Testbed};
use crate::report::limit::{Ask, Exceeded, Unfinished};
use crate::report::{Ending, Finding, GuestReport, Verdict};
use crate::spec::{ClientProtocol, CommandSpec};
use crate::{Harness, RunContext, RunResult, RunSpec};

/// Why a run of commands ends before its time.
enum EarlyEnd {
    Finding(Finding),
    Limit(Exceeded),
    /// A client gave an answer, or a node a report, that means nothing. That is no fault of the system under test.
    BadAnswer(String),
}

/// The state that outlives the crashes of nodes.
struct CommandRun {
    expander: Expander,
    /// The world's tasks hold this value. A strong reference would keep them, and their processes, alive for ever.
    world: Weak<World<Packet>>,
    recorder: Recorder,
    output: OutputLog,
    writes: RefCell<WriteLedger>,
    traps: Rc<RefCell<CallTraps>>,
    nodes: RefCell<BTreeMap<NodeId, NodeState>>,
    report: RefCell<GuestReport>,
    /// Why the latest operation without an answer has none.
    client_failure: RefCell<Option<String>>,
    early_end: RefCell<Option<EarlyEnd>>,
    /// See [`RunContext::cores`].
    cores: Option<PathBuf>,
    poll_slack: Duration,
    maelstrom: Option<MaelstromRun>,
    /// Whether the clients are programs of a test, and not those of the spec.
    has_own_clients: bool,
}

#[derive(Default)]
struct NodeState {
    is_set_up: bool,
    mapped: MappedFiles,
    linux: Weak<Linux>,
    /// The addresses on which it has ever accepted TCP.
    listening: BTreeSet<SocketAddrV4>,
    /// When and how a command of the node ended, since its last start.
    exit: Option<(Time, process::Exit)>,
    /// Whether a call has met a failing or full disk, since its last start.
    has_seen_disk_error: bool,
}

impl CommandRun {
    fn now(&self) -> Time {
        self.world.upgrade().map_or(Time::ZERO, |world| world.now())
    }

    /// Makes the harness look at the run. It does that only after an event, and a system call is none.
    fn alert(&self) {
        self.wake_nemesis(Wake::Alarm);
    }

    fn wake_nemesis(&self, wake: Wake) {
        self.world.upgrade().iter().for_each(|world| world.schedule(world.now(), wake.encode()));
    }

    fn end(&self, end: EarlyEnd) {
        self.early_end.borrow_mut().get_or_insert(end);
        self.alert();
    }

    /// The last failure of a client, and a hint at the usual mistakes.
    fn reason_for_silence(&self) -> String {
        let usual = if self.has_own_clients { "every one failed" } else { "every one timed out" };
        let why = self.client_failure.borrow().clone().unwrap_or_else(|| usual.to_owned());
        let client = &self.expander.commands.client;
        let addresses =
            self.nodes.borrow().get(&NodeId(1)).map(|state| state.listening.clone()).unwrap_or_default();
        let addresses = Vec::from_iter(addresses.iter().map(ToString::to_string)).join(" and ");
        match (
            !self.has_own_clients
                && matches!(client.speaks, ClientProtocol::Lines | ClientProtocol::Maelstrom),
            addresses.is_empty(),
        ) {
            (true, _) if self.client_failure.borrow().is_none() => format!("{why}; is each answer flushed?"),
            (true, true) => why,
            (false, true) => format!("{why}; n1 listened on no port"),
            (_, false) => format!("{why}; n1 listened on {addresses}"),
        }
    }

    /// Adds the evidence that only this kind of run has.
    fn explain(&self, finding: &mut Finding, at: Time, nodes: u16) {
        let states = self.nodes.borrow();
        let exits = states.iter().filter_map(|(node, state)| Some((state.exit?, *node)));
        match (finding.check.as_str(), exits.max_by_key(|((at, _), _)| *at)) {
            ("node-stopped", Some(((_, exit), node))) => {
                finding.signature = format!("node-stopped/{}", exit.code());
                finding.evidence.extend(self.output.last_lines(node.into()));
                if exit == process::Exit::Status(0) {
                    finding.evidence.push("A node's command must stay in the foreground.".to_owned());
                }
            }
            ("liveness", _) => {
                finding.evidence.push(format!("the last failure: {}", self.reason_for_silence()));
                finding
                    .evidence
                    .extend((1..=nodes).flat_map(|node| self.output.last_lines(NodeId(node).into())));
            }
            _ => {}
        }
        let losses = self.writes.borrow().losses(finding, at);
        finding.evidence.extend(losses);
    }
}

impl Supervisor for CommandRun {
    fn ending(&self) -> Option<Ending> {
        Some(match self.early_end.borrow().as_ref()? {
            EarlyEnd::Finding(finding) => Ending::Violation(finding.clone().into()),
            EarlyEnd::Limit(limit) => Ending::Limit(Unfinished::during(*limit, self.now())),
            EarlyEnd::BadAnswer(why) => Ending::BadInput(why.clone()),
        })
    }

    fn stopped_on_working_disk(&self, node: NodeId) -> bool {
        self.nodes.borrow().get(&node).is_some_and(|state| state.exit.is_some() && !state.has_seen_disk_error)
    }

    fn before_down(&self, node: NodeId) {
        self.world
            .upgrade()
            .iter()
            .for_each(|world| self.writes.borrow_mut().before_down(node, &world.disk_entries(node)));
    }

    fn after_down(&self, node: NodeId, fault: &Fault) {
        let (Some(world), lost_power) = (self.world.upgrade(), !matches!(fault, Fault::Kill(_))) else {
            return;
        };
        self.writes.borrow_mut().after_down(node, world.now(), lost_power, &world.disk_entries(node));
        let mut nodes = self.nodes.borrow_mut();
        let state = nodes.entry(node).or_default();
        (state.exit, state.has_seen_disk_error) = (None, false);
        if lost_power {
            state.mapped = MappedFiles::default();
        }
    }

    fn needs_overtime(&self, now: Time) -> bool {
        self.maelstrom.as_ref().is_some_and(|maelstrom| maelstrom.needs_overtime(now))
    }

    fn close(&self) {
        let Some(folder) = &self.cores else { return };
        for (node, state) in self.nodes.borrow().iter() {
            let path = |program: &str, id| folder.join(format!("{node}.{program}.{id}.core"));
            if let Some(Err(error)) = state.linux.upgrade().map(|linux| linux.write_cores(path)) {
                self.report.borrow_mut().core_error = Some(error.to_string());
            }
        }
    }
}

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
    let (expander, keeps_output, cores) = (Expander::new(spec), context.keep_disks, context.cores.clone());
    let maelstrom = MaelstromRun::of(spec);
    let harness = match spec.maelstrom_workload() {
        // The services need one more machine.
        Some(_) => {
            Harness::new(&MaelstromRun::with_client_links(spec.clone()), context, 1, program::who_runs)
        }
        None => Harness::new(spec, context, 0, program::who_runs),
    };
    let world = Rc::new(harness.world.clone());
    let run = Rc::new(CommandRun {
        output: OutputLog::new(&expander.commands.output, keeps_output),
        expander,
        world: Rc::downgrade(&world),
        recorder: harness.recorder.clone(),
        writes: RefCell::new(WriteLedger::new(spec.world.nodes)),
        traps: Rc::clone(&harness.traps),
        nodes: RefCell::default(),
        report: RefCell::default(),
        client_failure: RefCell::default(),
        early_end: RefCell::default(),
        cores,
        poll_slack: spec.settings.poll_slack.unwrap_or_default(),
        maelstrom,
        has_own_clients: own_setup.is_some(),
    });
    let setup = |bed: &mut Testbed| {
        let versions = (0..run.expander.commands.versions()).map(|version| {
            let run = Rc::clone(&run);
            (format!("version {}", version + 1), move |node| node::run(Rc::clone(&run), node, version))
        });
        if run.expander.commands.output.converges {
            bed.eventually("equal states", |states: &States<Value>| {
                states.values().all(|it| Some(it) == states.values().next())
            });
        }
        if let Some(setup) = own_setup {
            setup(bed);
        } else if spec.sql.is_some() {
            clients::add_sql_clients(bed, &run);
        } else if run.maelstrom.is_some() {
            bed.name_messages(maelstrom::message_in_words);
            maelstrom::add_clients(bed, &run, spec);
        } else {
            let clients = Rc::new(ClientPool::new(&run, spec));
            bed.requests(move |client, op| Rc::clone(&clients).perform(client, op));
        }
        bed.supervised(versions, Rc::<CommandRun>::clone(&run));
    };
    let mut result = programs::run_on(harness, &setup, FailureModel::MINORITY, exceeded)?;
    let report = &mut result.report;
    let inconclusive = |what| {
        run.recorder.with(|timeline| timeline.blame = None);
        Verdict::Inconclusive { what }
    };
    match (run.early_end.take(), &mut report.verdict) {
        (Some(EarlyEnd::Limit(limit)), verdict) => {
            run.report.borrow_mut().unfinished = Some(Unfinished::during(limit, report.simulated));
            *verdict = inconclusive(format!("not finished: {limit}"));
        }
        (Some(EarlyEnd::BadAnswer(what)), verdict) => *verdict = inconclusive(what),
        (_, Verdict::Violation(finding)) => {
            run.explain(finding, result.violated_at.unwrap_or(report.simulated), spec.world.nodes)
        }
        (_, verdict @ Verdict::Ok) if report.operations.invoked > 0 && report.operations.answered == 0 => {
            *verdict = inconclusive(format!("no operation was answered: {}", run.reason_for_silence()));
        }
        _ => {}
    }
    let mut guests = GuestReport { output: run.output.take_kept(), ..run.report.take() };
    // A run that ended early was not judged, so its history is still open.
    guests.maelstrom = guests.maelstrom.or_else(|| maelstrom::report(&run));
    result.guests = Some(guests);
    Ok(result)
}
