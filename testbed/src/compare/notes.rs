//! The differences between variants that a comparison cannot remove. Each is told beside the metrics that it affects.

use std::fmt;
use std::time::Duration;

use contract::{Address, Channel};
use run::RunSpec;
use serde::Serialize;
use serde_json::Value;
use sim::config::{Latency, LinkRule};

use super::Variants;
use super::facts::RunFacts;
use super::settings::{option_text, suspicion, suspicion_text};
use super::wording::{figure, grouped, listed};
use crate::plan::WorkloadPlan;
use crate::registry::{self, Protocol};
use crate::report::Availability;
use crate::units::{format_bytes, format_duration, parse_duration};

const SPEED: &[&str] = &["throughput", "dropped", "response p50", "service p50"];
const TAIL: &[&str] = &["response p99", "service p99"];
const QUEUED: &[&str] = &["throughput", "dropped", "response p50", "response p99"];
const OUTAGE: &[&str] = &["longest outage", "total outage"];
const RECOVERY: &[&str] = &["elections", "catch-up"];
const TRAFFIC: &[&str] = &["messages per operation", "bytes per operation"];
const SYNCS: &[&str] = &["fsyncs per operation"];
const SPACE: &[&str] = &["write amplification", "read amplification", "space amplification"];
/// A cause that changes the work may change any metric.
const ANY: &[&[&str]] = &[];

/// The size of a preloaded key in an engine. Other keys are a little shorter.
const KEY_BYTES: usize = 10;

/// Fewer disk reads for each operation come from restarts.
const RARE_READS: f64 = 0.02;

/// If clients are busy for this share of their time, as many operations find their client busy.
const BUSY_SHARE: f64 = 0.25;

/// An LSM tree compacts its first level after about so many flushes.
const CYCLE_FLUSHES: f64 = 4.0;

/// The metrics that each cause affects, and its sentence if it applies.
type Cause = (&'static [&'static [&'static str]], fn(&Ranked<'_>) -> Option<String>);

const CAUSES: &[Cause] = &[
    (&[SPEED, TAIL], leader_places),
    (&[SPEED, TAIL, SYNCS], log_in_memory),
    (&[TRAFFIC], uncounted_packets),
    (&[SPEED, TAIL, OUTAGE], retransmission),
    (&[TAIL, OUTAGE], lost_requests),
    (&[TAIL, OUTAGE], late_retries),
    (&[TAIL, OUTAGE, RECOVERY], spread_of_timeouts),
    (&[OUTAGE, RECOVERY], further_timers),
    (ANY, early_suspicion),
    (ANY, early_retries),
    (ANY, early_resends),
    // The number of clients also bounds a batch.
    (&[QUEUED, TRAFFIC, SYNCS], busy_clients),
    (ANY, short_warm_up),
    (&[OUTAGE], outage_threshold),
    (&[SPEED, TAIL], free_reads),
    (&[SPEED, TAIL, SPACE], compression),
    (&[SPACE], overflow_pages),
    (ANY, raised_cache),
    (&[SPEED, TAIL, &["read amplification"]], compaction_cycle),
];

/// A fact that a reader of the conclusion must know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Note {
    /// The names of the metrics that it affects.
    pub metrics: Vec<&'static str>,
    /// The fact, in sentences.
    pub text: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let metrics = Vec::from_iter(self.metrics.iter().map(|metric| (*metric).to_owned()));
        write!(f, "On {}: {}", listed(&metrics), self.text)
    }
}

/// The notes on some metrics. `specs` has one run of each variant.
pub(super) fn notes(variants: &Variants, specs: &[RunSpec], metrics: &[&'static str]) -> Vec<Note> {
    let ranked = Ranked { variants, specs, indices: variants.ranked() };
    let note = |(affected, text): &Cause| {
        let is_affected =
            |metric: &&str| *affected == ANY || affected.iter().any(|group| group.contains(metric));
        let metrics = Vec::from_iter(metrics.iter().copied().filter(is_affected));
        if metrics.is_empty() || ranked.indices.len() < 2 {
            return None;
        }
        Some(Note { metrics, text: text(&ranked)? })
    };
    CAUSES.iter().filter_map(note).collect()
}

/// The ranked variants.
struct Ranked<'a> {
    variants: &'a Variants,
    specs: &'a [RunSpec],
    indices: Vec<usize>,
}

