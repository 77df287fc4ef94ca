//! Validation across the fields of a scenario.

use std::ops::RangeInclusive;
use std::time::Duration;

use checker::Consistency;
use contract::placement::{GROUPS_MAX, SERVERS_MAX};

use super::decode::WithSpan;
use super::diagnostic::ProblemList;
use super::fault::{self, FaultSpec, SwarmSpec};
use super::fault_details::SwarmOperator;
use super::hardware::{check_guest_size, check_machine, check_page_cache};
use super::latency::Latency;
use super::preload::Preload;
use super::scalar::{ByteSize, RandomizableField, ScalarValue};
use super::sections::{Cluster, Engine, File, Workload};
use super::{calls, maelstrom, sql};
use crate::Recorded;
use crate::limits::{self, RunSize};
use crate::plan::Draw;
use crate::plan::{KINDS, Target};
use crate::registry;
use crate::spec::{CommandSpec, EngineSpec, PlacementSpec, SqlSpec};
use crate::units::format_duration;
use crate::workload::{RETIRING_KINDS, call_kinds, lock, own_operations, transactions};

/// The bounds of a run, over all seeds.
#[derive(Clone, Copy)]
pub(super) struct ScenarioBounds {
    /// The fewest nodes that a seed can draw.
    pub(super) nodes: u16,
    /// The fewest clients that a seed can draw.
    pub(super) clients: u16,
    /// Whether a workload takes locks.
    pub(super) locks: bool,
    /// Whether all nodes and clients share a machine.
    pub(super) machine: bool,
    /// The latest moment at which faults may still strike.
    pub(super) quiet: Duration,
    /// The latest end.
    pub(super) end: Duration,
    /// Whether the scenario defines zones.
    pub(super) zones: bool,
    /// Whether nodes run programs.
    pub(super) programs: bool,
    /// Whether those are unmodified commands.
    pub(super) commands: bool,
    /// Whether the scenario has named services.
    pub(super) services: bool,
    /// Their number.
    pub(super) service_count: usize,
    /// Whether the fault limit lets no node lose durable data.
    pub(super) keeps_all_data: bool,
}

