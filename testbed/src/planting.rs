//! Checks whether a run uses the component that contains a planted bug.

use contract::Bug;
#[cfg(feature = "explore")]
use explore::Exploration;

use crate::plan::Draw;
use crate::registry;
use crate::scenario::Scenario;
use crate::workload::lock;

/// The components of a run that can contain bugs.
struct Parts<'a> {
    protocol: &'a str,
    /// Those that a seed may draw. Only a protocol that replicates a service has any.
    engines: Vec<&'a str>,
    service: Option<&'a str>,
    has_journal: bool,
    has_locks: bool,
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
        let parts = Parts {
            protocol,
            engines,
            service: replicates.then_some(service),
            has_journal: true,
            has_locks: self.file.workloads.iter().any(|given| given.value.kind.value.text == lock::KIND),
        };
        parts.spared(bug)
    }
}

/// The reason that an exploration cannot reach a planted bug at any bounds, if there is one.
#[cfg(feature = "explore")]
pub fn spared_by(exploration: &Exploration, bug: Bug) -> Option<String> {
    let replicates = registry::find(&exploration.protocol).is_some_and(|known| known.replicates);
    let parts = Parts {
        protocol: &exploration.protocol,
        engines: Vec::new(),
        service: replicates.then_some("kv"),
        has_journal: false,
        has_locks: false,
    };
    parts.spared(bug)
}

/// The reason that a real server cannot reach a planted bug, if there is one. Its service takes none.
pub fn spared_by_server(protocol: &str, engine: &str, bug: Bug) -> Option<String> {
    Parts { protocol, engines: vec![engine], service: None, has_journal: true, has_locks: false }.spared(bug)
}

impl Parts<'_> {
    fn spared(&self, bug: Bug) -> Option<String> {
        // Only the author of a declared bug knows its component.
        let places = places(bug)?;
        let is_spared = !places.clone().any(|place| self.has(place));
        is_spared.then(|| format!("{bug} lives in {}", places.collect::<Vec<_>>().join(" and ")))
    }

    fn has(&self, place: &str) -> bool {
        match place {
            // A `solo` server has no peers.
            "peers" => self.protocol != "solo",
            "services" => self.service.is_some(),
            "journal" => self.has_journal,
            "engines" => !self.engines.is_empty(),
            "transactions" => self.service == Some("percolator"),
            "lock" => self.has_locks,
            named => {
                // `btree-rollback` is a `btree`.
                let is_named = |engine: &str| {
                    engine.strip_prefix(named).is_some_and(|more| more.is_empty() || more.starts_with('-'))
                };
                // A protocol from another crate may plant any protocol bug.
                let is_guest = !registry::is_built_in(self.protocol) && !registry::is_program(self.protocol);
                self.protocol == named
                    || self.service == Some(named)
                    || self.engines.iter().copied().any(is_named)
                    || is_guest && registry::is_built_in(named)
            }
        }
    }
}

/// The components that contain a built-in bug. Its description lists them before the colon.
fn places(bug: Bug) -> Option<impl Iterator<Item = &'static str> + Clone> {
    let (.., about) = Bug::ALL.iter().find(|(known, ..)| *known == bug)?;
    Some(about.split_once(": ").expect("a bug's description begins with its components").0.split(", "))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::replay::{ReplayFile, SavedRun};

    /// Every replay of the project shows its bug, so none of them may be said to spare it.
    #[test]
    fn what_has_shown_a_bug_is_not_said_to_spare_it() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../replays");
        let mut planted = 0;
        for entry in fs::read_dir(folder).expect("the project's replays") {
            let path = entry.expect("a file").path();
            match ReplayFile::load(&path).expect("a replay") {
                ReplayFile::Run(replay) => {
                    let SavedRun { scenario, spec, .. } = *replay;
                    let Some(bug) = spec.bugs.0 else { continue };
                    let scenario = scenario.parse().expect("a scenario of the project");
                    assert_eq!(scenario.spared(bug), None, "{}", path.display());
                }
                ReplayFile::Exploration(trace) => {
                    let Some(bug) = trace.exploration.bugs.0 else { continue };
                    assert_eq!(spared_by(&trace.exploration, bug), None, "{}", path.display());
                }
            }
            planted += 1;
        }
        assert!(planted >= 60, "{planted} replays of planted bugs");
    }

    #[test]
    fn bugs_live_in_parts_that_there_are() {
        let others = ["peers", "services", "journal", "engines", "kv", "percolator", "transactions", "lock"];
        let named = |place: &str| {
            registry::ENGINES.iter().chain(&registry::protocols()).any(|known| known.name == place)
        };
        for (bug, ..) in Bug::ALL {
            for place in places(*bug).expect("a built-in bug names its components") {
                assert!(others.contains(&place) || named(place), "{bug}: {place}");
            }
        }
    }

    #[test]
    fn a_bug_of_what_does_not_run_is_spared() {
        let scenario = |text: &str| Scenario::parse("x.toml", text, &[]).expect("a scenario");
        let zab = scenario("name = \"x\"\n[cluster]\nprotocol = \"zab\"\nengine = \"log\"\n");
        assert_eq!(zab.spared(Bug::VoteNotDurable).as_deref(), Some("vote-not-durable lives in raft"));
        assert_eq!(zab.spared(Bug::AckBeforeFsync), None);
        // A bug of the host shows only where a protocol has what the host gets wrong.
        let abd = scenario("name = \"x\"\n[cluster]\nprotocol = \"abd\"\n");
        assert_eq!(abd.spared(Bug::MessageBeforeWrite), None);
        assert!(abd.spared(Bug::AppliedTakenForDurable).is_some(), "it applies nothing");
        let solo = scenario("name = \"x\"\n[cluster]\nprotocol = \"solo\"\n");
        assert!(solo.spared(Bug::MessageBeforeWrite).is_some(), "it says nothing");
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
    fn a_protocol_of_another_crate_may_plant_any_bug_of_a_protocol() {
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
