//! Validates the keys of a scenario's faults.

use std::collections::BTreeSet;
use std::time::Duration;

use run::commands::fault_kinds;
use serde::{Deserialize, Serialize};

use super::check::ScenarioBounds;
use super::decode::WithSpan;
use super::diagnostic::{ProblemList, Span};
use super::fault_details::SwarmOperator;
use super::fault_targets::{client_groups, no_such_node, targets};
use super::names::{Faults, ValidatedName};
use super::numbered;
use super::scalar::{Proportion, RandomizableField};
use super::sections::{Fault, Swarm};
use crate::plan::{
    Action, AwaitedCall, ClientGroups, Draw, KINDS, Kind, KindInfo, Length, Measures, Predicate, Scope,
    Settings, Target,
};
use crate::spec::FaultDetails;
use crate::units::format_duration;

/// A fault that repeats more often than this is rejected as a mistake.
const OCCURRENCES_MAX: u128 = 100_000;

/// The share of a swarm's seeds whose kills give new addresses, if it also has plain kills.
const NEW_ADDRESSES: f64 = 0.5;

/// A validated fault.
#[derive(Clone, Debug)]
pub(crate) struct FaultSpec {
    pub(crate) name: String,
    pub(crate) schedule: FaultTiming,
    pub(crate) before: Option<AwaitedCall>,
    pub(crate) awaits_step: bool,
    /// The action, with its draws not yet made.
    pub(crate) action: Action,
    /// Empty if the fault names no client.
    pub(crate) clients: ClientGroups,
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
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SwarmSpec {
    pub(crate) kinds: Vec<Kind>,
    /// The operator's commands and the services' own faults that the kind `operator` stands for.
    pub(crate) operators: Vec<SwarmOperator>,
    pub(crate) on: Draw<Proportion>,
    pub(crate) every: Draw<Duration>,
    pub(crate) lasts: Draw<Duration>,
    pub(crate) at_once: Draw<u32>,
    pub(crate) several: Draw<Proportion>,
    pub(crate) extreme: Draw<Proportion>,
    pub(crate) before_calls: Draw<Proportion>,
    pub(crate) after_steps: Draw<Proportion>,
    /// The share of the seeds whose kills give new addresses.
    pub(crate) new_addresses: f64,
    /// Whether the scenario leaves the kinds open.
    pub(crate) has_default_kinds: bool,
    pub(crate) fit: SwarmFit,
}

/// How far Seedbed fits a swarm to Linux programs. See `planning/fit.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum SwarmFit {
    /// The scenario sets the faults' times or lengths, turns the swarm off, or has no Linux programs.
    None,
    /// Seedbed chooses those.
    Faults,
    /// It also chooses the length of each run.
    Runs,
}

/// Returns the valid faults, and reports errors for the others.
pub(super) fn check(
    faults: &[WithSpan<Fault>],
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Vec<FaultSpec> {
    let names = fault_names(faults);
    let mut taken = BTreeSet::new();
    let mut specs = Vec::new();
    for (WithSpan { value: fault, span }, name) in faults.iter().zip(names) {
        let place = fault.name.as_ref().map_or(span, |name| &name.span);
        check_name(&name, place, problems);
        if !taken.insert(name.clone()) {
            problems.add::<()>(place.clone(), format!("another fault is named `{name}` too"));
        }
        let info = kind_info(&fault.kind.value);
        check_inapplicable_keys(fault, info, problems);
        check_program(&fault.kind, bounds, problems);
        if info.kind == Kind::Chance {
            check_point(fault, span, problems);
        }
        let schedule = schedule(fault, span, bounds, problems);
        let action = action(fault, info, span, bounds, problems);
        let clients = client_groups(fault, info, bounds, problems);
        let before = fault.before.as_ref().and_then(|name| {
            require_commands("before", &name.span, bounds, problems);
            AwaitedCall::all().find(|call| call.name() == name.value.text)
        });
        let after_step = fault.after_step.as_ref().filter(|given| given.value);
        after_step.iter().for_each(|given| require_protocol("after-step", &given.span, bounds, problems));
        let awaits_step = after_step.is_some();
        if let (Some(schedule), Some(action), true) = (schedule, action, fault.enabled) {
            specs.push(FaultSpec {
                name,
                schedule,
                before,
                awaits_step,
                action,
                clients,
                span: fault.kind.span.clone(),
            });
        }
    }
    specs
}

pub(super) fn fault_names(faults: &[WithSpan<Fault>]) -> Vec<String> {
    numbered(faults.iter().map(|WithSpan { value: fault, .. }| {
        (fault.name.as_ref().map(|name| name.value.as_str()), fault.kind.value.text)
    }))
}

pub(super) fn check_name(name: &str, span: &Span, problems: &mut ProblemList) {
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
    aim.iter().copied().chain(length).chain(measures).chain(settings).chain(detail_key(info)).collect()
}

/// The key that only a fault of this kind on commands has.
pub(super) fn detail_key(info: &KindInfo) -> Option<&'static str> {
    if is_operator(info) { Some("operator") } else { info.kind.damages_files().then_some("files") }
}

