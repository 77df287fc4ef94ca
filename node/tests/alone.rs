//! A node's folder belongs to one server.

use std::rc::Rc;
use std::time::Duration;

use contract::{Bugs, Cluster, Env, Fs, NoObserver, NodeId, Seed};
use node::{PacketOf, Setup};
use protocols::KvService;
use protocols::raft::{Options, Raft};
use seedbed_node as node;
use sim::{SimEnv, SimFs, World, WorldConfig};
use storage::{Lsm, LsmOptions};

use crate::common;

type Packet = PacketOf<Raft, KvService>;
type Server = node::Server<Raft, KvService, Lsm<SimFs>, SimEnv<Packet>>;

const ME: NodeId = NodeId(1);

fn start(world: &World<Packet>) -> Server {
    let setup = Setup {
        cluster: Cluster::new(ME, 1, Options::default()),
        env: world.env(ME),
        fs: world.fs(ME),
        engine: LsmOptions::default(),
        options: common::host_options(),
        observer: Rc::new(NoObserver),
    };
    Server::start([(setup, KvService { bugs: Bugs::NONE })].into_iter(), None)
}

/// A starting server removes unfinished state folders. It must not remove those of a server that is still running.
#[test]
fn second_server_on_the_same_folder_fails_without_changing_it() {
    let world = World::new(&WorldConfig { seed: Seed(1), nodes: 1, ..WorldConfig::default() });
    // The test needs no election, so timer events are discarded.
    let run = || {
        let until = world.now() + Duration::from_millis(100);
        while world.next(until).is_some() {}
    };
    let first = start(&world);
    run();
    let fs = world.fs(ME);
    let installing = fs.clone();
    world.env(ME).spawn(async move {
        installing.create_dir("state-1").await.expect("creating the folder should succeed")
    });
    run();
    let second = start(&world);
    run();
    let refused = second.failure().expect("the second server should fail to start").to_string();
    assert!(refused.contains("is open in this process"), "{refused}");
    assert!(first.failure().is_none());
    world.env(ME).spawn(async move { assert_eq!(fs.exists("state-1").await, Ok(true)) });
    run();
}
