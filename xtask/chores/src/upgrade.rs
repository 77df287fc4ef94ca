//! `cargo xtask upgrade`: real servers of an older build are upgraded, and must keep every acknowledged write.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use contract::NodeId;
use rig::client::{Connection, Reply};
use rig::cluster::{Cluster, Launch};

use crate::release::{BASELINE, build, checkout};

/// The writes of one phase. They outrun the log, and their values make a snapshot of several chunks.
const PHASE_WRITES: u32 = 5000;
const VALUE_BYTES: usize = 500;
const CLIENTS: u32 = 20;
const PATIENCE: Duration = Duration::from_secs(60);

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Upgrades a cluster for each protocol, and a single server for each engine. `from` is the older `seedbed`.
pub(crate) fn run(root: &Path, from: Option<PathBuf>) -> Outcome<()> {
    let old = from.map_or_else(|| build(&checkout(root, BASELINE)?), Ok)?;
    let new = build(root)?;
    let clusters =
        [("raft", "lsm"), ("multi-paxos", "btree"), ("zab", "lsm"), ("vr", "lsm")].map(|it| (3, it));
    let singles = storage::any::NAMES.iter().map(|(engine, _)| (1, ("raft", *engine)));
    for (nodes, (protocol, engine)) in clusters.into_iter().chain(singles) {
        let line = format!(
            "serve --data {{data}} --listen 127.0.0.1:{{port}} --peers {{peers}} --stop-with-stdin \
             --protocol {protocol} --engine {engine} --options {{snapshot-entries=200}}"
        );
        let launch = |program: &Path| Launch {
            program: program.into(),
            arguments: line.split(' ').map(str::to_owned).collect(),
        };
        let folder = tempfile::tempdir_in(root.join("target"))?;
        let mut trial = Trial { cluster: Cluster::new(folder.path(), nodes, 0)?, written: 0, snapshots: 0 };
        rig::block_on(trial.upgrade(&launch(&old), &launch(&new)))?;
        let Trial { written, snapshots, .. } = trial;
        println!("{nodes} of {protocol} on {engine}: all {written} writes are kept; {snapshots} snapshots");
    }
    Ok(())
}

struct Trial {
    cluster: Cluster,
    /// The keys below this number are acknowledged.
    written: u32,
    snapshots: u64,
}

impl Trial {
    async fn upgrade(&mut self, old: &Launch, new: &Launch) -> Outcome<()> {
        self.cluster.start_all(old)?;
        self.write_phase().await?;
        let nodes = Vec::from_iter(self.cluster.nodes());
        if let [only] = nodes[..] {
            // A kill leaves the journal and the engine to the new build's recovery.
            self.cluster.kill(&[only]);
            self.cluster.start(only, new)?;
            return self.read_all().await;
        }
        // The first node's snapshot comes from the old build. The last one lags once more before its upgrade, and
        // then gets a snapshot from the new build.
        for (node, launch) in [(nodes[0], new), (nodes[1], new), (nodes[2], old), (nodes[2], new)] {
            self.cluster.stop(&[node]).await;
            self.write_phase().await?;
            self.cluster.start(node, launch)?;
            self.await_catch_up(node).await?;
        }
        // Reads go to the leader. Stopping it shows another node's store.
        self.read_all().await?;
        let leader = self.cluster.settle(PATIENCE).await?;
        self.cluster.stop(&[leader]).await;
        self.read_all().await
    }

    async fn number(&self, node: NodeId, field: &str) -> Option<u64> {
        self.cluster.info(node).await?.get(field)?.parse().ok()
    }

    async fn await_catch_up(&mut self, node: NodeId) -> Outcome<()> {
        let pause = Duration::from_millis(50);
        for _ in 0..PATIENCE.as_millis() / pause.as_millis() {
            let leader = self.cluster.settle(PATIENCE).await?;
            let committed = self.number(leader, "commit_index").await.unwrap_or(u64::MAX);
            if self.number(node, "applied_index").await >= Some(committed) {
                self.snapshots += self.number(node, "snapshots_installed").await.unwrap_or(0);
                return Ok(());
            }
            rig::sleep(pause).await;
        }
        Err(format!("{node} did not catch up").into())
    }

    async fn write_phase(&mut self) -> Outcome<()> {
        let keys = self.written..self.written + PHASE_WRITES;
        self.for_each_key(keys, b"SET").await?;
        self.written += PHASE_WRITES;
        Ok(())
    }

    async fn read_all(&mut self) -> Outcome<()> {
        self.for_each_key(0..self.written, b"GET").await
    }

    /// Writes each key's value, or checks it.
    async fn for_each_key(&mut self, keys: std::ops::Range<u32>, command: &[u8]) -> Outcome<()> {
        let leader = self.cluster.settle(PATIENCE).await?;
        let (address, keys) = (self.cluster.address(leader), &keys);
        let client = |number: u32| async move {
            let mut connection = Connection::open(address, PATIENCE).await?;
            for key in keys.clone().filter(|key| key % CLIENTS == number) {
                let (name, value) = (key.to_string(), format!("{key:VALUE_BYTES$}").into_bytes());
                let words = [command, name.as_bytes(), &value];
                let (words, expected) = match command {
                    b"SET" => (&words[..], Reply::Status("OK".to_owned())),
                    _ => (&words[..2], Reply::Bulk(Some(value.clone()))),
                };
                let reply = connection.call(words).await?;
                if reply != expected {
                    return Err(format!("key {key}: {reply:?}").into());
                }
            }
            Outcome::Ok(())
        };
        futures::future::try_join_all((0..CLIENTS).map(client)).await.map(drop)
    }
}
