//! `CLUSTER ADD address [old]`, `REMOVE node`, `MEMBERS` and `REGIONS`. Redis's own subcommands do not exist.

use std::net::SocketAddr;

use contract::placement::server_of;
use contract::{Membership, NodeId};
use protocols::percolator::{Region, SchedulerOp};
use serde::Serialize;

use super::CommandResult;
use super::resp::Reply;
use crate::local_node::{COMMAND_TIMEOUT, LocalNode};
use crate::members::ChangeError;

pub(super) async fn cluster(node: &LocalNode, arguments: &[&[u8]]) -> CommandResult {
    if let Some(why) = node.refusal.get() {
        return Err(Reply::error(format!("REFUSED this node does not serve: {why}")));
    }
    let name = arguments.first().map(|name| name.to_ascii_uppercase()).unwrap_or_default();
    match (&name[..], arguments.get(1..).unwrap_or_default()) {
        (b"MEMBERS", []) => Ok(json(&*node.env.directory.borrow())),
        (b"REGIONS", []) => regions(node).await,
        (b"ADD", [new, old @ ..]) if old.len() <= 1 => {
            let old = old.first().map(|old| id(old)).transpose()?;
            node.add(address(new)?, old).await.map(|welcome| json(&welcome)).map_err(refusal)
        }
        (b"REMOVE", [old]) => node.remove(id(old)?).await.map(|()| Reply::OK).map_err(refusal),
        _ => Err(Reply::error("ERR CLUSTER takes ADD address [old], REMOVE node, MEMBERS or REGIONS")),
    }
}

/// Lists each region's first key, group, size in bytes and servers.
async fn regions(node: &LocalNode) -> CommandResult {
    let store = node
        .sharded
        .as_ref()
        .ok_or_else(|| Reply::error("ERR this cluster was started without --sharded"))?;
    let (database, timeout) = (&store.database, |_| Reply::error("TIMEOUT the scheduler did not answer"));
    let until = database.now() + COMMAND_TIMEOUT;
    let regions = database.ask_for_regions(SchedulerOp::Regions, until).await.map_err(timeout)?;
    let layout = database.layout(until).await.map_err(timeout)?.expect("a real store's replicas are placed");
    let groups = Vec::from_iter(layout.groups());
    let line = |region: Region| {
        let (group, members, bytes) = groups[region.group.0 as usize];
        let servers = Membership::of(members.voters.iter().copied().map(server_of));
        let text = |text: String| Reply::Bulk(text.as_str().into());
        let (group, servers) = (text(group.to_string()), text(servers.to_string()));
        Reply::Array(vec![Reply::Bulk(region.span.start), group, Reply::Integer(bytes), servers])
    };
    Ok(Reply::Array(regions.into_iter().map(line).collect()))
}

fn json(value: &impl Serialize) -> Reply {
    Reply::Bulk(serde_json::to_vec(value).expect("encoding a directory as JSON cannot fail").into())
}

fn refusal(error: ChangeError) -> Reply {
    Reply::error(format!("{} {error}", if error == ChangeError::Timeout { "TIMEOUT" } else { "ERR" }))
}

fn id(word: &[u8]) -> Result<NodeId, Reply> {
    let number = str::from_utf8(word.strip_prefix(b"n").unwrap_or(word)).ok().and_then(|it| it.parse().ok());
    number.map(NodeId).ok_or_else(|| Reply::error("ERR name a node like n3"))
}

fn address(word: &[u8]) -> Result<SocketAddr, Reply> {
    let address = str::from_utf8(word).ok().and_then(|text| text.parse::<SocketAddr>().ok());
    let address = address.filter(|it| it.port() > 0 && !it.ip().is_unspecified());
    address.ok_or_else(|| {
        Reply::error("ERR give the address at which peers reach the server, like 127.0.0.1:7004")
    })
}
