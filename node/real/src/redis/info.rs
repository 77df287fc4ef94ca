//! `INFO`: sections of `field:value` lines.

use contract::{Membership, Role, View};

use crate::clients::ClientFrontend;
use crate::members::MemberState;
use crate::replica::GROUP;

/// Clients choose their features by `redis_version`. This version introduced `HELLO` and RESP3.
pub(super) const REDIS_VERSION: &str = "6.0.0";

/// What Redis calls this node's role.
fn role(frontend: &ClientFrontend) -> &'static str {
    if frontend.node.leads() { "master" } else { "slave" }
}

pub(super) async fn info(frontend: &ClientFrontend, wanted: &[&[u8]]) -> String {
    let (node, env) = (&frontend.node, &frontend.node.env);
    let identity = node.identity.lock().await.clone();
    let view = node.view();
    let none = || "none".to_owned();
    let mut cluster = vec![
        format!("role:{}", role(frontend)),
        format!("node:{}", env.me),
        format!("state:{}", view.map_or_else(none, |view| view.role.to_string())),
        format!("leader:{}", node.leader().map_or_else(none, |(leader, _)| leader.to_string())),
        format!("epoch:{}", view.map_or(0, |view| view.epoch.0)),
        format!("commit_index:{}", view.map_or(0, |view| view.commit.0)),
        format!("applied_index:{}", node.observer.applied(GROUP)),
        format!("snapshots_installed:{}", node.replica.stats().snapshots_installed),
    ];
    let members = if node.sharded.is_some() {
        let leads = |(_, view): &(_, View)| view.role == Role::Leader;
        cluster.push(format!("replicas:{}", node.replica.views().count()));
        cluster.push(format!("leading:{}", node.replica.views().filter(leads).count()));
        Some(Membership::of(env.directory.borrow().with_state(MemberState::Serving)))
    } else {
        node.replica.membership(GROUP)
    };
    cluster.extend(members.map(|members| format!("members:{members}")));
    cluster.extend(env.peers().map(|peer| match env.link(peer).version.get() {
        Some(version) => format!("peer_{peer}:connected,wire={version}"),
        None => format!("peer_{peer}:disconnected"),
    }));
    cluster.extend(node.refusal.get().map(|why| format!("refused:{why}")));
    let server = vec![
        format!("seedbed_version:{}", env!("CARGO_PKG_VERSION")),
        format!("redis_version:{REDIS_VERSION}"),
        "redis_mode:standalone".to_owned(),
        format!("process_id:{}", std::process::id()),
        format!("uptime_in_seconds:{}", env.started.elapsed().as_secs()),
        format!("protocol:{}", identity.protocol),
        format!("engine:{}", identity.engine),
        format!("sharded:{}", u8::from(identity.sharded)),
        format!("sql:{}", u8::from(identity.sql)),
    ];
    let clients = vec![
        format!("connected_clients:{}", frontend.clients.get()),
        format!("maxclients:{}", frontend.max_clients),
    ];
    let is_named = |name: &str| wanted.iter().any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    let is_all = wanted.is_empty() || ["all", "default", "everything"].into_iter().any(is_named);
    let sections = [("Server", server), ("Clients", clients), ("Replication", cluster)].into_iter();
    let sections = sections.filter(|(name, _)| is_all || is_named(name));
    sections
        .map(|(name, lines)| format!("# {name}\r\n{}\r\n", lines.join("\r\n")))
        .collect::<Vec<_>>()
        .join("\r\n")
}
