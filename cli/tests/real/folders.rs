//! Folders that were restored from a backup, lost a part, or were damaged.

use std::fs;
use std::path::{Path, PathBuf};

use contract::NodeId;

use super::{N1, RawClient, TestCluster, eventually, launch};
use crate::command::CommandOutput;

const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

/// Runs a test for each durable protocol, each on another engine.
fn for_each_protocol(test: fn(protocol: &str, more: &str)) {
    std::thread::scope(|scope| {
        for (protocol, engine) in [("raft", "lsm"), ("multi-paxos", "btree"), ("zab", "log")] {
            scope.spawn(move || test(protocol, &format!("--protocol {protocol} --engine {engine}")));
        }
    });
}

/// The files and folders below `root`, each folder before its content.
pub(super) fn tree(root: &Path) -> Vec<PathBuf> {
    let entries = walkdir::WalkDir::new(root).min_depth(1).sort_by_file_name().into_iter().flatten();
    entries.filter_map(|entry| Some(entry.path().strip_prefix(root).ok()?.to_owned())).collect()
}

fn remove(path: &Path) {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    assert!(!path.exists(), "{}: {removed:?}", path.display());
}

impl TestCluster {
    /// Replaces the folder `to` by a copy of `from`.
    pub(super) fn copy(&self, from: &str, to: &str) {
        let (from, to) = (self.place.0.join(from), self.place.0.join(to));
        remove(&to);
        fs::create_dir(&to).expect("the test folder should be writable");
        for path in tree(&from) {
            let (from, to) = (from.join(&path), to.join(&path));
            let copied = if from.is_dir() { fs::create_dir(to) } else { fs::copy(from, to).map(drop) };
            copied.expect("the node's folder should be copied");
        }
    }

    /// Starts a node on a folder. It stops right after its recovery, because its standard input is closed.
    pub(super) fn start_and_stop(&self, node: NodeId, folder: &str) -> CommandOutput {
        let peers = Vec::from_iter(self.cluster.nodes().map(|node| self.cluster.address(node).to_string()));
        let (address, peers) = (self.cluster.address(node), peers.join(","));
        self.place
            .line(&format!("serve --data {folder} --listen {address} --peers {peers} --stop-with-stdin"))
    }

    fn start_node(&mut self, node: NodeId) {
        self.cluster.start(node, &launch("")).expect("the server should start");
    }

    pub(super) fn stop(&mut self, node: NodeId) {
        assert!(rig::block_on(self.cluster.stop(&[node])), "{node} should stop cleanly");
    }

    pub(super) fn kill_all(&mut self) {
        self.cluster.kill(&Vec::from_iter(self.cluster.nodes()));
    }

    /// Restores `node` while all are down, and checks that `witness` refuses it. The key `x` was set after the backup.
    fn assert_backup_is_refused(&mut self, node: NodeId, witness: NodeId, how: &str) {
        let folder = node.to_string();
        self.copy("backup", &folder);
        // The count of starts overtakes the one that the witness saw.
        (0..3).for_each(|_| drop(self.start_and_stop(node, &folder).exits(0)));
        self.start_node(witness);
        self.start_node(node);
        let why = format!("{witness} refuses {node}, whose folder went back in time: {how}");
        for side in [node, witness] {
            eventually(&format!("{side} logs: {why}"), || self.log(side).contains(&why));
        }
        assert_eq!(self.client(node).call("SET y 2"), format!("-REFUSED this node does not serve: {why}"));
        // The third node missed the write, and cannot know. The restored node must not form a majority with it.
        let lagging = NodeId(6 - node.0 - witness.0);
        self.start_node(lagging);
        eventually("the lagging node learns why", || self.log(lagging).contains(&why));
        assert_eq!(self.client(lagging).call("GET x"), "2");
        assert_eq!(self.info(node, "refused"), why);
        self.kill_all();
        assert!(self.start_and_stop(node, &folder).exits(2).err.contains("went back in time"));
        self.place.line(&format!("storage verify {folder}")).exits(1);
    }
}

#[test]
fn backup_of_a_stopped_node_is_refused() {
    for_each_protocol(|protocol, more| {
        let mut servers = TestCluster::start(&format!("cold-backup-{protocol}"), 3, more);
        servers.stop(N3);
        servers.stop(N1);
        servers.copy("n1", "backup");
        servers.start_node(N1);
        assert_eq!(servers.client(N2).call("SET x 2"), "+OK");
        servers.kill_all();
        servers.assert_backup_is_refused(N1, N2, "it is older than the node's start 2");
    });
}

#[test]
fn backup_of_a_running_node_is_refused() {
    for_each_protocol(|protocol, more| {
        let mut servers = TestCluster::start(&format!("hot-backup-{protocol}"), 3, more);
        servers.stop(N1);
        assert_eq!(servers.client(N3).call("SET x 0"), "+OK");
        // A pause gives a copy of one moment, as a snapshot of the file system does.
        servers.cluster.pause(N3, true);
        servers.copy("n3", "backup");
        servers.cluster.pause(N3, false);
        // A leader reports its own flush only with its next message, so write twice.
        for command in ["SET x 1", "SET x 2"] {
            assert_eq!(servers.client(N2).call(command), "+OK");
        }
        servers.kill_all();
        servers.assert_backup_is_refused(N3, N2, "it lacks writes from the node's start 1");
    });
}

