//! The protocols that a server offers, and the start of its replicas.
//!
//! The replica is an [`AnyReplica`], so that [`node::Server`] is compiled once for all protocols.

use std::rc::Rc;

use contract::placement::Assignment;
use contract::{Bugs, Channel, Cluster, GroupId, Membership, NodeId, ProtocolOptions, Replica};
use node::{HostOptions, PlacedSetup, ReplicaFactory, Server, Setup};
use protocols::MultiService;
use protocols::any::{AnyOptions, AnyReplica, ProtocolKind};
use serde_json::{Map, Value};
use storage::BoxedEngine;

use crate::config::Config;
use crate::disk::Disk;
use crate::env::RealEnv;
use crate::error::ServerError;
use crate::identity::NodeIdentity;
use crate::observer::ServerObserver;
use crate::service::{ByStore, RealService};
use crate::sharded;

/// The default for `snapshot-entries`. Half as many are kept after a trim, so that a short lag needs no snapshot.
pub(crate) const LOG_ENTRIES: u64 = 40_000;
/// The same for each group of a sharded store.
const SHARD_LOG_ENTRIES: u64 = 2000;
/// The only replica group, or the scheduler of a sharded store.
pub(crate) const GROUP: GroupId = GroupId(0);

/// The replicas with their journal, engines and service.
pub(crate) type ReplicaServer = Server<AnyReplica, RealService, BoxedEngine<Disk>, RealEnv>;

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
        Self::options_with(given, LOG_ENTRIES)
    }

    /// Whether its groups can change their members. VR has no learners.
    pub(crate) fn has_learners(kind: ProtocolKind) -> bool {
        kind != ProtocolKind::Vr
    }

    fn options_with(given: &Map<String, Value>, log_entries: u64) -> Map<String, Value> {
        let entries = given.get("snapshot-entries").and_then(Value::as_u64).unwrap_or(log_entries);
        let defaults = [("snapshot-entries", entries), ("keep-entries", entries / 2)];
        defaults.into_iter().map(|(key, value)| (key.to_owned(), value.into())).chain(given.clone()).collect()
    }
}

/// The checked settings of a server's replicas.
pub(crate) struct ReplicaSettings {
    pub(crate) protocol: Protocol,
    options: AnyOptions,
    engine: storage::any::AnyOptions,
    host: HostOptions,
    founders: u16,
    bugs: Bugs,
}

impl ReplicaSettings {
    /// Looks up the protocol and the engine that `identity` names, and checks the protocol's options.
    pub(crate) fn new(config: &Config, identity: &NodeIdentity) -> Result<Self, ServerError> {
        let unknown = || ServerError::Unknown { what: "protocol", name: identity.protocol.clone() };
        let (protocol, mut host) =
            (Protocol::named(&identity.protocol).ok_or_else(unknown)?, config.host_options());
        let (mut voters, mut log_entries) = (identity.nodes, LOG_ENTRIES);
        if identity.sharded {
            if !Protocol::has_learners(protocol.kind) {
                return Err(ServerError::Unshardable(protocol.name));
            }
            (voters, log_entries) = (sharded::replicas(identity.nodes), SHARD_LOG_ENTRIES);
            // Only flushed entries can be trimmed. And each idle group is flushed once it pins 16 segments.
            (host.flush_every, host.journal.segment_bytes) = (SHARD_LOG_ENTRIES / 2, 4 << 20);
        }
        let options = Value::Object(Protocol::options_with(&config.options, log_entries));
        let options =
            protocol.kind.read_options(options).map_err(|error| ServerError::Options(error.to_string()))?;
        options.check().and_then(|()| options.check_for(voters.into())).map_err(ServerError::Options)?;
        let engine = config.engine_options(&identity.engine, identity.sharded)?;
        Ok(Self { protocol, options, engine, host, founders: identity.nodes, bugs: config.bugs })
    }

    /// The size at which the journal allocates its segments.
    pub(crate) fn segment_bytes(&self) -> u64 {
        self.host.journal.segment_bytes
    }

    /// The kind of link that the protocol assumes.
    pub(crate) fn channel(&self) -> Channel {
        AnyReplica::profile(&self.options).channel
    }

    /// Starts the replicas' recovery from the disk.
    pub(crate) fn start(self, env: RealEnv, fs: Disk, observer: Rc<ServerObserver>) -> ReplicaServer {
        let parts = ReplicaParts { settings: self, env: env.clone(), fs: fs.clone(), observer };
        let Self { founders, bugs, .. } = parts.settings;
        if !env.is_sharded {
            let only = Assignment::new(GROUP, env.me, Membership::of((1..=founders).map(NodeId)));
            return Server::start([parts.replica(&only)].into_iter(), None);
        }
        let mut setup = PlacedSetup::new(env.me, parts.settings.channel(), sharded::HEARTBEAT);
        setup.first = sharded::first_layout(founders).roster(env.me);
        (setup.journal, setup.bugs) = (parts.settings.host.journal, bugs);
        Server::start_placed(setup, env, fs, Box::new(parts))
    }
}

/// The components that a server's replicas share.
struct ReplicaParts {
    settings: ReplicaSettings,
    env: RealEnv,
    fs: Disk,
    observer: Rc<ServerObserver>,
}

impl ReplicaFactory<AnyReplica, RealService, BoxedEngine<Disk>, RealEnv> for ReplicaParts {
    fn replica(
        &self,
        assignment: &Assignment,
    ) -> (Setup<AnyReplica, BoxedEngine<Disk>, RealEnv>, RealService) {
        let (Assignment { group, replica: me, founders, .. }, settings) =
            (assignment.clone(), &self.settings);
        let setup = Setup {
            cluster: Cluster { group, me, founders, options: settings.options.clone(), bugs: settings.bugs },
            env: self.env.clone(),
            fs: self.fs.clone(),
            engine: settings.engine,
            options: settings.host.clone(),
            observer: self.observer.of(group, self.env.is_sharded),
        };
        let service = match self.env.is_sharded {
            true => ByStore::sharded(sharded::service(settings.bugs, group, settings.founders)),
            false => ByStore::Whole(MultiService),
        };
        (setup, service)
    }

    fn servers(&self) -> Vec<NodeId> {
        self.env.reachable()
    }

    fn stopped(&self) {
        self.observer.stopped.notify_one();
    }
}
