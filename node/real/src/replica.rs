//! The protocols that a server runs, behind one trait, so that the rest of this crate is compiled once.

use std::rc::Rc;

use contract::{
    Channel, Cluster, Control, GroupId, NodeId, Packet, ProtocolOptions, Replica, Request, StreamId, TimerId,
    View,
};
use node::{HostError, HostStats, Server, Setup};
use protocols::multi::Multi;
use protocols::{MultiPaxos, MultiService, Raft, Vr, Zab};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use storage::any::AnyEngine;

use crate::config::{Config, engine_options};
use crate::disk::Disk;
use crate::error::ServerError;
use crate::identity::Identity;
use crate::watch::Watch;
use crate::wire::{Frame, WireError};
use crate::world::World;

/// The default for `snapshot-entries`. Half as many are kept after a trim, so that a short lag needs no snapshot.
pub(crate) const LOG_ENTRIES: u64 = 40_000;
const GROUP: GroupId = GroupId(0);

/// A protocol that a server can run.
#[derive(Clone, Copy, Debug)]
pub struct Protocol {
    /// Its name.
    pub name: &'static str,
    /// Whether the cluster survives if all nodes stop at once.
    pub is_durable: bool,
    prepare: fn(&Config, &Identity) -> Result<Start, ServerError>,
}

/// Starts a server whose settings have been checked.
pub(crate) type Start = Box<dyn FnOnce(World, Disk, Rc<Watch>) -> Box<dyn Running>>;

/// The protocols that a server can run.
pub const PROTOCOLS: [Protocol; 4] =
    [Protocol::of::<Raft>(), Protocol::of::<MultiPaxos>(), Protocol::of::<Zab>(), Protocol::of::<Vr>()];

impl Protocol {
    const fn of<R: Replica<Message: Serialize + DeserializeOwned>>() -> Self {
        Self { name: R::NAME, is_durable: R::FAILURES.stable_storage, prepare: prepare::<R> }
    }

    /// One of [`PROTOCOLS`].
    pub fn named(name: &str) -> Option<Self> {
        PROTOCOLS.into_iter().find(|protocol| protocol.name == name)
    }

    /// The options in which a server differs from a scenario's defaults, with `given` on top.
    pub fn options(given: &Map<String, Value>) -> Map<String, Value> {
        let entries = given.get("snapshot-entries").and_then(Value::as_u64).unwrap_or(LOG_ENTRIES);
        let usual = [("snapshot-entries", entries), ("keep-entries", entries / 2)];
        usual.into_iter().map(|(key, value)| (key.to_owned(), value.into())).chain(given.clone()).collect()
    }

    pub(crate) fn prepare(config: &Config, identity: &Identity) -> Result<Start, ServerError> {
        let unknown = || ServerError::Unknown { what: "protocol", name: identity.protocol.clone() };
        (Self::named(&identity.protocol).ok_or_else(unknown)?.prepare)(config, identity)
    }
}

fn prepare<R>(config: &Config, identity: &Identity) -> Result<Start, ServerError>
where
    R: Replica<Message: Serialize + DeserializeOwned>,
{
    let options: R::Options = serde_json::from_value(Protocol::options(&config.options).into())
        .map_err(|error| ServerError::Options(error.to_string()))?;
    options.check().and_then(|()| options.check_for(identity.nodes.into())).map_err(ServerError::Options)?;
    let cluster = Cluster { bugs: config.bugs, ..Cluster::new(identity.node, identity.nodes, options) };
    let (engine, options) = (engine_options(&identity.engine, config.bugs)?, config.host_options());
    Ok(Box::new(move |env: World, fs, observer| {
        let setup = Setup::<R, AnyEngine<Disk>, _> { cluster, env, fs, engine, options, observer };
        Box::new(Server::start([(setup, MultiService)].into_iter(), None))
    }))
}

/// A [`Server`] of any protocol.
pub(crate) trait Running {
    /// Delivers a frame if it is a message. Returns any other frame.
    fn on_frame(&self, from: NodeId, payload: &[u8]) -> Result<Option<Frame<()>>, WireError>;
    fn on_request(&self, request: Request<Multi>);
    fn on_disconnect(&self, peer: NodeId);
    fn on_timer(&self, timer: TimerId);
    fn control(&self, control: &Control);
    fn flush(&self);
    fn view(&self) -> Option<View>;
    fn failure(&self) -> Option<HostError>;
    fn stats(&self) -> HostStats;
}

impl<R: Replica<Message: Serialize + DeserializeOwned>> Running
    for Server<R, MultiService, AnyEngine<Disk>, World>
{
    fn on_frame(&self, from: NodeId, payload: &[u8]) -> Result<Option<Frame<()>>, WireError> {
        Ok(match Frame::read(payload)? {
            Frame::Message(message) => {
                self.on_packet(from.into(), Packet::Peer { group: GROUP, message });
                None
            }
            Frame::Ping => None,
            Frame::Request(request) => Some(Frame::Request(request)),
            Frame::Response(client, response) => Some(Frame::Response(client, response)),
        })
    }

    fn on_request(&self, request: Request<Multi>) {
        self.on_packet(request.client.into(), Packet::Request { group: GROUP, request });
    }

    fn on_disconnect(&self, peer: NodeId) {
        if R::CHANNEL == Channel::Stream {
            self.on_disconnect(peer, StreamId::from(GROUP));
        }
    }

    fn on_timer(&self, timer: TimerId) {
        self.on_timer(timer);
    }

    fn control(&self, control: &Control) {
        self.control(control);
    }

    fn flush(&self) {
        self.flush();
    }

    fn view(&self) -> Option<View> {
        self.view(GROUP)
    }

    fn failure(&self) -> Option<HostError> {
        self.failure()
    }

    fn stats(&self) -> HostStats {
        self.stats()
    }
}
