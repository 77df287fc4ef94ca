//! Builds the servers of a run, and the watch of each group.

use std::cell::{Ref, RefCell};
use std::rc::Rc;

use contract::placement::{Assignment, server_of};
use contract::{Cluster, GroupId, NodeId, Observer, Replica};
use harness::RunSpec;
use harness::watch::Watch;
use node::{HostOptions, PlacedSetup, ReplicaFactory, Setup};
use sim::World;
use storage::journal::JournalOptions;

use super::{Env, PacketOf, Server};
use crate::engine::ServerFs;
use crate::service::{AnyService, first_layout};
use crate::stress::{StressOptions, StressedEngine};

/// The size of one segment of a node's journal, unless the spec sets it.
const SEGMENT_BYTES: usize = 256 * 1024;
/// How many entries a node applies before it flushes its engine, unless the spec sets it.
const FLUSH_EVERY: usize = 256;
/// The size of one part of a snapshot, unless the spec sets it.
const CHUNK_BYTES: usize = 64 * 1024;
/// How many requests may wait at one node.
const WAITING_REQUESTS: usize = 10_000;

pub(super) type WatchFactory<R> = Box<dyn Fn(GroupId) -> Watch<R>>;

/// One watch for each group. A split adds one.
pub(super) struct Watches<R: Replica> {
    all: RefCell<Vec<Rc<Watch<R>>>>,
    /// `None` once the run has ended.
    create: RefCell<Option<WatchFactory<R>>>,
}

impl<R: Replica> Watches<R> {
    pub(super) fn new(groups: u32, create: WatchFactory<R>) -> Self {
        let all = (0..groups).map(|group| Rc::new(create(GroupId(group)))).collect();
        Self { all: RefCell::new(all), create: RefCell::new(Some(create)) }
    }

    /// In the order of their groups.
    pub(super) fn all(&self) -> Ref<'_, Vec<Rc<Watch<R>>>> {
        self.all.borrow()
    }

    pub(super) fn of(&self, group: GroupId) -> Rc<Watch<R>> {
        let known = self.all().len() as u32;
        for new in (known..=group.0).map(GroupId) {
            let watch = self.create.borrow().as_ref().expect("no group begins after the run has ended")(new);
            self.all.borrow_mut().push(Rc::new(watch));
        }
        Rc::clone(&self.all()[group.0 as usize])
    }

    /// Breaks the reference cycles through the world.
    pub(super) fn close(&self) {
        self.create.take();
        self.all().iter().for_each(|watch| watch.close());
    }
}

pub(super) struct ServerFactory<R: Replica> {
    pub(super) spec: Rc<RunSpec>,
    pub(super) options: R::Options,
    pub(super) engine: StressOptions,
    pub(super) world: World<PacketOf<R>>,
    pub(super) watches: Rc<Watches<R>>,
}

/// The replicas of one start of a server.
struct ServerParts<R: Replica> {
    spec: Rc<RunSpec>,
    options: R::Options,
    engine: StressOptions,
    watches: Rc<Watches<R>>,
    node: NodeId,
    env: Env<R>,
    fs: ServerFs,
}

impl<R: Replica> ServerFactory<R> {
    pub(super) fn start(&self, node: NodeId) -> Server<R> {
        let (spec, env) = (&self.spec, self.world.env(node));
        let fs = match spec.engine.lists_files {
            true => ServerFs::checked_on_lock(self.world.fs(node), spec.bugs),
            false => ServerFs::plain(self.world.fs(node)),
        };
        let (options, watches) = (self.options.clone(), Rc::clone(&self.watches));
        let parts = ServerParts {
            spec: Rc::clone(spec),
            options,
            engine: self.engine.of(node),
            watches,
            node,
            env: env.clone(),
            fs: fs.clone(),
        };
        if let Some((placement, layout)) = spec.placement.zip(first_layout(spec)) {
            let mut setup = PlacedSetup::new(node, R::profile(&self.options).channel, placement.heartbeat);
            (setup.first, setup.journal, setup.bugs) = (layout.roster(node), parts.journal(), spec.bugs);
            return node::Server::start_placed(setup, env, fs, Box::new(parts));
        }
        let groups = 0..self.watches.all().len() as u32;
        let groups = groups.map(|group| parts.setup(&Assignment::new(GroupId(group), node, spec.founders())));
        node::Server::start(groups, spec.transactions.as_ref().and_then(|store| store.balance_every))
    }
}

impl<R: Replica> ServerParts<R> {
    fn journal(&self) -> JournalOptions {
        let segment_bytes = self.spec.engine.journal_bytes.unwrap_or(SEGMENT_BYTES) as u64;
        JournalOptions { segment_bytes, bugs: self.spec.bugs }
    }

    fn setup(&self, assignment: &Assignment) -> (Setup<R, StressedEngine, Env<R>>, AnyService) {
        let Assignment { group, replica: me, founders, .. } = assignment.clone();
        let watch = self.watches.of(group);
        watch.restarts(self.node);
        let setup = Setup {
            cluster: Cluster { group, me, founders, options: self.options.clone(), bugs: self.spec.bugs },
            env: self.env.clone(),
            fs: self.fs.clone(),
            engine: self.engine.clone(),
            options: HostOptions {
                journal: self.journal(),
                flush_every: self.spec.engine.flush_every.unwrap_or(FLUSH_EVERY) as u64,
                chunk_bytes: self.spec.engine.chunk_bytes.unwrap_or(CHUNK_BYTES),
                waiting_requests: WAITING_REQUESTS,
            },
            observer: watch,
        };
        (setup, AnyService::of(&self.spec, group))
    }
}

impl<R: Replica> ReplicaFactory<R, AnyService, StressedEngine, Env<R>> for ServerParts<R> {
    fn replica(&self, assignment: &Assignment) -> (Setup<R, StressedEngine, Env<R>>, AnyService) {
        assert_eq!(server_of(assignment.replica), self.node, "a roster names another server's replica");
        self.watches.of(assignment.group).assigned(assignment);
        self.setup(assignment)
    }

    fn servers(&self) -> Vec<NodeId> {
        (1..=self.spec.world.nodes).map(NodeId).collect()
    }

    fn stopped(&self) {
        self.watches.of(GroupId(0)).stopped(self.node);
    }
}
