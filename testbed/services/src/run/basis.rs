//! Reads the facts of a finished run on which a pass would rest. [`Basis`](harness::report::Basis) judges them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use contract::{NodeId, Time};
use harness::RunSpec;
use harness::history::records::Records;
use harness::report::{Basis, BasisFact, Depth, FiredFault};
use harness::spec::plan::{Action, Draw, Kind, Limits, Target, Targets, is_of_swarm, origin};
use harness::text::shown;
use program::ip_of;

use super::reconnections;
use super::redundancy::RedundancyCheck;
use crate::faults;
use crate::model::{Service, has_patterns};
use crate::nodes::contacts::ServerContacts;
use crate::nodes::deployment::Deployment;
use crate::suite::Suite;

/// So many errors, or calls without an answer, are no accident.
const FAILURES_MIN: u64 = 3;

#[derive(Clone)]
pub(super) struct BasisReader {
    pub(super) spec: Rc<RunSpec>,
    pub(super) deployment: Rc<Deployment>,
    pub(super) suite: Option<Rc<Suite>>,
    pub(super) redundancy: Rc<RefCell<RedundancyCheck>>,
    /// Whether a Rust test's own setup checks the run.
    pub(super) has_setup: bool,
}

impl BasisReader {
    pub(super) fn read(&self, records: &Records, fired: &[FiredFault]) -> Basis {
        let Deployment { contacts, control, expander, .. } = &*self.deployment;
        contacts.borrow_mut().close_requests(control.now());
        let mut basis = Basis::of_run();
        if let Some(suite) = &self.suite {
            basis.note(BasisFact::Test);
            suite.commands.add_to(&mut basis, &self.deployment.assertions);
        }
        self.add_checks(records, &mut basis);
        basis.extend(self.of_services());
        for node in expander.nodes() {
            if let Some((path, line)) = &self.deployment.node(node).unread_failure {
                basis.note_with(BasisFact::UnreadFile(path.clone()), line.clone());
            }
            self.add_processes(node, &mut basis);
            self.add_answers(node, &mut basis);
            basis.extend(reconnections::of_node(&self.deployment, node));
        }
        basis.extend(self.of_faults(fired));
        basis.extend(self.of_connections(fired));
        basis.set_depth(depth(records, fired));
        basis
    }

    fn has_clients(&self) -> bool {
        self.spec.world.clients > 0
    }

    fn add_checks(&self, records: &Records, basis: &mut Basis) {
        let mut facts = Vec::new();
        if self.have_writes_stopped(records) {
            facts.push(BasisFact::WritesFailed);
        }
        if records.answered > 0 || self.has_clients() && !self.has_setup {
            facts.push(BasisFact::History);
        }
        if self.deployment.assertions.have_checked() || self.has_setup {
            facts.push(BasisFact::Assertions);
        }
        // Beside a real check, a `sometimes` is the usual way to ask for a situation.
        if facts.is_empty()
            && let Some(name) = self.deployment.assertions.false_sometimes.get()
        {
            basis.note_with(BasisFact::OnlySometimes, name.clone());
        }
        let output = &self.deployment.expander.commands.output;
        if has_patterns(output) || output.converges {
            facts.push(BasisFact::Output);
        }
        facts.extend(self.deployment.agreement.facts.borrow().iter().cloned());
        self.redundancy.borrow().add_to(basis);
        basis.extend(facts);
    }

    fn have_writes_stopped(&self, records: &Records) -> bool {
        let lifecycle = &self.deployment.lifecycle;
        let (failures, Range { start, end }) = records.last_failed_writes();
        // A swarm may leave no calm time at the end. But each of its faults explains only a part of the run,
        // unless it damages a disk.
        let is_long = end.since(start) >= end.since(lifecycle.load_start.get()) / 2
            && end.since(start) >= 3 * lifecycle.longest_outage.get()
            && end >= lifecycle.healed_at()
            && lifecycle.damaged.borrow().is_empty();
        failures >= FAILURES_MIN && (lifecycle.is_calm(end) || is_long)
    }

