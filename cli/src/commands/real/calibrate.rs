//! `seedbed calibrate`: measures this machine into a scenario, and tests that scenario's predictions.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ValueHint, value_parser};
use rig::calibrate::{self, Delays, Flush, QUANTILES};
use rig::cluster::Cluster;
use rig::load::{self, KEYS, Speed, VALUE_BYTES, Work};
use serde_json::Map;
use server::{FLUSH_EVERY, Protocol};
use testbed::scenario::Scenario;
use testbed::{RunOptions, Seed};

use super::{Build, scratch};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{Out, Term};
use crate::text::{count, span, table};
use crate::values::duration;

const NODES: u16 = 3;
const PROTOCOLS: [&str; 2] = ["raft", "multi-paxos"];
const CLIENTS: [usize; 3] = [1, 16, 256];
const STARTING: Duration = Duration::from_secs(30);

#[derive(Debug, clap::Args)]
pub(crate) struct CalibrateArgs {
    /// The scenario to write
    #[arg(long, value_name = "FILE", default_value = "machine.toml", value_hint = ValueHint::FilePath)]
    out: PathBuf,
    /// A folder on the disk to measure
    #[arg(long, value_name = "DIR", default_value = ".", value_hint = ValueHint::DirPath)]
    data: PathBuf,
    /// The length of each measurement
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "2s")]
    time: Duration,
    /// Then run the same writes in the simulator and on a real cluster
    #[arg(long)]
    compare: bool,
    /// How often --compare repeats each real run
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u8).range(1..), requires = "compare")]
    runs: u8,
}

pub(crate) fn run(args: &CalibrateArgs, term: &Term) -> Result<Exit, Problem> {
    let folder = scratch(&args.data, "calibrate-")?;
    let failed = |error| Problem::Write(args.data.clone(), error);
    rig::block_on(async {
        for w in [1, 3] {
            eprintln!(
                "flush {w} {:?}",
                calibrate::flushes(folder.path(), Flush::Data, w, args.time).await.map_err(failed)?
            );
        }
        eprintln!(
            "meta {:?}",
            calibrate::flushes(folder.path(), Flush::Metadata, 3, args.time).await.map_err(failed)?
        );
        let mut cluster = Cluster::new(&folder.path().join("one"), 1, 0)?;
        cluster.start_all(&Build::default().launch("c", &[])?)?;
        let a = cluster.settle(STARTING).await?;
        let a = cluster.address(a);
        eprintln!("ping {:?}", calibrate::round_trips(a, args.time).await.map_err(failed)?);
        for w in [Work::Write, Work::Read] {
            eprintln!("cost {w:?} {:?}", calibrate::cost(a, w, args.time).await.map_err(failed)?);
        }
        drop(cluster);
        for p in PROTOCOLS {
            for c in CLIENTS {
                for r in 0..args.runs {
                    let mut cluster = Cluster::new(&folder.path().join(format!("{p}{c}-{r}")), 3, 0)?;
                    cluster.start_all(
                        &Build { protocol: Some(p.into()), ..Build::default() }.launch("c", &[])?,
                    )?;
                    let a = cluster.settle(STARTING).await?;
                    let a = cluster.address(a);
                    eprintln!(
                        "{p} {c} {:?}",
                        load::run(load::connect(a, c).await.map_err(failed)?, Work::Write, args.time)
                            .await
                            .map_err(failed)?
                    );
                }
            }
        }
        Ok(Exit::Holds)
    })
}
