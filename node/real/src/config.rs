//! A server's settings, and the checks that need neither a file nor a socket.
//!
//! An address is an IP address or `localhost`, with a port. A node that listens on `0.0.0.0` also needs `--id`.

use std::net::SocketAddr;
use std::path::PathBuf;

use contract::{Bugs, NodeId};
use node::HostOptions;
use storage::JournalOptions;
use storage::any::{AnyOptions, Tuning};
use storage::lsm::Compression;

use crate::error::ServerError;
use crate::sessions::SESSIONS;

/// The largest cluster.
pub const NODES_MAX: u16 = 9;
/// The entries that a server applies between two flushes of its engine.
pub const FLUSH_EVERY: u64 = 4096;

/// A server's settings. A setting that is `None` comes from the folder, or has its default in a new folder.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The folder. It is created if it is missing.
    pub data: PathBuf,
    /// The address for both clients and peers.
    pub listen: SocketAddr,
    /// All nodes, this one too. Empty for a single server.
    pub peers: Vec<SocketAddr>,
    /// This node's position in `peers`, from 1. By default the position of `listen`.
    pub id: Option<u16>,
    /// Servers of a running cluster, which a new folder asks for an id. `peers` must then be empty.
    pub join: Vec<SocketAddr>,
    /// The server that leaves once this one has joined.
    pub replaces: Option<NodeId>,
    /// The cluster's name. By default the addresses of its nodes.
    pub cluster: Option<String>,
    /// One of [`PROTOCOLS`](crate::PROTOCOLS). By default `raft`.
    pub protocol: Option<String>,
    /// One of [`storage::any::NAMES`]. By default `lsm`.
    pub engine: Option<String>,
    /// Whether a new cluster divides its keys into regions, each on three of its servers.
    pub sharded: bool,
    /// Whether a new cluster is a SQL database. It is then sharded too. This needs the feature `sql`.
    pub sql: bool,
    /// The size in bytes above which a region is split. The setting of the scheduler's leader counts.
    pub region_bytes: u64,
    /// Whether an LSM compresses the blocks of new tables with LZ4.
    pub compresses: bool,
    /// The bits per key in the Bloom filters of an LSM's new tables. By default 10.
    pub filter_bits: Option<u8>,
    /// The protocol's options, as in a scenario.
    pub options: serde_json::Map<String, serde_json::Value>,
    /// The address for OpenMetrics over HTTP.
    pub metrics: Option<SocketAddr>,
    /// How many clients may be connected at once.
    pub max_clients: usize,
    /// Allows addresses beyond loopback.
    pub insecure: bool,
    /// Keeps writes in memory until they are flushed, so that a kill loses what a power loss would.
    pub lose_unflushed: bool,
    /// The planted bug.
    pub bugs: Bugs,
}

/// Whether only this machine can reach an address. An IPv4 address mapped into IPv6 counts as itself.
pub(crate) fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

impl Config {
    /// The default for [`Config::max_clients`], as in Redis.
    pub const MAX_CLIENTS: usize = 10_000;

    /// The default for [`Config::region_bytes`].
    pub const REGION_BYTES: u64 = 4 << 20;

    /// The default settings of a single server.
    pub fn new(data: PathBuf, listen: SocketAddr) -> Self {
        Self {
            data,
            listen,
            peers: Vec::new(),
            id: None,
            join: Vec::new(),
            replaces: None,
            cluster: None,
            protocol: None,
            engine: None,
            sharded: false,
            sql: false,
            region_bytes: Self::REGION_BYTES,
            compresses: false,
            filter_bits: None,
            options: serde_json::Map::new(),
            metrics: None,
            max_clients: Self::MAX_CLIENTS,
            insecure: false,
            lose_unflushed: false,
            bugs: Bugs::NONE,
        }
    }

    /// The address of each node.
    pub(crate) fn nodes(&self) -> &[SocketAddr] {
        if self.peers.is_empty() { std::slice::from_ref(&self.listen) } else { &self.peers }
    }

