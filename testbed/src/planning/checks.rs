//! Draws the checks of a run.

use std::time::Duration;

use contract::Time;
use rand::Rng;
use run::audit::AuditCheck;
use run::cost::COSTS;
use run::stability::UNDER_LOSS;

use super::RandomStreams;
use crate::measure::Expectation;
use crate::plan::{Core, Liveness, Sometimes};
use crate::programs::SetupSummary;
use crate::registry::{self, STABILITY};
use crate::scenario::fault::SwarmFit;
use crate::scenario::{Scenario, maelstrom};
use crate::spec::{CommandSpec, ReadBackSpec, RecoverySpec, SystemSpec};
use crate::usual::UsualClaim;

/// The default of `check.liveness.ends-after` for Linux programs. A process that has just restarted must live as long.
const TAIL_MIN: Duration = Duration::from_secs(1);

impl Scenario {
    /// Gives a property that must hold eventually its time without faults. Demands no answers of a system without clients.
    pub(super) fn adapted_liveness(
        &self,
        given: Option<Liveness>,
        system: &SystemSpec,
        setup: Option<&SetupSummary>,
        until: Time,
    ) -> Option<Liveness> {
        let waits = setup.is_some_and(|it| it.waits_for_healing)
            || system.commands.as_ref().is_some_and(|it| it.output.converges);
        let second_half =
            Liveness { after_heal: until.since(Time::ZERO) / 2, operations: 0, core: Core::All };
        let liveness = given.or(waits.then_some(second_half))?;
        let has_clients = self.has_clients() && setup.is_none_or(|it| it.has_clients);
        Some(Liveness { operations: if has_clients { liveness.operations } else { 0 }, ..liveness })
    }

    pub(super) fn liveness(&self, choices: RandomStreams) -> Option<Liveness> {
        self.file.check.liveness.as_ref().map(|liveness| Liveness {
            after_heal: choices.make("check.liveness.after-heal", &liveness.value.after_heal.value),
            operations: choices.make("check.liveness.operations", &liveness.value.operations),
            core: if liveness.value.core.text == "majority" { Core::Majority } else { Core::All },
        })
    }

    pub(super) fn recovery(&self, choices: RandomStreams) -> RecoverySpec {
        let mut recovery = RecoverySpec::default();
        if let Some(given) = self.file.check.liveness.as_ref().map(|given| &given.value) {
            recovery.within =
                given.within.as_ref().map(|within| choices.make("check.liveness.within", within));
            recovery.ends_after =
                given.ends_after.as_ref().map(|time| choices.make("check.liveness.ends-after", time));
            recovery.catch_up = given.catch_up;
            recovery.space = given.space.as_ref().map(|space| choices.make("check.liveness.space", space).0);
        }
        // A test ends its own load. Maelstrom's checks and equal states need the whole tail.
        let has_plain_clients = |commands: &CommandSpec| {
            commands.test.is_none() && !commands.output.converges && !maelstrom::is_spoken(&self.file)
        };
        if self.file.check.liveness.is_some()
            && self.has_clients()
            && self.commands().is_some_and(has_plain_clients)
        {
            recovery.ends_load = true;
            recovery.ends_after.get_or_insert(TAIL_MIN);
        }
        // Faults that wait for calls can strike every write of a short run.
        recovery.awaits_write =
            self.has_clients() && self.swarm.as_ref().is_some_and(|it| it.fit != SwarmFit::None);
        let has_services = self.commands().is_some_and(|it| it.fixed_nodes().is_some());
        recovery.stays_up = has_services;
        recovery.grants_quiet = has_services;
        let share = self.file.check.redundancy.value.share();
        recovery.redundancy = share > 0.0 && choices.stream("check.redundancy", 0).random_bool(share);
        recovery
    }

    pub(super) fn read_back(&self, runs_commands: bool) -> ReadBackSpec {
        let is_on = self.file.check.read_back.unwrap_or(runs_commands);
        let mut read_back = ReadBackSpec::default();
        read_back.after_restarts = is_on;
        read_back.after_failovers = is_on && self.commands().is_some_and(|it| it.output.leader.is_some());
        read_back.at_end = is_on;
        read_back.awaits_writes = is_on;
        read_back
    }

    pub(super) fn monitors(&self) -> Vec<String> {
        let check = &self.file.check;
        let mut names: Vec<&str> = match &check.monitors {
            Some(names) => names.iter().map(|name| name.text).collect(),
            None => registry::MONITORS
                .iter()
                .map(|it| it.name)
                .filter(|it| registry::is_default_monitor(it))
                .collect(),
        };
        names.extend([STABILITY, UNDER_LOSS].into_iter().filter(|_| check.stability));
        names.extend(AuditCheck::ALL.iter().filter(|_| check.audit).map(|it| it.name()));
        names.into_iter().map(str::to_owned).collect()
    }

    /// Whether the figures under a key apply. They were measured for the unchanged scenario, so overrides disable them
    /// unless one sets that key.
    fn is_as_measured(&self, key: &str) -> bool {
        let set = &self.source().set;
        set.is_empty() || set.iter().any(|set| set.starts_with(key))
    }

    /// The claims that must hold in their usual share of the runs.
    pub fn usual(&self) -> &[UsualClaim] {
        if self.is_as_measured("check.usual") { &self.file.check.usual.0 } else { &[] }
    }

    /// The situations that a sweep must reach.
    pub fn sometimes(&self) -> Vec<Sometimes> {
        let given = self.file.check.sometimes.iter().map(|at| &at.value);
        given.map(|some| Sometimes { situation: some.situation.to_owned(), share: some.share.0 }).collect()
    }

    pub(super) fn expectations(&self, choices: RandomStreams, end: Time) -> Vec<Expectation> {
        let expected = self.file.expectations.iter().map(|at| &at.value).map(|expected| {
            let name = &expected.name.value;
            let at = |field, draw| Time::ZERO + choices.make(&format!("expect.{name}.{field}"), draw);
            Expectation {
                name: name.clone(),
                that: expected.that.clone(),
                from: at("from", &expected.from).min(end),
                until: expected.until.as_ref().map_or(end, |until| at("until", until).min(end)),
            }
        });
        expected.chain(self.budgets(choices, end)).collect()
    }

    fn budgets(&self, choices: RandomStreams, end: Time) -> impl Iterator<Item = Expectation> {
        let hold = self.is_as_measured("check.cost");
        let given = &self.file.check.cost;
        let budgets = COSTS.into_iter().zip([&given.messages, &given.bytes, &given.flushes]);
        budgets.filter(move |_| hold).filter_map(move |(cost, most)| {
            Some(cost.at_most(choices.make(&format!("check.cost.{}", cost.name), most.as_ref()?), end))
        })
    }
}