impl Ranked<'_> {
    fn specs(&self) -> impl Iterator<Item = &RunSpec> {
        self.indices.iter().map(|variant| &self.specs[*variant])
    }

    fn runs(&self) -> impl Iterator<Item = &RunFacts> {
        self.indices.iter().flat_map(|variant| &self.variants.facts[*variant])
    }

    /// The highest mean of a metric.
    fn highest(&self, metric: &str) -> f64 {
        self.indices.iter().map(|variant| self.variants.mean(metric, *variant)).fold(0.0, f64::max)
    }

    fn differ_in<T: PartialEq>(&self, part: impl Fn(&RunSpec) -> T) -> bool {
        grouped(self.specs().map(|spec| (part(spec), ()))).len() > 1
    }

    /// Each protocol once, with its first spec.
    fn protocols(&self) -> Vec<(&'static Protocol, &RunSpec)> {
        let by_name = grouped(self.specs().map(|spec| (&spec.system.name, spec)));
        let known = by_name.into_iter().filter_map(|(name, specs)| Some((registry::find(name)?, specs[0])));
        known.filter(|(protocol, _)| protocol.channel.is_some()).collect()
    }

    /// The names of the protocols with a trait, unless all or none have it.
    fn only(&self, has_trait: impl Fn(&Protocol) -> bool) -> Option<String> {
        let all = self.protocols();
        let names = all.iter().filter(|(it, _)| has_trait(it)).map(|(it, _)| it.named.name.to_owned());
        let names = Vec::from_iter(names);
        (!names.is_empty() && names.len() < all.len()).then(|| listed(&names))
    }

    /// Whether several protocols are compared, and leaders change.
    fn compare_failovers(&self) -> bool {
        self.protocols().len() > 1 && self.highest("elections") > 0.0
    }
}

fn is_on_streams(protocol: &Protocol) -> bool {
    protocol.channel == Some(Channel::Stream)
}

fn leader_places(ranked: &Ranked<'_>) -> Option<String> {
    // Variants that lie in other zones must have their leaders elsewhere.
    let places = |variant: &usize| {
        let places = ranked.specs[*variant].places.iter();
        let mut places = Vec::from_iter(places.map(|place| place.zone.as_deref().ok_or(place.listed_as)));
        places.sort();
        places
    };
    let are_apart = |one: &usize, other: &usize| {
        places(one) == places(other) && ranked.variants.are_led_apart(*one, *other)
    };
    let all = &ranked.indices;
    all.iter()
        .any(|one| all.iter().any(|other| are_apart(one, other)))
        .then(|| "the leaders were in different places, as listed above.".to_owned())
}

fn log_in_memory(ranked: &Ranked<'_>) -> Option<String> {
    let names = ranked.only(|protocol| !protocol.failures.stable_storage)?;
    Some(format!(
        "the log of {names} is in memory, so a commit waits for no disk. A crash of all nodes loses it."
    ))
}

fn uncounted_packets(ranked: &Ranked<'_>) -> Option<String> {
    let names = ranked.only(is_on_streams)?;
    Some(format!("the acks and retransmissions of streams are not counted, which favours {names}."))
}

fn retransmission(ranked: &Ranked<'_>) -> Option<String> {
    let names = ranked.only(is_on_streams).filter(|_| ranked.runs().any(|run| run.has_lost_messages))?;
    let after = format_duration(ranked.specs().next()?.world.streams.resend_after);
    Some(format!(
        "the streams of {names} resend a lost packet after up to {after}. The others recover with their own messages."
    ))
}

fn shortest_retry(spec: &RunSpec) -> Option<Duration> {
    spec.workloads.iter().map(|workload| workload.retry_after.0).min()
}

fn lost_requests(ranked: &Ranked<'_>) -> Option<String> {
    let retry = ranked.specs().filter_map(shortest_retry).min()?;
    let text =
        format!("a client resends a lost request only after {} (`retry-after`).", format_duration(retry));
    ranked.runs().any(|run| run.has_lost_messages).then_some(text)
}

/// A client that waits for a dead leader may outlast the election.
fn late_retries(ranked: &Ranked<'_>) -> Option<String> {
    let late_retry = |variant: &usize| {
        let spec = &ranked.specs[*variant];
        let retry = shortest_retry(spec)?;
        let has_elections = ranked.variants.mean("elections", *variant) > 0.0;
        (has_elections && retry >= *suspicion(spec)?.end()).then_some(retry)
    };
    let retry = format_duration(ranked.indices.iter().find_map(late_retry)?);
    Some(format!(
        "clients leave a silent leader only after {retry} (`retry-after`), which may outlast an election."
    ))
}