    /// Without a start-up there is no recovery either, and only the clients tell whether a node works.
    fn of_services(&self) -> Vec<BasisFact> {
        let Deployment { expander, lifecycle, .. } = &*self.deployment;
        if lifecycle.recovery_start.get().is_none() {
            return expander
                .nodes()
                .flat_map(|node| self.of_use(&expander.names.of(node), &[node]))
                .collect();
        }
        let mut services = BTreeMap::<&String, Vec<NodeId>>::new();
        for node in expander.nodes().filter(|node| expander.commands.test_on(*node).is_none()) {
            services.entry(&expander.service(node).name).or_default().push(node);
        }
        let mut facts = Vec::new();
        for (name, mut nodes) in services {
            // A job may listen while it works.
            if nodes.iter().all(|node| lifecycle.status(*node).has_completed) {
                facts.push(BasisFact::Completed(name.clone()));
                continue;
            }
            facts.extend(self.of_use(name, &nodes));
            nodes.retain(|node| !self.is_written_off(*node));
            if !nodes.is_empty() {
                facts.extend(self.end_of_service(expander.service(nodes[0]), &nodes));
            }
        }
        facts
    }

    /// Whether some nodes are servers, and whether any has served another machine.
    fn of_use(&self, name: &str, nodes: &[NodeId]) -> Vec<BasisFact> {
        let Deployment { contacts, expander, .. } = &*self.deployment;
        let contacts = contacts.borrow();
        let has_listened = nodes.iter().any(|node| !self.deployment.node(*node).listening.is_empty());
        let has_answered =
            nodes.iter().flat_map(|node| contacts.ports_of(*node)).any(|(_, it)| it.has_answered_others);
        // The commands of a template run on the service's own machine, and so does a program that answers lines.
        let has_own_callers = expander.service(nodes[0]).rules.has_templates
            || self.has_setup
            || self.has_clients()
                && !expander.commands.client.speaks.has_port()
                && expander.commands.client.command.is_none();
        let listened = has_listened.then(|| BasisFact::Listened(name.to_owned()));
        let used = (has_answered || has_own_callers).then(|| BasisFact::Used(name.to_owned()));
        listened.into_iter().chain(used).collect()
    }

    /// One replica's answer suffices, because a test may know only the service's name.
    fn end_of_service(&self, service: &Service, nodes: &[NodeId]) -> Vec<BasisFact> {
        let Deployment { lifecycle, contacts, .. } = &*self.deployment;
        let name = || service.name.clone();
        let contacts = contacts.borrow();
        let ports =
            Vec::from_iter(nodes.iter().flat_map(|node| contacts.ports_of(*node)).map(|(_, port)| port));
        let is_server = ports.iter().any(|port| port.has_answered_others)
            || nodes.iter().any(|node| !self.deployment.node(*node).listening.is_empty());
        let is_flawed = ports.iter().any(|port| self.is_silent(port) || self.lasting_error(port).is_some());
        // A probe's command may use a Unix socket, whose answers are not recorded.
        let has_command = service.rules.ready.command.is_some() || service.rules.healthy.command.is_some();
        if !is_server || is_flawed {
            vec![BasisFact::Up(name())]
        } else if has_command || ports.iter().any(|port| port.last_answer >= Some(lifecycle.healed_at())) {
            vec![BasisFact::Answered(name())]
        } else if lifecycle.has_fault_struck() {
            vec![BasisFact::Up(name()), BasisFact::Uncalled(name())]
        } else {
            vec![BasisFact::Up(name())]
        }
    }

    /// Whether a server has left calls unanswered that no fault explains.
    fn is_silent(&self, server: &ServerContacts) -> bool {
        let lifecycle = &self.deployment.lifecycle;
        let healed = Some(lifecycle.healed_at());
        // A collector of metrics never answers.
        if server.takes_datagrams && !server.has_answered_others {
            return false;
        }
        let is_called_at_end = !server.takes_datagrams
            && lifecycle.recovery_start.get().is_some_and(|start| server.last_call > Some(start));
        // The end of the load may have cut a single call short.
        let is_often_called = server.last_call >= healed && server.calls_since_answer >= FAILURES_MIN;
        // A port that never answers may only take messages.
        let drops_requests = server.last_answer.is_some() && server.dropped_requests >= FAILURES_MIN;
        is_often_called || is_called_at_end && server.last_answer < healed || drops_requests
    }

