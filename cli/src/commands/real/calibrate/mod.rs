//! `seedbed calibrate`: measures this machine into a scenario, and tests that scenario's predictions.

mod profile;

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::{ValueHint, value_parser};
use rig::calibrate::{self, Delays, Flush};
use rig::cluster::Cluster;
use rig::load::{self, Speed, Work};

use self::profile::{NODES, Profile};
use super::{Build, scratch};
use crate::exit::Exit;
use crate::interrupt::stop_on_interrupt;
use crate::problem::Problem;
use crate::term::{Out, Term};
use crate::text::{short, span, table};
use crate::values::duration;

const PROTOCOLS: [&str; 2] = ["raft", "multi-paxos"];
const CLIENTS: [usize; 3] = [1, 16, 256];
/// The cost of a message is fitted at this load, which is not among those compared.
const FITTED_CLIENTS: usize = 64;
/// How far throughput and the median may be off.
const TOLERANCE: f64 = 0.2;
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
    #[arg(long, value_name = "DURATION", value_parser = length, default_value = "2s")]
    time: Duration,
    /// How often each measurement is repeated
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u8).range(1..))]
    runs: u8,
    /// Then run the same writes in the simulator and on real clusters
    #[arg(long)]
    compare: bool,
}

fn length(text: &str) -> Result<Duration, String> {
    let allowed = Duration::from_millis(100)..=Duration::from_secs(60);
    Some(duration(text)?).filter(|time| allowed.contains(time)).ok_or_else(|| "give 100ms to 60s".to_owned())
}

/// Why the measurements end early.
enum Ended {
    Interrupted,
    Failed(Problem),
}

impl<P: Into<Problem>> From<P> for Ended {
    fn from(problem: P) -> Self {
        Self::Failed(problem.into())
    }
}

/// One of each measurement. They take turns, so that a drift in the machine's speed affects all.
struct Round {
    flush: Delays,
    flush_metadata: Delays,
    round_trip: Delays,
    /// Writes per second with [`FITTED_CLIENTS`].
    fitted_rate: f64,
    /// One for each of the [`cases`], or none.
    compared: Vec<Speed>,
}

struct Machine<'a> {
    args: &'a CalibrateArgs,
    stop: Arc<AtomicBool>,
}

pub(crate) fn run(args: &CalibrateArgs, term: &Term) -> Result<Exit, Problem> {
    let unwritable = |error| Problem::Write(args.out.clone(), error);
    tempfile::tempfile_in(args.out.with_file_name(".")).map_err(unwritable)?;
    let machine = Machine { args, stop: stop_on_interrupt() };
    let rounds = rig::block_on(async {
        let mut rounds = Vec::new();
        for round in 1..=args.runs {
            term.write(Out::Stderr, &format!("measuring, round {round} of {}\n", args.runs));
            rounds.push(machine.round().await?);
        }
        Ok(rounds)
    });
    let rounds = match rounds {
        Ok(rounds) => rounds,
        Err(Ended::Interrupted) => return Ok(Exit::Interrupted),
        Err(Ended::Failed(problem)) => return Err(problem),
    };
    let profile = profile(&rounds, term)?;
    fs::write(&args.out, profile.scenario()).map_err(unwritable)?;
    term.write(Out::Stdout, &format!("wrote {}\n", args.out.display()));
    if args.compare {
        term.write(Out::Stdout, &compare(&profile, &rounds)?);
    }
    Ok(Exit::Holds)
}

