//! The protocols that a server offers, and the start of its replica.
//!
//! The replica is an [`AnyReplica`], so that [`node::Server`] is compiled once for all protocols.

use std::rc::Rc;

use contract::{Channel, Cluster, GroupId, NodeId, ProtocolOptions, Replica};
use node::{HostOptions, Server, Setup};
use protocols::MultiService;
use protocols::any::{AnyOptions, AnyReplica, ProtocolKind};
use serde_json::{Map, Value};
use storage::any::AnyEngine;

use crate::config::Config;
use crate::disk::Disk;
use crate::env::RealEnv;
use crate::error::ServerError;
use crate::identity::NodeIdentity;
use crate::observer::ReplicaObserver;

/// The default for `snapshot-entries`. Half as many are kept after a trim, so that a short lag needs no snapshot.
pub(crate) const LOG_ENTRIES: u64 = 40_000;
/// The only replica group of a real server.
pub(crate) const GROUP: GroupId = GroupId(0);

/// The replica with its journal, engine and service.
pub(crate) type ReplicaServer = Server<AnyReplica, MultiService, AnyEngine<Disk>, RealEnv>;

/// A protocol that a server can run.
#[derive(Clone, Copy, Debug)]
pub struct Protocol {
    /// Its name.
    pub name: &'static str,
    /// Whether the cluster survives if all nodes stop at once.
    pub is_durable: bool,
    pub(crate) kind: ProtocolKind,
}

/// The protocols that a server can run.
pub const PROTOCOLS: [Protocol; OFFERED.1] = *OFFERED
    .0
    .first_chunk()
    .expect("the number of offered protocols cannot exceed the number of all protocols");

/// An array that begins with the protocols that the table offers on real servers, and their count.
const OFFERED: ([Protocol; ProtocolKind::ALL.len()], usize) = {
    let (mut offered, mut count) = ([Protocol::of(ProtocolKind::ALL[0]); _], 0);
    // Use a `while let` loop, because iterators are not available in a const context.
    let mut kinds = ProtocolKind::ALL;
    while let [kind, rest @ ..] = kinds {
        if kind.runs_on_real_servers() {
            offered[count] = Protocol::of(*kind);
            count += 1;
        }
        kinds = rest;
    }
    (offered, count)
};

impl Protocol {
    const fn of(kind: ProtocolKind) -> Self {
        Self { name: kind.name(), is_durable: kind.failures().stable_storage, kind }
    }

    /// One of [`PROTOCOLS`].
    pub fn named(name: &str) -> Option<Self> {
        PROTOCOLS.into_iter().find(|protocol| protocol.name == name)
    }

    /// The options in which a server differs from a scenario's defaults, with `given` on top.
    pub fn options(given: &Map<String, Value>) -> Map<String, Value> {
        let entries = given.get("snapshot-entries").and_then(Value::as_u64).unwrap_or(LOG_ENTRIES);
        let defaults = [("snapshot-entries", entries), ("keep-entries", entries / 2)];
        defaults.into_iter().map(|(key, value)| (key.to_owned(), value.into())).chain(given.clone()).collect()
    }
}

/// The checked settings of a replica.
pub(crate) struct ReplicaSettings {
    pub(crate) protocol: Protocol,
    cluster: Cluster<AnyOptions>,
    engine: storage::any::AnyOptions,
    host: HostOptions,
}

impl ReplicaSettings {
    /// Looks up the protocol and the engine that `identity` names, and checks the protocol's options.
    pub(crate) fn new(config: &Config, identity: &NodeIdentity) -> Result<Self, ServerError> {
        let unknown = || ServerError::Unknown { what: "protocol", name: identity.protocol.clone() };
        let protocol = Protocol::named(&identity.protocol).ok_or_else(unknown)?;
        let options = protocol.kind.read_options(Value::Object(Protocol::options(&config.options)));
        let options = options.map_err(|error| ServerError::Options(error.to_string()))?;
        options
            .check()
            .and_then(|()| options.check_for(identity.nodes.into()))
            .map_err(ServerError::Options)?;
        Ok(Self {
            protocol,
            cluster: Cluster {
                me: identity.node,
                bugs: config.bugs,
                ..Cluster::new(NodeId(1), identity.nodes, options)
            },
            engine: config.engine_options(&identity.engine)?,
            host: config.host_options(),
        })
    }

    /// The kind of link that the protocol assumes.
    pub(crate) fn channel(&self) -> Channel {
        AnyReplica::profile(&self.cluster.options).channel
    }

    /// Starts the replica's recovery from its disk.
    pub(crate) fn start(self, env: RealEnv, fs: Disk, observer: Rc<ReplicaObserver>) -> ReplicaServer {
        let setup =
            Setup { cluster: self.cluster, env, fs, engine: self.engine, options: self.host, observer };
        Server::start([(setup, MultiService)].into_iter(), None)
    }
}
