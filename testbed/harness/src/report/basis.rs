//! The facts on which a pass of Linux programs rests, and the verdict on their gaps.
//!
//! A system only records facts: which checks finished, which services worked at the end, and what the faults reached.
//! This module decides whether they suffice. The same rules judge one run, and the sum of a sweep's passing runs.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::RunWarning;

/// One fact about a run that has no violation. A text is the name of a command, a service, a node or a fault.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum BasisFact {
    /// The scenario has a test.
    Test,
    /// This command of the test has exited with status 0.
    Finished(String),
    /// The end of the load has stopped this command, as planned.
    Stopped(String),
    /// This command got more time after the faults, and did not end.
    Hung(String),
    /// This command did not fail, but printed a line that reports a failure. The detail is that line.
    Complained(String),
    /// This command was stopped with an output file that was still empty. The detail is its path.
    Unflushed(String),
    /// The file with this path got a failure or an assertion, and nothing reads it. The detail is that line.
    UnreadFile(String),
    /// This command printed events of a history, which nothing checks.
    UnreadHistory(String),
    /// The test also passed a sweep's control run, in which every service lost all its data.
    PassedControl,
    /// A history with answers was checked.
    History,
    /// An assertion that can fail was evaluated.
    Assertions,
    /// A `sometimes` was false, and no assertion, history or later command could fail instead. The detail is its name.
    OnlySometimes,
    /// Patterns or reports of the nodes' output were checked.
    Output,
    /// The system made progress while each replica was paused in turn.
    Redundancy,
    /// That was to be checked, but could not be. The detail says why.
    NoRedundancyCheck,
    /// The replicas of this service printed the same state.
    Agreement(String),
    /// They all printed nothing as their state.
    EmptyState(String),

    /// This service answered after the faults.
    Answered(String),
    /// It is a server, and nothing called it after the faults.
    Uncalled(String),
    /// It was up at the end, and no more is known.
    Up(String),
    /// It has done its work, and exited.
    Completed(String),
    /// It has listened on a port.
    Listened(String),
    /// It has answered another machine at some time.
    Used(String),
    /// This node was called while no fault was in force, and did not answer. The number is the port.
    Unanswered(String, Option<u16>),
    /// This node answered with errors while no fault was in force. The detail is one of them.
    AnsweredErrors(String),
    /// This node has not listened again since its restart.
    NotListening(String),
    /// The first service had called the second one, and has not done so since that one's restart.
    NotReconnected(String, String),
    /// A process of the first service has called the second one both before and after that one's restart.
    Reconnected(String, String),
    /// This node printed that a thread or an assertion has failed, and went on. The detail is that line.
    PrintedFailure(String),
    /// A process that this node's programs had started has failed. The detail says which, and how.
    ChildFailed(String),
    /// The clients' last writes all failed, and the last fault does not explain that.
    WritesFailed,
    /// This node did not work at the end. That is no finding, because a fault had damaged its disk.
    Excused(String),
    /// This node has exited with status 0, although it seems meant to stay up.
    Exited(String),
    /// The process of this node failed after the start-up, and its policy started it again. The detail is its error.
    Restarted(String),
    /// The process of this node exited with status 0 several times, and its policy started it again.
    Cycling(String),

    /// A fault struck.
    FaultStruck,
    /// A fault struck a process, a link or a disk that was in use.
    FaultReached,
    /// The listed fault with this name struck.
    ListedFaultStruck(String),
    /// It struck something that was in use.
    ListedFaultReached(String),
    /// The run was repeated without stalls and coverage, because a program had seen their breakpoints.
    WithoutBreakpoints,
    /// The test began a connection.
    TestConnected,
    /// The test dealt with another machine, or a fault struck its own.
    TestExposed,
}

