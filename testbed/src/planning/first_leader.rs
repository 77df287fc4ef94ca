//! Puts the first leader of any protocol in a chosen place.
//!
//! Protocols choose their leaders by the nodes' numbers. ZAB takes the highest, VR and a chain take `n1`, and Raft takes
//! the one whose timer the seed makes shortest. None of them can be told otherwise. So this module moves the places
//! instead: it renumbers the nodes, with their zones, their disks and the faults that name them. A short run, the *probe*,
//! shows which number leads.
//!
//! The other nodes get their numbers at random, because the numbers also decide on later leaders. The order in which a
//! scenario lists its zones then has no effect.

use std::time::Duration;

use contract::{Address, NodeId, Time};
use rand::seq::SliceRandom;
use run::RunContext;
use sim::rng::Keys;

use super::RandomStreams;
use crate::plan::{Predicate, Target, Targets, Trigger};
use crate::registry;
use crate::scenario::Scenario;
use crate::scenario::places::FirstLeader;
use crate::spec::{Place, RunSpec};

/// Nodes close to each other may agree before they hear from a distant one. It then starts earlier than they do.
const HEAD_STARTS_MS: [u64; 8] = [0, 25, 50, 100, 200, 400, 800, 1600];
/// The lengths of probes. A longer one follows if no node leads yet.
const PROBES: [Duration; 4] =
    [Duration::from_secs(1), Duration::from_secs(4), Duration::from_secs(16), Duration::from_secs(64)];

impl Scenario {
    /// Renumbers the nodes of a spec, if the scenario asks for a first leader.
    pub(super) fn with_first_leader(&self, mut listed: RunSpec) -> RunSpec {
        let Some(choice) = &self.places.first_leader else { return listed };
        let zone_of = |node| self.geography.as_ref().map(|geography| geography.zone_of(node).to_owned());
        let mut places =
            Vec::from_iter((1..=listed.world.nodes).map(NodeId).map(|it| Place::new(it, zone_of(it))));
        if *choice == FirstLeader::Any {
            listed.places = places;
            return listed;
        }
        let rng = &mut RandomStreams(Keys::new(listed.seed)).stream("cluster.first-leader", 0);
        if let Some(geography) = &self.geography {
            let world = &mut listed.world;
            world.links = geography.with_shuffled_clients(rng).links(world.nodes, world.clients, world.net);
        }
        // Witnesses, learners and spares are the last nodes, and keep their numbers.
        let founders = listed.founders();
        let electable = founders.voters.len() - founders.witnesses.len();
        places[..electable].sort_by_key(|place| place.zone.clone());
        let allowed = Vec::from_iter(places[..electable].iter().filter(|place| match choice {
            FirstLeader::Node(node) => place.listed_as == *node,
            FirstLeader::Zone(zone) => place.zone.as_ref() == Some(zone),
            FirstLeader::Random | FirstLeader::Any => true,
        }));
        // Consecutive seeds take the places in turn, so that few seeds cover them evenly.
        let wanted = allowed[(listed.seed.0 % allowed.len() as u64) as usize].clone();
        places[..electable].shuffle(rng);
        for head_start in HEAD_STARTS_MS.map(Duration::from_millis) {
            listed.settings.head_start = (!head_start.is_zero()).then_some((wanted.listed_as, head_start));
            // The first probe shows which number leads, and the second whether it does so in the wanted place.
            for _ in 0..2 {
                let spec = renumbered(&listed, &places);
                let Some(leader) = first_leader(&spec).filter(|leader| leader.slot() < electable) else {
                    return spec;
                };
                let slot = places.iter().position(|place| *place == wanted).expect("each place has a number");
                if slot == leader.slot() {
                    return spec;
                }
                places.swap(slot, leader.slot());
            }
        }
        // The protocol avoids that place. A comparison shows where its leaders were.
        listed.settings.head_start = None;
        renumbered(&listed, &places)
    }
}

/// The node that leads in a run without faults and operations. `None` if the protocol has no leader.
fn first_leader(spec: &RunSpec) -> Option<NodeId> {
    let mut probe = spec.clone();
    probe.schedule.clear();
    probe.only = Some(Vec::new());
    // Skipped arrivals still cost events.
    probe.workloads.iter_mut().for_each(|workload| workload.rate = 1.0);
    probe.key_accesses.clear();
    probe.places.clear();
    PROBES.into_iter().find_map(|length| {
        probe.until = Time::ZERO + 2 * length;
        probe.quiet_from = probe.until;
        let mut context = RunContext::default();
        context.stop_at = Some(Time::ZERO + length);
        let leader = registry::run_spec(&probe, context).measurements.value("leader")?;
        (leader > 0.0).then_some(NodeId(leader as u16))
    })
}

/// The same run, with node `n1` in the first of the places, and so on.
fn renumbered(listed: &RunSpec, places: &[Place]) -> RunSpec {
    let mut numbers = vec![NodeId(1); places.len()];
    for (number, place) in (1..).map(NodeId).zip(places) {
        numbers[place.listed_as.slot()] = number;
    }
    let renumber = |node: &mut NodeId| *node = numbers[node.slot()];
    let mut spec = listed.clone();
    spec.places = places.to_vec();
    for rule in &mut spec.world.links {
        for address in rule.links.from.iter_mut().chain(&mut rule.links.to) {
            if let Address::Node(node) = address {
                renumber(node);
            }
        }
    }
    spec.zones.iter_mut().flatten().for_each(renumber);
    spec.settings.head_start.iter_mut().for_each(|(node, _)| renumber(node));
    spec.settings.node_disks.iter_mut().for_each(|(node, _)| renumber(node));
    spec.fault_details.values_mut().flat_map(|details| &mut details.among).flatten().for_each(renumber);
    for fault in spec.faults_mut() {
        let targets = match &mut fault.action.aim {
            Targets::Nodes(targets) | Targets::Shape(_, targets) => Vec::from_iter(targets),
            Targets::Groups(groups) => groups.iter_mut().flatten().collect(),
        };
        for target in targets {
            if let Target::Node(node) = target {
                renumber(node);
            }
        }
        if let Trigger::When { condition, .. } = &mut fault.trigger {
            renumber_condition(condition, &renumber);
        }
    }
    spec
}

fn renumber_condition(condition: &mut Predicate, renumber: &dyn Fn(&mut NodeId)) {
    match condition {
        Predicate::Leader(_, Some(node)) | Predicate::Node(_, node) => renumber(node),
        Predicate::Not(inner) => renumber_condition(inner, renumber),
        Predicate::And(one, other) | Predicate::Or(one, other) => {
            renumber_condition(one, renumber);
            renumber_condition(other, renumber);
        }
        Predicate::Event(_) | Predicate::Number(..) | Predicate::Leader(_, None) | Predicate::Role(..) => {}
    }
}