/// Whether the kind runs a command of the operator. The services' own faults have the same [`Kind`].
pub(super) fn is_operator(info: &KindInfo) -> bool {
    info.kind == Kind::Operator && !info.is_own()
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
        ("operator", place(&fault.operator)),
        ("files", place(&fault.files)),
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
        ("before", place(&fault.before), fault.when.is_none(), "a fault with `at` or `every`"),
        ("after-step", place(&fault.after_step), fault.when.is_none(), "a fault with `at` or `every`"),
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
    if kind_info(&name.value).kind.is_of_commands() && !bounds.commands {
        let message = format!("`{}` is for Linux programs", name.value.text);
        problems.add_with_help::<()>(
            name.span.clone(),
            message,
            "add a table [service.NAME], or `cluster.command`",
        );
    } else if kind_info(&name.value).kind.is_of_programs() && !bounds.programs {
        let message = format!("`{}` is for programs, and this cluster runs a protocol", name.value.text);
        problems.add_with_help::<()>(name.span.clone(), message, "name a program by `cluster.program`");
    }
}

fn require_commands(key: &str, span: &Span, bounds: ScenarioBounds, problems: &mut ProblemList) {
    if !bounds.commands {
        let message = format!("`{key}` waits for a system call, and only a Linux program makes those");
        problems.add_with_help::<()>(span.clone(), message, "add `cluster.command`, or leave it out");
    }
}

fn require_protocol(key: &str, span: &Span, bounds: ScenarioBounds, problems: &mut ProblemList) {
    if bounds.programs {
        let message = format!("`{key}` waits for an entry of a protocol's log, and a program shows none");
        problems.add_with_help::<()>(span.clone(), message, "leave it out");
    }
}

