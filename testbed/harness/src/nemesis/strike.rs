//! Turns a resolved action into faults of the world.

use contract::{Address, ClientId, NodeId};
use sim::config::Links;
use sim::fault::{ClientPause, Fault, Planned, Struck};

use crate::spec::plan::{Action, Kind, Scope, Setting, Shape, Target, Targets, Word};

/// Returns the faults that implement an action. `clients` holds the clients of each group, if the fault names any.
///
/// # Panics
/// If the action is not fully resolved, or is an operator's request.
pub(crate) fn faults(action: &Action, clients: &[Vec<ClientId>]) -> Planned {
    // Inject an upgrade as a process kill. Unlike a power loss, a kill keeps unsynced writes.
    let kind = if action.kind == Kind::Upgrade { Kind::Kill } else { action.kind };
    let row =
        kind.row().expect("the simulator should implement every kind of fault that is injected into it");
    let of_group = |group: usize| clients.get(group).map_or(&[][..], Vec::as_slice);
    let struck = match &action.aim {
        Targets::Groups(groups) if clients.is_empty() => {
            Struck::Groups(groups.iter().map(|group| nodes(group)).collect())
        }
        Targets::Groups(groups) => {
            let groups = groups.iter().enumerate().map(|(index, group)| addresses(group, of_group(index)));
            Struck::Shape(Links::between_endpoints(groups.collect()))
        }
        Targets::Shape(shape, order) => Struck::Shape(shape_links(*shape, &nodes(order))),
        Targets::Nodes(targets) if row.scope == Scope::Links && *targets == [Target::Rest] => {
            Struck::Links(Links::all())
        }
        Targets::Nodes(targets) if targets.is_empty() && of_group(0).is_empty() => return Vec::new(),
        Targets::Nodes(targets) if row.scope == Scope::Links => {
            Struck::Links(links(addresses(targets, of_group(0)), action.setting(Setting::Direction)))
        }
        Targets::Nodes(targets) => Struck::Nodes(nodes(targets)),
    };
    let mut faults = row.faults(struck, action);
    if kind == Kind::Pause {
        for client in of_group(0).iter() {
            faults.push((Fault::ClientPause(ClientPause::new(*client)), None));
        }
    }
    faults
}

fn addresses(targets: &[Target], clients: &[ClientId]) -> Vec<Address> {
    nodes(targets)
        .into_iter()
        .map(Address::Node)
        .chain(clients.iter().copied().map(Address::Client))
        .collect()
}

/// Returns the nodes of resolved targets.
pub(super) fn nodes(targets: &[Target]) -> Vec<NodeId> {
    let node = |target: &Target| {
        target.node().unwrap_or_else(|| {
            unreachable!("the fault target {target} should have been resolved to a node id")
        })
    };
    targets.iter().map(node).collect()
}

fn shape_links(shape: Shape, order: &[NodeId]) -> Vec<Links> {
    let Some((middle, others)) = order.split_first() else { return Vec::new() };
    let addresses = |nodes: &[NodeId]| nodes.iter().copied().map(Address::Node).collect::<Vec<_>>();
    let one_way = |from: &[NodeId], to: &[NodeId]| {
        let named = !from.is_empty() && !to.is_empty();
        named
            .then(|| Links { from: addresses(from), to: addresses(to), both_ways: false })
            .into_iter()
            .collect()
    };
    match shape {
        Shape::Bridge => Links::bridge(order),
        Shape::Ring => Links::ring(order),
        Shape::Chained => Links::chained(order),
        Shape::Constrained => Links::constrained(order),
        Shape::OneWay => {
            let (first, second) = order.split_at(order.len().div_ceil(2));
            one_way(first, second)
        }
        Shape::IsolateInbound => one_way(others, &[*middle]),
        Shape::IsolateOutbound => one_way(&[*middle], others),
    }
}

fn links(named: Vec<Address>, direction: Word) -> Links {
    match direction {
        Word::In => Links { to: named, ..Links::default() },
        Word::Out => Links { from: named, ..Links::default() },
        _ => Links { from: named, both_ways: true, ..Links::default() },
    }
}
