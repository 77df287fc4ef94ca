//! The keys that tell nodes apart: `cluster.first-leader` and `disk.nodes`.

use contract::NodeId;
use timeline::NodeNames;

use super::Scenario;
use super::decode::WithSpan;
use super::diagnostic::{ProblemList, suggest};
use super::fault::{FaultSpec, FaultTiming};
use super::geography::Geography;
use super::sections::File;
use crate::registry;

/// The place of the first leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FirstLeader {
    /// The protocol chooses.
    Any,
    Random,
    Node(NodeId),
    Zone(String),
}

/// The validated keys.
#[derive(Clone, Debug)]
pub(crate) struct Places {
    /// `None` if the key is missing.
    pub(crate) first_leader: Option<FirstLeader>,
    /// The nodes with a disk profile of their own.
    pub(crate) disks: Vec<(NodeId, &'static str)>,
}

impl Places {
    pub(super) fn read(
        file: &File,
        geography: Option<&Geography>,
        names: &NodeNames,
        problems: &mut ProblemList,
    ) -> Self {
        let first_leader = file.cluster.first_leader.as_ref();
        let first_leader = first_leader.and_then(|given| read_first_leader(given, file, geography, problems));
        let nodes = Vec::from_iter((1..=file.cluster.nodes.value.min()).map(|node| names.of(NodeId(node))));
        let disks = file.disk.nodes.0.iter().filter_map(|(given, profile)| {
            let Some(slot) = nodes.iter().position(|name| *name == given.value) else {
                let help = suggest(&given.value, nodes.iter().map(String::as_str));
                return problems.add_with_help(
                    given.span.clone(),
                    format!("unknown node `{}`", given.value),
                    help,
                );
            };
            Some((NodeId(slot as u16 + 1), profile.text))
        });
        Self { first_leader, disks: disks.collect() }
    }
}

fn read_first_leader(
    WithSpan { value: given, span }: &WithSpan<String>,
    file: &File,
    geography: Option<&Geography>,
    problems: &mut ProblemList,
) -> Option<FirstLeader> {
    let cluster = &file.cluster;
    if !registry::is_protocol(cluster.protocol.text) {
        return problems.add_with_help(span.clone(), "only protocols take `first-leader`", "leave it out");
    }
    let others = [&cluster.spares, &cluster.learners, &cluster.witnesses].map(|it| it.value.max());
    let voters = (1..=others.into_iter().fold(cluster.nodes.value.min(), u16::saturating_sub)).map(NodeId);
    let mut known = vec![("random".to_owned(), FirstLeader::Random), ("any".to_owned(), FirstLeader::Any)];
    for zone in geography.into_iter().flat_map(|geography| voters.clone().map(|it| geography.zone_of(it))) {
        if !known.iter().any(|(name, _)| name == zone) {
            known.push((zone.to_owned(), FirstLeader::Zone(zone.to_owned())));
        }
    }
    known.extend(voters.map(|node| (node.to_string(), FirstLeader::Node(node))));
    known.iter().find(|(name, _)| name == given).map(|(_, place)| place.clone()).or_else(|| {
        let help = suggest(given, known.iter().map(|(name, _)| name.as_str()));
        problems.add_with_help(
            span.clone(),
            format!("`{given}` is no node that can lead, nor the zone of one"),
            help,
        )
    })
}

impl Scenario {
    /// Whether it matters which node leads.
    pub(crate) fn has_unequal_nodes(&self) -> bool {
        let names_node = |fault: &FaultSpec| {
            let is_awaited = matches!(&fault.schedule, FaultTiming::When { condition, .. } if !condition.nodes().is_empty());
            is_awaited || fault.action.aim.targets().iter().any(|target| target.node().is_some())
        };
        self.geography.is_some()
            || self.file.net.zones.is_some()
            || !self.places.disks.is_empty()
            || self.faults.iter().any(names_node)
            || self.fault_details.values().any(|details| details.among.is_some())
    }
}