/// Reports invalid combinations, and returns the faults ready for planning.
pub(super) fn check(
    file: &File,
    commands: Option<&CommandSpec>,
    operators: Vec<SwarmOperator>,
    problems: &mut ProblemList,
) -> (Vec<FaultSpec>, Option<SwarmSpec>) {
    if file.name.value.trim().is_empty() {
        problems.add::<()>(file.name.span.clone(), "a scenario needs a name");
    }
    check_staleness(file, problems);
    check_service(file, problems);
    super::check_keys::check_redundancy(file, commands, problems);
    at_least(&file.cluster.nodes, 1, "a cluster has at least one node", problems);
    let needs_clients = commands.is_none() || file.cluster.client.is_some();
    at_least(&file.cluster.clients, needs_clients.into(), "a run needs at least one client", problems);
    check_suspicion(&file.cluster, problems);
    check_engine(&file.engine, problems);
    check_page_cache(&file.disk, problems);
    check_guest_size(&file.cpu, problems);
    check_phases(file, commands, problems);
    super::comparison::check(&file.compare, problems);
    check_machine(file, problems);
    if let Some(unit) = file.disk.torn_unit.as_ref().filter(|unit| !is_power_of_two(unit, 1..=4096)) {
        let help = "for example \"512B\", or { one_of = [\"1B\", \"512B\", \"4KiB\"] }";
        problems.add_with_help::<()>(
            unit.span.clone(),
            "a torn unit is a power of two of at most 4KiB",
            help,
        );
    }
    at_least(&file.budget.time, Duration::from_nanos(1), "`budget.time` must be more than 0", problems);
    at_least(&file.budget.events, 1, "a run takes at least one event", problems);
    let disk = [&file.disk.read, &file.disk.write, &file.disk.flush, &file.disk.flush_metadata];
    for latency in [&file.net.latency].into_iter().chain(disk).flatten() {
        check_latency(latency, problems);
    }
    let (serves, _) = registry::operations(file.cluster.protocol.text, commands);
    for workload in &file.workloads {
        check_workload(
            &workload.value,
            commands.map_or(file.cluster.protocol.text, |_| "the client"),
            &serves,
            problems,
        );
    }
    if let Some(kernel) =
        file.cluster.kernel.as_ref().filter(|it| commands.is_some() && it.value.text != "linux")
    {
        problems.add_with_help::<()>(
            kernel.span.clone(),
            "Linux programs need the kernel `linux`",
            "leave it out",
        );
    }
    check_load(file, problems);
    if calls::has_own_model(file) {
        calls::check(file, problems);
    } else {
        check_transactions(file, problems);
    }
    sql::check(file, problems);
    maelstrom::check(file, problems);
    check_placement(file, problems);
    check_roles(&file.cluster, problems);
    let fewest_clients = usize::from(file.cluster.clients.value.min());
    match file.workloads.get(fewest_clients) {
        // Each client runs one workload, assigned round-robin. With fewer clients than workloads, this workload would
        // never run.
        Some(workload) if fewest_clients > 0 => {
            let message = format!("there is no client for this workload, `clients` is {fewest_clients}");
            problems.add::<()>(workload.span.clone(), message);
        }
        _ if file.workloads.is_empty() && needs_clients => {
            problems.add::<()>(0..0, "a scenario needs a workload");
        }
        _ => {}
    }
    let end = file.budget.time.value.clone();
    let tail = file.check.liveness.as_ref().map(|liveness| &liveness.value.after_heal);
    if let Some(tail) = tail.filter(|tail| tail.value.max() >= end.min()) {
        let message = format!(
            "a quiet tail of {} leaves nothing of a run of {}",
            format_duration(tail.value.max()),
            format_duration(end.min())
        );
        problems.add_with_help::<()>(
            tail.span.clone(),
            message,
            "lengthen `budget.time` or shorten the tail",
        );
        return (Vec::new(), None);
    }
    let tail = tail.map_or(Duration::ZERO, |tail| tail.value.min());
    let nodes = file.cluster.nodes.value.min();
    check_zones(file, nodes, problems);
    let zones = file.net.zones.is_some() || file.net.regions.is_some() || !file.net.round_trips.0.is_empty();
    let programs = registry::is_program(file.cluster.protocol.text);
    let bounds = ScenarioBounds {
        nodes,
        clients: file.cluster.clients.value.min(),
        locks: file
            .workloads
            .iter()
            .any(|workload| [lock::KIND, "lease"].contains(&workload.value.kind.value.text)),
        machine: file.machine.is_some(),
        quiet: end.max() - tail,
        end: end.max(),
        zones,
        programs,
        commands: commands.is_some(),
        services: !file.services.0.is_empty(),
        service_count: file.services.0.len(),
        keeps_all_data: file.limits.text != "any"
            && file.first_command().is_some()
            && file.cluster.command.is_none()
            && file.services.0.iter().all(|(_, service)| !service.is_replicated),
    };
    let swarm = file.swarm.as_ref().and_then(|swarm| fault::check_swarm(swarm, operators, bounds, problems));
    (fault::check(&file.faults, bounds, problems), swarm)
}

fn check_suspicion(cluster: &Cluster, problems: &mut ProblemList) {
    let Some(given) = &cluster.suspect_after else { return };
    within(given, Duration::from_millis(3)..=Duration::from_secs(3600), "give 3ms to 1h", problems);
    if registry::is_program(cluster.protocol.text) {
        let help = "leave it out, and set the program's own timeout";
        problems.add_with_help::<()>(given.span.clone(), "only protocols take `suspect-after`", help);
    }
}

