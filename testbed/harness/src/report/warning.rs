//! The ways in which a run tests less than its scenario suggests.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};
use timeline::{Sentence, sentence};

/// A fact that weakens a pass.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RunWarning {
    /// Clients tried this node, and it never answered.
    SilentNode(NodeId),
    /// The listed fault with this name never fired.
    IdleFault(String),
    /// Writes were to be read back, but their workload has no reads.
    NoReads,
    /// The run has no client, no test, no assertion and no pattern of output.
    NoChecks,
    /// No fault struck. A test may have ended too soon.
    RunWithoutFaults,
    /// A listed fault was to stall threads, but none came to one of its places.
    NoStall,
    /// A program failed only because it saw breakpoints in its code, so the run was repeated without any.
    SeesBreakpoints,
    /// The threads of a JVM could not stall in its bytecode.
    OpaqueJava,
    /// The same holds for Python.
    OpaquePython,
    /// The node with this name has exited with status 0, although it seems meant to stay up.
    ExitedContainer(String),
    /// This command of the test got more time after the faults, and did not end.
    HungCommand(String),
    /// No command of the test was judged, and nothing else checked the run.
    UnfinishedTest,
    /// This `sometimes` was false, and no assertion of the run could fail.
    OnlySometimes(String),
    /// This command printed events of a history, which nothing checks.
    UnreadHistory(String),
    /// The test made connections, but only within its machine, which no fault struck.
    LocalTest,
    /// The end of the load stopped this command, although it ends by itself in other runs.
    StoppedCommand(String),
    /// This command did not fail, but printed this line.
    IgnoredComplaint(String, String),
    /// This command was stopped before it wrote to this file.
    UnflushedFile(String, String),
    /// This file got this line, which reports a failure or is a record of an assertion.
    UnreadFile(String, String),
    /// This node gave errors such as this one, while no fault was in force.
    ErrorAnswers(String, String),
    /// This node has not listened again since its restart.
    NotListening(String),
    /// The first service has not called the second one again since that one's restart.
    NotReconnected(String, String),
    /// This node went on after it had printed this failure.
    PrintedFailure(String, String),
    /// A child process on this node has failed, as the text says.
    FailedChild(String, String),
    /// The clients' last writes all failed, and the last fault does not explain that.
    FailedWrites,
    /// No run could check redundancy, for this reason.
    UncheckedRedundancy(String),
    /// The replicas of this service printed nothing as their state.
    EmptyState(String),
    /// This node was called while no fault was in force, and did not answer. The number is the port.
    NoAnswer(String, Option<u16>),
    /// This server was not called after the faults.
    UncalledService(String),
    /// This server never answered another machine.
    UnusedService(String),
    /// This node did not work at the end, after a fault had damaged its disk.
    ExcusedNode(String),
    /// The process of this node failed as the text says, and its policy started it again.
    RestartedProcess(String, String),
    /// The process of this node keeps exiting with status 0, and its policy starts it again.
    CyclingProcess(String),
    /// The listed fault with this name struck only links or disks that were not in use.
    HarmlessFault(String),
    /// The same holds for all faults of the swarm.
    HarmlessSwarm,
    /// Most operations of a search did not succeed.
    FewAnswers,
    /// The test also passed when every service lost all its data. It is the least specific, so it sorts last.
    BlindTest,
}