/// The facts of one run, or of many. Each has the number of runs in which it holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SavedBasis", into = "SavedBasis")]
pub struct Basis {
    runs: u64,
    facts: BTreeMap<BasisFact, u64>,
    /// One example for each fact that has a detail.
    details: BTreeMap<BasisFact, String>,
    depth: Depth,
}

/// How hard some runs have tried a system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Depth {
    /// The number of [outages](crate::spec::plan::Kind::is_outage).
    pub outages: u64,
    /// The sum of their lengths.
    pub outage_time: Duration,
    /// The length of the longest.
    pub longest_outage: Duration,
    /// The operations of clients and histories.
    pub operations: u64,
    /// Those that succeeded.
    pub answered: u64,
}

impl Depth {
    /// Counts an outage.
    pub fn add_outage(&mut self, length: Duration) {
        self.add(&Self { outages: 1, outage_time: length, longest_outage: length, ..Self::default() });
    }

    fn add(&mut self, other: &Self) {
        self.outages += other.outages;
        self.outage_time += other.outage_time;
        self.longest_outage = self.longest_outage.max(other.longest_outage);
        self.operations += other.operations;
        self.answered += other.answered;
    }
}

/// A fact with a name cannot be a key in JSON.
#[derive(Serialize, Deserialize)]
struct SavedBasis {
    runs: u64,
    facts: Vec<(BasisFact, u64)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    details: Vec<(BasisFact, String)>,
    #[serde(default)]
    depth: Depth,
}

/// The reason why passing runs prove nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Doubt {
    /// This command did not end, and no other check finished.
    HungTest(String),
    /// No check of the test finished in any run.
    UnfinishedTest,
    /// The test talked only to its own machine, which no fault struck.
    LocalTest,
}

impl Basis {
    /// The basis of one run, without any fact yet.
    pub fn of_run() -> Self {
        Self { runs: 1, ..Self::default() }
    }

    /// Records a fact of its one run.
    pub fn note(&mut self, fact: BasisFact) {
        self.facts.insert(fact, 1);
    }

    /// Records a fact of its one run, with a detail.
    pub fn note_with(&mut self, fact: BasisFact, detail: String) {
        self.details.entry(fact.clone()).or_insert(detail);
        self.note(fact);
    }