fn check_engine(engine: &Engine, problems: &mut ProblemList) {
    if let Some(memory) = &engine.memory {
        at_least(memory, ByteSize(2048), "an engine needs at least 2KiB", problems);
    }
    if let Some(memtable) = &engine.memtable {
        at_least(memtable, ByteSize(1024), "a memtable holds at least 1KiB", problems);
    }
    for size in [&engine.level, &engine.cache, &engine.chunk].into_iter().flatten() {
        let least = EngineSpec::SMALLEST;
        at_least(size, ByteSize(least as u64), &format!("this size is at least {least}B"), problems);
    }
    if let Some(entries) = &engine.flush_every {
        at_least(entries, 1, "a flush follows at least one entry", problems);
    }
    if let Some(journal) = &engine.journal {
        let [least, most] =
            [EngineSpec::JOURNALS.start(), EngineSpec::JOURNALS.end()].map(|it| ByteSize(*it as u64));
        within(journal, least..=most, "a journal's segment has 1KiB to 64MiB", problems);
    }
    if let Some(bits) = &engine.filter_bits {
        let allowed = 0..=EngineSpec::FILTER_BITS_MAX as u32;
        within(bits, allowed, "a Bloom filter has at most 43 bits per key", problems);
    }
    if let Some(page) = engine.page.as_ref().filter(|page| !is_power_of_two(page, EngineSpec::PAGES)) {
        let help = "for example \"4KiB\", or { one_of = [\"512B\", \"4KiB\"] }";
        problems.add_with_help::<()>(page.span.clone(), "a page is a power of two from 512B to 32KiB", help);
    }
}

fn check_service(file: &File, problems: &mut ProblemList) {
    let replicates = registry::find(file.cluster.protocol.text).is_some_and(|known| known.replicates);
    if let Some(service) =
        file.cluster.service.as_ref().filter(|_| !replicates || file.transactions.is_some())
    {
        let message = "only a protocol with a log and without transactions has a key-value service";
        problems.add_with_help::<()>(service.span.clone(), message, "leave it out");
    }
}

/// Checks that the preload and the warm-up leave time to measure.
fn check_phases(file: &File, commands: Option<&CommandSpec>, problems: &mut ProblemList) {
    let mut preloads = file.workloads.iter().map(|workload| &workload.value.preload);
    if let Some(preload) = preloads.find(|it| matches!(it.value, Preload::StartUp))
        && (commands.is_some() || !registry::is_protocol(file.cluster.protocol.text))
    {
        let message = "only protocols preload before the run's time begins";
        problems.add_with_help::<()>(preload.span.clone(), message, "give a duration, such as \"2s\"");
    }
    let preloads = file.workloads.iter().map(|workload| &workload.value.preload);
    let preload = preloads.map(|it| (it.value.longest(), &it.span)).max_by_key(|(length, _)| *length);
    let warm_up = file.budget.warm_up.as_ref().map(|it| (it.value.max(), &it.span));
    let (mut passed, end) = (Duration::ZERO, file.budget.time.value.min());
    for (length, span) in preload.filter(|(length, _)| !length.is_zero()).into_iter().chain(warm_up) {
        passed += length;
        if passed >= end {
            let message = format!(
                "this phase ends at {}, and the run at {}",
                format_duration(passed),
                format_duration(end)
            );
            problems.add_with_help::<()>(span.clone(), message, "lengthen `budget.time`");
            return;
        }
    }
}

