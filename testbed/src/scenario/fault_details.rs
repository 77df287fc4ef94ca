//! The tables `[operator.NAME]`, and the keys of faults that name services, operators or files.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::NodeId;
use run::spec::{CommandSpec, FaultDetails};
use serde::{Deserialize, Serialize};

use super::decode::{OneOrMany, WithSpan, section};
use super::diagnostic::{ProblemList, Span, suggest};
use super::fault::{check_name, fault_names, is_operator, kind_info};
use super::sections::{Fault, File};
use super::target::{Endpoint, PartitionGroups, TargetList};
use crate::plan::{Action, Draw, Kind, KindInfo, Length, Target, Targets, swarm_name_of_operator};

section! {
    /// A command of the operator, such as a compaction. The fault `operator` runs it on a node.
    Operator {
        /// The command. Its placeholders describe that node.
        "command" command: WithSpan<String>,
        /// The services on whose replicas it may run. Required if there are several.
        "among" among: Option<WithSpan<OneOrMany>>,
        /// The nodes on which it runs, unless a fault names others.
        "target" target: WithSpan<TargetList> = "@random",
        /// Time after which it is killed.
        #[schemars(with = "String")]
        "timeout" timeout: Duration = "10s",
        /// Whether swarms and hunts draw it.
        "swarm" is_in_swarm: bool = "true",
    }
}

/// An operator's command or a fault of the services' own, as a swarm draws it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SwarmOperator {
    /// The name of its faults.
    pub(crate) name: String,
    action: Action,
}

impl SwarmOperator {
    fn new(name: String, info: &KindInfo, targets: Vec<Target>) -> Self {
        let settings =
            info.settings.iter().map(|(setting, words)| (*setting, Draw::OneOf(words.to_vec()))).collect();
        let aim = Targets::Nodes(targets);
        Self { name, action: Action { kind: info.kind, aim, measures: info.usual(), settings, lasts: None } }
    }

    pub(super) fn of_own_fault(info: &KindInfo, lasts: &Draw<Duration>) -> Self {
        let mut own = Self::new(info.swarm_name(), info, vec![Target::Random]);
        own.action.lasts = (info.length != Length::Instant).then(|| lasts.clone());
        own
    }

    pub(crate) fn action(&self) -> Action {
        self.action.clone()
    }
}

/// The services' own faults that a swarm draws without a list of kinds.
pub(super) fn usual_own_kinds(services: usize) -> impl Iterator<Item = &'static KindInfo> {
    // With one service, faults of look-ups would mostly strike a test's own commands.
    let fewest =
        |name| if [FaultDetails::LOST_REPLY, FaultDetails::NEW_ADDRESS].contains(&name) { 1 } else { 2 };
    run::commands::fault_kinds().filter(move |info| info.is_own() && services >= fewest(info.name))
}

/// The details with which every fault of a kind begins.
fn details_of(info: &KindInfo) -> FaultDetails {
    let mut details = FaultDetails::default();
    details.own_kind = info.is_own().then(|| info.name.to_owned());
    details
}

/// The facts about faults that only a scenario with commands has.
#[derive(Default)]
pub(super) struct ResolvedFaults {
    pub(super) details: BTreeMap<String, FaultDetails>,
    pub(super) operators: Vec<SwarmOperator>,
}

struct Resolver<'a> {
    commands: Option<&'a CommandSpec>,
    nodes: u16,
    problems: &'a mut ProblemList,
}

