//! `seedbed cluster`: real servers on this machine, until Ctrl-C.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ValueHint, value_parser};
use rig::RigError;
use rig::cluster::Cluster;
use server::{Directory, MemberState, NODES_MAX, Protocol, members_of_folder};

use super::ServerOptions;
use super::members::{self, MemberCommand};
use crate::exit::Exit;
use crate::interrupt::{self, stop_servers_on_interrupt};
use crate::problem::Problem;
use crate::term::{OutputStream, Style, Terminal};

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct ClusterArgs {
    #[command(subcommand)]
    change: Option<MemberCommand>,
    /// How many servers
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u16).range(1..=NODES_MAX.into()))]
    nodes: u16,
    /// The folder for their data and logs; it is kept
    #[arg(long, value_name = "DIR", default_value = "seedbed-data", value_hint = ValueHint::DirPath)]
    data: PathBuf,
    /// The first server's port on 127.0.0.1; 0 picks free ones
    #[arg(long, value_name = "N", default_value_t = 7001, value_parser = value_parser!(u16).range(..=65_000))]
    port: u16,
    #[command(flatten)]
    server: ServerOptions,
}

pub(crate) fn run(args: &ClusterArgs, term: &Terminal) -> Result<Exit, Problem> {
    if let Some(change) = &args.change {
        return rig::block_on(members::run(change, term));
    }
    stop_servers_on_interrupt();
    let launch = args.server.launch("local", &[])?;
    rig::block_on(async {
        let mut cluster = Cluster::new(&args.data, args.nodes, args.port)?;
        let directory = latest_directory(args);
        for node in cluster.nodes().filter(|node| directory.state(*node) != Some(MemberState::Gone)) {
            cluster.start(node, &launch)?;
        }
        follow_members(&mut cluster, args, &|_| ()).await?;
        let watched = rig::until(interrupt::is_requested, watch(&mut cluster, args, term)).await;
        let nodes = Vec::from_iter(cluster.nodes());
        // No server may outlive the deadline. One that is killed recovers at its next start.
        rig::until(|| interrupt::is_older_than(interrupt::PATIENCE), cluster.stop(&nodes)).await;
        cluster.kill(&nodes);
        watched.transpose()?;
        term.write(OutputStream::Stdout, &format!("stopped; the data stays in {}\n", args.data.display()));
        Ok(Exit::Holds)
    })
}

/// The newest list of servers in the nodes' folders. It is empty if the members never changed.
fn latest_directory(args: &ClusterArgs) -> Directory {
    let folders = std::fs::read_dir(&args.data).into_iter().flatten().flatten().map(|entry| entry.path());
    let known = folders.filter(|path| path.is_dir()).filter_map(|folder| members_of_folder(&folder));
    known.max_by_key(|directory| directory.version).unwrap_or_default()
}

/// Starts the servers that were added, and stops those that were removed.
async fn follow_members(
    cluster: &mut Cluster,
    args: &ClusterArgs,
    say: &dyn Fn(String),
) -> Result<(), Problem> {
    let directory = latest_directory(args);
    for (node, member) in &directory.members {
        if node.slot() == cluster.nodes().count() {
            let running = cluster.nodes().filter(|node| cluster.process(*node).is_some());
            let join = Vec::from_iter(running.map(|node| format!("--join={}", cluster.address(node))));
            let replace = member.replaces.filter(|_| !join.is_empty()).map(|old| format!("--replace={old}"));
            let more = Vec::from_iter(join.iter().chain(&replace).map(String::as_str));
            cluster.add(&args.data, member.address);
            if member.state != MemberState::Gone {
                cluster.start(*node, &args.server.launch_with(&more)?)?;
                say(format!(
                    "{node}  {}  process {}",
                    member.address,
                    cluster.process(*node).unwrap_or_default()
                ));
            }
        } else if member.state == MemberState::Gone && cluster.process(*node).is_some() {
            cluster.stop(&[*node]).await;
            say(format!("{node} was removed"));
        }
    }
    Ok(())
}

/// Prints each change of leader. A node that ends later stays down, so that users can watch a failover.
async fn watch(cluster: &mut Cluster, args: &ClusterArgs, term: &Terminal) -> Result<(), Problem> {
    let say = |text: String| term.write(OutputStream::Stdout, &format!("{text}\n"));
    let (mut is_up, mut last_printed) = (false, None);
    while !interrupt::is_requested() {
        match cluster.check() {
            Err(RigError::Exited { node, status, log, .. })
                if (is_up || has_majority(cluster, args).await)
                    && cluster.nodes().any(|node| cluster.process(node).is_some()) =>
            {
                say(format!("{node} ended ({status}); see {}", log.display()));
            }
            Err(error) => return Err(Problem::refused(error.to_string(), "its log tells why")),
            Ok(()) if !is_up => is_up = list_nodes(cluster, term).await,
            Ok(()) => {
                follow_members(cluster, args, &say).await?;
                let leader = cluster.leader().await;
                if last_printed.replace(leader.clone().ok()) != Some(leader.clone().ok()) {
                    say(leader.map_or_else(|why| format!("waiting: {why}"), |node| format!("{node} leads")));
                }
            }
        }
        rig::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Whether the other nodes can serve without one that did not start. That one can then be replaced.
async fn has_majority(cluster: &mut Cluster, args: &ClusterArgs) -> bool {
    let members = Some(latest_directory(args).present().count()).filter(|count| *count > 0);
    let running = cluster.nodes().filter(|node| cluster.process(*node).is_some()).count();
    2 * running > members.unwrap_or(args.nodes.into())
        && cluster.settle(Duration::from_secs(10)).await.is_ok()
}

/// Lists the running nodes, if all of them answer.
async fn list_nodes(cluster: &Cluster, term: &Terminal) -> bool {
    let (mut text, mut runs) = (String::new(), Default::default());
    for node in cluster.nodes().filter(|node| cluster.process(*node).is_some()) {
        let (Some(mut info), Some(process)) = (cluster.info(node).await, cluster.process(node)) else {
            return false;
        };
        runs = ["protocol", "engine", "sharded", "sql"].map(|field| info.remove(field).unwrap_or_default());
        text += &format!("{node}  {}  process {process}\n", cluster.address(node));
    }
    let [protocol, engine, sharded, sql] = runs;
    let store = if sql == "1" {
        ", SQL"
    } else if sharded == "1" {
        ", sharded"
    } else {
        ""
    };
    text += &format!("{protocol} on {engine}{store}; any node takes commands; Ctrl-C stops all\n");
    if Protocol::named(&protocol).is_some_and(|protocol| !protocol.is_durable) {
        let warning = term.paint(OutputStream::Stdout, Style::Yellow, "warning");
        text += &format!("{warning}: {protocol} keeps its log in memory. Once all nodes have\n");
        text += "  stopped, they never serve again: use a new --data then.\n";
    }
    term.write(OutputStream::Stdout, &text);
    true
}