/// Checks the keys that apply only to the workload `kv`.
fn check_key_access(workload: &Workload, serves: &[&str], problems: &mut ProblemList) {
    let Workload { kind, distribution, inserts, scan_length, preload, tide, .. } = workload;
    let given = [
        distribution.as_ref().map(|it| &it.span),
        inserts.as_ref().map(|it| &it.span),
        scan_length.as_ref().map(|it| &it.span),
        preload.value.is_on().then_some(&preload.span),
        tide.as_ref().map(|it| &it.span),
    ];
    for span in given.into_iter().flatten().filter(|_| kind.value.text != "kv") {
        let message = format!("the workload `{}` chooses its keys itself", kind.value.text);
        problems.add_with_help::<()>(span.clone(), message, "leave this out, or use the workload `kv`");
    }
    scan_length.iter().for_each(|length| at_least(length, 1, "a scan covers at least one key", problems));
    if let Some(tide) = tide.as_ref().filter(|_| !serves.contains(&"put") || !serves.contains(&"delete")) {
        problems.add_with_help::<()>(tide.span.clone(), "a tide needs `put` and `delete`", "leave it out");
    }
    if preload.value.is_on() && !serves.contains(&"put") {
        problems.add_with_help::<()>(
            preload.span.clone(),
            "a preload needs the operation `put`",
            "leave it out",
        );
    }
}

fn check_retirement(workload: &Workload, problems: &mut ProblemList) {
    let Some(given) = workload.writes_per_key.as_ref().filter(|given| given.value.max() > 0) else { return };
    let kind = workload.kind.value.text;
    let mix_inserts = workload.mix.as_ref().is_some_and(|mix| mix.value.key_access().inserts);
    let help = if call_kinds().contains(&kind) {
        "its transactions and logs take `maelstrom.writes-per-key`".to_owned()
    } else if !RETIRING_KINDS.contains(&kind) {
        format!("leave this out, or use one of {}", RETIRING_KINDS.join(", "))
    } else if workload.inserts.as_ref().map_or(mix_inserts, |inserts| inserts.value) {
        "each `put` inserts a new key already; leave this out".to_owned()
    } else {
        return;
    };
    problems.add_with_help::<()>(given.span.clone(), "this workload chooses its keys itself", help);
}

fn is_power_of_two(size: &WithSpan<RandomizableField<ByteSize>>, within: RangeInclusive<usize>) -> bool {
    let fits =
        |size: &ByteSize| size.0.is_power_of_two() && size.0.try_into().is_ok_and(|it| within.contains(&it));
    match &size.value.0 {
        Draw::Fixed(size) => fits(size),
        Draw::OneOf(sizes) => sizes.iter().all(fits),
        Draw::Range { .. } => false,
    }
}

/// Checks the combined limits, with every draw at its maximum.
fn check_load(file: &File, problems: &mut ProblemList) {
    let (time, events) = (file.budget.time.value.max(), file.budget.events.value.max());
    let left = |workload: &Workload| {
        let preloaded = if workload.preload.value.is_on() { workload.keys.value.max() } else { 0 };
        let operations = workload.rate.max().0 * time.as_secs_f64() + f64::from(preloaded);
        limits::bytes(operations, events, workload.value_size.value.max().0)
    };
    let workloads = || file.workloads.iter().map(|workload| &workload.value);
    let groups = file
        .transactions
        .as_ref()
        .map_or(0.0, |given| f64::from(given.value.shards.value.max()) + f64::from(given.value.spares.max()));
    let faults = file.swarm.as_ref().map_or(0.0, |swarm| {
        let of_protocols = KINDS
            .iter()
            .filter(|info| info.kind.is_in_default_swarm() && !info.kind.is_of_programs())
            .count();
        let kinds = swarm.value.kinds.as_ref().map_or(of_protocols, Vec::len) + swarm.value.more_kinds.len();
        time.as_secs_f64() / swarm.value.every.value.min().as_secs_f64().max(1e-3) * kinds as f64
    });
    let load = RunSize {
        nodes: file.cluster.nodes.value.max().into(),
        clients: file.cluster.clients.value.max().into(),
        groups: 1.0 + groups,
        keys: workloads().map(|workload| workload.keys.value.max()).max().unwrap_or(0).into(),
        bytes: workloads().map(left).sum(),
        faults,
    };
    for (field, message) in load.excess() {
        let largest = |size: fn(&Workload) -> f64| {
            file.workloads.iter().max_by(|one, other| size(&one.value).total_cmp(&size(&other.value)))
        };
        let span = match field {
            "transactions.shards" => file.transactions.as_ref().map(|given| &given.value.shards.span),
            "workload.keys" => {
                largest(|workload| workload.keys.value.max().into()).map(|workload| &workload.value.keys.span)
            }
            "workload.value-size" => largest(|workload| workload.value_size.value.max().0 as f64)
                .map(|workload| &workload.value.value_size.span),
            _ => file.swarm.as_ref().map(|swarm| &swarm.value.every.span),
        };
        let span =
            span.expect("a limit can be exceeded only by a section that is present in the scenario").clone();
        problems.add_with_help::<()>(span, message, "lower one of these numbers");
    }
}

