//! `CLUSTER ADD address [old]`, `CLUSTER REMOVE node` and `CLUSTER MEMBERS`. Redis's own subcommands do not exist.

use std::net::SocketAddr;

use contract::NodeId;
use serde::Serialize;

use super::CommandResult;
use super::resp::Reply;
use crate::local_node::LocalNode;
use crate::members::ChangeError;

pub(super) async fn cluster(node: &LocalNode, arguments: &[&[u8]]) -> CommandResult {
    if let Some(why) = node.refusal.get() {
        return Err(Reply::error(format!("REFUSED this node does not serve: {why}")));
    }
    let name = arguments.first().map(|name| name.to_ascii_uppercase()).unwrap_or_default();
    match (&name[..], arguments.get(1..).unwrap_or_default()) {
        (b"MEMBERS", []) => Ok(json(&*node.env.directory.borrow())),
        (b"ADD", [new, old @ ..]) if old.len() <= 1 => {
            let old = old.first().map(|old| id(old)).transpose()?;
            node.add(address(new)?, old).await.map(|welcome| json(&welcome)).map_err(refusal)
        }
        (b"REMOVE", [old]) => node.remove(id(old)?).await.map(|()| Reply::OK).map_err(refusal),
        _ => Err(Reply::error("ERR CLUSTER takes ADD address [old], REMOVE node, or MEMBERS")),
    }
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