    /// An error of a server that no fault explains.
    fn lasting_error<'a>(&self, server: &'a ServerContacts) -> Option<&'a String> {
        let (error, at) = server.last_error.as_ref()?;
        let recovery_start = self.deployment.lifecycle.recovery_start.get();
        // A late answer to a request of the load may still tell of a fault.
        let is_of_final_call =
            recovery_start.is_some() && server.last_call > recovery_start && Some(*at) >= server.last_call;
        let is_last_word = is_of_final_call && !server.has_succeeded_since;
        (server.calm_errors >= FAILURES_MIN || is_last_word || !server.has_succeeded).then_some(error)
    }

    fn add_answers(&self, node: NodeId, basis: &mut Basis) {
        let Deployment { contacts, expander, lifecycle, .. } = &*self.deployment;
        if self.is_written_off(node) || expander.commands.test_on(node).is_some() {
            return;
        }
        let name = expander.names.of(node);
        // Only a recovery waits for a server to listen again.
        let is_awaited = lifecycle.recovery_start.get().is_some() && !lifecycle.status(node).has_completed;
        if is_awaited && lifecycle.status(node).lives.has_stopped_listening() {
            return basis.note(BasisFact::NotListening(name));
        }
        for (port, server) in contacts.borrow().ports_of(node) {
            if let Some(error) = self.lasting_error(server) {
                basis.note_with(BasisFact::AnsweredErrors(name.clone()), shown(error));
            }
            if self.is_silent(server) {
                basis.note(BasisFact::Unanswered(name.clone(), Some(port)));
            }
        }
    }

    /// Whether a node does not work, and need not.
    fn is_written_off(&self, node: NodeId) -> bool {
        let Deployment { lifecycle, control, .. } = &*self.deployment;
        let works = match lifecycle.recovery_start.get() {
            Some(_) => lifecycle.stays_up(node, control.now()),
            None => lifecycle.status(node).is_running,
        };
        !works && lifecycle.damaged.borrow().contains(&node)
    }

    fn add_processes(&self, node: NodeId, basis: &mut Basis) {
        let Deployment { expander, lifecycle, .. } = &*self.deployment;
        let name = || expander.names.of(node);
        if self.is_written_off(node) {
            // Within the fault limit, Seedbed itself keeps a damaged minority down.
            basis.extend((self.spec.limits == Limits::Any).then(|| BasisFact::Excused(name())));
            return;
        }
        basis.extend(self.has_quit(node).then(|| BasisFact::Exited(name())));
        let lives = &lifecycle.status(node).lives;
        basis.extend(lives.is_cycling().then(|| BasisFact::Cycling(name())));
        // The failure of the main process covers its last words and its children.
        if let Some(failure) = &lives.first_failure {
            return basis.note_with(BasisFact::Restarted(name()), failure.clone());
        }
        let state = self.deployment.node(node);
        if let Some(line) = &state.death {
            basis.note_with(BasisFact::PrintedFailure(name()), line.clone());
        }
        if let Some(how) = state.child_failures.example() {
            basis.note_with(BasisFact::ChildFailed(name()), how);
        }
    }

    /// Whether a node has exited with status 0, although it seems meant to stay up.
    fn has_quit(&self, node: NodeId) -> bool {
        let rules = &self.deployment.expander.service(node).rules;
        let status = self.deployment.lifecycle.status(node);
        // A step of the start-up ends before the load. A container that is one says so in its Compose file.
        let is_step = status.lives.has_completed_start_up
            && rules.container.is_none()
            && !status.lives.has_ever_listened();
        status.has_completed && !rules.is_job() && !is_step
    }

    fn of_faults(&self, fired: &[FiredFault]) -> Vec<BasisFact> {
        let listed =
            Vec::from_iter(self.spec.faults().filter(|it| !is_of_swarm(it)).map(|it| origin(&it.name)));
        let mut facts = Vec::new();
        if self.deployment.stalls.tape.as_ref().is_some_and(|tape| tape.state().is_playing) {
            facts.push(BasisFact::WithoutBreakpoints);
        }
        for (fault, action) in strikes(fired) {
            let name = Some(origin(&fault.name)).filter(|name| listed.contains(name)).map(str::to_owned);
            facts.push(BasisFact::FaultStruck);
            facts.extend(name.clone().map(BasisFact::ListedFaultStruck));
            if self.reaches(fault, action) {
                facts.push(BasisFact::FaultReached);
                facts.extend(name.map(BasisFact::ListedFaultReached));
            }
        }
        facts
    }

    /// Whether a fault that has struck may have affected a program.
    fn reaches(&self, fault: &FiredFault, action: &Action) -> bool {
        if action.kind == Kind::Operator
            && let Some(own) =
                self.spec.fault_details.get(origin(&fault.name)).and_then(faults::implementation)
        {
            return nodes_of(action).any(|node| own.reaches(node, fault.at, &self.deployment));
        }
        if action.kind.is_of_network() {
            // Seedbed's own clients have no sockets of Linux, so their messages are not recorded.
            let contacts = self.deployment.contacts.borrow();
            return self.has_clients()
                || contacts.links_since(fault.at).any(|link| covers(&action.aim, link));
        }
        let uses_disk =
            |node| self.deployment.control.has_files(node) || self.deployment.node(node).syncs > 0;
        !action.kind.troubles_disk() || nodes_of(action).any(uses_disk)
    }

    fn of_connections(&self, fired: &[FiredFault]) -> Vec<BasisFact> {
        let commands = &self.deployment.expander.commands;
        let contacts = self.deployment.contacts.borrow();
        let Some(test) = &commands.test else { return Vec::new() };
        let has_left = contacts.links_since(Time::ZERO).any(|link| link.contains(&ip_of(test.node.into())));
        let is_struck = strikes(fired).any(|(_, action)| {
            !action.kind.is_of_network() && nodes_of(action).any(|node| node == test.node)
        });
        // Clients, templates and shared files reach the services without a connection of the test.
        let has_other_way = self.has_clients()
            || commands.has_templates()
            || test.container.is_some() && !commands.shared_volumes().is_empty();
        let connected = contacts.has_connected(test.node).then_some(BasisFact::TestConnected);
        let exposed = (has_left || is_struck || has_other_way).then_some(BasisFact::TestExposed);
        connected.into_iter().chain(exposed).collect()
    }
}