/// Replaces the names of services in the faults' targets with their nodes, and reads the further keys.
pub(super) fn resolve(
    file: &mut File,
    commands: Option<&CommandSpec>,
    problems: &mut ProblemList,
) -> ResolvedFaults {
    let mut resolver = Resolver { commands, nodes: file.cluster.nodes.value.max(), problems };
    let mut resolved = ResolvedFaults::default();
    let mut operators = BTreeMap::new();
    for (name, operator) in &mut file.operators.0 {
        let details = resolver.operator(name, operator);
        if operator.is_in_swarm {
            let targets = operator.target.value.0.iter().filter_map(|target| target.value.node()).collect();
            resolved.operators.push(SwarmOperator::new(
                swarm_name_of_operator(&name.value),
                Kind::Operator.info(),
                targets,
            ));
            resolved.details.insert(swarm_name_of_operator(&name.value), details.clone());
        }
        operators.insert(name.value.as_str(), (details, &operator.target));
    }
    let in_swarm =
        file.swarm.iter().flat_map(|swarm| swarm.value.kinds.iter().flatten().chain(&swarm.value.more_kinds));
    let has_default_kinds = file.swarm.as_ref().is_some_and(|swarm| swarm.value.kinds.is_none());
    let usual = usual_own_kinds(if has_default_kinds { file.services.0.len() } else { 0 });
    for info in in_swarm.map(|name| kind_info(&name.value)).filter(|info| info.is_own()).chain(usual) {
        resolved.details.insert(info.swarm_name(), details_of(info));
    }
    for (name, WithSpan { value: fault, span }) in fault_names(&file.faults).into_iter().zip(&mut file.faults)
    {
        let info = kind_info(&fault.kind.value);
        let mut details = details_of(info);
        if is_operator(info) {
            let named = fault.operator.as_ref().or(fault.name.as_ref());
            match named.and_then(|name| operators.get(name.value.as_str())) {
                Some((of_operator, target)) => {
                    details = of_operator.clone();
                    fault.target.get_or_insert_with(|| (*target).clone());
                }
                None => resolver.refuse_operator(named, span, &Vec::from_iter(operators.keys().copied())),
            }
        }
        resolver.fault(fault, &mut details);
        if details != FaultDetails::default() {
            resolved.details.insert(name, details);
        }
    }
    resolved
}

