//! `seedbed cluster add`, `remove` and `replace`: changes to the members of a running cluster.

use std::net::SocketAddr;
use std::time::Duration;

use rig::client::{Connection, Reply};
use server::{Directory, MemberState, NodeId};

use super::{ADDRESS, address, node};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};

/// Longer than a server waits for a majority.
const TIMEOUT: Duration = Duration::from_secs(12);
const POLL: Duration = Duration::from_millis(100);
/// A new server that has not connected after so many polls needs the operator.
const POLLS_BEFORE_HINT: u32 = 30;

#[derive(Debug, clap::Subcommand)]
pub(super) enum MemberCommand {
    /// Add a server to the running cluster, and wait until it serves
    Add(NewServer),
    /// Remove a server from the running cluster
    Remove {
        /// The server, such as n3
        #[arg(value_parser = node)]
        node: NodeId,
        /// Any running server of the cluster
        #[arg(long, value_name = "ADDR", value_parser = address, default_value = ADDRESS)]
        addr: SocketAddr,
    },
    /// Add a server, and remove another once the new one has caught up
    Replace {
        /// The old server, such as n3
        #[arg(value_parser = node)]
        node: NodeId,
        #[command(flatten)]
        new: NewServer,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct NewServer {
    /// Any running server of the cluster
    #[arg(long, value_name = "ADDR", value_parser = address, default_value = ADDRESS)]
    addr: SocketAddr,
    /// The new server's address [default: the port after the last server's]
    #[arg(long, value_name = "ADDR", value_parser = address)]
    listen: Option<SocketAddr>,
}

pub(super) async fn run(command: &MemberCommand, term: &Terminal) -> Result<Exit, Problem> {
    let say = |text: String| term.write(OutputStream::Stdout, &format!("{text}\n"));
    let (first, new, old) = match command {
        MemberCommand::Add(new) => (new.addr, Some(new), None),
        MemberCommand::Remove { node, addr } => (*addr, None, Some(*node)),
        MemberCommand::Replace { node, new } => (new.addr, Some(new), Some(*node)),
    };
    let directory = members(first).await?;
    // The old server may be the one that was named. It stops answering, so the others are asked too.
    let others = directory.present().filter(|(node, _)| Some(*node) != old).map(|(_, member)| member.address);
    let others = others.filter(|address| address.ip().is_loopback() || !first.ip().is_loopback());
    let mut servers = Vec::from_iter([first].into_iter().chain(others));
    let old_name = old.map(|node| node.to_string());
    if let Some(new) = new {
        let listen = new.listen.unwrap_or_else(|| next_address(&directory, old, first));
        let words = [Some("ADD".to_owned()), Some(listen.to_string()), old_name];
        call(first, &Vec::from_iter(words.into_iter().flatten())).await?;
        servers.push(listen);
        let added = members(first)
            .await?
            .present()
            .filter(|(_, it)| it.address == listen)
            .map(|(node, _)| node)
            .last();
        let added =
            added.ok_or_else(|| Problem::refused("the new server was removed meanwhile", "add it again"))?;
        say(format!("{added} joins at {listen}"));
        let mut polls = 0;
        while !votes(&servers, added).await {
            polls += 1;
            if polls == POLLS_BEFORE_HINT {
                say(format!("waiting for {added} to catch up; `seedbed cluster` starts it, or else run"));
                say(format!("  seedbed serve --data {added} --listen {listen} --join {first}"));
            }
            rig::sleep(POLL).await;
        }
        say(format!("{added} serves"));
    } else {
        call(first, &["REMOVE".to_owned(), old_name.unwrap_or_default()]).await?;
    }
    if let Some(old) = old {
        while !is_gone(&servers, old).await {
            rig::sleep(POLL).await;
        }
        say(format!("{old} is removed; its folder can be deleted"));
    }
    Ok(Exit::Holds)
}

/// The address of an unfinished change, so that a repeated command resumes it. Otherwise the next port.
fn next_address(directory: &Directory, old: Option<NodeId>, first: SocketAddr) -> SocketAddr {
    let unfinished =
        directory.present().find(|(_, it)| it.state == MemberState::Joining && it.replaces == old);
    let port = directory.members.values().map(|member| member.address.port()).max().unwrap_or(first.port());
    unfinished.map_or(SocketAddr::new(first.ip(), port.saturating_add(1)), |(_, member)| member.address)
}

async fn votes(servers: &[SocketAddr], node: NodeId) -> bool {
    for server in servers {
        let info = async { Connection::open(*server, POLL * 10).await?.info().await };
        let members = info.await.ok().and_then(|mut info| info.remove("members")).unwrap_or_default();
        // The voters come first, before a space.
        if members
            .split(' ')
            .take(1)
            .flat_map(|voters| voters.split(','))
            .any(|voter| voter == node.to_string())
        {
            return true;
        }
    }
    false
}

async fn is_gone(servers: &[SocketAddr], node: NodeId) -> bool {
    for server in servers {
        if members(*server).await.is_ok_and(|directory| directory.state(node) == Some(MemberState::Gone)) {
            return true;
        }
    }
    false
}

async fn members(server: SocketAddr) -> Result<Directory, Problem> {
    let directory = match call(server, &["MEMBERS".to_owned()]).await? {
        Reply::Bulk(Some(json)) => serde_json::from_slice(&json).ok(),
        _ => None,
    };
    directory.ok_or_else(|| {
        Problem::refused(format!("{server} lists no members"), "give a Seedbed server as --addr")
    })
}

async fn call(server: SocketAddr, words: &[String]) -> Result<Reply, Problem> {
    let words = Vec::from_iter([&b"CLUSTER"[..]].into_iter().chain(words.iter().map(String::as_bytes)));
    match async { Connection::open(server, TIMEOUT).await?.call(&words).await }.await {
        Ok(Reply::Error(why)) => {
            let why = why.strip_prefix("ERR ").unwrap_or(&why).replace(char::is_control, "?");
            Err(Problem::refused(format!("{server}: {why}"), "see Members in docs/guides/cluster.md"))
        }
        Ok(reply) => Ok(reply),
        Err(error) => Err(Problem::refused(
            format!("cannot reach {server}: {error}"),
            "give a running server as --addr",
        )),
    }
}
