//! `seedbed serve`: one real server.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use clap::ValueHint;
use server::{Config, NodeId};
use testbed::Bugs;
use tracing::level_filters::LevelFilter;

use super::{ADDRESS, ServerOptions, address, node};
use crate::exit::Exit;
use crate::interrupt::stop_servers_on_interrupt;
use crate::problem::Problem;
use crate::values::table;

#[derive(Debug, clap::Args)]
pub(crate) struct ServeArgs {
    /// The server's folder; it is created if it is missing
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    data: PathBuf,
    /// The address for clients and peers
    #[arg(long, value_name = "ADDR", value_parser = address, default_value = ADDRESS)]
    listen: SocketAddr,
    /// All nodes, this one too, in the same order on each [default: this one alone]
    #[arg(long, value_name = "ADDR,ADDR", value_parser = address, value_delimiter = ',')]
    peers: Vec<SocketAddr>,
    /// This node's place in --peers, from 1 [default: that of --listen]
    #[arg(long, value_name = "N")]
    id: Option<u16>,
    /// Servers of a running cluster; a new folder joins it
    #[arg(long, value_name = "ADDR,ADDR", value_parser = address, value_delimiter = ',', conflicts_with_all = ["peers", "id"])]
    join: Vec<SocketAddr>,
    /// With --join: the node that leaves once this one has caught up
    #[arg(long, value_name = "NODE", value_parser = node, requires = "join")]
    replace: Option<NodeId>,
    /// The name by which peers know their cluster [default: the first --peers]
    #[arg(long, value_name = "NAME", value_parser = name)]
    cluster_id: Option<String>,
    #[command(flatten)]
    server: ServerOptions,
    /// An address for OpenMetrics over HTTP, at /metrics
    #[arg(long, value_name = "ADDR", value_parser = address)]
    metrics: Option<SocketAddr>,
    /// How many clients may be connected at once
    #[arg(long, value_name = "N", default_value_t = Config::MAX_CLIENTS)]
    max_clients: usize,
    /// Allow addresses beyond loopback, although there is neither TLS nor a password
    #[arg(long)]
    insecure: bool,
    /// What to log on stderr: off, error, warn, info or debug
    #[arg(long, value_name = "LEVEL", default_value = "info")]
    log: LevelFilter,
    /// For tests: a kill loses unflushed writes, as a power loss would
    #[arg(long)]
    lose_unflushed: bool,
    /// Stop when standard input closes, so that the server ends with its parent
    #[arg(long)]
    stop_with_stdin: bool,
}

fn name(text: &str) -> Result<String, String> {
    if (1..=256).contains(&text.len()) { Ok(text.to_owned()) } else { Err("give 1 to 256 bytes".to_owned()) }
}

/// Serves until SIGINT or SIGTERM.
pub(crate) fn run(args: ServeArgs) -> Result<Exit, Problem> {
    let mut config = Config::new(args.data, args.listen);
    (config.peers, config.id, config.cluster) = (args.peers, args.id, args.cluster_id);
    (config.join, config.replaces) = (args.join, args.replace);
    (config.protocol, config.engine) = (args.server.protocol, args.server.engine);
    config.compresses = args.server.compression.is_some_and(|name| name == "lz4");
    (config.sharded, config.sql) = (args.server.sharded, args.server.sql);
    config.region_bytes = args.server.region_size.unwrap_or(Config::REGION_BYTES);
    config.filter_bits = args.server.filter_bits;
    (config.metrics, config.max_clients, config.insecure) = (args.metrics, args.max_clients, args.insecure);
    (config.lose_unflushed, config.bugs) = (args.lose_unflushed, Bugs(args.server.bug));
    if let Some(Ok(serde_json::Value::Object(options))) = args.server.options.as_deref().map(table) {
        config.options = options;
    }
    let logs = tracing_subscriber::fmt().with_max_level(args.log).with_target(false).with_writer(io::stderr);
    // Ignore a failure: a program that embeds this command may have installed its own subscriber.
    let _ = logs.log_internal_errors(false).try_init();
    let stop = stop_servers_on_interrupt();
    if args.stop_with_stdin {
        let stop = Arc::clone(&stop);
        #[expect(clippy::disallowed_methods, reason = "this crate owns the threads")]
        std::thread::spawn(move || {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            stop.store(true, Ordering::Relaxed);
        });
    }
    server::serve(&config, &stop)?;
    Ok(Exit::Holds)
}
