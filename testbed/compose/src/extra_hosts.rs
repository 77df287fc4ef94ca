//! Reads `extra_hosts` (compose-go, `types/hostList.go`).
//!
//! `host-gateway` and IPv6 addresses are left out.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use crate::node::{Node, Value};
use crate::report::Report;
use crate::{Located, Problem};

/// Docker replaces it with the address of the host.
const GATEWAY: &str = "host-gateway";
const FORM_HELP: &str = "write `NAME=ADDRESS`, as in `db=10.0.0.2`";
const OMISSION_HELP: &str = "a simulation has only its services, with IPv4 addresses";

type Host = Located<(String, Ipv4Addr)>;

pub(crate) fn read(node: &Node, report: &Report) -> Result<Vec<Host>, Problem> {
    let mut hosts = Vec::new();
    if let Value::List(items) = &node.value {
        for item in items {
            let Some((name, addresses)) = report.check(split(item)) else { continue };
            for address in addresses.split(',') {
                hosts.extend(report.check(host(name, address, item, report)).flatten());
            }
        }
    } else {
        for (name, addresses) in node.entries()? {
            for address in addresses.one_or_many() {
                hosts.extend(report.check(host(&name.value, address.text()?, address, report)).flatten());
            }
        }
    }
    let mut pairs = BTreeSet::new();
    hosts.retain(|host| pairs.insert(host.value.clone()));
    Ok(hosts)
}

fn split(item: &Node) -> Result<(&str, &str), Problem> {
    let text = item.text()?;
    let parts = text.split_once('=').or_else(|| text.split_once(':'));
    parts.ok_or_else(|| item.expected("a name and an address", FORM_HELP))
}

/// Returns `None` for an address that a simulation lacks.
fn host(name: &str, address: &str, node: &Node, report: &Report) -> Result<Option<Host>, Problem> {
    // RFC 1035 §2.3.4. Each address copies the name.
    const NAME_BYTES: usize = 255;
    let is_forbidden = |letter: char| letter.is_control() || matches!(letter, ':' | '=');
    if name.is_empty() || name.len() > NAME_BYTES || name.contains(is_forbidden) {
        return Err(node.problem("invalid name of a host", FORM_HELP));
    }
    let bare = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address);
    let reason = match bare.parse() {
        Ok(IpAddr::V4(address)) => return Ok(Some(node.locate((name.to_owned(), address)))),
        Ok(IpAddr::V6(_)) => "an IPv6 address",
        Err(_) if address == GATEWAY => "Docker's host",
        Err(_) => return Err(node.problem(format!("`{address}` is no IP address"), FORM_HELP)),
    };
    report.warn(format!("`extra_hosts` maps `{name}` to {reason}, so that entry is left out"), OMISSION_HELP);
    Ok(None)
}