    /// Adds other runs. The sum does not depend on their order.
    pub fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.depth.add(&other.depth);
        for (fact, runs) in &other.facts {
            *self.facts.entry(fact.clone()).or_default() += runs;
        }
        for (fact, detail) in &other.details {
            if self.details.get(fact).is_none_or(|own| detail < own) {
                self.details.insert(fact.clone(), detail.clone());
            }
        }
    }

    /// The number of its runs. It is 0 for a system that records no facts.
    pub fn runs(&self) -> u64 {
        self.runs
    }

    /// The sum over its runs.
    pub fn depth(&self) -> Depth {
        self.depth
    }

    /// Records the depth of its one run.
    pub fn set_depth(&mut self, depth: Depth) {
        self.depth = depth;
    }

    /// Each fact, with the number of its runs.
    pub fn facts(&self) -> impl Iterator<Item = (&BasisFact, u64)> {
        self.facts.iter().map(|(fact, runs)| (fact, *runs))
    }

    /// The number of runs in which a fact holds.
    pub fn runs_with(&self, fact: &BasisFact) -> u64 {
        self.facts.get(fact).copied().unwrap_or(0)
    }

    fn has(&self, fact: &BasisFact) -> bool {
        self.facts.contains_key(fact)
    }

    fn has_finished_check(&self) -> bool {
        use BasisFact::{Agreement, Assertions, Finished, History, Redundancy};

        self.facts
            .keys()
            .any(|fact| matches!(fact, Finished(_) | History | Assertions | Redundancy | Agreement(_)))
    }

    fn has_unfinished_test(&self) -> bool {
        self.has(&BasisFact::Test) && !self.has_finished_check()
    }

    fn has_local_test(&self) -> bool {
        use BasisFact::{Answered, Completed, FaultStruck, Listened, Uncalled, Up};

        // Without services and faults, a scenario tries only the timing of its test.
        let was_to_reach_more = self.facts.keys().any(|fact| {
            matches!(fact, FaultStruck | Answered(_) | Listened(_) | Uncalled(_) | Up(_) | Completed(_))
        });
        was_to_reach_more && self.has(&BasisFact::TestConnected) && !self.has(&BasisFact::TestExposed)
    }

    /// Why a single run is no pass. A fault may end its test early, so only a test that hangs counts here.
    pub(crate) fn doubt_of_run(&self) -> Option<Doubt> {
        self.facts.keys().find_map(|fact| match fact {
            BasisFact::Hung(name) if !self.has_finished_check() => Some(Doubt::HungTest(name.clone())),
            _ => None,
        })
    }

    /// Why the passing runs of a search prove nothing together.
    pub fn doubt(&self) -> Option<Doubt> {
        if self.has_unfinished_test() {
            return Some(Doubt::UnfinishedTest);
        }
        self.has_local_test().then_some(Doubt::LocalTest)
    }

    /// The gaps of its runs, each with the number of runs that have it.
    pub fn gaps(&self) -> Vec<(RunWarning, u64)> {
        if self.runs == 0 {
            return Vec::new();
        }
        let of_single_facts = self.facts().filter_map(|(fact, runs)| Some((self.gap_of(fact)?, runs)));
        let mut gaps = Vec::from_iter(of_single_facts);
        gaps.extend(self.gaps_of_all_runs().into_iter().map(|gap| (gap, self.runs)));
        gaps
    }

    fn gap_of(&self, fact: &BasisFact) -> Option<RunWarning> {
        let is_unused = |name: &String| {
            self.has(&BasisFact::Listened(name.clone())) && !self.has(&BasisFact::Used(name.clone()))
        };
        let detail = || self.details.get(fact).cloned().unwrap_or_default();
        Some(match fact {
            // A command that never ends is a load. One that ends in some runs is a check that the others have missed.
            BasisFact::Stopped(name) if self.has(&BasisFact::Finished(name.clone())) => {
                RunWarning::StoppedCommand(name.clone())
            }
            BasisFact::Complained(name) => RunWarning::IgnoredComplaint(name.clone(), detail()),
            // In some runs, the faults may leave it nothing to write.
            BasisFact::Unflushed(name)
                if self.runs_with(fact) == self.runs_with(&BasisFact::Stopped(name.clone())) =>
            {
                RunWarning::UnflushedFile(name.clone(), detail())
            }
            BasisFact::UnreadFile(path) => RunWarning::UnreadFile(path.clone(), detail()),
            BasisFact::AnsweredErrors(name) => RunWarning::ErrorAnswers(name.clone(), detail()),
            BasisFact::NotListening(name) => RunWarning::NotListening(name.clone()),
            BasisFact::PrintedFailure(name) => RunWarning::PrintedFailure(name.clone(), detail()),
            BasisFact::ChildFailed(name) => RunWarning::FailedChild(name.clone(), detail()),
            BasisFact::OnlySometimes => RunWarning::OnlySometimes(detail()),
            BasisFact::UnreadHistory(name) => RunWarning::UnreadHistory(name.clone()),
            // A caller that comes back in other runs was only slow in this one.
            BasisFact::NotReconnected(caller, server)
                if !self.has(&BasisFact::Reconnected(caller.clone(), server.clone())) =>
            {
                RunWarning::NotReconnected(caller.clone(), server.clone())
            }
            // A fault may prevent the check in some runs.
            BasisFact::NoRedundancyCheck if !self.has(&BasisFact::Redundancy) => {
                RunWarning::UncheckedRedundancy(detail())
            }
            BasisFact::EmptyState(name) if !self.has(&BasisFact::Agreement(name.clone())) => {
                RunWarning::EmptyState(name.clone())
            }
            BasisFact::WritesFailed => RunWarning::FailedWrites,
            BasisFact::Hung(name) => RunWarning::HungCommand(name.clone()),
            BasisFact::Unanswered(name, port) => RunWarning::NoAnswer(name.clone(), *port),
            // An unused service has a warning of its own.
            BasisFact::Uncalled(name) if !is_unused(name) => RunWarning::UncalledService(name.clone()),
            BasisFact::Listened(name) if is_unused(name) => RunWarning::UnusedService(name.clone()),
            BasisFact::Excused(name) => RunWarning::ExcusedNode(name.clone()),
            BasisFact::Exited(name) => RunWarning::ExitedContainer(name.clone()),
            BasisFact::Restarted(name) => RunWarning::RestartedProcess(name.clone(), detail()),
            BasisFact::Cycling(name) => RunWarning::CyclingProcess(name.clone()),
            BasisFact::WithoutBreakpoints => RunWarning::SeesBreakpoints,
            BasisFact::ListedFaultStruck(name) if !self.has(&BasisFact::ListedFaultReached(name.clone())) => {
                RunWarning::HarmlessFault(name.clone())
            }
            _ => return None,
        })
    }

    fn gaps_of_all_runs(&self) -> Vec<RunWarning> {
        let mut gaps = Vec::new();
        let has_test = self.has(&BasisFact::Test);
        if self.has_unfinished_test() {
            gaps.push(RunWarning::UnfinishedTest);
        }
        if !has_test && !self.has_finished_check() && !self.has(&BasisFact::Output) {
            gaps.push(RunWarning::NoChecks);
        }
        if self.has(&BasisFact::PassedControl) {
            gaps.push(RunWarning::BlindTest);
        }
        if self.has_local_test() {
            gaps.push(RunWarning::LocalTest);
        }
        // One run may be unlucky.
        if self.runs > 1 && self.depth.answered * 2 < self.depth.operations {
            gaps.push(RunWarning::FewAnswers);
        }
        if !self.has(&BasisFact::FaultStruck) {
            // One run of a cluster without faults is the usual first step.
            if has_test || self.runs > 1 {
                gaps.push(RunWarning::RunWithoutFaults);
            }
        } else if !self.has(&BasisFact::FaultReached) {
            let has_listed = self.facts.keys().any(|fact| matches!(fact, BasisFact::ListedFaultStruck(_)));
            // Each listed fault has a warning of its own.
            if !has_listed {
                gaps.push(RunWarning::HarmlessSwarm);
            }
        }
        gaps
    }
}

