//! The keys that services and tests replace: the numbers of nodes and clients, the workloads, and the usual
//! budget and swarm.

use std::time::Duration;

use run::spec::CommandSpec;
use toml::de::DeTable;

use super::diagnostic::{ProblemList, Span};
use super::fault::{SwarmFit, SwarmSpec};
use super::maelstrom;
use super::scalar::{Proportion, RandomizableField};
use super::sections::File;
use crate::plan::Draw;

/// Real processes take longer than the built-in servers, so their load is shorter by default.
const LOAD_TIME: Duration = Duration::from_secs(10);
/// The default of `swarm.before-calls` in a fitted swarm.
const BEFORE_CALLS: Proportion = Proportion(0.5);
/// The keys of `[cluster]` that describe its own nodes.
const NODE_KEYS: [&str; 10] =
    ["command", "nodes", "setup", "ready", "state", "beside", "node", "spares", "learners", "witnesses"];

/// The place of a key in a table, if the scenario gives it. A decoded value cannot tell that from its default.
pub(super) fn place(root: &DeTable<'_>, table: &str, key: &str) -> Option<Span> {
    Some(root.get(table)?.get_ref().get(key)?.span())
}

/// Whether the nodes run commands.
pub(super) fn has_commands(root: &DeTable<'_>) -> bool {
    place(root, "cluster", "command").is_some() || has_named_nodes(root)
}

pub(super) fn has_named_nodes(root: &DeTable<'_>) -> bool {
    let services = root.get("service").map(toml::Spanned::get_ref);
    root.contains_key("test")
        || services.is_some_and(|it| it.as_table().is_none_or(|table| !table.is_empty()))
}

/// Sets the keys that follow from the commands, and reports those that contradict them.
pub(super) fn complete(
    file: &mut File,
    root: &DeTable<'_>,
    commands: &CommandSpec,
    problems: &mut ProblemList,
) {
    let mut refuse =
        |span: Span, message: &str, help: &str| _ = problems.add_with_help::<()>(span, message, help);
    if file.cluster.client.is_none() {
        let of_workloads = root.get("workload").map(toml::Spanned::span);
        let of_clients = place(root, "cluster", "clients").filter(|_| file.cluster.clients.value.max() > 0);
        if let Some(span) = of_workloads.or(of_clients) {
            let help = "for example client = { speaks = \"redis\", port = 6379 } in [cluster]";
            refuse(span, "a workload for Linux programs needs a `client`", help);
        }
        file.cluster.clients.value = RandomizableField(Draw::Fixed(0));
        file.workloads.clear();
    }
    let Some(nodes) = commands.fixed_nodes() else { return };
    let has_cluster = file.cluster.command.is_some() && commands.services.is_empty();
    for key in NODE_KEYS.into_iter().filter(|_| !has_cluster) {
        if let Some(span) = place(root, "cluster", key) {
            let message = format!("`cluster.{key}` does not apply to services");
            refuse(span, &message, "describe each group of nodes in a table [service.NAME]");
        }
    }
    if has_cluster && file.cluster.nodes.value.min() != file.cluster.nodes.value.max() {
        refuse(file.cluster.nodes.span.clone(), "a test needs a fixed number of nodes", "give one number");
    }
    if let Some(client) = &file.cluster.client {
        let history = file.test.as_ref().and_then(|test| test.value.history.as_ref());
        if maelstrom::is_spoken(file) {
            refuse(
                client.span.clone(),
                "Maelstrom's nodes are no services, and take no test",
                "use [cluster] alone",
            );
        } else if !has_cluster && commands.services.is_empty() {
            refuse(client.span.clone(), "there is no service for the clients", "add a table [service.NAME]");
        } else if let Some(history) = history {
            refuse(
                history.span.clone(),
                "the clients have a history too",
                "leave out this or `cluster.client`",
            );
        }
    }
    file.cluster.nodes.value = RandomizableField(Draw::Fixed(nodes.max(1)));
    if place(root, "budget", "time").is_none() {
        file.budget.time.value = RandomizableField(Draw::Fixed(LOAD_TIME));
    }
}

/// Takes over the choices that a swarm of Linux programs leaves open.
pub(super) fn fit(swarm: &mut SwarmSpec, root: &DeTable<'_>) {
    let is_given = |table, key| place(root, table, key).is_some();
    if is_given("swarm", "every") || is_given("swarm", "for") || swarm.on.max().0 == 0.0 {
        return;
    }
    let has_budget = is_given("budget", "time") || is_given("budget", "events");
    swarm.fit = if has_budget { SwarmFit::Faults } else { SwarmFit::Runs };
    if !is_given("swarm", "before-calls") {
        swarm.before_calls = Draw::Fixed(BEFORE_CALLS);
    }
}
