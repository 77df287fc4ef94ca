//! Named zones: the round trips between them, and the places of nodes and clients.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::{Address, ClientId, NodeId};
use rand::Rng;
use rand::seq::SliceRandom;
use sim::config::{Latency, LinkRule, Links, NetConfig};

use super::decode::WithSpan;
use super::diagnostic::{ProblemList, suggest};
use super::sections::Net;

/// The name of the one preset.
pub(super) const PRESET: &str = "aws";
/// The regions `eu-west-1`, `ca-central-1`, `us-west-1`, `ap-southeast-1` and `sa-east-1`.
const REGIONS: [&str; 5] = ["ireland", "canada", "california", "singapore", "sao-paulo"];
/// The mean ping from each region to the later ones, in milliseconds. Enes and others measured them on 13 February 2021
/// for Tempo (EuroSys 2021): see `latency_aws` in their repository `fantoch`.
const PINGS: [&[u64]; 4] = [&[72, 136, 176, 181], &[79, 206, 124], &[173, 173], &[321]];
/// The 99th percentile of a delay between zones, in percent of its median. In those pings the largest is mostly that close.
const TAIL_PERCENT: u32 = 103;

#[derive(Clone, Debug)]
pub(crate) struct Geography {
    names: Vec<String>,
    /// By the indices of two zones, the lower one first.
    round_trips: BTreeMap<(usize, usize), Duration>,
    nodes_in: Vec<usize>,
    /// `None` if the clients are spread as the nodes are.
    clients_in: Option<Vec<usize>>,
}

impl Geography {
    /// `None` if the network names no zone, or has a mistake.
    pub(super) fn of(net: &Net, problems: &mut ProblemList) -> Option<Self> {
        let (names, round_trips) = named_zones(net, problems);
        let given = [&net.nodes_in, &net.clients_in];
        if names.is_empty() {
            let span = given.into_iter().flatten().next()?.span.clone();
            return problems.add_with_help(
                span,
                "the network has no named zones",
                "give `regions` or `round-trips`",
            );
        }
        if let Some(zones) = &net.zones {
            return problems.add_with_help(
                zones.span.clone(),
                "the network has named zones, too",
                "use `nodes-in`",
            );
        }
        let [nodes_in, clients_in] =
            given.map(|list| list.as_ref().map(|list| places(list, &names, problems)));
        let nodes_in = nodes_in.unwrap_or_else(|| Some((0..names.len()).collect()))?;
        let clients_in = clients_in.map_or(Some(None), |given| given.map(Some))?;
        let used = || nodes_in.iter().chain(clients_in.iter().flatten());
        let mut pairs =
            nodes_in.iter().flat_map(|one| used().map(move |other| (*one.min(other), *one.max(other))));
        if let Some((one, other)) = pairs.find(|pair| pair.0 != pair.1 && !round_trips.contains_key(pair)) {
            let (one, other) = (names[one], names[other]);
            let span = net.round_trips.0.first().map_or(0..0, |(name, _)| name.span.clone());
            let help = format!("add round-trips.{one}.{other} = \"50ms\"");
            return problems.add_with_help(
                span,
                format!("no round trip between {one} and {other} is given"),
                help,
            );
        }
        let names = names.into_iter().map(str::to_owned).collect();
        Some(Self { names, round_trips, nodes_in, clients_in })
    }

    /// The name of a node's zone.
    pub(crate) fn zone_of(&self, node: NodeId) -> &str {
        &self.names[self.nodes_in[node.slot() % self.nodes_in.len()]]
    }

    /// Spreads the clients in a random order of the zones, unless the scenario places them. Otherwise the zones that
    /// the scenario lists first would always have the most clients.
    pub(crate) fn with_shuffled_clients(&self, rng: &mut impl Rng) -> Self {
        let mut shuffled = self.nodes_in.clone();
        shuffled.sort_by_key(|zone| &self.names[*zone]);
        shuffled.shuffle(rng);
        Self { clients_in: self.clients_in.clone().or(Some(shuffled)), ..self.clone() }
    }