/// The faults that had an effect. A hunt's branch has an action too.
pub(super) fn strikes(fired: &[FiredFault]) -> impl Iterator<Item = (&FiredFault, &Action)> {
    let actions = fired.iter().filter_map(|fault| Some((fault, fault.action.as_ref()?)));
    actions.filter(|(_, action)| action.kind != Kind::Branch)
}

fn depth(records: &Records, fired: &[FiredFault]) -> Depth {
    let mut depth = Depth::default();
    depth.operations = records.invoked.len() as u64;
    depth.answered = records.answered;
    outages(fired).for_each(|length| depth.add_outage(length));
    depth
}

/// The lengths of the outages.
pub(super) fn outages(fired: &[FiredFault]) -> impl Iterator<Item = Duration> {
    let actions = strikes(fired).map(|(_, action)| action).filter(|action| action.kind.is_outage());
    actions.filter_map(|action| action.lasts.as_ref().map(Draw::max))
}

fn nodes_of(action: &Action) -> impl Iterator<Item = NodeId> {
    action.aim.targets().into_iter().filter_map(Target::node)
}

/// Whether a fault of the network with these targets may strike a link.
fn covers(aim: &Targets, link: [IpAddr; 2]) -> bool {
    // A target that is no single node stands for all.
    let has = |targets: &[Target], end: IpAddr| {
        targets.iter().any(|target| target.node().is_none_or(|node| ip_of(node.into()) == end))
    };
    match aim {
        Targets::Nodes(targets) | Targets::Shape(_, targets) => link.iter().any(|end| has(targets, *end)),
        Targets::Groups(groups) => {
            let [one, other] = link.map(|end| groups.iter().position(|group| has(group, end)));
            one.zip(other).is_some_and(|(one, other)| one != other)
        }
    }
}
