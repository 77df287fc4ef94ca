//! Validates the keys and targets of a scenario's faults.

use std::collections::BTreeSet;
use std::time::Duration;

use contract::NodeId;

use super::check::ScenarioBounds;
use super::decode::WithSpan;
use super::diagnostic::{ProblemList, Span};
use super::names::{Faults, ValidatedName};
use super::numbered;
use super::scalar::{Proportion, RandomizableField};
use super::sections::{Fault, Swarm};
use super::target::PartitionGroups;
use crate::plan::{
    Action, Draw, KINDS, Kind, KindInfo, Length, Measures, Predicate, Scope, Settings, Target, Targets,
};
use crate::units::format_duration;

/// A fault that repeats more often than this is rejected as a mistake.
const OCCURRENCES_MAX: u128 = 100_000;

/// A validated fault.
#[derive(Clone, Debug)]
pub(crate) struct FaultSpec {
    pub(crate) name: String,
    pub(crate) schedule: FaultTiming,
    /// The action, with its draws not yet made.
    pub(crate) action: Action,
    /// The span of its `kind`.
    pub(crate) span: Span,
}

/// When a fault strikes.
#[derive(Clone, Debug)]
pub(crate) enum FaultTiming {
    At(Draw<Duration>),
    /// One interval after `from`, and then after each further interval.
    Every {
        interval: Draw<Duration>,
        from: Draw<Duration>,
    },
    When {
        condition: Predicate,
        probability: Draw<Proportion>,
        at_most: Draw<u32>,
    },
}

/// A validated swarm.
#[derive(Clone, Debug)]
pub(crate) struct SwarmSpec {
    pub(crate) kinds: Vec<Kind>,
    pub(crate) on: Draw<Proportion>,
    pub(crate) every: Draw<Duration>,
    pub(crate) lasts: Draw<Duration>,
    pub(crate) at_once: Draw<u32>,
    pub(crate) extreme: Draw<Proportion>,
}

/// Returns the valid faults, and reports errors for the others.
pub(super) fn check(
    faults: &[WithSpan<Fault>],
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Vec<FaultSpec> {
    let names = numbered(faults.iter().map(|WithSpan { value: fault, .. }| {
        (fault.name.as_ref().map(|name| name.value.as_str()), fault.kind.value.text)
    }));
    let mut taken = BTreeSet::new();
    let mut specs = Vec::new();
    for (WithSpan { value: fault, span }, name) in faults.iter().zip(names) {
        let place = fault.name.as_ref().map_or(span, |name| &name.span);
        check_name(&name, place, problems);
        if !taken.insert(name.clone()) {
            problems.add::<()>(place.clone(), format!("another fault is named `{name}` too"));
        }
        let info = kind(&fault.kind.value).info();
        check_inapplicable_keys(fault, info, problems);
        check_program(&fault.kind, bounds, problems);
        if info.kind == Kind::Chance {
            check_point(fault, span, problems);
        }
        let schedule = schedule(fault, span, bounds, problems);
        let action = action(fault, info, span, bounds, problems);
        if let (Some(schedule), Some(action), true) = (schedule, action, fault.enabled) {
            specs.push(FaultSpec { name, schedule, action, span: fault.kind.span.clone() });
        }
    }
    specs
}

fn check_name(name: &str, span: &Span, problems: &mut ProblemList) {
    let allowed = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
    if name.is_empty() || !name.chars().all(allowed) {
        problems.add_with_help::<()>(
            span.clone(),
            format!("`{name}` cannot be a fault's name"),
            "names are made of letters, digits, `-` and `_`",
        );
    }
}

/// The key that says how long a fault lasts.
pub(super) fn length_key(length: Length) -> Option<&'static str> {
    match length {
        Length::For => Some("for"),
        Length::Restart => Some("restart-after"),
        Length::Instant => None,
    }
}