impl Resolver<'_> {
    fn refuse(&mut self, span: &Span, message: impl Into<String>, help: impl Into<String>) {
        self.problems.add_with_help::<()>(span.clone(), message, help);
    }

    fn refuse_operator(&mut self, name: Option<&WithSpan<String>>, fault: &Span, known: &[&str]) {
        match name {
            _ if known.is_empty() => {
                self.refuse(fault, "there is no operator's command", "add a table [operator.NAME]")
            }
            Some(WithSpan { value: name, span }) => {
                self.refuse(
                    span,
                    format!("there is no table [operator.{name}]"),
                    suggest(name, known.iter().copied()),
                );
            }
            None => {
                self.refuse(fault, "the fault names no command", format!("add operator = \"{}\"", known[0]))
            }
        }
    }

    fn operator(&mut self, name: &WithSpan<String>, given: &mut Operator) -> FaultDetails {
        check_name(&name.value, &name.span, self.problems);
        let mut details = FaultDetails::default();
        details.operator = Some(name.value.clone());
        details.among = given.among.as_ref().map(|among| self.replicas(among));
        self.expand(&mut given.target.value.0);
        let targets = &given.target.value.0;
        let is_named = targets.iter().all(|target| target.value.node().and_then(Target::node).is_some());
        if details.among.is_none() && !is_named && self.commands.is_some_and(|it| it.services.len() > 1) {
            self.refuse(
                &name.span,
                "the command could run on any service",
                "name its service, as in among = \"db\"",
            );
        }
        if let Some(test) = self.commands.and_then(|it| it.test.as_ref()).filter(|_| !is_named) {
            details.among.get_or_insert_with(|| (1..test.node.0).map(NodeId).collect());
        }
        for WithSpan { value: target, span } in targets {
            match target.node() {
                Some(Target::Node(node)) if node.0 > self.nodes => {
                    self.refuse(
                        span,
                        format!("there is no node {node}"),
                        "name a replica, or a role such as @random",
                    );
                }
                None | Some(Target::Subject | Target::Zone) => {
                    self.refuse(
                        span,
                        format!("`{target}` cannot be an operator's target"),
                        "name a node, or @random",
                    );
                }
                _ => self.check_reach(*target, span, Kind::Operator, &details),
            }
        }
        details
    }

    fn fault(&mut self, fault: &mut Fault, details: &mut FaultDetails) {
        let kind = kind_info(&fault.kind.value).kind;
        if let Some(among) = &fault.among {
            details.among = Some(self.replicas(among));
        }
        if let Some(WithSpan { value: pattern, span }) = &fault.files {
            if self.commands.is_none() {
                self.refuse(span, "`files` applies only to Linux programs", "leave it out");
            } else if let Err(why) = FaultDetails::check_pattern(pattern) {
                self.refuse(span, format!("this is no pattern of paths: {why}"), "for example \"db/*.wal\"");
            }
            // The paths of a disk start at `/data`, but those of an image at `/`.
            let within = ["{data}/", "/data/"].iter().find_map(|root| pattern.strip_prefix(root));
            let has_images = self.commands.is_some_and(|commands| commands.containers().next().is_some());
            details.files = Some(match within {
                Some(within) if has_images => format!("/data/{within}"),
                within => within.unwrap_or(pattern).to_owned(),
            });
        }
        let mut lists = Vec::from_iter(fault.target.as_mut().map(|targets| &mut targets.value.0));
        if let Some(PartitionGroups::Listed(groups)) = fault.groups.as_mut().map(|groups| &mut groups.value) {
            lists.extend(groups.iter_mut().map(|group| &mut group.value));
        }
        for list in lists {
            self.expand(list);
            for WithSpan { value: target, span } in list.iter() {
                self.check_reach(*target, span, kind, details);
            }
        }
    }

    /// Reports a named node that a fault would skip.
    fn check_reach(&mut self, target: Endpoint, span: &Span, kind: Kind, details: &FaultDetails) {
        let Some((node, commands)) = target.node().and_then(Target::node).zip(self.commands) else { return };
        let name = commands.node_names().of(node);
        let is_spared =
            commands.replica(node).is_some_and(|(service, _)| service.is_spared_from(kind, details));
        if details.among.as_ref().is_some_and(|among| !among.contains(&node)) {
            self.refuse(
                span,
                format!("{name} is no replica of the services in `among`"),
                "leave one of the two out",
            );
        } else if is_spared && commands.replica(node).is_some_and(|(service, _)| service.is_dependency) {
            let help = "name another node, or set dependency = false for its service";
            self.refuse(span, format!("{name} is a dependency, and is spared from this fault"), help);
        } else if is_spared {
            self.refuse(
                span,
                format!("{name} is spared from faults"),
                "name another node, or do not spare its service",
            );
        } else if commands.test_on(node).is_some_and(|test| test.is_spared) && !kind.is_of_network() {
            self.refuse(
                span,
                "faults strike only the network of the test's machine",
                "set test.spared = false",
            );
        }
    }

    fn replicas(&mut self, among: &WithSpan<OneOrMany>) -> Vec<NodeId> {
        if among.value.0.is_empty() {
            self.refuse(&among.span, "the list is empty", "name a service, or leave it out");
        }
        among.value.0.iter().flat_map(|name| self.nodes_named(&name.value, &name.span)).collect()
    }

    fn expand(&mut self, targets: &mut Vec<WithSpan<Endpoint>>) {
        for target in std::mem::take(targets) {
            let Endpoint::Named(name) = target.value else {
                targets.push(target);
                continue;
            };
            let nodes = self
                .nodes_named(name, &target.span)
                .into_iter()
                .map(|node| Endpoint::Node(Target::Node(node)));
            targets.extend(nodes.map(|value| WithSpan { value, span: target.span.clone() }));
        }
    }

    /// The nodes of a service, or a single one.
    fn nodes_named(&mut self, name: &str, span: &Span) -> Vec<NodeId> {
        let Some(commands) = self.commands.filter(|commands| commands.fixed_nodes().is_some()) else {
            self.refuse(
                span,
                "the scenario has no services",
                "add a table [service.NAME], or leave this out",
            );
            return vec![NodeId(1)];
        };
        let names = commands.node_names();
        commands.nodes_of(name).or_else(|| Some(vec![names.find(name)?])).unwrap_or_else(|| {
            let services = commands.services.iter().map(|service| service.name.as_str());
            let roles = Target::ROLES.map(|(name, _)| name);
            let help = suggest(name, services.chain(names.all().iter().map(String::as_str)).chain(roles));
            self.refuse(span, format!("`{name}` names no service or replica"), help);
            // A stand-in keeps later checks from calling the list empty.
            vec![NodeId(1)]
        })
    }
}
