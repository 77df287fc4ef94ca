//! `cargo xtask catch-up`: a real follower is stopped while 300 MB are written, and must catch up under further writes.

#![expect(clippy::disallowed_types, reason = "it paces real servers")]

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};

use contract::NodeId;
use futures::future::try_join_all;
use rig::client::{Connection, Reply};
use rig::cluster::{Cluster, Launch};

use crate::release;

const VALUE_BYTES: usize = 1000;
const WRITERS: usize = 50;
/// Each round writes one value for each writer. These rounds make 300 MB.
const ROUNDS_WHILE_STOPPED: u32 = 6000;
/// One round in this time makes 1.5 MB/s.
const PACE: Duration = Duration::from_micros(33_333);
const PATIENCE: Duration = Duration::from_secs(120);
const PEAK_MIB_MAX: u64 = 250;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Returns whether the follower caught up, within the memory, and under one leader.
pub(crate) fn run(root: &Path) -> Outcome<bool> {
    let line = "serve --data {data} --listen 127.0.0.1:{port} --peers {peers} --stop-with-stdin";
    let launch = Launch {
        program: release::build(root)?.into(),
        arguments: line.split(' ').map(str::to_owned).collect(),
    };
    let folder = tempfile::tempdir_in(root.join("target"))?;
    rig::block_on(async { measure(&mut Cluster::new(folder.path(), 3, 0)?, &launch).await })
}

async fn measure(cluster: &mut Cluster, launch: &Launch) -> Outcome<bool> {
    cluster.start_all(launch)?;
    let leader = cluster.settle(PATIENCE).await?;
    let follower = cluster.nodes().find(|node| *node != leader).expect("two of three nodes follow");
    let epoch = number(cluster, leader, "epoch").await;
    cluster.stop(&[follower]).await;
    let mut writers =
        try_join_all((0..WRITERS).map(|_| Connection::open(cluster.address(leader), PATIENCE))).await?;
    for _ in 0..ROUNDS_WHILE_STOPPED {
        try_join_all(writers.iter_mut().map(write)).await?;
    }
    cluster.start(follower, launch)?;
    let (began, mut rounds, mut has_caught_up) = (Instant::now(), 0, false);
    while !has_caught_up && began.elapsed() < PATIENCE {
        let committed = number(cluster, leader, "commit_index").await;
        try_join_all(writers.iter_mut().map(write)).await?;
        rounds += 1;
        rig::sleep((PACE * rounds).saturating_sub(began.elapsed())).await;
        has_caught_up = rounds % 10 == 0 && number(cluster, follower, "applied_index").await >= committed;
    }
    let (seconds, verdict) =
        (began.elapsed().as_secs_f64(), if has_caught_up { "caught up" } else { "still lags" });
    let rate = f64::from(rounds) * (WRITERS * VALUE_BYTES) as f64 / 1e6 / seconds;
    println!("{follower} {verdict} after {seconds:.1} s, under {rate:.2} MB/s");
    let has_stayed = number(cluster, leader, "epoch").await == epoch;
    println!("{leader} {}", if has_stayed { "led throughout" } else { "lost its epoch" });
    let peaks = cluster.nodes().map(|node| peak_mib(cluster, node)).collect::<Outcome<Vec<_>>>()?;
    println!("peak memory of each node: {peaks:?} MiB");
    Ok(has_caught_up && has_stayed && peaks.iter().all(|peak| *peak <= PEAK_MIB_MAX))
}

/// Writes random bytes under a random key.
async fn write(writer: &mut Connection) -> Outcome<()> {
    let mut value = [0; VALUE_BYTES];
    fastrand::fill(&mut value);
    match writer.call(&[b"SET", &value[..16], &value]).await? {
        Reply::Status(_) => Ok(()),
        other => Err(format!("a write failed: {other:?}").into()),
    }
}

/// A field of `INFO`, or 0 if the node does not answer.
async fn number(cluster: &Cluster, node: NodeId, field: &str) -> u64 {
    cluster.info(node).await.and_then(|info| info.get(field)?.parse().ok()).unwrap_or(0)
}

/// `VmHWM` in proc_pid_status(5).
fn peak_mib(cluster: &Cluster, node: NodeId) -> Outcome<u64> {
    let status = std::fs::read_to_string(format!(
        "/proc/{}/status",
        cluster.process(node).ok_or("a node has ended")?
    ))?;
    let line =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")).ok_or("the status has no VmHWM")?;
    Ok(line.trim_end_matches("kB").trim().parse::<u64>()? >> 10)
}
