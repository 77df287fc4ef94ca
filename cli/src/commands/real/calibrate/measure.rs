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

use rig::client::Connection;
use rig::cluster::Cluster;
use rig::disk::{self, Flush};
use rig::load::{self, Pinger, Work};
use rig::sample::Sample;

use crate::commands::real::{Build, scratch};
use crate::problem::Problem;

pub(super) const NODES: u16 = 3;
const SLICE: Duration = Duration::from_millis(200);
/// The length of a simulated machine's spells.
const SPELL: Duration = Duration::from_millis(50);
/// So many clients keep a server busy with pings.
const PINGERS: usize = 64;
const STARTING: Duration = Duration::from_secs(30);

/// A protocol, and how many clients write to it.
pub(super) type Case = (&'static str, usize);

#[derive(Debug, Default)]
pub(super) struct Round {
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
    pub(super) writes: BTreeMap<Case, Sample>,
}

/// Why the measurements end early.
pub(super) enum Ended {
    Interrupted,
    Failed(Problem),
}

impl<P: Into<Problem>> From<P> for Ended {
    fn from(problem: P) -> Self {
        Self::Failed(problem.into())
    }
}

fn failed(error: io::Error) -> Problem {
    Problem::refused(format!("the cluster failed: {error}"), "measure an idle machine")
}

/// A case's own cluster, and its clients. A cluster's past affects its speed, and a simulated one has none.
struct Bench {
    case: Case,
    _cluster: Cluster,
    leader: SocketAddr,
    clients: Vec<Connection>,
}

impl Bench {
    async fn start(folder: &Path, case @ (protocol, clients): Case) -> Result<Self, Problem> {
        let build = Build { protocol: Some(protocol.to_owned()), ..Build::default() };
        let mut cluster = Cluster::new(&folder.join(format!("{protocol}-{clients}")), NODES, 0)?;
        cluster.start_all(&build.launch("calibrate", &[])?)?;
        let leader = cluster.settle(STARTING).await?;
        let leader = cluster.address(leader);
        let mut clients = load::connect(leader, clients).await.map_err(failed)?;
        // A connection's first command is slow.
        load::run(&mut clients, Work::Write, SPELL).await.map_err(failed)?;
        Ok(Self { case, _cluster: cluster, leader, clients })
    }
}

impl Round {
    /// Measures each case for `time`, on new clusters in `data`.
    pub(super) async fn measure(
        data: &Path,
        cases: &[Case],
        time: Duration,
        stop: &AtomicBool,
    ) -> Result<Self, Ended> {
        let (folder, mut benches) = (scratch(data, "calibrate-")?, Vec::new());
        for case in cases {
            benches.push(Bench::start(folder.path(), *case).await?);
        }
        let pingers = load::connect(benches[0].leader, PINGERS).await.map_err(failed)?;
        let mut pingers = Vec::from_iter(pingers.into_iter().map(Pinger));
        let (mut round, slices) = (Self::default(), time.div_duration_f64(SLICE).ceil() as u32);
        for _ in 0..slices {
            let slice = time / slices;
            round
                .flushes(folder.path(), slice)
                .await
                .map_err(|error| Problem::Write(data.to_owned(), error))?;
            round.pings(&mut pingers, slice).await.map_err(failed)?;
            for Bench { case, clients, .. } in &mut benches {
                if stop.load(Ordering::Relaxed) {
                    return Err(Ended::Interrupted);
                }
                *round.writes.entry(*case).or_default() +=
                    load::run(clients, Work::Write, slice).await.map_err(failed)?;
            }
        }
        if round.writes.values().any(|sample| sample.speed().rate == 0.0) {
            let help = "measure an idle machine, or a faster disk";
            return Err(
                Problem::refused(format!("a write takes longer than {:?}", time / slices), help).into()
            );
        }
        Ok(round)
    }

    async fn flushes(&mut self, folder: &Path, slice: Duration) -> io::Result<()> {
        self.flush += disk::flushes(folder, Flush::Data, NODES, slice).await?;
        self.flush_metadata += disk::flushes(folder, Flush::Metadata, NODES, slice / 8).await?;
        // Only once: a server fills a segment seldom, and so with cold caches.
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

/// The least, the median and the greatest of something in each round.
pub(super) fn spread<T: Copy + PartialOrd>(rounds: &[Round], of: impl Fn(&Round) -> T) -> [T; 3] {
    let mut values = Vec::from_iter(rounds.iter().map(of));
    values.sort_by(|a, b| a.partial_cmp(b).expect("a measurement is a number"));
    [0, values.len() / 2, values.len() - 1].map(|place| values[place])
}
