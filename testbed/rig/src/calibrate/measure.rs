//! One round of measurements on this machine.
//!
//! A machine's speed drifts, most of all a virtual one's. So the measurements take turns in short slices, and each sees
//! the same good and bad moments.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::MeasureError;
use crate::client::Connection;
use crate::cluster::{Cluster, Launch};
use crate::disk::{self, Flush};
use crate::load::{self, Pinger, Work};
use crate::sample::Sample;
use contract::{BoxedFuture, boxed};

/// The size of each measured cluster.
pub const NODES: u16 = 3;
const SLICE: Duration = Duration::from_millis(200);
/// The length of a spell: the time for which a simulated machine keeps one speed.
const SPELL: Duration = Duration::from_millis(50);
/// This many clients keep a server busy with pings.
const PINGERS: usize = 64;
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A load of writes on one protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Case {
    /// The protocol's name.
    pub protocol: &'static str,
    /// The number of clients.
    pub clients: usize,
}

impl Case {
    /// A case in which each client writes as fast as it can.
    pub const fn new(protocol: &'static str, clients: usize) -> Self {
        Self { protocol, clients }
    }
}

/// The samples of one round.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Round {
    pub(super) flush: Sample,
    pub(super) flush_metadata: Sample,
    pub(super) bulk: Sample,
    /// One ping after the other.
    pub(super) ping: Sample,
    /// Pings between pauses, in which the cores go to sleep.
    pub(super) ping_asleep: Sample,
    /// Many pings at once.
    pub(super) ping_busy: Sample,
    /// The time per such ping, once for each spell.
    pub(super) spells: Sample,
    /// The writes of each case.
    pub writes: BTreeMap<Case, Sample>,
}

/// A case's own cluster, and its clients. A cluster's past affects its speed, and a simulated one has none.
struct BenchmarkCluster {
    case: Case,
    _cluster: Cluster,
    leader: SocketAddr,
    clients: Vec<Connection>,
}

impl BenchmarkCluster {
    async fn start(folder: &Path, case: Case, launch: &Launch) -> Result<Self, MeasureError> {
        let Case { protocol, clients } = case;
        let mut cluster = Cluster::new(&folder.join(format!("{protocol}-{clients}")), NODES, 0)?;
        cluster.start_all(launch)?;
        let leader = cluster.settle(START_TIMEOUT).await?;
        let leader = cluster.address(leader);
        let mut clients = load::connect(leader, clients).await.map_err(MeasureError::Cluster)?;
        // Warm up, because a connection's first command is slow.
        load::run(&mut clients, Work::Write, SPELL).await.map_err(MeasureError::Cluster)?;
        Ok(Self { case, _cluster: cluster, leader, clients })
    }
}

impl Round {
    /// Measures each case for `time`, on a new cluster that its [`Launch`] starts. `folder` must be empty.
    ///
    /// # Errors
    /// If `stop` is set, or a server or the disk fails or is too slow.
    ///
    /// # Panics
    /// If there is no case.
    pub fn measure<'a>(
        folder: &'a Path,
        cases: &'a [(Case, Launch)],
        time: Duration,
        stop: &'a AtomicBool,
    ) -> BoxedFuture<'a, Result<Self, MeasureError>> {
        boxed(|| async move {
            let mut clusters = Vec::new();
            for (case, launch) in cases {
                clusters.push(BenchmarkCluster::start(folder, *case, launch).await?);
            }
            let pingers = load::connect(clusters[0].leader, PINGERS).await.map_err(MeasureError::Cluster)?;
            let mut pingers = Vec::from_iter(pingers.into_iter().map(Pinger));
            let (mut round, slices) = (Self::default(), time.div_duration_f64(SLICE).ceil() as u32);
            for _ in 0..slices {
                let slice = time / slices;
                round.flushes(folder, slice).await.map_err(MeasureError::Disk)?;
                round.pings(&mut pingers, slice).await.map_err(MeasureError::Cluster)?;
                for BenchmarkCluster { case, clients, .. } in &mut clusters {
                    if stop.load(Ordering::Relaxed) {
                        return Err(MeasureError::Interrupted);
                    }
                    *round.writes.entry(*case).or_default() +=
                        load::run(clients, Work::Write, slice).await.map_err(MeasureError::Cluster)?;
                }
            }
            if round.writes.values().any(|sample| sample.speed().rate == 0.0) {
                return Err(MeasureError::SlowWrites(time / slices));
            }
            Ok(round)
        })
    }

    async fn flushes(&mut self, folder: &Path, slice: Duration) -> io::Result<()> {
        self.flush += disk::flushes(folder, Flush::Data, NODES, slice).await?;
        self.flush_metadata += disk::flushes(folder, Flush::Metadata, NODES, slice / 8).await?;
        // Time only one bulk flush. A real server rarely flushes a full segment, so its caches are cold. Repeated
        // flushes would measure warm caches.
        self.bulk += disk::flushes(folder, Flush::Bulk, NODES, Duration::ZERO).await?;
        Ok(())
    }

    async fn pings(&mut self, pingers: &mut Vec<Pinger>, slice: Duration) -> io::Result<()> {
        let mut alone = pingers.split_off(pingers.len() - 1);
        self.ping_asleep += alone[0].between_pauses(slice).await?;
        self.ping += load::run(&mut alone, Work::Read, slice / 2).await?;
        pingers.append(&mut alone);
        for _ in 0..slice.div_duration_f64(SPELL).ceil() as u32 {
            let spell = load::run(pingers, Work::Read, SPELL).await?;
            self.spells.record(spell.time_each());
            self.ping_busy += spell;
        }
        Ok(())
    }
}

/// The minimum, the median and the maximum of a value over all rounds.
///
/// # Panics
/// If there is no round, or a value is NaN.
pub fn spread<T: Copy + PartialOrd>(rounds: &[Round], of: impl Fn(&Round) -> T) -> [T; 3] {
    let mut values = Vec::from_iter(rounds.iter().map(of));
    values.sort_by(|a, b| a.partial_cmp(b).expect("a measurement should not be NaN"));
    [0, values.len() / 2, values.len() - 1].map(|index| values[index])
}
