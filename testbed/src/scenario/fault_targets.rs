//! Validates the nodes and clients that a fault names.

use contract::NodeId;

use super::check::ScenarioBounds;
use super::decode::WithSpan;
use super::diagnostic::{ProblemList, Span};
use super::sections::Fault;
use super::target::{Endpoint, PartitionGroups};
use crate::plan::{ClientGroups, ClientTarget, Kind, KindInfo, Scope, Target, Targets, Word};

/// The groups that a fault lists, or else its `target` as a single group.
fn listed(fault: &Fault) -> Vec<&[WithSpan<Endpoint>]> {
    match fault.groups.as_ref().map(|groups| &groups.value) {
        Some(PartitionGroups::Listed(groups)) => groups.iter().map(|group| &group.value[..]).collect(),
        _ => fault.target.iter().map(|targets| &targets.value.0[..]).collect(),
    }
}

fn nodes_among(targets: &[WithSpan<Endpoint>]) -> Vec<Target> {
    targets.iter().filter_map(|target| target.value.node()).collect()
}

/// The clients that a fault strikes. Reports those that it cannot strike.
pub(super) fn client_groups(
    fault: &Fault,
    info: &KindInfo,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> ClientGroups {
    let mut groups = ClientGroups::new();
    for targets in listed(fault) {
        groups.push(targets.iter().filter_map(|target| target.value.client()).collect());
        for WithSpan { value, span } in targets {
            if let Some((message, help)) = value.client().and_then(|client| refusal(client, info, bounds)) {
                problems.add_with_help::<()>(span.clone(), message, help);
            }
        }
    }
    if groups.iter().all(Vec::is_empty) {
        return Vec::new();
    }
    for (_, given) in fault.parameters.settings.iter().filter(|(_, given)| given.value.may_be(Word::Stops)) {
        let message = "a client's clock cannot stop, because it times the history";
        problems.add_with_help::<()>(given.span.clone(), message, "leave `clock` out");
    }
    groups
}

/// Why a fault cannot strike a client, and the remedy.
fn refusal(client: ClientTarget, info: &KindInfo, bounds: ScenarioBounds) -> Option<(String, &'static str)> {
    Some(match client {
        _ if !info.kind.strikes_clients() => (
            format!("the fault `{}` cannot strike a client", info.name),
            "`pause`, `partition` and the faults of links can",
        ),
        _ if info.kind == Kind::Pause && bounds.machine => (
            "the clients of a shared machine are one process".to_owned(),
            "remove [machine] to pause a client",
        ),
        ClientTarget::Client(client) if client.0 > bounds.clients => {
            (format!("there is no client {client}"), "raise `cluster.clients`")
        }
        ClientTarget::LockHolder if !bounds.locks => {
            ("no client takes a lock".to_owned(), "add a workload with kind = \"lock\"")
        }
        _ => return None,
    })
}

/// The nodes that a fault strikes.
pub(super) fn targets(
    fault: &Fault,
    info: &KindInfo,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<Targets> {
    let state_aware = fault.when.is_some() || fault.after_step.as_ref().is_some_and(|given| given.value);
    let targets = match &fault.target {
        None => None,
        Some(targets) => Some(check_targets(&targets.value.0, &targets.span, state_aware, bounds, problems)?),
    };
    let usual = if state_aware { Target::Subject } else { info.kind.target() };
    if info.scope != Scope::Groups {
        let usual = if info.scope == Scope::Links { Target::Rest } else { usual };
        return Some(Targets::Nodes(targets.unwrap_or_else(|| vec![usual])));
    }
    if bounds.nodes < 2 && !listed(fault).concat().iter().any(|target| target.value.client().is_some()) {
        return problems.add(fault.kind.span.clone(), "a partition needs two nodes");
    }
    let middle = match (targets.as_deref(), &fault.target) {
        (None, _) => usual,
        (Some([one]), Some(given))
            if given.value.0.len() == 1
                && one.least(bounds.nodes) == 1
                && !matches!(one, Target::Rest | Target::Zone) =>
        {
            *one
        }
        (_, target) => {
            let span = target
                .as_ref()
                .expect("`target` is set here, because an earlier match arm handles `None`")
                .span
                .clone();
            let help = "to cut off others, list them, as in groups = [[\"c1\"], [\"*\"]]";
            return problems.add_with_help(span, "a partition's `target` must be one node", help);
        }
    };
    let has_middle = matches!(
        fault.groups.as_ref().map(|groups| &groups.value),
        Some(PartitionGroups::IsolateOne | PartitionGroups::Shape(_))
    );
    if let (Some(target), false) = (&fault.target, has_middle) {
        let message = "`target` is the centre of a shape, but this partition has no shape";
        problems.add_with_help::<()>(target.span.clone(), message, "for example groups = \"isolate-one\"");
    }
    match fault.groups.as_ref().map(|groups| (&groups.value, &groups.span)) {
        None | Some((PartitionGroups::RandomHalves, _)) => Some(Targets::Groups(Vec::new())),
        Some((PartitionGroups::IsolateOne, _)) => {
            Some(Targets::Groups(vec![vec![middle], vec![Target::Rest]]))
        }
        Some((PartitionGroups::Shape(shape), _)) => Some(Targets::Shape(*shape, vec![middle, Target::Rest])),
        Some((PartitionGroups::Listed(listed), span)) => groups(listed, span, state_aware, bounds, problems),
    }
}

fn check_targets(
    targets: &[WithSpan<Endpoint>],
    span: &Span,
    state_aware: bool,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<Vec<Target>> {
    if targets.is_empty() {
        return problems.add(span.clone(), "the list of targets is empty");
    }
    let checked: Vec<_> =
        targets.iter().map(|target| check_target(target, state_aware, bounds, problems)).collect();
    checked.into_iter().collect::<Option<()>>()?;
    let checked = nodes_among(targets);
    check_number(&checked, span, bounds, problems)?;
    Some(checked)
}

/// Reports targets that need more nodes than the cluster has.
fn check_number(
    targets: &[Target],
    span: &Span,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<()> {
    let needed: u32 = targets.iter().map(|target| u32::from(target.least(bounds.nodes))).sum();
    if needed <= u32::from(bounds.nodes) {
        return Some(());
    }
    problems.add(span.clone(), format!("this needs {needed} nodes, and there are {}", bounds.nodes))
}

pub(super) fn no_such_node<T>(
    node: NodeId,
    span: &Span,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<T> {
    let nodes = bounds.nodes;
    let help =
        if nodes == 1 { "the only node is n1".to_owned() } else { format!("the nodes are n1 to n{nodes}") };
    problems.add_with_help(span.clone(), format!("there is no node {node}"), help)
}

fn check_target(
    target: &WithSpan<Endpoint>,
    state_aware: bool,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<()> {
    let Endpoint::Node(node) = target.value else { return Some(()) };
    match node {
        Target::Node(node) if node.0 > bounds.nodes => no_such_node(node, &target.span, bounds, problems),
        Target::Subject if !state_aware => problems.add_with_help(
            target.span.clone(),
            "`@subject` is the node that matches `when`, but this fault has no `when`",
            "use it with `when`, or choose `@leader` or `@random`",
        ),
        Target::Zone if !bounds.zones => problems.add_with_help(
            target.span.clone(),
            "there are no zones",
            "name them, as in [net] zones = [[\"n1\", \"n2\"], [\"n3\"]]",
        ),
        _ => Some(()),
    }
}

fn groups(
    listed: &[WithSpan<Vec<WithSpan<Endpoint>>>],
    span: &Span,
    state_aware: bool,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<Targets> {
    if listed.len() < 2 {
        let help = "add [\"*\"] for all other nodes";
        return problems.add_with_help(span.clone(), "a partition has at least two groups", help);
    }
    let mut fits = true;
    let mut named: Vec<Endpoint> = Vec::new();
    for group in listed {
        if group.value.is_empty() {
            fits = false;
            problems.add::<()>(group.span.clone(), "the group is empty");
        }
        for target in &group.value {
            fits &= check_target(target, state_aware, bounds, problems).is_some();
            let is_drawn = matches!(
                target.value,
                Endpoint::Node(Target::Random) | Endpoint::Client(ClientTarget::Random)
            );
            if !is_drawn && named.contains(&target.value) {
                fits = false;
                problems.add::<()>(target.span.clone(), format!("`{}` is in a group already", target.value));
            }
            named.push(target.value);
        }
    }
    if fits {
        check_number(&Vec::from_iter(named.into_iter().filter_map(Endpoint::node)), span, bounds, problems)?;
    }
    let plain = listed.iter().map(|group| nodes_among(&group.value));
    fits.then(|| Targets::Groups(plain.collect()))
}
