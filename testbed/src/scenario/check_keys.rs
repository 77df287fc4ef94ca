//! The table `[check]`.

use std::time::Duration;

use super::condition::{CoverageGoal, UsualClaims};
use super::decode::{Decode, TextTable, TomlValue, WithSpan, section};
use super::diagnostic::ProblemList;
use super::names::{Cores, HistoryChecks, Monitors, ValidatedName};
use super::scalar::{ByteSize, Proportion, RandomizableField};
use super::sections::File;
use crate::spec::CommandSpec;

section! {
    /// Safety, liveness and coverage checks.
    Check {
        /// Consistency model for the client history. By default the one that the service guarantees.
        "history" history: Option<ValidatedName<HistoryChecks>>,
        /// The most by which a read may lag. The history check `stale-bounded` needs it.
        "staleness" staleness: Option<WithSpan<RandomizableField<Duration>>>,
        /// Step limit for the history checker.
        "steps" steps: RandomizableField<u64> = "20_000_000",
        /// Invariants to monitor during the run. By default all but those of stability and of the audit.
        "monitors" monitors: Option<Vec<ValidatedName<Monitors>>>,
        /// Progress required after faults end. Off by default.
        "liveness" liveness: Option<WithSpan<Liveness>>,
        /// Whether writes must succeed while each replica of a Linux program pauses in turn, after the faults. A number is a share of the runs.
        "redundancy" redundancy: WithSpan<ShareOfRuns> = "false",
        /// Situations that a sweep must reach. Each must occur in some of the seeds.
        "sometimes" sometimes: Vec<WithSpan<CoverageGoal>> = "[]",
        /// Whether clients read their keys after restarts and after the load. On by default only for Linux programs.
        "read-back" read_back: Option<bool>,
        /// Whether a run is inconclusive if clients try a node and it never answers.
        "all-nodes-serve" all_nodes_serve: bool = "false",
        /// Whether the first history violation ends the run.
        "stop-at-first" stop_at_first: bool = "false",
        /// Whether to add the monitors `stability` and `stability-under-loss`.
        "stability" stability: bool = "false",
        /// Whether to add the monitors of the audit. They assume quorums that are majorities.
        "audit" audit: bool = "false",
        /// Limits the cost of an operation. `seedbed budget` proposes values. Ignored if `--set` changes the scenario.
        "cost" cost: Cost = "{}",
        /// Claims, each with the share of runs in which it holds, from `seedbed budget`. Ignored after `--set`.
        #[schemars(with = "TextTable<f64>")]
        "usual" usual: UsualClaims = "{}",
    }

    /// Budgets per operation.
    Cost {
        /// Maximum messages between servers per operation.
        "messages" messages: Option<RandomizableField<u64>>,
        /// Maximum bytes between servers per operation.
        "bytes" bytes: Option<RandomizableField<u64>>,
        /// Maximum disk flushes per operation.
        "flushes" flushes: Option<RandomizableField<u64>>,
    }

    /// Progress required after faults end. This final period is the quiet tail.
    Liveness {
        /// Length of the final, fault-free period. Faults stop and heal this long before the end.
        "after-heal" after_heal: WithSpan<RandomizableField<Duration>> = "10s",
        /// Minimum number of operations answered after healing.
        "operations" operations: RandomizableField<u64> = "100",
        /// The nodes whose faults heal. Either `all`, or a `majority` while the others keep their faults.
        "core" core: ValidatedName<Cores> = "all",
        /// Time after healing within which each kind of operation must succeed again. Off by default.
        "within" within: Option<RandomizableField<Duration>>,
        /// Whether each live member must reach the entries from before the healing.
        "catch-up" catch_up: bool = "false",
        /// Maximum size of a node's files at the end. Off by default.
        "space" space: Option<RandomizableField<ByteSize>>,
        /// Time after healing from which the run ends as soon as it meets all demands. By default it uses its whole time,
        /// but for clients of Linux programs it is 1s.
        "ends-after" ends_after: Option<RandomizableField<Duration>>,
    }
}

/// All runs, none or a share of them.
#[derive(Clone, Copy, Debug, schemars::JsonSchema)]
#[schemars(untagged)]
pub(crate) enum ShareOfRuns {
    All(bool),
    Some(#[schemars(with = "f64", range(min = 0, max = 1))] Proportion),
}

impl ShareOfRuns {
    pub(crate) fn share(self) -> f64 {
        match self {
            Self::All(is_on) => f64::from(u8::from(is_on)),
            Self::Some(Proportion(share)) => share,
        }
    }
}

impl Decode for ShareOfRuns {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        match node.get_ref().as_bool() {
            Some(is_on) => Some(Self::All(is_on)),
            None => Proportion::decode(node, problems).map(Self::Some),
        }
    }
}

/// Refuses a check of redundancy that no run could make.
pub(super) fn check_redundancy(file: &File, commands: Option<&CommandSpec>, problems: &mut ProblemList) {
    let given = &file.check.redundancy;
    if given.value.share() == 0.0 {
        return;
    }
    let keeps_faults = file.check.liveness.as_ref().is_some_and(|it| it.value.core.text == "majority");
    let (message, help) = match commands {
        None => ("this applies only to Linux programs", "for a protocol, set `check.liveness.catch-up`"),
        Some(_) if keeps_faults => ("some replicas keep their faults", "leave out `check.liveness.core`"),
        Some(commands)
            if file.cluster.client.is_none()
                && commands.test.as_ref().is_none_or(|it| it.progress.is_none()) =>
        {
            ("nothing would show progress", "add `test.progress`, a command that makes one write")
        }
        Some(_) => return,
    };
    problems.add_with_help::<()>(given.span.clone(), message, help);
}
