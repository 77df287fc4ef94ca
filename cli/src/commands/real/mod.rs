//! The commands for real servers, and what they share.

pub(crate) mod calibrate;
pub(crate) mod cluster;
pub(crate) mod kv;
mod members;
pub(crate) mod serve;
pub(crate) mod torture;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use clap::builder::PossibleValuesParser;
use rig::RigError;
use rig::cluster::Launch;
use server::{NodeId, PROTOCOLS, Protocol, ServerError};
use testbed::Bug;
use testbed::storage::any::NAMES;

use crate::problem::Problem;
use crate::values::{bug_parser, size, table};

/// Where a server listens by default.
pub(super) const ADDRESS: &str = "127.0.0.1:7001";
const FILTER_BITS_MAX: i64 = testbed::spec::EngineSpec::FILTER_BITS_MAX as i64;

// What each server runs.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct ServerOptions {
    /// The replication protocol [default: the folder's own, or raft]
    #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(PROTOCOLS.map(|it| it.name)))]
    protocol: Option<String>,
    /// The storage engine [default: the folder's own, or lsm]
    #[arg(long, value_name = "NAME", value_parser = engine_parser())]
    engine: Option<String>,
    /// Split the keys into regions, each on three servers, with transactions across them
    #[arg(long, group = "regions")]
    sharded: bool,
    /// Be a SQL database on such regions, for PostgreSQL's clients
    #[arg(long, group = "regions", hide = !cfg!(feature = "sql"))]
    sql: bool,
    /// With --sharded or --sql: split a region above this size [default: 4MiB]
    #[arg(long, value_name = "SIZE", value_parser = region_size, requires = "regions")]
    region_size: Option<u64>,
    /// How an LSM engine stores new blocks [default: none]
    #[arg(long, value_name = "NAME", value_parser = ["none", "lz4"])]
    compression: Option<String>,
    /// Bits per key in an LSM engine's Bloom filters; 0 for none [default: 10]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(..=FILTER_BITS_MAX))]
    filter_bits: Option<u8>,
    /// The protocol's options: '{ heartbeat-interval = "100ms" }'
    #[arg(long, value_name = "TABLE", value_parser = options)]
    options: Option<String>,
    /// Plant a known bug; `seedbed list bugs` shows them
    #[arg(long, value_name = "NAME", value_parser = bug_parser(), hide_possible_values = true)]
    bug: Option<Bug>,
}

pub(super) fn engine_parser() -> PossibleValuesParser {
    PossibleValuesParser::new(NAMES.iter().map(|(name, _)| *name))
}

fn region_size(text: &str) -> Result<u64, String> {
    Some(size(text)?)
        .filter(|bytes| (1 << 10..=16 << 20).contains(bytes))
        .ok_or_else(|| "give 1KiB to 16MiB".to_owned())
}

/// Checks the text and keeps it, so that it can be passed on.
fn options(text: &str) -> Result<String, String> {
    if table(text)?.is_object() { Ok(text.to_owned()) } else { Err("write { name = value, … }".to_owned()) }
}

/// An IP address and a port. No name is looked up, so the address that is checked is the one that is used.
pub(super) fn address(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim();
    let local = text.strip_prefix("localhost:").and_then(|port| port.parse().ok());
    let local = local.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    local
        .or_else(|| text.parse().ok())
        .ok_or_else(|| format!("give an IP address and a port, like {ADDRESS}"))
}

/// A node, such as `n3` or `3`.
fn node(text: &str) -> Result<NodeId, String> {
    let number = text.strip_prefix('n').unwrap_or(text).parse().ok().filter(|number| *number > 0);
    number.map(NodeId).ok_or_else(|| "name a node like n3".to_owned())
}

impl ServerOptions {
    fn protocol(&self) -> Protocol {
        self.protocol.as_deref().and_then(Protocol::named).unwrap_or(PROTOCOLS[0])
    }

    fn engine(&self) -> &str {
        self.engine.as_deref().unwrap_or(NAMES[0].0)
    }

    /// How a node of a cluster on this machine is started.
    fn launch(&self, cluster: &str, more: &[&str]) -> Result<Launch, Problem> {
        let founder = ["--id", "{id}", "--peers", "{peers}", "--cluster-id", cluster];
        self.launch_with(&[&founder, more].concat())
    }

    fn launch_with(&self, more: &[&str]) -> Result<Launch, Problem> {
        let program = std::env::current_exe().map_err(|error| Problem::Read("seedbed".into(), error))?;
        let usual = "serve --data {data} --listen 127.0.0.1:{port} --stop-with-stdin";
        let (bug, filter_bits) =
            (self.bug.map(|bug| bug.to_string()), self.filter_bits.map(|it| it.to_string()));
        let region_size = self.region_size.map(|bytes| format!("{bytes}B"));
        let given = [
            ("region-size", &region_size),
            ("protocol", &self.protocol),
            ("engine", &self.engine),
            ("compression", &self.compression),
            ("filter-bits", &filter_bits),
            ("options", &self.options),
            ("bug", &bug),
        ];
        let given = given.iter().filter_map(|(name, value)| Some(format!("--{name}={}", value.as_ref()?)));
        let store = self.sharded.then_some("--sharded").or(self.sql.then_some("--sql"));
        let words = usual.split(' ').chain(store).chain(more.iter().copied());
        Ok(Launch { program: program.into(), arguments: words.map(str::to_owned).chain(given).collect() })
    }
}

/// A new folder in `parent`. It is removed when dropped.
fn scratch(parent: &Path, prefix: &str) -> Result<tempfile::TempDir, Problem> {
    let made =
        std::fs::create_dir_all(parent).and_then(|()| tempfile::TempDir::with_prefix_in(prefix, parent));
    made.map_err(|error| Problem::Write(parent.to_owned(), error))
}

impl From<ServerError> for Problem {
    fn from(error: ServerError) -> Self {
        Self::refused(error.to_string(), error.help())
    }
}

impl From<RigError> for Problem {
    fn from(error: RigError) -> Self {
        let help = match &error {
            RigError::Io { cause, .. } if cause.kind() == std::io::ErrorKind::AddrInUse => {
                "stop what uses that port, or give another --port"
            }
            RigError::Io { .. } => "check the path and its permissions",
            _ => "a server must stay in the foreground, listen on its port and answer PING",
        };
        Self::refused(error.to_string(), help)
    }
}
