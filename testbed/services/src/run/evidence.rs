//! Completes the ending of a run with the facts that only commands have: exits, output and lost writes.

use std::rc::Rc;

use contract::kv::{Op, Ret};
use contract::{Bytes, EventKind, NodeId, Outcome, Time};
use process::Exit;

use super::basis::BasisReader;
use crate::nodes::deployment::Deployment;
use crate::nodes::lifecycle::Phase;
use harness::history::records::Records;
use harness::report::{
    Basis, Ending, FindingKind, FiredFault, ProgramExit, Subjects, Violation, notable_faults,
};
use harness::spec::ClientProtocol;
use harness::spec::plan::Kind;
use harness::{Review, SILENCE};

/// The faults that a story tells for their own sake.
const STORY_FAULTS_MAX: usize = 5;
/// The evidence of a hang has the threads of this many nodes.
const HUNG_NODES_MAX: usize = 3;

#[derive(Clone)]
pub(super) struct Evidence {
    pub(super) deployment: Rc<Deployment>,
    /// The nodes that clients talk to.
    pub(super) served: Vec<NodeId>,
    /// `None` if there are no clients, or they are programs.
    pub(super) protocol: Option<ClientProtocol>,
    pub(super) basis: BasisReader,
}

impl Review for Evidence {
    fn ending(&self, ending: Ending, records: &Records, fired: &[FiredFault], now: Time) -> Ending {
        let commands = &self.deployment.expander.commands;
        // A damaged cache would be blamed on the program.
        if ending != Ending::Passed
            && let Some(damage) =
                commands.containers().find_map(|it| commands.host.damage_of_image(&it.digest))
        {
            return Ending::BadInput(damage);
        }
        let is_silent_pass = ending == Ending::Passed && !records.invoked.is_empty() && records.answered == 0;
        let lacks_liveness =
            matches!(&ending, Ending::Violation(violation) if violation.kind == FindingKind::Liveness);
        if (is_silent_pass || lacks_liveness)
            && let Some(node) =
                self.deployment.expander.nodes().find(|node| self.deployment.awaits_set_up(*node))
        {
            let name = self.name(node);
            return Ending::Undecided(format!("the set-up of {name} had not ended; lengthen `budget.time`"));
        }
        match ending {
            Ending::Violation(violation) => {
                let violation = self.explain(violation, records, fired, now);
                match self.blame_gaps(&violation, records) {
                    Some(ending) => ending,
                    None if self.was_never_ready(&violation) => self.deployment.control.undecided(violation),
                    None => Ending::Violation(violation),
                }
            }
            Ending::Passed if is_silent_pass => {
                Ending::Undecided(format!("{SILENCE}: {}", self.reason_for_silence(records)))
            }
            other => other,
        }
    }

    fn basis(&self, records: &Records, fired: &[FiredFault]) -> Basis {
        self.basis.read(records, fired)
    }
}

impl Evidence {
    fn name(&self, node: NodeId) -> String {
        self.deployment.expander.names.of(node)
    }

    /// Whether the violation is the stop of a service that could not even start.
    fn was_never_ready(&self, violation: &Violation) -> bool {
        let has_been_ready = |node: &NodeId| self.deployment.lifecycle.status(*node).has_been_ready;
        self.deployment.lifecycle.phase() == Phase::StartUp
            && violation.kind == FindingKind::NodeStopped
            && !violation.subjects.nodes.iter().any(has_been_ready)
    }

    fn explain(
        &self,
        mut violation: Violation,
        records: &Records,
        fired: &[FiredFault],
        now: Time,
    ) -> Violation {
        let Deployment { control, output, writes, stalls, expander, report, .. } = &*self.deployment;
        violation.subjects.situations = output.situations();
        match (violation.kind, self.last_exit()) {
            (FindingKind::NodeStopped, Some((node, exit))) => {
                violation = self.with_exit(violation, node, exit)
            }
            (FindingKind::Liveness, _) => {
                violation.add(format!("the last failure: {}", self.reason_for_silence(records)));
                violation.subjects.output.extend(records.last_failure.clone());
                self.add_output_of_served(&mut violation);
            }
            // States that differ accuse no node, so the cause may be in the output of any.
            (FindingKind::Convergence, _) if violation.subjects.nodes.is_empty() => {
                self.add_output_of_served(&mut violation)
            }
            _ => {}
        }
        let at = records.violated_at.unwrap_or(now);
        let failing = match &expander.commands.test {
            Some(test) if violation.kind == FindingKind::Test && violation.subjects.nodes.is_empty() => {
                vec![test.node]
            }
            // In a cluster, a replica may lose data without harm, and another may give the wrong answer.
            _ if violation.kind == FindingKind::Safety && self.served.len() == 1 => self.served.clone(),
            _ => Vec::from_iter(violation.subjects.nodes.iter().copied()),
        };
        self.add_waits(&mut violation, &failing, now);
        let involved = involved_values(&violation.subjects, records);
        writes.borrow().add_losses(&mut violation, &involved, &failing, at);
        report.borrow_mut().reread_losses = writes.borrow().reread(at);
        report.borrow_mut().cut_requests =
            self.deployment.waits.borrow().cut_requests(at, &violation.subjects.nodes);
        violation.add_all(self.basis.redundancy.borrow().pauses_until(at));
        violation.add_all(self.deployment.names.facts());
        violation.add_all(stalls.facts());
        let strikes = Vec::from_iter(fired.iter().filter(|fault| fault.at <= at && fault.kind().is_some()));
        // Beside other faults, nothing says that a stall matters.
        let has_only_stalls = strikes.iter().all(|fault| fault.kind().is_some_and(Kind::stalls_threads));
        control.recorder.with(|timeline| {
            if let Some(guests) = &mut timeline.guests {
                let notable = notable_faults(strikes.iter().copied(), STORY_FAULTS_MAX);
                guests.notable_faults = notable.iter().map(|fault| fault.at).collect();
                guests.clues.extend(if has_only_stalls {
                    stalls.clues(&expander.names, at)
                } else {
                    Vec::new()
                });
            }
        });
        violation
    }