    /// The nodes of each zone that has some.
    pub(crate) fn zones(&self, nodes: u16) -> Vec<Vec<NodeId>> {
        by_zone(&self.nodes_in, (1..=nodes).map(NodeId)).into_values().collect()
    }

    /// The links between zones. They are like `within`, apart from their latency.
    pub(crate) fn links(&self, nodes: u16, clients: u16, within: NetConfig) -> Vec<LinkRule> {
        let mut members = by_zone(&self.nodes_in, (1..=nodes).map(|node| Address::Node(NodeId(node))));
        let clients_in = self.clients_in.as_ref().unwrap_or(&self.nodes_in);
        for (zone, clients) in
            by_zone(clients_in, (1..=clients).map(|client| Address::Client(ClientId(client))))
        {
            members.entry(zone).or_default().extend(clients);
        }
        let rule = |((one, other), round_trip): (&(usize, usize), &Duration)| {
            let links =
                Links { from: members.get(one)?.clone(), to: members.get(other)?.clone(), both_ways: true };
            let median = *round_trip / 2;
            let latency = Latency::LogNormal { median, p99: median * TAIL_PERCENT / 100 };
            Some(LinkRule { links, net: NetConfig { latency, ..within } })
        };
        self.round_trips.iter().filter_map(rule).collect()
    }
}

fn by_zone<T>(places: &[usize], members: impl Iterator<Item = T>) -> BTreeMap<usize, Vec<T>> {
    let mut zones: BTreeMap<usize, Vec<T>> = BTreeMap::new();
    places
        .iter()
        .cycle()
        .zip(members)
        .for_each(|(zone, member)| zones.entry(*zone).or_default().push(member));
    zones
}

/// The names of the zones, those of the preset first, and the round trips by their indices.
fn named_zones<'a>(
    net: &'a Net,
    problems: &mut ProblemList,
) -> (Vec<&'a str>, BTreeMap<(usize, usize), Duration>) {
    let (mut names, mut round_trips) = (Vec::new(), BTreeMap::new());
    if net.regions.is_some() {
        names.extend(REGIONS);
        for (one, pings) in PINGS.iter().enumerate() {
            round_trips.extend(
                (one + 1..).zip(*pings).map(|(other, ms)| ((one, other), Duration::from_millis(*ms))),
            );
        }
    }
    for (one, others) in &net.round_trips.0 {
        for (other, round_trip) in &others.0 {
            let [one, other] = [one, other].map(|name| {
                names.iter().position(|known| *known == name.value).unwrap_or_else(|| {
                    names.push(&name.value);
                    names.len() - 1
                })
            });
            if one == other {
                let message = "a round trip lies between two zones";
                problems.add_with_help::<()>(
                    round_trip.span.clone(),
                    message,
                    "`net.latency` applies within one",
                );
            } else if round_trip.value < Duration::from_micros(1) {
                problems.add::<()>(round_trip.span.clone(), "a round trip takes at least 1us");
            }
            round_trips.insert((one.min(other), one.max(other)), round_trip.value);
        }
    }
    (names, round_trips)
}

fn places(
    list: &WithSpan<Vec<WithSpan<String>>>,
    names: &[&str],
    problems: &mut ProblemList,
) -> Option<Vec<usize>> {
    if list.value.is_empty() {
        return problems.add(list.span.clone(), "name at least one zone");
    }
    let place = |WithSpan { value: name, span }: &WithSpan<String>| {
        names.iter().position(|known| known == name).or_else(|| {
            problems.add_with_help(
                span.clone(),
                format!("unknown zone `{name}`"),
                suggest(name, names.iter().copied()),
            )
        })
    };
    Vec::from_iter(list.value.iter().map(place)).into_iter().collect()
}
