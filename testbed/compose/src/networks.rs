//! Reads names and addresses from `networks`. In a simulation, all services share one network.

use std::collections::{BTreeMap, BTreeSet};

use crate::context::Context;
use crate::keys::{self, Fields};
use crate::node::Node;
use crate::report::Report;
use crate::{Problem, Service};

/// A service without `networks` joins this one. It needs no declaration.
const DEFAULT: &str = "default";

/// Sets a service's address and aliases, and returns the names of its networks.
pub(crate) fn read(fields: Fields<'_>, service: &mut Service, context: &Context<'_>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (name, node) in fields.read("networks", Node::named_entries).unwrap_or_default() {
        if name.value != DEFAULT {
            context.report.check(context.networks.find(&name.value, &name.span));
        }
        context.report.check(attach(&node, service, context.report));
        names.insert(name.value);
    }
    if names.is_empty() {
        names.insert(DEFAULT.to_owned());
    }
    names
}

fn attach(node: &Node, service: &mut Service, report: &Report) -> Result<(), Problem> {
    let fields = keys::ATTACHMENT.open(node, report)?;
    service.aliases.extend(fields.list("aliases", Node::string));
    if let Some(node) = fields.get("ipv4_address") {
        if service.address.is_some() {
            return Err(node.problem(
                "the service has a second fixed address",
                "keep one: all services share one network",
            ));
        }
        let address = node.parse("an IPv4 address", "write four numbers, as in `10.0.0.2`")?;
        service.address = Some(node.locate(address));
    }
    Ok(())
}

pub(crate) fn check_addresses(services: &[Service], report: &Report) {
    let mut owners = BTreeMap::new();
    for service in services {
        let name = &service.name.value;
        if let Some(address) = &service.address
            && let Some(owner) = owners.insert(address.value, name)
        {
            let message = format!("`{owner}` and `{name}` both have the address {}", address.value);
            report.refuse(Problem::new(&address.span, message, "change one: all services share one network"));
        }
    }
}

pub(crate) fn remove_repeated_aliases(service: &mut Service) {
    let mut names = BTreeSet::from([service.name.value.clone()]);
    service.aliases.retain(|alias| !alias.value.is_empty() && names.insert(alias.value.clone()));
}