fn spread_of_timeouts(ranked: &Ranked<'_>) -> Option<String> {
    let has_elections = |name: &str| {
        let mut of_protocol = ranked.indices.iter().filter(|it| ranked.specs[**it].system.name == name);
        of_protocol.any(|variant| ranked.variants.mean("elections", *variant) > 0.0)
    };
    let time = |(protocol, spec): (&Protocol, &RunSpec)| {
        let name = protocol.named.name;
        let unknown = || has_elections(name).then(|| "a time that `suspect-after` does not set".to_owned());
        Some((suspicion_text(spec).or_else(unknown)?, name.to_owned()))
    };
    let times = grouped(ranked.protocols().into_iter().filter_map(time));
    let each = Vec::from_iter(times.iter().map(|(time, names)| format!("after {time} in {}", listed(names))));
    let timings = grouped(ranked.specs().map(|spec| ((&spec.system.name, suspicion_text(spec)), ())));
    let scope =
        if timings.len() > ranked.protocols().len() { "in each protocol's first variant, " } else { "" };
    (ranked.compare_failovers() && each.len() > 1)
        .then(|| format!("{scope}followers suspect their leader {}.", each.join(", but ")))
}

fn further_timers(ranked: &Ranked<'_>) -> Option<String> {
    let timers = |(protocol, spec): (&Protocol, &RunSpec)| {
        let of_suspicion = (protocol.options.suspecting_after)(Duration::from_secs(1));
        let options = (protocol.options.completed)(&spec.system.options);
        let others = options.iter().filter(|(name, _)| !of_suspicion.contains_key(*name));
        // ZooKeeper's limits are times too, in ticks.
        let timers = others
            .filter(|(name, value)| name.ends_with("-limit") || parse_duration(&option_text(value)).is_ok());
        let timers = Vec::from_iter(timers.map(|(name, value)| format!("{name} = {}", option_text(value))));
        (!timers.is_empty()).then(|| format!("{} has {}", protocol.named.name, timers.join(", ")))
    };
    let each = Vec::from_iter(ranked.protocols().into_iter().filter_map(timers));
    (ranked.compare_failovers() && !each.is_empty())
        .then(|| format!("further timers in `cluster.options` can slow a recovery: {}.", each.join("; ")))
}

/// The longest round trip between two zones, of which at least so many have a node.
fn round_trip(spec: &RunSpec, with_nodes: usize) -> Duration {
    let has_node = |zone: &&&Vec<Address>| zone.iter().any(|it| matches!(it, Address::Node(_)));
    let median = |rule: &LinkRule| match rule.net.latency {
        Latency::LogNormal { median, .. } => median,
        _ => Duration::ZERO,
    };
    let rules = spec.world.links.iter();
    let used =
        rules.filter(|rule| [&rule.links.from, &rule.links.to].iter().filter(has_node).count() >= with_nodes);
    2 * used.map(median).max().unwrap_or_default()
}

fn early_suspicion(ranked: &Ranked<'_>) -> Option<String> {
    let is_early =
        |spec: &&RunSpec| suspicion(spec).is_some_and(|silence| *silence.start() < round_trip(spec, 2));
    let round_trip = format_duration(round_trip(ranked.specs().find(is_early)?, 2));
    Some(format!("followers may suspect a healthy leader. Raise `cluster.suspect-after` above {round_trip}."))
}

fn early_retries(ranked: &Ranked<'_>) -> Option<String> {
    let is_early = |variant: &usize| {
        let spec = &ranked.specs[*variant];
        let millis =
            (round_trip(spec, 1).as_secs_f64() * 1e3).max(ranked.variants.mean("service p50", *variant));
        shortest_retry(spec).is_some_and(|retry| retry.as_secs_f64() * 1e3 < millis)
    };
    let text = "clients retry before an answer can arrive. Raise `workload.retry-after`.";
    ranked.indices.iter().any(is_early).then(|| text.to_owned())
}

/// A protocol without a leader has timers that `suspect-after` does not raise.
fn early_resends(ranked: &Ranked<'_>) -> Option<String> {
    ranked.protocols().into_iter().filter(|(_, spec)| suspicion(spec).is_none()).find_map(|(protocol, spec)| {
        let round_trip = round_trip(spec, 2);
        let is_early = |value: &Value| {
            let shortest = value.get(0).unwrap_or(value);
            parse_duration(&option_text(shortest)).is_ok_and(|timer| timer < round_trip)
        };
        let options = (protocol.options.completed)(&spec.system.options);
        let (option, _) = options.iter().find(|(_, value)| is_early(value))?;
        let name = protocol.named.name;
        let round_trip = format_duration(round_trip);
        Some(format!("{name} may resend before an answer can arrive. Raise its option `{option}` above {round_trip}."))
    })
}