fn check_zones(file: &File, nodes: u16, problems: &mut ProblemList) {
    let mut named = Vec::new();
    for target in file.net.zones.iter().flat_map(|zones| &zones.value).flat_map(|zone| &zone.value) {
        match target.value {
            Target::Node(node) if node.0 > nodes => {
                problems.add::<()>(target.span.clone(), format!("there is no node {node}"));
            }
            Target::Node(node) if named.contains(&node) => {
                problems.add::<()>(target.span.clone(), format!("{node} is in a zone already"));
            }
            Target::Node(node) => named.push(node),
            role => {
                problems.add::<()>(
                    target.span.clone(),
                    format!("`{role}` cannot be in a zone; name a node such as n1"),
                );
            }
        }
    }
}

pub(super) fn at_least<T: ScalarValue>(
    field: &WithSpan<RandomizableField<T>>,
    least: T,
    message: &str,
    problems: &mut ProblemList,
) {
    if field.value.min() < least {
        problems.add::<()>(field.span.clone(), message);
    }
}

pub(super) fn within<T: ScalarValue>(
    given: &WithSpan<RandomizableField<T>>,
    allowed: RangeInclusive<T>,
    message: &str,
    problems: &mut ProblemList,
) {
    if !allowed.contains(&given.value.min()) || !allowed.contains(&given.value.max()) {
        problems.add::<()>(given.span.clone(), message);
    }
}

pub(super) fn check_latency(latency: &WithSpan<Latency>, problems: &mut ProblemList) {
    let message = match &latency.value {
        Latency::Uniform(uniform) if uniform.min.max() > uniform.max.min() => "`min` is above `max`",
        Latency::LogNormal(log_normal) if log_normal.median.max() > log_normal.p99.min() => {
            "`median` is above `p99`"
        }
        Latency::LogNormal(log_normal) if log_normal.median.min().is_zero() => {
            "the median of a log-normal latency is more than 0"
        }
        _ => return,
    };
    problems.add::<()>(latency.span.clone(), message);
}

/// Checks that at least one voter keeps the state.
fn check_roles(cluster: &Cluster, problems: &mut ProblemList) {
    let nodes = cluster.nodes.value.min();
    let aside = [&cluster.spares, &cluster.learners, &cluster.witnesses];
    let most: u32 = aside.iter().map(|part| u32::from(part.value.max())).sum();
    if most >= u32::from(nodes) && most > 0 {
        let part = aside
            .into_iter()
            .find(|part| part.value.max() > 0)
            .expect("spares + learners + witnesses is above 0, so one of these counts is above 0");
        let message = format!("of {nodes} nodes, none is a voter that keeps the state");
        problems.add_with_help::<()>(part.span.clone(), message, "raise `nodes`, or lower this number");
    }
}