impl RunWarning {
    /// The warning in words.
    pub fn sentence(&self) -> Sentence {
        match self {
            Self::SilentNode(node) => sentence!("{node} never answered a client", node),
            Self::IdleFault(name) => sentence!("the fault `{name}` never fired"),
            Self::ExitedContainer(name) => {
                sentence!("{name} exited with status 0; set `exits = false` to make that a finding")
            }
            Self::HungCommand(name) => sentence!("`{name}` did not end after the faults; it may hang"),
            Self::BlindTest => {
                "the test does not notice lost data: it also passed a control run, in which every service \
                                lost all its data"
                    .into()
            }
            Self::FewAnswers => "most operations did not succeed, so few were checked; \
                                 give the system more time with `budget.time` or `swarm.every`"
                .into(),
            Self::UnfinishedTest => "no check of the test finished".into(),
            Self::LocalTest => "no connection of the test left its machine, so no fault could affect it; \
                                call the services by their names"
                .into(),
            Self::StoppedCommand(name) => {
                sentence!(
                    "`{name}` was stopped before its end, so its exit was not checked; lengthen `budget.time`"
                )
            }
            Self::IgnoredComplaint(name, line) => {
                sentence!("`{name}` did not fail, but printed: {line}", line = Sentence::quote(line))
            }
            Self::UnflushedFile(name, path) => {
                sentence!(
                    "`{name}` was stopped before it wrote to {path}; flush each line",
                    path = Sentence::quote(path)
                )
            }
            Self::ErrorAnswers(name, error) => {
                sentence!(
                    "{name} answered with errors while no fault was in force: {error}",
                    error = Sentence::quote(error)
                )
            }
            Self::NotListening(name) => sentence!("{name} did not listen again after its restart"),
            Self::PrintedFailure(name, line) => {
                sentence!("{name} stayed up, but printed: {line}", line = Sentence::quote(line))
            }
            Self::FailedChild(name, how) => {
                sentence!("a process on {name} failed unnoticed: {how}", how = Sentence::quote(how))
            }
            Self::FailedWrites => "the clients' writes still failed after the last fault".into(),
            Self::UncheckedRedundancy(why) => sentence!("redundancy was not checked, because {why}"),
            Self::EmptyState(name) => sentence!("`state` printed nothing on {name}, so nothing was compared"),
            Self::UnreadFile(path, line) => sentence!(
                "no check reads {path}, which says: {line}",
                path = Sentence::quote(path),
                line = Sentence::quote(line)
            ),
            Self::NoAnswer(name, Some(port)) => {
                sentence!("{name} left calls unanswered on port {port}, while no fault was in force")
            }
            Self::NoAnswer(name, None) => {
                sentence!("{name} left calls unanswered while no fault was in force")
            }
            Self::UncalledService(name) => {
                sentence!("nothing checked that {name} answers after the faults; call it in `test.finally`")
            }
            Self::UnusedService(name) => sentence!("{name} listened, but never answered another machine"),
            Self::ExcusedNode(name) => {
                sentence!("{name} did not work at the end; that is excused, because a fault damaged its disk")
            }
            Self::RestartedProcess(name, how) => sentence!(
                "{name} failed, and was restarted ({how}); set `restart = \"no\"` to make that a finding",
                how = Sentence::quote(how)
            ),
            Self::CyclingProcess(name) => sentence!("{name} keeps exiting with status 0, and is restarted"),
            Self::HarmlessFault(name) => {
                sentence!("the fault `{name}` struck only idle links or empty disks")
            }
            Self::HarmlessSwarm => "the faults struck only idle links or empty disks".into(),
            Self::OnlySometimes(name) => sentence!(
                "a `sometimes` such as `{name}` was false, which fails no run; use `always` if it is an invariant",
                name = Sentence::quote(name)
            ),
            Self::UnreadHistory(name) => sentence!(
                "`{name}` printed a history that nothing checks; set `test.history`, and print to stdout"
            ),
            Self::NotReconnected(caller, server) => {
                sentence!("{caller} did not connect to {server} again after {server} had restarted")
            }
            Self::NoReads => "the workload has no reads, so a lost write cannot show".into(),
            Self::RunWithoutFaults => "no fault struck during the test".into(),
            Self::NoStall => "no thread stalled, because none came to a place for stalls".into(),
            Self::SeesBreakpoints => "a program reads its own code, so stalls and coverage were off".into(),
            Self::OpaqueJava => {
                "no thread could stall in Java's bytecode; the JVM lacks the module jdk.jdwp.agent, or has a debugger"
                    .into()
            }
            Self::OpaquePython => {
                "no thread could stall in Python's bytecode; start Python without -E, -I and -S, and without a tracer such as coverage.py".into()
            }
            Self::NoChecks => "only exits were checked; add a [test], a client or assertions".into(),
        }
    }
}

impl fmt::Display for RunWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sentence().fmt(f)
    }
}