/// Only `NODE` goes back, so the log still holds the later sessions, as that of a peer would.
#[test]
fn request_after_a_restore_does_not_get_an_old_answer() {
    let mut servers = TestCluster::start("old-answers", 1, "");
    let backup = servers.place.read("n1/NODE");
    // The count of starts is first equal to that of the last request, and then lower.
    for (length, is_restored) in (1..).zip([true, true, false, false, true]) {
        servers.kill_all();
        if is_restored {
            servers.place.write("n1/NODE", &backup);
        }
        servers.restart("");
        assert_eq!(servers.client(N1).call("APPEND a x"), format!(":{length}"));
    }
}

#[test]
fn node_that_lost_any_file_refuses_to_start_or_loses_no_write() {
    for_each_protocol(|protocol, more| {
        let more = format!("{more} --options {{snapshot-entries=20}}");
        let mut servers = TestCluster::start(&format!("lost-file-{protocol}"), 3, &more);
        // Write until the engines flush and the logs are trimmed. n3 then needs a snapshot, which gives it a `STATE`.
        servers.stop(N3);
        let (address, value) = (servers.cluster.address(N1), &"v".repeat(300));
        std::thread::scope(|scope| {
            for thread in 0..50 {
                scope.spawn(move || {
                    let mut client = RawClient::of(address);
                    (0..100).for_each(|_| assert_eq!(client.call(&format!("SET {thread} {value}")), "+OK"));
                });
            }
        });
        servers.start_node(N3);
        eventually("n3 installs a snapshot", || servers.log(N3).contains("installed a snapshot"));
        // Only n1 and n3 get the last write. One is killed, and the other stops cleanly.
        servers.stop(N2);
        assert_eq!(servers.client(N1).call("SET last 1"), "+OK");
        servers.cluster.kill(&[N1]);
        servers.stop(N3);
        assert!(servers.place.0.join("n3/STATE").exists());
        for node in [N1, N3] {
            let folder = servers.place.0.join(node.to_string());
            let needless = tree(&folder).into_iter().filter(|path| !is_refused_without(&servers, node, path));
            Vec::from_iter(needless).iter().for_each(|path| remove(&folder.join(path)));
        }
        servers.restart("");
        assert_eq!(servers.client(N2).call("GET last"), "1");
        assert_eq!(servers.client(N2).call("GET 49"), *value);
    });
}

/// Starts a node on a copy of its folder that lacks `path`. A refusal must name the loss and delete nothing.
fn is_refused_without(servers: &TestCluster, node: NodeId, path: &Path) -> bool {
    let (copy, name) = (servers.place.0.join("copy"), path.display().to_string());
    servers.copy(&node.to_string(), "copy");
    remove(&copy.join(path));
    let (before, verified) = (tree(&copy), servers.place.line("storage verify copy"));
    let started = servers.start_and_stop(node, "copy");
    if started.code == 0 {
        // A log of the engine that was never flushed holds only what the journal has too.
        let is_unflushed = [".wal", ".segment", ".new"].iter().any(|suffix| name.ends_with(suffix));
        let is_lock = name == "LOCK" || name.contains("0000000000.");
        assert!(
            is_unflushed || is_lock || ["PEERS", "SEAL"].contains(&&*name),
            "{node} started without {name}"
        );
        return false;
    }
    let said = started.exits(2).err;
    assert!(said.contains(&name), "{name}: {said}");
    assert_eq!(tree(&copy), before, "{name}");
    let said = verified.exits(1).out;
    assert!(said.contains(&name) && !said.contains("intact"), "{name}: {said}");
    true
}

#[test]
fn damaged_last_record_is_corruption_after_a_clean_stop_and_logged_after_a_power_loss() {
    for is_clean in [true, false] {
        let mut servers = TestCluster::start(&format!("last-record-{is_clean}"), 1, "");
        let old_stamps = fs::read(servers.place.0.join("n1/PEERS")).expect("the stamps should be readable");
        assert_eq!(servers.client(N1).call("SET a b"), "+OK");
        if is_clean {
            servers.stop(N1);
        } else {
            servers.kill_all();
            // A power loss may take the latest stamps.
            servers.place.write("n1/PEERS", old_stamps);
        }
        let segment = "n1/journal/0000000001.journal";
        let mut bytes = fs::read(servers.place.0.join(segment)).expect("the segment should be readable");
        *bytes.iter_mut().rfind(|byte| **byte != 0).expect("the segment should have records") ^= 1;
        servers.place.write(segment, bytes);
        let (verified, started, said) =
            if is_clean { (1, 2, "corrupt at byte") } else { (3, 0, "cutting the tail of journal/") };
        servers.place.line("storage verify n1").exits(verified);
        let log = servers.start_and_stop(N1, "n1").exits(started).err;
        assert!(log.contains(said), "{log}");
    }
}

#[test]
fn compression_shrinks_the_tables_of_a_server() {
    let table_bytes = |name: &str| {
        let (mut servers, more) =
            (TestCluster::unstarted(&format!("tables-{name}"), 1), format!("--compression {name}"));
        servers.restart(&more);
        assert_eq!(servers.client(N1).call(&format!("SET a {}", "x".repeat(20_000))), "+OK");
        servers.stop(N1);
        // Recovery writes the engine's log to a table.
        servers.restart(&more);
        let root = servers.place.0.join("n1");
        let tables = tree(&root).into_iter().filter(|path| path.extension().is_some_and(|it| it == "table"));
        tables.map(|path| fs::metadata(root.join(path)).expect("the table should exist").len()).sum::<u64>()
    };
    let (plain, compressed) = (table_bytes("none"), table_bytes("lz4"));
    assert!(plain > 20_000 && (1..2000).contains(&compressed), "{plain} and {compressed}");
}