/// The keys of a fault kind, excluding the scheduling keys.
pub fn keys(info: &KindInfo) -> Vec<&'static str> {
    let aim: &[_] = if info.scope == Scope::Groups { &["groups", "target"] } else { &["target"] };
    let length = length_key(info.length);
    let measures = info.measures.iter().map(|(measure, ..)| measure.name());
    let settings = info.settings.iter().map(|(setting, _)| setting.name());
    aim.iter().copied().chain(length).chain(measures).chain(settings).collect()
}

/// Reports keys that do not apply to the fault's kind or schedule.
fn check_inapplicable_keys(fault: &Fault, info: &KindInfo, problems: &mut ProblemList) {
    fn place<T>(field: &Option<WithSpan<T>>) -> Option<Span> {
        field.as_ref().map(|at| at.span.clone())
    }
    let own = keys(info);
    let mut given = vec![
        ("groups", place(&fault.groups)),
        ("target", place(&fault.target)),
        ("for", place(&fault.lasts)),
        ("restart-after", place(&fault.restart_after)),
    ];
    let parameters = &fault.parameters;
    given.extend(parameters.measures.iter().map(|(measure, at)| (measure.name(), Some(at.span.clone()))));
    given.extend(parameters.settings.iter().map(|(setting, at)| (setting.name(), Some(at.span.clone()))));
    for (key, span) in given {
        if let (Some(span), false) = (span, own.contains(&key)) {
            let message = format!("a {} has no `{key}`", info.name);
            problems.add_with_help::<()>(span, message, format!("it has {}", own.join(", ")));
        }
    }
    let belongs = [
        ("from", place(&fault.from), fault.every.is_some(), "a fault with `every`"),
        ("probability", place(&fault.probability), fault.when.is_some(), "a fault with `when`"),
        ("at-most", place(&fault.at_most), fault.when.is_some(), "a fault with `when`"),
    ];
    for (key, span, fits, owner) in belongs {
        if let (Some(span), false) = (span, fits) {
            problems.add::<()>(span, format!("`{key}` belongs to {owner}"));
        }
    }
}

/// Reports a program-only fault in a cluster that runs a protocol.
fn check_program(name: &WithSpan<ValidatedName<Faults>>, bounds: ScenarioBounds, problems: &mut ProblemList) {
    if kind(&name.value).is_of_programs() && !bounds.programs {
        let message = format!("`{}` is for programs, and this cluster runs a protocol", name.value.text);
        problems.add_with_help::<()>(name.span.clone(), message, "name a program by `cluster.program`");
    }
}

/// Validates a `chance` fault. Its point fires inside the program, which must test states and roles itself.
fn check_point(fault: &Fault, span: &Span, problems: &mut ProblemList) {
    if fault.name.is_none() {
        let help = "for seedbed::chance(\"short-batch\") that is name = \"short-batch\"";
        problems.add_with_help::<()>(span.clone(), "a chance needs the name of its point", help);
    }
    if let Some(when) = &fault.when {
        let help = "test the state in the program, beside the point";
        problems.add_with_help::<()>(when.span.clone(), "a chance cannot have `when`", help);
    }
    let targets = fault.target.iter().flat_map(|targets| &targets.value.0);
    for target in targets.filter(|target| target.value.is_role()) {
        let message = format!("a chance cannot target the role `{}`", target.value);
        problems.add_with_help::<()>(target.span.clone(), message, "test the role in the program");
    }
}

