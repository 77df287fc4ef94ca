//! Servers that join, leave and replace others while clients write.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use contract::NodeId;
use rig::cluster::Launch;

use super::{RawClient, TestCluster, eventually};

impl TestCluster {
    /// Starts a server that joins through another.
    fn join(&mut self, through: NodeId, more: &str) -> NodeId {
        let address =
            TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port should be free");
        let through = self.cluster.address(through);
        let line =
            format!("serve --data {{data}} --listen {address} --stop-with-stdin --join {through} {more}");
        let arguments = line.split_whitespace().map(str::to_owned).collect();
        let node = self.cluster.add(&self.place.0, address);
        let launch = Launch { program: env!("CARGO_BIN_EXE_seedbed").into(), arguments };
        self.cluster.start(node, &launch).expect("the new server should start");
        node
    }
}

/// Ends the writers even if an assertion fails.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn dead_leader_is_replaced_under_load_and_no_write_is_lost() {
    let cases = ["raft", "multi-paxos", "zab", "raft --sharded --region-size 2KiB", "zab --sharded"];
    for (number, protocol) in cases.into_iter().enumerate() {
        let mut servers =
            TestCluster::start(&format!("replace-{number}"), 3, &format!("--protocol {protocol}"));
        let old = servers.leader();
        let rest = Vec::from_iter(servers.cluster.nodes().filter(|node| *node != old));
        let (address, stop, written) =
            (servers.cluster.address(rest[0]), AtomicBool::new(false), AtomicU64::new(0));
        let count = || written.load(Ordering::Relaxed);
        let new = std::thread::scope(|scope| {
            let _stop = StopOnDrop(&stop);
            scope.spawn(|| {
                let mut client = RawClient::of(address);
                while !stop.load(Ordering::Relaxed) {
                    assert_eq!(client.call(&format!("SET key{0} {0}", count())), "+OK");
                    written.fetch_add(1, Ordering::Relaxed);
                }
            });
            eventually("some writes are acknowledged", || count() > 50);
            servers.cluster.kill(&[old]);
            let new = servers.join(rest[0], &format!("--replace {old}"));
            let members = format!("{},{},{new}", rest[0], rest[1]);
            eventually("the new server has taken the old one's place", || {
                servers.info(new, "members") == members
            });
            eventually("the old server is gone", || servers.info(rest[0], &format!("peer_{old}")).is_empty());
            // From here on, every majority includes the new server.
            servers.cluster.kill(&[rest[1]]);
            let before = count();
            eventually("writes go on", || count() > before + 50);
            new
        });
        let mut client = servers.client(new);
        for key in 0..count() {
            assert_eq!(client.call(&format!("GET key{key}")), key.to_string(), "{protocol}");
        }
    }
}

#[test]
fn single_server_grows_and_then_leaves() {
    let mut servers = TestCluster::start("grow", 1, "");
    let first = servers.leader();
    assert_eq!(servers.client(first).call("SET key kept"), "+OK");
    assert_eq!(servers.client(first).call("CLUSTER REMOVE n1"), "-ERR n1 is the last voter");
    assert!(servers.client(first).call("CLUSTER ADD 0.0.0.0:1").starts_with("-ERR give the address"));
    let second = servers.join(first, "");
    eventually("the second server votes", || servers.info(second, "members") == "n1,n2");
    let address = servers.cluster.address(first);
    let removal = servers.place.line(&format!("cluster remove n1 --addr {address}")).exits(0);
    assert_eq!(removal.out, "n1 is removed; its folder can be deleted\n");
    eventually("the first server learns of it", || servers.info(first, "refused").contains("was removed"));
    assert!(rig::block_on(servers.cluster.stop(&[first])));
    assert_eq!(servers.client(second).call("GET key"), "kept");
    let restart = servers.place.line(&format!("serve --data n1 --listen {address}")).exits(2);
    assert!(restart.err.contains("delete its folder"), "{}", restart.err);
    let mut scan = servers.client(second);
    assert_eq!(
        [scan.call("SCAN 0"), scan.reply(), scan.reply()],
        ["*2", "0", "*1"],
        "the directory is no key"
    );
}
