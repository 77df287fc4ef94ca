//! Draws the settings of a run whose nodes speak Maelstrom's protocol.

use checker::isolation::IsolationLevel;

use super::RandomStreams;
use crate::scenario::{Scenario, maelstrom};
use crate::spec::{MaelstromSpec, Topology};

impl Scenario {
    pub(super) fn maelstrom(&self, choices: RandomStreams) -> Option<MaelstromSpec> {
        let given = maelstrom::is_spoken(&self.file).then_some(&self.file.maelstrom.value)?;
        let mut spec = MaelstromSpec::default();
        spec.names.clone_from(&given.names.value);
        let topology = Topology::ALL.iter().find(|(name, _)| *name == given.topology.text);
        spec.topology = topology.expect("the topology was validated during parsing").1;
        spec.levels = given.consistency.iter().filter_map(|name| IsolationLevel::named(name.text)).collect();
        spec.writes_per_key = choices.make("maelstrom.writes-per-key", &given.writes_per_key);
        spec.availability =
            given.availability.as_ref().map(|it| choices.make("maelstrom.availability", it).0);
        spec.messages_per_operation = given
            .messages_per_operation
            .as_ref()
            .map(|it| choices.make("maelstrom.messages-per-operation", it).0);
        spec.median_latency =
            given.median_latency.as_ref().map(|it| choices.make("maelstrom.median-latency", it));
        spec.max_latency = given.max_latency.as_ref().map(|it| choices.make("maelstrom.max-latency", it));
        spec.tick = given.tick.as_ref().map(|it| choices.make("maelstrom.tick", &it.value));
        spec.storm_limit = Some(given.storm_limit);
        Some(spec)
    }
}
