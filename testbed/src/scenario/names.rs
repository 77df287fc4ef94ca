//! Scenario values that must be one of a set of known names.

use std::borrow::Cow;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use sim::config::{self, Latency, Mechanics};
use toml::de::DeValue;

use super::decode::{Decode, TomlValue, mismatch};
use super::diagnostic::{ProblemList, nearest, suggest};
use super::scalar::ScalarValue;
use crate::metrics::METRICS;
use crate::plan::{AwaitedCall, Drawable};
use crate::registry::{self, Named};
use crate::report::SITUATIONS;
use crate::spec::KeyDistribution;
use crate::units::format_duration;

/// The engine of a scenario that names none.
pub(super) const DEFAULT_ENGINE: &str = "lsm";

/// A set of known names.
pub(crate) trait NameSet: Clone + Copy + Debug {
    /// The noun for error messages, as in "unknown protocol".
    const WHAT: &'static str;
    /// The names.
    fn known() -> Vec<&'static str>;
    /// The hint for an unknown name.
    fn help(text: &str) -> String {
        suggest(text, Self::known())
    }
}

/// One of a set of known names.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct ValidatedName<N> {
    /// The name itself.
    pub(crate) text: &'static str,
    set: PhantomData<N>,
}

impl<N: NameSet> Decode for ValidatedName<N> {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let DeValue::String(text) = node.get_ref() else {
            return mismatch(node, &format!("the name of a {}", N::WHAT), problems);
        };
        let known = N::known();
        match known.iter().find(|name| *name == text) {
            Some(text) => Some(Self { text, set: PhantomData }),
            None => {
                let message = format!("unknown {} `{text}`", N::WHAT);
                problems.add_with_help(node.span(), message, N::help(text))
            }
        }
    }
}

impl<N: NameSet> JsonSchema for ValidatedName<N> {
    fn schema_name() -> Cow<'static, str> {
        format!("Name of a {}", N::WHAT).into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "enum": N::known()})
    }
}

/// A set from which a seed can draw.
pub(crate) trait DrawnNames: NameSet + PartialOrd {
    /// Its name in the schema.
    const TITLE: &'static str;
}

impl DrawnNames for Engines {
    const TITLE: &'static str = "Engine";
}

impl DrawnNames for Compressions {
    const TITLE: &'static str = "Compression";
}

impl DrawnNames for Persistences {
    const TITLE: &'static str = "Persistence";
}

impl DrawnNames for Services {
    const TITLE: &'static str = "Service";
}

impl<N: DrawnNames> Drawable for ValidatedName<N> {
    fn between(min: Self, max: Self, rng: &mut impl rand::Rng) -> Self {
        if rng.random_bool(0.5) { min } else { max }
    }
}

impl<N: DrawnNames> ScalarValue for ValidatedName<N> {
    const NAME: &'static str = N::TITLE;

    fn schema() -> Schema {
        json_schema!({"type": "string", "enum": N::known()})
    }
}

/// The schema of a program name or a list of versions.
pub(crate) struct ProgramListSchema;

impl JsonSchema for ProgramListSchema {
    fn schema_name() -> Cow<'static, str> {
        "Programs".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let name = generator.subschema_for::<ValidatedName<ProtocolNames>>();
        json_schema!({"anyOf": [name, {"type": "array", "items": name, "minItems": 1}]})
    }
}

/// The category, name and figures of every profile.
pub fn profiles() -> Vec<(&'static str, &'static str, String)> {
    let net = config::NET_PROFILES.iter().map(|(name, net)| {
        ("net", *name, format!("latency {}, {} % lost", format_latency(net.latency), net.loss * 100.0))
    });
    let disk = config::DISK_PROFILES.iter().map(|(name, disk)| {
        let figures = if let Mechanics::Arm(arm) = disk.mechanics {
            let (seek, rpm) = (format_duration(arm.seek_mean), 60.0 / arm.turn.as_secs_f64());
            format!("mean seek {seek}, {rpm:.0} rpm; a read or a flush waits for both")
        } else {
            let [read, write, flush] = [disk.read, disk.write, disk.flush].map(format_latency);
            format!("read {read}, write {write}, flush {flush}")
        };
        ("disk", *name, figures)
    });
    net.chain(disk).collect()
}

fn format_latency(latency: Latency) -> String {
    match latency {
        Latency::Constant(time) => format_duration(time),
        Latency::Uniform { min, max } => format!("{} to {}", format_duration(min), format_duration(max)),
        Latency::LogNormal { median, p99 } => {
            // These are fitted to a measured mean, so their last digits say nothing.
            let rounded = |time: Duration| Duration::from_micros((time.as_micros() as u64 + 5) / 10 * 10);
            let [median, p99] = [median, p99]
                .map(|it| if it.as_millis() > 0 { rounded(it) } else { it })
                .map(format_duration);
            format!("{median} (p99 {p99})")
        }
        other => other.to_string(),
    }
}