    /// Checks all addresses, and returns which node this is.
    pub(crate) fn check(&self) -> Result<NodeId, ServerError> {
        let mut all = [&self.listen].into_iter().chain(&self.metrics).chain(&self.peers).chain(&self.join);
        if let Some(exposed) = all.find(|address| !is_loopback(**address) && !self.insecure) {
            return Err(ServerError::Exposed(*exposed));
        }
        let (nodes, refuse) = (self.nodes(), |why| Err(ServerError::Peers(why)));
        if !self.join.is_empty() && !self.peers.is_empty() {
            return refuse("a server that joins learns its peers from the cluster".to_owned());
        }
        if nodes.len() > usize::from(NODES_MAX) {
            return refuse(format!("{} nodes are more than {NODES_MAX}", nodes.len()));
        }
        for (index, peer) in self.peers.iter().enumerate() {
            if self.peers[..index].contains(peer) {
                return refuse(format!("{peer} is listed twice"));
            }
            if peer.port() == 0 || peer.ip().is_unspecified() {
                return refuse(format!("nobody can connect to {peer}"));
            }
        }
        let listed = (1..).zip(nodes).find(|(_, address)| **address == self.listen).map(|(id, _)| id);
        match (self.id, listed) {
            (Some(id), Some(listed)) if id != listed => {
                refuse(format!("{} is node {listed}, but --id is {id}", self.listen))
            }
            (Some(id), _) | (_, Some(id)) if (1..=nodes.len()).contains(&id.into()) => Ok(NodeId::new(id)),
            (Some(id), _) => refuse(format!("--id {id} is not one of the {} nodes", nodes.len())),
            (None, _) => refuse(format!("{} is not listed, and there is no --id", self.listen)),
        }
    }

    pub(crate) fn engine_options(&self, name: &str, is_sharded: bool) -> Result<AnyOptions, ServerError> {
        let mut tuning = Tuning::default();
        // Each of a server's many replicas has an engine of its own.
        tuning.cache_bytes = is_sharded.then_some(1 << 20);
        tuning.compression = self.compresses.then_some(Compression::Lz4);
        (tuning.filter_bits, tuning.bugs) = (self.filter_bits.map(usize::from), self.bugs);
        Ok(engine_options(name)?.tuned(&tuning))
    }

    pub(crate) fn host_options(&self) -> HostOptions {
        HostOptions {
            journal: JournalOptions { bugs: self.bugs, ..JournalOptions::default() },
            flush_every: FLUSH_EVERY,
            chunk_bytes: 1 << 20,
            waiting_requests: usize::from(SESSIONS) * usize::from(NODES_MAX),
        }
    }
}

/// An engine's options on a real machine.
pub(crate) fn engine_options(name: &str) -> Result<AnyOptions, ServerError> {
    const CACHE_BYTES: usize = 32 << 20;
    let unknown = || ServerError::Unknown { what: "engine", name: name.to_owned() };
    let mut tuning = Tuning::default();
    tuning.cache_bytes = Some(CACHE_BYTES);
    Ok(AnyOptions::named(name).ok_or_else(unknown)?.tuned(&tuning))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(listen: &str, peers: &[&str]) -> Config {
        let parse = |text: &&str| text.parse().expect("the test address should parse");
        Config { peers: peers.iter().map(parse).collect(), ..Config::new(PathBuf::new(), parse(&listen)) }
    }

    #[test]
    fn non_loopback_addresses_are_refused_without_the_insecure_flag() {
        for near in ["127.0.0.1:1", "127.8.9.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1"] {
            assert!(config(near, &[]).check().is_ok(), "the loopback address {near} should be accepted");
        }
        for far in ["0.0.0.0:1", "[::]:1", "192.0.2.1:1", "[::ffff:192.0.2.1]:1", "[::127.0.0.1]:1"] {
            let metrics = Config { metrics: far.parse().ok(), ..config("127.0.0.1:1", &[]) };
            for config in [config(far, &[]), config("127.0.0.1:1", &["127.0.0.1:1", far]), metrics] {
                assert!(
                    matches!(config.check(), Err(ServerError::Exposed(_))),
                    "a non-loopback address should be refused: {config:?}"
                );
            }
            assert!(
                Config { insecure: true, ..config(far, &[]) }.check().is_ok(),
                "the address {far} should be accepted when `insecure` is set"
            );
        }
    }

    #[test]
    fn node_id_is_derived_from_peer_list() {
        let two = ["127.0.0.1:1", "127.0.0.1:2"];
        let check = |listen, peers: &[&str], id| {
            Config { id, ..config(listen, peers) }.check().map(|me| me.0).map_err(|error| error.to_string())
        };
        assert_eq!(check(two[1], &two, None), Ok(2));
        assert_eq!(check("127.0.0.1:3", &two, Some(1)), Ok(1));
        for (checked, why) in [
            (check("127.0.0.1:3", &two, None), "is not listed"),
            (check("127.0.0.1:3", &two, Some(3)), "is not one of the 2"),
            (check("127.0.0.1:3", &two, Some(0)), "is not one of the 2"),
            (check(two[1], &two, Some(1)), "is node 2, but --id is 1"),
            (check(two[0], &[two[0], two[0]], None), "listed twice"),
            (check(two[0], &[two[0], "127.0.0.1:0"], None), "nobody can connect"),
        ] {
            assert!(
                checked.as_ref().is_err_and(|error| error.contains(why)),
                "expected an error with `{why}`, got {checked:?}"
            );
        }
    }
}