/// Checks that transactional workloads and the sharded store are used only together.
fn check_transactions(file: &File, problems: &mut ProblemList) {
    let transactional = |kind: &str| transactions::kind(kind).is_some();
    let workloads = file.workloads.iter().map(|workload| (&workload.span, workload.value.kind.value.text));
    let protocol = file.cluster.protocol.text;
    let known = registry::find(protocol).expect("the protocol name was validated during decoding");
    let has_sql = sql::client(&file.cluster).is_some();
    let of_program = known.transacts().map(|transacts| transacts || has_sql);
    let Some(WithSpan { value: given, span }) = &file.transactions else {
        if of_program == Some(true) && !has_sql {
            let message = format!("the clients of {protocol} run transactions");
            problems.add_with_help::<()>(0..0, message, "add a table [transactions]");
        }
        for (span, kind) in workloads.filter(|(_, kind)| transactional(kind)) {
            let message = format!("`{kind}` is a workload of transactions");
            problems.add_with_help::<()>(span.clone(), message, "add a table [transactions]");
        }
        if let Some(level) = file.check.history.as_ref().filter(|given| !is_about_operations(given.text)) {
            let message = format!("`check.history` is {}, which applies only to transactions", level.text);
            problems.add_with_help::<()>(0..0, message, "leave it out, or add a table [transactions]");
        }
        return;
    };
    at_least(&given.shards, 1, "a store has at least one shard", problems);
    for every in [&given.move_every, &given.balance_every, &given.collect_every].into_iter().flatten() {
        at_least(every, Duration::from_millis(1), "give at least 1ms", problems);
    }
    if let (Some(above), None) = (&given.split_above, &given.balance_every) {
        let message = "`split-above` has no effect without rebalancing";
        problems.add_with_help::<()>(above.span.clone(), message, "give `balance-every`, too");
    }
    // For a user's program, the only supported transactional workloads are those that record list-append histories.
    let fits = |recorded| of_program.is_none() || recorded == Some(Recorded::Lists);
    let is_of_sql = SqlSpec::owns;
    let kinds = transactions::kinds().filter(|(kind, recorded)| fits(*recorded) && !is_of_sql(kind));
    let kinds: Vec<&str> = kinds.map(|(kind, _)| kind).collect();
    // `sql.rs` reports the workloads that do not fit the use of SQL.
    for (span, kind) in workloads.filter(|(_, kind)| !kinds.contains(kind) && !has_sql && !is_of_sql(kind)) {
        let message = format!("`{kind}` is not a workload of transactions");
        problems.add_with_help::<()>(span.clone(), message, format!("those are {}", kinds.join(", ")));
    }
    if of_program == Some(false) {
        let message = format!("the clients of {protocol} run no transactions");
        let help = match file.first_command() {
            Some(_) if calls::has_lines(file) => "choose a workload of transactions, or leave the table out",
            Some(_) => "give a client that speaks \"postgres\" or has a `command`, or leave the table out",
            None => "call `bed.transactions(…)`, or leave the table out",
        };
        problems.add_with_help::<()>(span.clone(), message, help);
    }
    if of_program.is_none() && !known.replicates {
        let message = format!("{protocol} replicates no shards");
        let help = "choose a protocol that keeps a log, for example `cluster.protocol = \"raft\"`";
        problems.add_with_help::<()>(span.clone(), message, help);
    }
    let fewest_keys = file.workloads.iter().map(|workload| workload.value.keys.value.min()).min();
    if of_program.is_none() && fewest_keys.is_some_and(|keys| keys < given.shards.value.max()) {
        let message = "there are fewer keys than shards";
        problems.add_with_help::<()>(given.shards.span.clone(), message, "raise `keys` of the workload");
    }
    for workload in &file.workloads {
        at_least(&workload.value.actions, 1, "a transaction has at least one step", problems);
    }
    if file.check.history.as_ref().is_some_and(|given| is_about_operations(given.text)) {
        let message = "transactions are judged by an isolation level";
        problems.add_with_help::<()>(span.clone(), message, "leave `check.history` out, or name a level");
    }
}

