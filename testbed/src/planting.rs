//! Checks whether a run uses the component that contains a planted bug.

use contract::Bug;
#[cfg(feature = "explore")]
use explore::Exploration;

use crate::plan::Draw;
use crate::registry;
use crate::scenario::{Scenario, sql};
use crate::workload::lock;

/// The code that a run executes. A run can reach a planted bug only if the bug is in this code.
struct CodeUnderTest<'a> {
    protocol: &'a str,
    /// The engines that a seed may draw. Only a protocol that replicates a service has any.
    engines: Vec<&'a str>,
    service: Option<&'a str>,
    has_journal: bool,
    has_locks: bool,
    is_placed: bool,
    has_sql: bool,
}

impl Scenario {
    /// The reason that no seed of this scenario can reach a planted bug, if there is one.
    pub fn spared(&self, bug: Bug) -> Option<String> {
        let cluster = &self.file.cluster;
        let protocol = cluster.protocol.text;
        let replicates = registry::find(protocol).is_some_and(|known| known.replicates);
        let service = if self.file.transactions.is_some() { "percolator" } else { "kv" };
        let engines = match cluster.engine.map(|engine| engine.text) {
            _ if !replicates => Vec::new(),
            Draw::Fixed(engine) => vec![engine],
            Draw::Range { min, max } => vec![min, max],
            Draw::OneOf(engines) => engines,
        };
        let parts = CodeUnderTest {
            protocol,
            engines,
            service: replicates.then_some(service),
            has_journal: true,
            has_locks: self.file.workloads.iter().any(|given| given.value.kind.value.text == lock::KIND),
            is_placed: self.file.placement.is_some(),
            has_sql: replicates && sql::client(cluster).is_some(),
        };
        parts.spared(bug)
    }
}

/// The reason that an exploration cannot reach a planted bug at any bounds, if there is one.
#[cfg(feature = "explore")]
pub fn spared_by(exploration: &Exploration, bug: Bug) -> Option<String> {
    let replicates = registry::find(&exploration.protocol).is_some_and(|known| known.replicates);
    let parts = CodeUnderTest {
        protocol: &exploration.protocol,
        engines: Vec::new(),
        service: replicates.then_some("kv"),
        has_journal: false,
        has_locks: false,
        is_placed: false,
        has_sql: false,
    };
    parts.spared(bug)
}

/// The reason that a real server cannot reach a planted bug, if there is one. Its service takes none.
pub fn spared_by_server(protocol: &str, engine: &str, bug: Bug) -> Option<String> {
    CodeUnderTest {
        protocol,
        engines: vec![engine],
        service: None,
        has_journal: true,
        has_locks: false,
        is_placed: false,
        has_sql: false,
    }
    .spared(bug)
}