fn of(table: &[Named]) -> Vec<&'static str> {
    table.iter().map(|named| named.name).collect()
}

macro_rules! sets {
    ($($(#[$meta:meta])* $name:ident, $what:literal, $known:expr;)*) => {$(
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
        pub(crate) struct $name;

        impl NameSet for $name {
            const WHAT: &'static str = $what;

            fn known() -> Vec<&'static str> {
                $known
            }
        }
    )*};
}

/// Protocols and programs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProtocolNames;

impl ValidatedName<ProtocolNames> {
    /// The system of a cluster that runs commands.
    pub(super) const COMMANDS: Self = Self { text: run::commands::SYSTEM_NAME, set: PhantomData };
}

impl NameSet for ProtocolNames {
    const WHAT: &'static str = "protocol";

    fn known() -> Vec<&'static str> {
        of(&registry::protocols())
    }

    fn help(text: &str) -> String {
        let known = Self::known();
        match nearest(text, known.iter().copied()) {
            Some(_) => suggest(text, known),
            None if !cfg!(feature = "built-in") => {
                format!("{}; the built-in protocols need the feature `built-in`", suggest(text, known))
            }
            None => {
                format!(
                    "{}; for a protocol of your own crate, use its binary: cargo run --features cli -- run SCENARIO",
                    suggest(text, known)
                )
            }
        }
    }
}

sets! {
    /// Storage engines. The default stays valid in a build without engines, where only programs run.
    Engines, "engine", if cfg!(feature = "built-in") { of(registry::ENGINES) } else { vec![DEFAULT_ENGINE] };
    /// Client workloads.
    Workloads, "workload", of(registry::WORKLOADS);
    /// Consistency checks.
    HistoryChecks, "history check", of(registry::HISTORY_CHECKS);
    /// Invariant monitors.
    Monitors, "monitor", of(registry::MONITORS);
    /// Fault kinds.
    Faults, "fault", run::commands::fault_kinds().map(|info| info.name).collect();
    /// The protocols of the clients of commands.
    ClientProtocols, "client protocol", run::spec::ClientProtocol::NAMES.to_vec();
    /// The maps of neighbours in Maelstrom's `broadcast`.
    Topologies, "topology", run::spec::Topology::ALL.map(|(name, _)| name).into();
    /// The isolation levels of Maelstrom's transactions.
    IsolationLevels, "isolation level", checker::isolation::IsolationLevel::ALL.iter().map(|it| it.name()).collect();
    /// The models of `seedbed check`.
    Models, "model", checker::models::AnyModel::all().map(|model| model.name()).collect();
    /// The exits after which a service's process starts again.
    RestartPolicies, "restart policy", vec!["no", "on-failure", "always"];
    /// The values of `use`.
    ReadyDependencies, "dependency", super::ReadyDependency::ALL.iter().map(|it| it.name).collect();
    /// The signals of a graceful stop.
    Signals, "signal", run::spec::SignalName::ALL.map(|(name, _)| name).into();
    /// The encodings of keys and values in HTTP.
    Encodings, "encoding", vec!["text", "base64"];
    /// The behaviours of sockets and writes.
    Kernels, "kernel", vec!["simple", "linux"];
    /// The key-value services.
    Services, "service", vec!["kv", "multi"];
    /// The ways to store blocks.
    Compressions, "compression", vec!["none", "lz4"];
    /// The distributions of keys.
    KeyDistributions, "distribution", KeyDistribution::ALL.map(|(name, _)| name).into();
    /// The mixes of YCSB.
    MixNames, "mix", super::mix::NAMED.iter().map(|mix| mix.name).collect();
    /// Presets of named zones.
    RegionPresets, "preset of regions", vec![super::geography::PRESET];
    /// The metrics of comparisons.
    Metrics, "metric", METRICS.iter().map(|metric| metric.name).collect();
    /// Fault limits.
    LimitNames, "limit of faults", vec!["survivable", "any"];
    /// The nodes that heal in the quiet tail.
    Cores, "core", vec!["all", "majority"];
    /// Situations that a sweep can require.
    Situations, "situation", SITUATIONS.iter().map(|situation| situation.name).collect();
    /// I/O submission modes.
    Submissions, "submission", config::SUBMISSIONS.iter().map(|(name, _)| *name).collect();
    /// Crash guarantees of file systems.
    Persistences, "persistence", config::PERSISTENCES.iter().map(|(name, _)| *name).chain([config::POSIX_ORDERED]).collect();
    /// The system calls for which a fault can wait.
    AwaitedCalls, "call", AwaitedCall::all().map(AwaitedCall::name).collect();
    /// Network profiles.
    NetProfiles, "network profile", config::NET_PROFILES.iter().map(|(name, _)| *name).collect();
    /// Disk profiles.
    DiskProfiles, "disk profile", config::DISK_PROFILES.iter().map(|(name, _)| *name).collect();
}
