//! `seedbed calibrate`: measures this machine into a scenario, and tests that scenario's predictions.

mod scenario;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ValueHint, value_parser};
use rig::calibrate::{Case, CpuTicks, Delays, FITTED, MeasureError, Profile, Round, spread};
use rig::sample::Speed;

use super::{ServerOptions, scratch};
use crate::exit::Exit;
use crate::interrupt::{self, stop_on_interrupt};
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::{short, span, table};
use crate::values::duration;

/// None of these is among the fitted cases.
const COMPARED: [Case; 6] = [
    Case::new("raft", 1),
    Case::new("raft", 16),
    Case::new("raft", 256),
    Case::new("multi-paxos", 1),
    Case::new("multi-paxos", 16),
    Case::new("multi-paxos", 256),
];
/// How far throughput and the median may be off.
const TOLERANCE: f64 = 0.2;
/// Predictions fail on a virtual machine that loses more of its time.
const STOLEN_MAX: f64 = 0.2;
/// A simulation for the fit lasts twice as long as a measurement, up to this limit. `--compare` doubles that again.
const SIMULATED_MAX: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(crate) struct CalibrateArgs {
    /// The scenario to write
    #[arg(long, value_name = "FILE", default_value = "machine.toml", value_hint = ValueHint::FilePath)]
    out: PathBuf,
    /// A folder on the disk to measure
    #[arg(long, value_name = "DIR", default_value = ".", value_hint = ValueHint::DirPath)]
    data: PathBuf,
    /// The length of each measurement
    #[arg(long, value_name = "DURATION", value_parser = length, default_value = "1s")]
    time: Duration,
    /// How often each measurement is repeated
    #[arg(long, value_name = "N", default_value_t = 9, value_parser = value_parser!(u8).range(1..))]
    runs: u8,
    /// Then run the same writes in the simulator and on real clusters
    #[arg(long)]
    compare: bool,
}

fn length(text: &str) -> Result<Duration, String> {
    let allowed = Duration::from_millis(100)..=Duration::from_secs(60);
    Some(duration(text)?).filter(|time| allowed.contains(time)).ok_or_else(|| "give 100ms to 60s".to_owned())
}

pub(crate) fn run(args: &CalibrateArgs, term: &Terminal) -> Result<Exit, Problem> {
    let unwritable = |error| Problem::Write(args.out.clone(), error);
    tempfile::tempfile_in(args.out.with_file_name(".")).map_err(unwritable)?;
    let stop = stop_on_interrupt();
    let mut cases = Vec::new();
    for case in FITTED.into_iter().chain(COMPARED.into_iter().filter(|_| args.compare)) {
        let options = ServerOptions { protocol: Some(case.protocol.to_owned()), ..ServerOptions::default() };
        cases.push((case, options.launch("calibrate", &[])?));
    }
    let (mut rounds, began) = (Vec::new(), CpuTicks::now());
    for round in 1..=args.runs {
        term.write(OutputStream::Stderr, &format!("measuring, round {round} of {}\n", args.runs));
        let folder = scratch(&args.data, "calibrate-")?;
        let measure = Round::measure(folder.path(), &cases, args.time, &stop);
        let measured = rig::block_on(rig::until(interrupt::is_requested, measure));
        match measured.unwrap_or(Err(MeasureError::Interrupted)) {
            Ok(round) => rounds.push(round),
            Err(MeasureError::Interrupted) => return Ok(Exit::Interrupted),
            Err(MeasureError::Start(error)) => return Err(error.into()),
            Err(MeasureError::Disk(error)) => return Err(Problem::Write(args.data.clone(), error)),
            Err(error @ MeasureError::SlowWrites(_)) => {
                return Err(Problem::refused(error.to_string(), "measure an idle machine, or a faster disk"));
            }
            Err(error) => return Err(Problem::refused(error.to_string(), "measure an idle machine")),
        }
    }
    let stolen = CpuTicks::now().stolen_since(began);
    if stolen > STOLEN_MAX {
        term.write(OutputStream::Stderr, "warning: the hypervisor was busy; measure again later\n");
    }
    term.write(OutputStream::Stderr, "fitting\n");
    let simulated = SIMULATED_MAX.min(2 * args.time);
    let profile = Profile::fit(&rounds, simulated, scenario::simulate)?;
    for (name, value) in
        summary(&profile).into_iter().chain([("stolen time", format!("{:.0} %", stolen * 100.0))])
    {
        term.write(OutputStream::Stdout, &format!("{name:<17}{value}\n"));
    }
    interrupt::defer(|| fs::write(&args.out, scenario::text(&profile))).map_err(unwritable)?;
    term.write(OutputStream::Stdout, &format!("wrote {}\n", args.out.display()));
    if args.compare {
        term.write(OutputStream::Stdout, &compare(&profile, &rounds, 2 * simulated)?);
    }
    Ok(Exit::Holds)
}

/// Each value of a profile, with its name.
fn summary(profile: &Profile) -> Vec<(&'static str, String)> {
    let quantiles = |delays: Delays| format!("p50 {}, p99 {}", span(delays.at(0.5)), span(delays.at(0.99)));
    let [per_entry, per_flush, per_file_kib] = profile.fitted_costs().map(span);
    vec![
        ("flush", quantiles(profile.flush)),
        ("flush-metadata", quantiles(profile.flush_metadata)),
        ("latency", quantiles(profile.latency)),
        ("wake-up", quantiles(profile.wake_up)),
        ("cores", profile.cores.to_string()),
        ("slowdown", format!("{:.2}", profile.slowdown)),
        ("per-switch", span(profile.per_switch)),
        ("per-packet", span(profile.per_packet)),
        ("per-flushed-kib", span(profile.per_flushed_kib)),
        ("per-entry", format!("{per_entry}, fitted")),
        ("per-flush", format!("{per_flush}, fitted")),
        ("per-file-kib", format!("{per_file_kib}, fitted")),
    ]
}

fn compare(profile: &Profile, rounds: &[Round], time: Duration) -> Result<String, Problem> {
    let mut lines = vec![["", "simulated", "real", "range", "off", ""].map(str::to_owned).to_vec()];
    for case @ Case { protocol, clients, .. } in COMPARED {
        lines.push(vec![format!("{protocol} × {clients}")]);
        lines.extend(comparison_lines(scenario::simulate(profile, case, time)?.speed(), rounds, case));
    }
    let percent = TOLERANCE * 100.0;
    Ok(format!("\n{}× clients; * over {percent} % off, or p90 or p99 out of range\n", table(0, &lines)))
}

fn comparison_lines(predicted: Speed, rounds: &[Round], case: Case) -> [Vec<String>; 4] {
    let line = |name: &str, is_tail: bool, of: fn(&Speed) -> f64| {
        let (predicted, [least, median, most]) =
            (of(&predicted), spread(rounds, |round| of(&round.writes[&case].speed())));
        let off = predicted / median - 1.0;
        let holds = if is_tail { (least..=most).contains(&predicted) } else { off.abs() <= TOLERANCE };
        let (range, mark) = (format!("{}–{}", short(least), short(most)), if holds { "" } else { "*" });
        let off = format!("{:+.0} %", off * 100.0);
        vec![format!("  {name}"), short(predicted), short(median), range, off, mark.to_owned()]
    };
    [
        line("writes/ms", false, |speed| speed.rate / 1e3),
        line("p50, ms", false, |speed| speed.p50.as_secs_f64() * 1e3),
        line("p90, ms", true, |speed| speed.p90.as_secs_f64() * 1e3),
        line("p99, ms", true, |speed| speed.p99.as_secs_f64() * 1e3),
    ]
}
