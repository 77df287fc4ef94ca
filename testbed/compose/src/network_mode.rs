//! Reads `network_mode` (Compose Specification, "network_mode"), and finds the owner of each shared network.
//!
//! Services with `host` share an address, but no host is simulated. A service with `service:NAME` has that service's
//! host name. Unlike in Docker, its own name resolves too.

use std::collections::BTreeMap;

use crate::context::Context;
use crate::keys::Fields;
use crate::node::Node;
use crate::report::Report;
use crate::{Located, Problem, Service, Span};

pub(crate) enum NetworkMode {
    /// `bridge`, `default` or `none`.
    Own,
    Host(Span),
    /// The network of this service.
    Shared(Located<String>),
}

pub(crate) fn read(service: Fields<'_>, context: &Context<'_>) -> Result<Option<NetworkMode>, Problem> {
    let Some(node) = service.get("network_mode") else { return Ok(None) };
    let text = node.text()?;
    let mode = match (text, text.split_once(':')) {
        ("", _) => return Ok(None),
        ("bridge" | "default", _) => NetworkMode::Own,
        ("none", _) => {
            context.report.ignore("`network_mode: none`");
            NetworkMode::Own
        }
        ("host", _) => NetworkMode::Host(node.span.clone()),
        (_, Some(("service", name))) => NetworkMode::Shared(node.locate(name.to_owned())),
        (_, Some(("container", name))) => NetworkMode::Shared(service_of_container(name, node, context)?),
        _ => {
            let help = "write `service:NAME`, `bridge`, `host` or `none`, or list a network under `networks`";
            return Err(node.expected("a network mode", help));
        }
    };
    // compose-go, `checkServiceNetworks`.
    if service.read("networks", Node::named_entries).is_some_and(|networks| !networks.is_empty()) {
        return Err(node.problem("the service has both `network_mode` and `networks`", "remove one"));
    }
    Ok(Some(mode))
}

fn service_of_container(name: &str, node: &Node, context: &Context<'_>) -> Result<Located<String>, Problem> {
    let Some(service) = context.containers.get(name) else {
        let help = "add that container as a service, and write `service:NAME`";
        return Err(node.problem(format!("no service has the `container_name` `{name}`"), help));
    };
    Ok(node.locate((*service).to_owned()))
}

/// Sets `network_of`. The dependencies must be valid, which rules out unknown names and cycles.
pub(crate) fn resolve(services: &mut [Service], modes: Vec<Option<NetworkMode>>, report: &Report) {
    assert_eq!(services.len(), modes.len(), "each service must have a mode");
    let names = Vec::from_iter(services.iter().map(|service| service.name.value.clone()));
    let indexes = BTreeMap::from_iter(names.iter().zip(0..));
    let mut owners = Vec::from_iter(0..services.len());
    let mut spans = vec![0..0; services.len()];
    let mut first_on_host = None;
    for (index, mode) in modes.into_iter().enumerate() {
        match mode {
            None | Some(NetworkMode::Own) => {}
            Some(NetworkMode::Host(span)) => {
                report.warn(
                    format!(
                        "the service `{}` has `network_mode: host`, but no host is simulated",
                        names[index]
                    ),
                    "its `localhost` has only the services with that mode; reach the others by their names",
                );
                owners[index] = *first_on_host.get_or_insert(index);
                spans[index] = span;
            }
            Some(NetworkMode::Shared(Located { value: name, span, .. })) => {
                let Some(owner) = indexes.get(&name) else {
                    let message = format!("the service `{name}` does not run, so it has no network to share");
                    report.refuse(Problem::new(&span, message, "give it a replica, and enable its profile"));
                    continue;
                };
                owners[index] = *owner;
                spans[index] = span;
            }
        }
    }
    for (index, span) in spans.into_iter().enumerate() {
        let owner = last_owner(&mut owners, index);
        if owner != index {
            services[index].network_of =
                Some(Located { value: names[owner].clone(), span, ..Located::default() });
        }
    }
}

/// Follows a chain to its end, and halves it on the way: a chain can be as long as the file.
fn last_owner(owners: &mut [usize], mut index: usize) -> usize {
    while owners[index] != index {
        owners[index] = owners[owners[index]];
        index = owners[index];
    }
    index
}