fn schedule(
    fault: &Fault,
    span: &Span,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<FaultTiming> {
    match (&fault.at, &fault.every, &fault.when) {
        (Some(at), None, None) => {
            in_time(at.value.min(), &at.span, bounds, problems)?;
            check_end(fault, at, bounds, problems)?;
            Some(FaultTiming::At(at.value.0.clone()))
        }
        (None, Some(every), None) => {
            let from = fault.from.as_ref().map_or(Draw::Fixed(Duration::ZERO), |from| from.value.0.clone());
            if every.value.min().is_zero() {
                return problems.add(every.span.clone(), "an interval must be more than 0");
            }
            in_time(from.min() + every.value.min(), &every.span, bounds, problems)?;
            let occurrences = bounds.quiet.as_nanos() / every.value.min().as_nanos();
            if occurrences > OCCURRENCES_MAX {
                let message = format!("it would strike up to {occurrences} times in one run");
                return problems.add_with_help(every.span.clone(), message, "use a longer interval");
            }
            Some(FaultTiming::Every { interval: every.value.0.clone(), from })
        }
        (None, None, Some(when)) => {
            if let Some(node) = when.value.nodes().into_iter().find(|node| node.0 > bounds.nodes) {
                return no_such_node(node, &when.span, bounds, problems);
            }
            Some(FaultTiming::When {
                condition: when.value.clone(),
                probability: fault
                    .probability
                    .as_ref()
                    .map_or(Draw::Fixed(Proportion(1.0)), |at| at.value.0.clone()),
                at_most: fault.at_most.as_ref().map_or(Draw::Fixed(20), |at| at.value.0.clone()),
            })
        }
        (None, None, None) => problems.add_with_help(
            span.clone(),
            "the fault does not say when it strikes",
            "give it one of `at`, `every`, `when`",
        ),
        (at, every, when) => {
            let spans = [
                at.as_ref().map(|at| &at.span),
                every.as_ref().map(|at| &at.span),
                when.as_ref().map(|at| &at.span),
            ];
            let last =
                spans.into_iter().flatten().max_by_key(|span| span.start).expect(
                    "a fault with conflicting triggers sets at least two of `at`, `every` and `when`",
                );
            problems.add_with_help(
                last.clone(),
                "the fault says more than once when it strikes",
                "keep one of `at`, `every`, `when`",
            )
        }
    }
}

/// Reports a fault that would first strike too late.
fn in_time(first: Duration, span: &Span, bounds: ScenarioBounds, problems: &mut ProblemList) -> Option<()> {
    if first < bounds.quiet {
        return Some(());
    }
    let (first, quiet) = (format_duration(first), format_duration(bounds.quiet));
    let why = if bounds.quiet < bounds.end { "the quiet tail begins" } else { "the run ends" };
    problems.add(span.clone(), format!("it would strike at {first}, but {why} at {quiet}"))
}

/// Reports a fault that would always outlast the run, which indicates a mistake.
fn check_end(
    fault: &Fault,
    at: &WithSpan<RandomizableField<Duration>>,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<()> {
    let Some(lasts) = &fault.lasts else { return Some(()) };
    let end = at.value.min() + lasts.value.min();
    if end <= bounds.end {
        return Some(());
    }
    let (end, run) = (format_duration(end), format_duration(bounds.end));
    let message = format!("it would last until {end}, but the run ends at {run}");
    problems.add_with_help(lasts.span.clone(), message, "shorten `for`, or lengthen `budget.time`")
}

fn kind(name: &ValidatedName<Faults>) -> Kind {
    KINDS
        .iter()
        .find(|info| info.name == name.text)
        .expect("the fault kind was validated during decoding")
        .kind
}

fn action(
    fault: &Fault,
    info: &KindInfo,
    span: &Span,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<Action> {
    let aim = targets(fault, info, bounds, problems);
    let lasts = match info.length {
        Length::Instant => None,
        Length::For => match &fault.lasts {
            Some(lasts) => Some(lasts.value.0.clone()),
            None => {
                let help = "say how long it lasts, for example for = \"5s\"";
                return problems.add_with_help(span.clone(), format!("the {} has no `for`", info.name), help);
            }
        },
        Length::Restart => match &fault.restart_after {
            Some(after) => Some(after.value.0.clone()),
            None => {
                let help = "say when the node comes back, for example restart-after = \"1s\"";
                let message = format!("the {} has no `restart-after`", info.name);
                return problems.add_with_help(span.clone(), message, help);
            }
        },
    };
    let mut measures: Measures = info.kind.usual();
    measures.extend(fault.parameters.measures.iter().map(|(measure, at)| (*measure, at.value.clone())));
    let mut settings = Settings::new();
    for (setting, at) in &fault.parameters.settings {
        let known =
            info.settings.iter().find(|(known, _)| known == setting).map_or(&[][..], |(_, words)| words);
        let fits = match &at.value {
            Draw::Fixed(word) => known.contains(word),
            Draw::OneOf(choices) => choices.iter().all(|word| known.contains(word)),
            Draw::Range { .. } => false,
        };
        if !fits && !known.is_empty() {
            let names: Vec<_> = known.iter().map(|word| word.name()).collect();
            let message = format!("`{}` is one of {}", setting.name(), names.join(", "));
            problems.add::<()>(at.span.clone(), message);
        }
        settings.insert(*setting, at.value.clone());
    }
    Some(Action { kind: info.kind, aim: aim?, measures, settings, lasts })
}

/// The targets of a fault.
fn targets(
    fault: &Fault,
    info: &KindInfo,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<Targets> {
    let state_aware = fault.when.is_some();
    let targets = match &fault.target {
        None => None,
        Some(targets) => Some(check_targets(&targets.value.0, &targets.span, state_aware, bounds, problems)?),
    };
    let usual = if state_aware { Target::Subject } else { info.kind.target() };
    if info.scope != Scope::Groups {
        let usual = if info.scope == Scope::Links { Target::Rest } else { usual };
        return Some(Targets::Nodes(targets.unwrap_or_else(|| vec![usual])));
    }
    if bounds.nodes < 2 {
        return problems.add(fault.kind.span.clone(), "a partition needs two nodes");
    }
    let middle = match (targets.as_deref(), &fault.target) {
        (None, _) => usual,
        (Some([one]), _) if one.least(bounds.nodes) == 1 && !matches!(one, Target::Rest | Target::Zone) => {
            *one
        }
        (_, target) => {
            let span = target
                .as_ref()
                .expect("`target` is set here, because an earlier match arm handles `None`")
                .span
                .clone();
            return problems.add(span, "a partition's `target` must be one node");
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
    targets: &[WithSpan<Target>],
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
    let checked: Vec<Target> = checked.into_iter().collect::<Option<_>>()?;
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

fn no_such_node<T>(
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
    target: &WithSpan<Target>,
    state_aware: bool,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<Target> {
    match target.value {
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
        known => Some(known),
    }
}

fn groups(
    listed: &[WithSpan<Vec<WithSpan<Target>>>],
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
    let mut named: Vec<Target> = Vec::new();
    for group in listed {
        if group.value.is_empty() {
            fits = false;
            problems.add::<()>(group.span.clone(), "the group is empty");
        }
        for target in &group.value {
            fits &= check_target(target, state_aware, bounds, problems).is_some();
            if target.value != Target::Random && named.contains(&target.value) {
                fits = false;
                problems.add::<()>(target.span.clone(), format!("`{}` is in a group already", target.value));
            }
            named.push(target.value);
        }
    }
    if fits {
        check_number(&named, span, bounds, problems)?;
    }
    let plain = listed.iter().map(|group| group.value.iter().map(|target| target.value).collect());
    fits.then(|| Targets::Groups(plain.collect()))
}

/// Validates the swarm.
pub(super) fn check_swarm(
    swarm: &WithSpan<Swarm>,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<SwarmSpec> {
    let WithSpan { value: swarm, .. } = swarm;
    swarm.kinds.iter().flatten().for_each(|name| check_program(name, bounds, problems));
    if swarm.every.value.min() < Duration::from_millis(1) {
        return problems.add(swarm.every.span.clone(), "an interval is at least 1ms");
    }
    if swarm.at_once.value.min() == 0 {
        return problems.add(swarm.at_once.span.clone(), "`at-once` must be at least 1");
    }
    Some(SwarmSpec {
        kinds: match &swarm.kinds {
            Some(kinds) => kinds.iter().map(|name| kind(&name.value)).collect(),
            None => {
                let all = KINDS.iter().map(|info| info.kind);
                all.filter(|kind| bounds.programs || !kind.is_of_programs()).collect()
            }
        },
        on: swarm.on.value.0.clone(),
        every: swarm.every.value.0.clone(),
        lasts: swarm.lasts.value.0.clone(),
        at_once: swarm.at_once.value.0.clone(),
        extreme: swarm.extreme.0.clone(),
    })
}