/// Checks that the scheduler can place the store's replicas, and that nothing else decides about them.
fn check_placement(file: &File, problems: &mut ProblemList) {
    let Some(WithSpan { value: given, span }) = &file.placement else { return };
    at_least(&given.heartbeat, PlacementSpec::HEARTBEAT_MIN, "give at least 1ms", problems);
    let (cluster, mut refuse) = (&file.cluster, |message: &str, help: &str| {
        problems.add_with_help::<()>(span.clone(), message, help);
    });
    let Some(store) = file.transactions.as_ref().map(|store| &store.value) else {
        return refuse("only a transactional store has replicas to place", "add a table [transactions]");
    };
    if !["raft", "multi-paxos", "zab"].contains(&cluster.protocol.text) {
        refuse("placement needs learners and leadership transfers", "choose raft, multi-paxos or zab");
    }
    if cluster.nodes.value.max() > SERVERS_MAX || store.shards.value.max() >= GROUPS_MAX {
        let message = format!("placement takes at most {SERVERS_MAX} servers and {} regions", GROUPS_MAX - 1);
        refuse(&message, "lower `cluster.nodes` or `transactions.shards`");
    }
    if store.move_every.is_some() || store.balance_every.is_some() {
        refuse("placement moves replicas, not regions", "leave out `move-every` and `balance-every`");
    }
    if [&cluster.spares, &cluster.learners, &cluster.witnesses].iter().any(|part| part.value.max() > 0) {
        refuse(
            "the scheduler chooses the members",
            "leave out `spares`, `learners` and `witnesses` of [cluster]",
        );
    }
}

fn check_workload(workload: &Workload, protocol: &str, serves: &[&str], problems: &mut ProblemList) {
    check_key_access(workload, serves, problems);
    check_retirement(workload, problems);
    at_least(&workload.keys, 1, "a workload needs at least one key", problems);
    at_least(&workload.retry_after, Duration::from_millis(1), "a client waits at least 1ms", problems);
    at_least(&workload.timeout, Duration::from_nanos(1), "a timeout is more than 0", problems);
    if let Some(needed) = own_operations(workload.kind.value.text) {
        if !needed.iter().all(|needed| serves.contains(needed)) {
            let message = format!("{protocol} does not serve {}", needed.join(" and "));
            let help = "choose a protocol that keeps a log, for example `cluster.protocol = \"raft\"`";
            problems.add_with_help::<()>(workload.kind.span.clone(), message, help);
        }
        if let Some(mix) = &workload.mix {
            let message = format!("`{}` has operations of its own", workload.kind.value.text);
            problems.add_with_help::<()>(mix.span.clone(), message, "leave `mix` out");
        }
        return;
    }
    let Some(WithSpan { value: mix, span }) = &workload.mix else { return };
    let weights = mix.weights();
    if weights.iter().all(|(_, weight)| weight.min().0 == 0.0) {
        let message = "the weights of a mix sum to 0";
        let help = "give at least one operation a weight, for example { get = 1 }";
        problems.add_with_help::<()>(span.clone(), message, help);
    }
    if let Some((name, _)) =
        weights.iter().find(|(name, weight)| weight.max().0 > 0.0 && !serves.contains(name))
    {
        let message = format!("{protocol} does not serve {name}");
        let help = format!("it serves {}; leave out `mix` to use those", serves.join(", "));
        problems.add_with_help::<()>(span.clone(), message, help);
    }
}

/// Whether a history check is a consistency model, and no isolation level.
fn is_about_operations(check: &str) -> bool {
    check == Consistency::STALE_BOUNDED || Consistency::NAMED.iter().any(|(_, name)| *name == check)
}

fn check_staleness(file: &File, problems: &mut ProblemList) {
    let is_bounded = file.check.history.is_some_and(|given| given.text == Consistency::STALE_BOUNDED);
    let (span, message, help) = match (is_bounded, &file.check.staleness) {
        (true, None) => (0..0, "`stale-bounded` needs its bound", "add `check.staleness`, such as \"100ms\""),
        (false, Some(bound)) => (
            bound.span.clone(),
            "only `stale-bounded` has a bound",
            "set `check.history` to that, or leave this out",
        ),
        _ => return,
    };
    problems.add_with_help::<()>(span, message, help);
}