impl Machine<'_> {
    /// Each measurement has a new folder.
    fn folder(&self) -> Result<tempfile::TempDir, Ended> {
        if self.stop.load(Ordering::Relaxed) {
            return Err(Ended::Interrupted);
        }
        Ok(scratch(&self.args.data, "calibrate-")?)
    }

    async fn flushes(&self, flush: Flush) -> Result<Delays, Ended> {
        let folder = self.folder()?;
        let measured = calibrate::flushes(folder.path(), flush, NODES, self.args.time).await;
        Ok(measured.map_err(|error| Problem::Write(self.args.data.clone(), error))?)
    }

    async fn on_leader<T>(
        &self,
        protocol: &str,
        measure: impl AsyncFnOnce(SocketAddr) -> io::Result<T>,
    ) -> Result<T, Ended> {
        let (folder, build) =
            (self.folder()?, Build { protocol: Some(protocol.to_owned()), ..Build::default() });
        let mut cluster = Cluster::new(folder.path(), NODES, 0)?;
        cluster.start_all(&build.launch("calibrate", &[])?)?;
        let leader = cluster.settle(STARTING).await?;
        let failed =
            |error| Problem::refused(format!("the cluster failed: {error}"), "measure an idle machine");
        Ok(measure(cluster.address(leader)).await.map_err(failed)?)
    }

    async fn speed(&self, protocol: &str, clients: usize) -> Result<Speed, Ended> {
        let write = async |leader| {
            load::run(load::connect(leader, clients).await?, Work::Write, self.args.time).await
        };
        self.on_leader(protocol, write).await
    }

    async fn round(&self) -> Result<Round, Ended> {
        let ping = async |leader| calibrate::round_trips(leader, self.args.time).await;
        let mut round = Round {
            flush: self.flushes(Flush::Data).await?,
            flush_metadata: self.flushes(Flush::Metadata).await?,
            round_trip: self.on_leader(PROTOCOLS[0], ping).await?,
            fitted_rate: self.speed(PROTOCOLS[0], FITTED_CLIENTS).await?.rate,
            compared: Vec::new(),
        };
        for (protocol, clients) in cases().filter(|_| self.args.compare) {
            round.compared.push(self.speed(protocol, clients).await?);
        }
        Ok(round)
    }
}

fn cases() -> impl Iterator<Item = (&'static str, usize)> {
    PROTOCOLS.into_iter().flat_map(|protocol| CLIENTS.map(|clients| (protocol, clients)))
}

/// The medians of the rounds.
fn profile(rounds: &[Round], term: &Term) -> Result<Profile, Problem> {
    let told = |name: &str, of: fn(&Round) -> Delays| {
        let delays = Delays::median(&Vec::from_iter(rounds.iter().map(of)));
        let [p50, p99] = [0.5, 0.99].map(|quantile| span(delays.at(quantile)));
        term.write(Out::Stdout, &format!("{name:<21}p50 {p50}, p99 {p99}\n"));
        delays
    };
    let mut profile = Profile {
        flush: told("flush", |round| round.flush),
        flush_metadata: told("flush with metadata", |round| round.flush_metadata),
        round_trip: told("loopback round trip", |round| round.round_trip),
        per_message: Duration::ZERO,
    };
    profile.fit(FITTED_CLIENTS, spread(rounds.iter().map(|round| round.fitted_rate).collect())[1])?;
    term.write(Out::Stdout, &format!("{:<21}{}\n", "cost of a message", span(profile.per_message)));
    Ok(profile)
}

fn compare(profile: &Profile, rounds: &[Round]) -> Result<String, Problem> {
    let mut rows = vec![["", "simulated", "real", "range", "off", ""].map(str::to_owned).to_vec()];
    for (place, (protocol, clients)) in cases().enumerate() {
        let real: Vec<_> = rounds.iter().map(|round| round.compared[place]).collect();
        rows.push(vec![format!("{protocol} × {clients}")]);
        rows.extend(compared(profile.predict(protocol, clients)?, &real));
    }
    let percent = TOLERANCE * 100.0;
    Ok(format!("\n{}× clients; * over {percent} % off, or p90 or p99 out of range\n", table(0, &rows)))
}

/// The least, the median and the greatest.
fn spread(mut values: Vec<f64>) -> [f64; 3] {
    values.sort_by(f64::total_cmp);
    [0, values.len() / 2, values.len() - 1].map(|place| values[place])
}

fn compared(predicted: Speed, real: &[Speed]) -> [Vec<String>; 4] {
    let row = |name: &str, is_tail: bool, of: fn(&Speed) -> f64| {
        let (predicted, [least, median, most]) = (of(&predicted), spread(real.iter().map(of).collect()));
        let off = predicted / median - 1.0;
        let holds = if is_tail { (least..=most).contains(&predicted) } else { off.abs() <= TOLERANCE };
        let (range, mark) = (format!("{}–{}", short(least), short(most)), if holds { "" } else { "*" });
        let off = format!("{:+.0} %", off * 100.0);
        vec![format!("  {name}"), short(predicted), short(median), range, off, mark.to_owned()]
    };
    [
        row("writes/ms", false, |speed| speed.rate / 1e3),
        row("p50, ms", false, |speed| speed.p50.as_secs_f64() * 1e3),
        row("p90, ms", true, |speed| speed.p90.as_secs_f64() * 1e3),
        row("p99, ms", true, |speed| speed.p99.as_secs_f64() * 1e3),
    ]
}