fn busy_clients(ranked: &Ranked<'_>) -> Option<String> {
    // By Little's law, so many operations are in flight.
    let is_busy = |variant: &&usize| {
        let mean = |metric| ranked.variants.mean(metric, **variant);
        let in_flight = mean("throughput") * mean("service p50") / 1e3;
        in_flight >= BUSY_SHARE * f64::from(ranked.specs[**variant].world.clients)
    };
    let names = ranked.variants.names_of(&Vec::from_iter(ranked.indices.iter().filter(is_busy).copied()));
    (!names.is_empty()).then(|| {
        format!(
            "with {}, operations wait for a free client. More `cluster.clients` may change that.",
            listed(&names)
        )
    })
}

fn short_warm_up(ranked: &Ranked<'_>) -> Option<String> {
    let is_unsettled = |run: &RunFacts| run.includes_first_election || run.has_queue_from_start;
    let is_late = |variant: &&usize| ranked.variants.facts[**variant].iter().any(is_unsettled);
    let names = ranked.variants.names_of(&Vec::from_iter(ranked.indices.iter().filter(is_late).copied()));
    (!names.is_empty()).then(|| {
        format!(
            "some runs of {} have not settled when the warm-up ends. Raise `budget.warm-up`.",
            listed(&names)
        )
    })
}

fn outage_threshold(ranked: &Ranked<'_>) -> Option<String> {
    let highest = ranked.runs().map(|run| run.outage_threshold).max()?;
    let millis = figure(highest.as_secs_f64() * 1e3);
    (highest > Availability::OUTAGE_MIN)
        .then(|| format!("healthy operations are slow, so waits of up to {millis} ms count as no outage."))
}

fn free_reads(ranked: &Ranked<'_>) -> Option<String> {
    let compare_storage =
        ranked.differ_in(|spec| spec.engine.clone()) || ranked.differ_in(|spec| spec.world.disk);
    let reads = |spec: &RunSpec| spec.workloads.iter().any(|it| it.mix.get + it.mix.scan > 0.0);
    (compare_storage && ranked.specs().any(reads) && ranked.highest("read amplification") < RARE_READS).then(|| {
        "hardly any read reached a disk. To change that, preload more data than `disk.page-cache` and `engine.cache` hold."
            .to_owned()
    })
}

fn compression(ranked: &Ranked<'_>) -> Option<String> {
    let text =
        "compression gains far more than on real data. The values are mostly padding, and it takes no time.";
    ranked.specs().any(|spec| spec.engine.compresses).then(|| text.to_owned())
}

fn overflow_pages(ranked: &Ranked<'_>) -> Option<String> {
    let smallest = ranked.specs().find_map(|spec| {
        let largest = spec.workloads.iter().map(|workload| workload.value_size).max()?;
        registry::overflows_from(&spec.engine, KEY_BYTES + largest)
    })?;
    Some(format!(
        "the B-tree gives each value of {} bytes or more a page of its own. A larger `engine.page` raises that limit.",
        smallest - KEY_BYTES
    ))
}

fn raised_cache(ranked: &Ranked<'_>) -> Option<String> {
    ranked.indices.iter().find_map(|variant| {
        let engine = &ranked.specs[*variant].engine;
        let (_, cache) = registry::engine_memory(engine)?;
        let name = listed(&ranked.variants.names_of(&[*variant]));
        let size = format_bytes(cache as u64);
        (cache > engine.cache_bytes?)
            .then(|| format!("{name} needs a cache of {size}, and gets that. Raise `engine.cache`."))
    })
}

fn compaction_cycle(ranked: &Ranked<'_>) -> Option<String> {
    let stays_in_cycle = |spec: &RunSpec| {
        let memtable = registry::engine_memory(&spec.engine).map_or(0, |(memtable, _)| memtable);
        let bytes_a_second = |it: &WorkloadPlan| {
            it.rate * (1.0 - it.mix.get - it.mix.scan) * (KEY_BYTES + it.value_size) as f64
        };
        let seconds = spec.until.since(spec.measured_from()).as_secs_f64();
        spec.workloads.iter().map(bytes_a_second).sum::<f64>() * seconds < CYCLE_FLUSHES * memtable as f64
    };
    let compare_engines = ranked.differ_in(|spec| spec.engine.clone());
    let text = "the run writes too little for a whole cycle of compactions. An LSM tree's reads then depend on where the \
                preload ended, so try other numbers of keys.";
    (compare_engines
        && ranked.highest("read amplification") >= RARE_READS
        && ranked.specs().any(stays_in_cycle))
    .then(|| text.to_owned())
}