impl CodeUnderTest<'_> {
    fn spared(&self, bug: Bug) -> Option<String> {
        // Only a built-in bug says which code contains it (for example `raft` or `journal`). Assume that every run can
        // reach a bug from another crate.
        let components = bug.components();
        let is_spared = !components.is_empty() && !components.iter().any(|component| self.has(component));
        is_spared.then(|| format!("{bug} lives in {}", components.join(" and ")))
    }

    fn has(&self, component: &str) -> bool {
        match component {
            // A `solo` server has no peers.
            "peers" => self.protocol != "solo",
            "services" => self.service.is_some(),
            "journal" => self.has_journal,
            "engines" => !self.engines.is_empty(),
            "transactions" => self.service == Some("percolator"),
            "placement" => self.is_placed,
            "sql" => self.has_sql,
            "lock" => self.has_locks,
            named => {
                // Match engine variants by prefix: a bug in `btree` also affects `btree-rollback`.
                let is_named = |engine: &str| {
                    engine.strip_prefix(named).is_some_and(|more| more.is_empty() || more.starts_with('-'))
                };
                // A protocol from another crate may reuse the code of any built-in protocol. Assume that it can reach
                // the bugs planted in that code.
                let is_guest = !registry::is_built_in(self.protocol) && !registry::is_program(self.protocol);
                self.protocol == named
                    || self.service == Some(named)
                    || self.engines.iter().copied().any(is_named)
                    || is_guest && registry::is_built_in(named)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::replay::{ReplayFile, SavedRun};

    /// Each saved replay triggers its bug, so its scenario must not report that bug as unreachable.
    #[test]
    fn planted_bug_of_each_saved_replay_counts_as_reachable() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../replays");
        let mut planted = 0;
        for entry in fs::read_dir(folder).expect("the replays folder should be readable") {
            let path = entry.expect("the folder entry should be readable").path();
            match ReplayFile::load(&path).expect("the replay should load") {
                ReplayFile::Run(replay) => {
                    let SavedRun { scenario, spec, .. } = *replay;
                    let Some(bug) = spec.bugs.0 else { continue };
                    let scenario = scenario.parse().expect("the replay's scenario should parse");
                    assert_eq!(scenario.spared(bug), None, "{}", path.display());
                }
                ReplayFile::Exploration(trace) => {
                    let Some(bug) = trace.exploration.bugs.0 else { continue };
                    assert_eq!(spared_by(&trace.exploration, bug), None, "{}", path.display());
                }
            }
            planted += 1;
        }
        assert!(planted >= 60, "expected at least 60 replays with planted bugs, found {planted}");
    }

    #[test]
    fn bugs_name_only_existing_components() {
        let others = [
            "peers",
            "services",
            "journal",
            "engines",
            "kv",
            "percolator",
            "transactions",
            "placement",
            "sql",
            "lock",
            "mapreduce",
        ];
        let named = |component: &str| {
            registry::ENGINES.iter().chain(&registry::protocols()).any(|known| known.name == component)
        };
        for (bug, ..) in Bug::ALL {
            for component in bug.components().iter().copied() {
                assert!(others.contains(&component) || named(component), "{bug}: {component}");
            }
        }
    }

    #[test]
    fn bug_in_an_unused_component_is_unreachable() {
        let scenario = |text: &str| Scenario::parse("x.toml", text, &[]).expect("the scenario should parse");
        let zab = scenario("name = \"x\"\n[cluster]\nprotocol = \"zab\"\nengine = \"log\"\n");
        assert_eq!(zab.spared(Bug::VoteNotDurable).as_deref(), Some("vote-not-durable lives in raft"));
        assert_eq!(zab.spared(Bug::AckBeforeFsync), None);
        // The next two bugs are in code that all protocols share. One affects only protocols that send messages to
        // peers. The other affects only protocols that apply log entries.
        let abd = scenario("name = \"x\"\n[cluster]\nprotocol = \"abd\"\n");
        assert_eq!(abd.spared(Bug::MessageBeforeWrite), None);
        assert!(
            abd.spared(Bug::AppliedTakenForDurable).is_some(),
            "ABD applies no log entries, so the bug is unreachable"
        );
        let solo = scenario("name = \"x\"\n[cluster]\nprotocol = \"solo\"\n");
        assert!(
            solo.spared(Bug::MessageBeforeWrite).is_some(),
            "solo sends no peer messages, so the bug is unreachable"
        );
        assert_eq!(solo.spared(Bug::AppliedTakenForDurable), None);
        let spared = [
            Bug::PromiseForgotten,
            Bug::TombstoneDroppedEarly,
            Bug::TornPageBelieved,
            Bug::LockDeletedBlindly,
            Bug::ReadSkipsLock,
        ];
        assert!(spared.iter().all(|bug| zab.spared(*bug).is_some()));
    }

    #[test]
    fn third_party_protocol_is_assumed_to_reach_bugs_of_built_in_protocols() {
        let exploration = |protocol: &str| Exploration {
            protocol: protocol.to_owned(),
            options: Default::default(),
            bugs: Default::default(),
            bounds: Default::default(),
        };
        assert_eq!(spared_by(&exploration("guest"), Bug::AckBeforeDurable), None);
        assert!(spared_by(&exploration("zab"), Bug::AckBeforeDurable).is_some());
    }
}