    fn add_output_of_served(&self, violation: &mut Violation) {
        for node in &self.served {
            self.deployment.output.add_last_lines((*node).into(), violation);
        }
    }

    /// Completes the violation of a node whose process has ended.
    fn with_exit(&self, mut violation: Violation, node: NodeId, exit: Exit) -> Violation {
        let service = self.deployment.expander.service(node);
        let fatal = self.deployment.node(node).fatal_error.clone();
        let mut shape = vec![exit.code()];
        shape.extend(service.is_named.then(|| service.name.clone()));
        if let Some(fatal) = &fatal {
            shape.extend(fatal.shape());
            fatal.add_to(&mut violation, &self.deployment);
        }
        violation = violation.with_shape(exit.code()).with_finer_shape(shape.join("/"));
        self.deployment.output.add_death(node.into(), fatal.as_ref(), &mut violation);
        let status = if let Exit::Status(status) = exit { Some(status) } else { None };
        let mut program_exit = ProgramExit::new(node, status, service.is_named);
        program_exit.has_error = fatal.is_some();
        violation.add(program_exit);
        violation
    }

    /// A test may fail because a service hangs. Only a timeout proves a hang.
    fn add_waits(&self, violation: &mut Violation, failing: &[NodeId], now: Time) {
        let is_hang = match violation.kind {
            FindingKind::Liveness | FindingKind::Convergence => true,
            FindingKind::Test => self.deployment.has_test_timed_out.get(),
            _ => return,
        };
        let waits = self.deployment.waits.borrow();
        waits.add_to(violation, &self.deployment, is_hang, now);
        if is_hang {
            // A lack of answers accuses no node.
            let silent = if failing.is_empty() { &self.served } else { failing };
            violation.add_all(silent.iter().take(HUNG_NODES_MAX).filter_map(|node| waits.calls_of(*node)));
        }
    }

    /// The ending of a run whose node may have stopped only because Seedbed lacks a part of Linux.
    fn blame_gaps(&self, violation: &Violation, records: &Records) -> Option<Ending> {
        if violation.kind != FindingKind::NodeStopped {
            return None;
        }
        let (node, _) = self.last_exit()?;
        let has_answered = match self.protocol {
            Some(_) => records.answers.may_have_answered(node),
            None => records.answered > 0,
        };
        // A node that has served did without the gap, and after a fault its recovery is the likelier cause.
        if has_answered || self.deployment.lifecycle.has_fault_struck() {
            return None;
        }
        let mut gaps = self.deployment.node(node).gaps.clone();
        // A node that has become ready did without its earlier gaps.
        if self.deployment.lifecycle.status(node).has_been_ready {
            let started = self.deployment.lifecycle.load_start.get();
            gaps = gaps.since(started).just_before(self.deployment.node(node).exit?.0);
        }
        let suspects = gaps.suspects(&violation.subjects.output);
        (!suspects.is_empty()).then(|| self.deployment.control.blame_gaps(node, &suspects, violation))
    }

    fn last_exit(&self) -> Option<(NodeId, Exit)> {
        let states = self.deployment.nodes.borrow();
        let exits = states.iter().filter_map(|(node, state)| Some((*node, state.exit?)));
        exits.max_by_key(|(_, (at, _))| *at).map(|(node, (_, exit))| (node, exit))
    }

    /// The last failure of a client, and a hint at the usual mistakes.
    fn reason_for_silence(&self, records: &Records) -> String {
        let uses_pipes = self.protocol.is_some_and(|protocol| !protocol.has_port());
        let why = match (&records.last_failure, self.protocol) {
            // That is the failure of `test.progress`, which may have talked to any service.
            (Some(failure), None) if self.deployment.lifecycle.is_checking_redundancy.get() => {
                return failure.clone();
            }
            (Some(failure), _) => failure,
            (None, _) if uses_pipes => return "every one timed out; is each answer flushed?".to_owned(),
            (None, Some(_)) => "every one timed out",
            (None, None) => "every one failed",
        };
        let Some(&first) = self.served.first() else { return why.to_owned() };
        let addresses = Vec::from_iter(self.deployment.node(first).listening.iter().map(ToString::to_string));
        match &addresses[..] {
            [] if uses_pipes => why.to_owned(),
            [] => format!("{why}; {} listened on no port", self.name(first)),
            _ => format!("{why}; {} listened on {}", self.name(first), addresses.join(" and ")),
        }
    }
}

/// The values that a violation's operations wrote, expected or read. A program's last output may quote values too.
fn involved_values(subjects: &Subjects, records: &Records) -> Vec<Bytes> {
    let mut values = Vec::from_iter(subjects.output.iter().map(|line| Bytes::from(line.as_bytes())));
    for event in records.history.events().iter().filter(|event| subjects.operations.contains(&event.op)) {
        match &event.kind {
            EventKind::Invoke(
                Op::Put { value, .. } | Op::Append { value, .. } | Op::Decide { value, .. },
            )
            | EventKind::Return(Outcome::Ok(Ret::Value(Some(value)))) => values.push(value.clone()),
            EventKind::Invoke(Op::Cas { expected, value, .. }) => {
                values.extend(expected.iter().chain([value]).cloned())
            }
            EventKind::Return(Outcome::Ok(Ret::Pairs(pairs))) => {
                values.extend(pairs.iter().map(|(_, value)| value.clone()))
            }
            _ => {}
        }
    }
    values
}