impl Extend<BasisFact> for Basis {
    fn extend<T: IntoIterator<Item = BasisFact>>(&mut self, facts: T) {
        for fact in facts {
            self.note(fact);
        }
    }
}

impl Doubt {
    /// The warning that a single run gets for the same gap.
    pub fn warning(&self) -> RunWarning {
        match self {
            Self::HungTest(name) => RunWarning::HungCommand(name.clone()),
            Self::UnfinishedTest => RunWarning::UnfinishedTest,
            Self::LocalTest => RunWarning::LocalTest,
        }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HungTest(name) => write!(
                f,
                "`{name}` had not ended after the faults, and nothing else checks the run; \
                 add `test.finally`, or raise `test.timeout`"
            ),
            Self::UnfinishedTest | Self::LocalTest => self.warning().fmt(f),
        }
    }
}

impl From<SavedBasis> for Basis {
    fn from(SavedBasis { runs, facts, details, depth }: SavedBasis) -> Self {
        Self { runs, facts: facts.into_iter().collect(), details: details.into_iter().collect(), depth }
    }
}

impl From<Basis> for SavedBasis {
    fn from(Basis { runs, facts, details, depth }: Basis) -> Self {
        Self { runs, facts: facts.into_iter().collect(), details: details.into_iter().collect(), depth }
    }
}