/// Validates a `chance` fault. Its point fires inside the program, which must test states and roles itself.
fn check_point(fault: &Fault, span: &Span, problems: &mut ProblemList) {
    if fault.name.is_none() {
        let help = "for seedbed::chance(\"short-batch\") that is name = \"short-batch\"";
        problems.add_with_help::<()>(span.clone(), "a chance needs the name of its point", help);
    }
    if let Some(before) = &fault.before {
        problems.add::<()>(before.span.clone(), "a chance cannot have `before`");
    }
    if let Some(when) = &fault.when {
        let help = "test the state in the program, beside the point";
        problems.add_with_help::<()>(when.span.clone(), "a chance cannot have `when`", help);
    }
    let targets = fault.target.iter().flat_map(|targets| &targets.value.0);
    for target in targets.filter(|target| target.value.node().is_some_and(Target::is_role)) {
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
    let why = match bounds.quiet < bounds.end {
        true => format!("faults end at {quiet}, because of `check.liveness.after-heal`"),
        false => format!("the run ends at {quiet}"),
    };
    let help = "let it strike earlier, or lengthen `budget.time`";
    problems.add_with_help(span.clone(), format!("it would strike at {first}, but {why}"), help)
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

pub(super) fn kind_info(name: &ValidatedName<Faults>) -> &'static KindInfo {
    fault_kinds().find(|info| info.name == name.text).expect("the fault kind was validated during decoding")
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
    let mut measures: Measures = info.usual();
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

/// Validates the swarm.
pub(super) fn check_swarm(
    swarm: &WithSpan<Swarm>,
    mut operators: Vec<SwarmOperator>,
    bounds: ScenarioBounds,
    problems: &mut ProblemList,
) -> Option<SwarmSpec> {
    let WithSpan { value: swarm, .. } = swarm;
    swarm
        .kinds
        .iter()
        .flatten()
        .chain(&swarm.more_kinds)
        .for_each(|name| check_program(name, bounds, problems));
    if swarm.before_calls.value.max().0 > 0.0 {
        require_commands("before-calls", &swarm.before_calls.span, bounds, problems);
    }
    if swarm.after_steps.value.max().0 > 0.0 {
        require_protocol("after-steps", &swarm.after_steps.span, bounds, problems);
    }
    if swarm.every.value.min() < Duration::from_millis(1) {
        return problems.add(swarm.every.span.clone(), "an interval is at least 1ms");
    }
    if swarm.at_once.value.min() == 0 {
        return problems.add(swarm.at_once.span.clone(), "`at-once` must be at least 1");
    }
    let mut drawn = match swarm.kinds {
        Some(_) => Vec::new(),
        None => {
            let usual = KINDS.iter().filter(|info| is_usual(info.kind, &operators, bounds));
            usual.chain(super::fault_details::usual_own_kinds(bounds.service_count)).collect()
        }
    };
    drawn.extend(swarm.kinds.iter().flatten().map(|name| kind_info(&name.value)));
    let mut listed = swarm.kinds.iter().flatten().chain(&swarm.more_kinds);
    if let Some(name) = listed.find(|name| is_operator(kind_info(&name.value)) && operators.is_empty()) {
        let help = "add a table [operator.NAME]";
        problems.add_with_help::<()>(name.span.clone(), "there is no operator's command to draw", help);
    }
    for more in swarm.more_kinds.iter().map(|name| kind_info(&name.value)) {
        if drawn.iter().all(|info| info.name != more.name) {
            drawn.push(more);
        }
    }
    if !drawn.iter().any(|info| is_operator(info)) {
        operators.clear();
    }
    let own = drawn.iter().filter(|info| info.is_own() && info.kind == Kind::Operator);
    operators.extend(own.map(|info| SwarmOperator::of_own_fault(info, &swarm.lasts.value.0)));
    let has = |name: &str| drawn.iter().any(|info| info.name == name);
    let new_addresses = match (has(FaultDetails::NEW_ADDRESS), has(Kind::Kill.info().name)) {
        (false, _) => 0.0,
        (true, true) => NEW_ADDRESSES,
        (true, false) => 1.0,
    };
    let mut kinds = Vec::from_iter(drawn.iter().map(|info| info.kind));
    if new_addresses > 0.0 {
        // A kill is drawn once, with or without a new address.
        let first =
            kinds.iter().position(|kind| *kind == Kind::Kill).expect("a new address comes with a kill");
        kinds.retain(|kind| *kind != Kind::Kill);
        kinds.insert(first, Kind::Kill);
    }
    Some(SwarmSpec {
        kinds,
        operators,
        on: swarm.on.value.0.clone(),
        every: swarm.every.value.0.clone(),
        lasts: swarm.lasts.value.0.clone(),
        at_once: swarm.at_once.value.0.clone(),
        several: swarm.several.0.clone(),
        extreme: swarm.extreme.0.clone(),
        before_calls: swarm.before_calls.value.0.clone(),
        after_steps: swarm.after_steps.value.0.clone(),
        new_addresses,
        has_default_kinds: swarm.kinds.is_none(),
        fit: SwarmFit::None,
    })
}

/// Whether a swarm draws a kind if it lists none.
fn is_usual(kind: Kind, operators: &[SwarmOperator], bounds: ScenarioBounds) -> bool {
    match kind {
        Kind::Operator => !operators.is_empty(),
        Kind::Stop | Kind::RollingRestart => bounds.services,
        Kind::ThreadStall => bounds.commands,
        // A local file system of Linux cuts a read short only at the file's end or at an error (`filemap_read`).
        Kind::ShortRead if bounds.commands => false,
        // The fault limit would withhold each of these, and they would crowd out others.
        _ if bounds.keeps_all_data && kind.takes_durable(&Settings::new()) => false,
        _ => kind.is_in_default_swarm() && (bounds.programs || !kind.is_of_programs()),
    }
}
