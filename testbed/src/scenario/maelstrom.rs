//! The keys of a scenario whose nodes speak Maelstrom's protocol: their table and their checks.

use std::time::Duration;

use super::calls;
use super::decode::{WithSpan, section};
use super::diagnostic::{ProblemList, Span};
use super::names::{IsolationLevels, Topologies, ValidatedName};
use super::scalar::{Multiplier, Proportion, RandomizableField};
use super::sections::File;
use crate::spec::MaelstromSpec;
use crate::workload::{call_kinds, maelstrom_kinds};

section! {
    /// Settings for nodes that speak Maelstrom's protocol.
    Maelstrom {
        /// The names by which the nodes know each other. By default they count from `n0`.
        "names" names: WithSpan<Vec<String>> = "[]",
        /// The neighbours that `broadcast` suggests.
        "topology" topology: ValidatedName<Topologies> = "grid",
        /// The isolation levels that transactions must keep.
        "consistency" consistency: Vec<ValidatedName<IsolationLevels>> = "[\"strict-serializable\"]",
        /// Writes after which a key of transactions or of `kafka` retires.
        "writes-per-key" writes_per_key: RandomizableField<u32> = "16",
        /// The least share of operations that must succeed. Off by default.
        "availability" availability: Option<RandomizableField<Proportion>>,
        /// The messages between servers for each operation must stay below this. Off by default.
        "messages-per-operation" messages_per_operation: Option<RandomizableField<Multiplier>>,
        /// The median time until an element shows in all reads must stay below this. Off by default.
        "median-latency" median_latency: Option<RandomizableField<Duration>>,
        /// The longest time until an element shows in all reads must stay below this. Off by default.
        "max-latency" max_latency: Option<RandomizableField<Duration>>,
        /// A run is inconclusive once a node sends more messages in one simulated second. Each request so far adds 100.
        "storm-limit" storm_limit: u64 = "20_000",
        /// The interval at which each node gets a message `tick`. Off by default.
        "tick" tick: Option<WithSpan<RandomizableField<Duration>>>,
    }
}

pub(crate) fn is_spoken(file: &File) -> bool {
    file.cluster.client.as_ref().is_some_and(|client| client.value.speaks.text == "maelstrom")
}

pub(super) fn check(file: &File, problems: &mut ProblemList) {
    let mut refuse = |span: &Span, message: &str, help: &str| {
        _ = problems.add_with_help::<()>(span.clone(), message, help)
    };
    for (index, WithSpan { value, span }) in file.workloads.iter().enumerate() {
        let kind = value.kind.value.text;
        match (is_spoken(file), maelstrom_kinds().contains(&kind)) {
            (false, _) if calls::has_lines(file) => {}
            (false, false) if call_kinds().contains(&kind) => {
                let help = "give [cluster] a command, and client = { command = \"python3 client.py\" }";
                refuse(span, &format!("`{kind}` is a workload for a client's command"), help);
            }
            (false, true) => {
                let help = "give [cluster] a command, and client = { speaks = \"maelstrom\" }";
                refuse(span, &format!("`{kind}` is a workload of Maelstrom"), help);
            }
            (true, false) if kind != MaelstromSpec::OWN_WORKLOAD => {
                let kinds = maelstrom_kinds().join(", ");
                refuse(
                    span,
                    &format!("Maelstrom's clients do not run `{kind}`"),
                    &format!("their kinds are {kinds} and {}", MaelstromSpec::OWN_WORKLOAD),
                );
            }
            (true, _) if index > 0 => {
                refuse(span, "Maelstrom's clients run one workload", "leave this one out")
            }
            (true, true) => value.mix.iter().for_each(|mix| {
                refuse(
                    &mix.span,
                    &format!("`{kind}` has operations of its own"),
                    "give `reads` instead of `mix`",
                )
            }),
            (_, false) => {}
        }
    }
    if let Some(tick) =
        file.maelstrom.value.tick.as_ref().filter(|it| it.value.min() < MaelstromSpec::TICK_MIN)
    {
        refuse(&tick.span, "ticks are at least 1ms apart", "for example \"20ms\"");
    }
    let WithSpan { value: names, span } = &file.maelstrom.value.names;
    if let Some(why) = MaelstromSpec::refuse_names(names) {
        refuse(span, &why, "choose another");
    } else if !names.is_empty() && names.len() < file.cluster.nodes.value.max().into() {
        refuse(span, "there are more nodes than names", "give each node a name, or leave `names` out");
    }
}
