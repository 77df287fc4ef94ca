//! Three servers beside etcd's under the same load, then one beside Redis under `redis-benchmark`.
//!
//! The systems take turns on the same disk, with new folders each time. Clients connect to the leader.

mod etcd;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use etcd::Etcd;
use rig::cluster::{Cluster, Launch};
use rig::disk::{self, Flush};
use rig::load::{self, KEYS, VALUE_BYTES, Work};
use rig::sample::Speed;
use tempfile::TempDir;

type BenchResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const ROUNDS: usize = 3;
const TIME: Duration = Duration::from_secs(2);
const CLIENTS: [usize; 3] = [1, 16, 256];
const WORKS: [(Work, &str); 2] = [(Work::Write, "set"), (Work::Read, "get")];
const SERVE: &str = "serve --data {data} --listen 127.0.0.1:{port} --peers {peers} --stop-with-stdin";
const REDIS: &str = "--bind 127.0.0.1 --port {port} --dir {data} --appendonly yes --appendfsync always";

/// Each round's speed, by work, clients and system.
#[derive(Default)]
struct SpeedTable(BTreeMap<(&'static str, usize, &'static str), Vec<Speed>>);

impl SpeedTable {
    fn add(&mut self, work: &'static str, clients: usize, system: &'static str, speed: Speed) {
        self.0.entry((work, clients, system)).or_default().push(speed);
    }

    fn print(self) {
        println!("\n| work | clients | system | per second | p50, ms | p99, ms |\n|---|---|---|---|---|---|");
        for ((work, clients, system), speeds) in self.0 {
            let median = |of: fn(&Speed) -> f64| {
                let mut values: Vec<_> = speeds.iter().map(of).collect();
                values.sort_by(f64::total_cmp);
                values[values.len() / 2]
            };
            let (p50, p99) =
                (median(|it| it.p50.as_secs_f64() * 1e3), median(|it| it.p99.as_secs_f64() * 1e3));
            println!("| {work} | {clients} | {system} | {:.0} | {p50:.2} | {p99:.2} |", median(|it| it.rate));
        }
    }
}

fn main() -> ExitCode {
    let seedbed = std::env::args_os().nth(1).unwrap_or_else(|| "seedbed".into());
    let done = rig::block_on(async {
        let flushes = disk::flushes(folder()?.path(), Flush::Data, 1, TIME).await?;
        let (p50, p99) = (flushes.at(0.5), flushes.at(0.99));
        println!(
            "one write and fdatasync: {:.0} a second; the disk takes p50 {p50:.0?}, p99 {p99:.0?}",
            flushes.speed().rate
        );
        println!("medians of {ROUNDS} rounds, with values of {VALUE_BYTES} bytes");
        beside_etcd(&seedbed).await?.print();
        beside_redis(&seedbed).await?.print();
        BenchResult::Ok(())
    });
    done.map_or_else(
        |error| {
            eprintln!("{error}\nThis needs etcd, redis-server and redis-benchmark on the PATH.");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

/// Not in the system's temporary folder, which may be in memory.
fn folder() -> BenchResult<TempDir> {
    Ok(TempDir::new_in(Path::new(env!("CARGO_MANIFEST_DIR")).join("target"))?)
}

async fn start(folder: &Path, nodes: u16, program: &OsStr, line: &str) -> BenchResult<(Cluster, SocketAddr)> {
    let mut cluster = Cluster::new(folder, nodes, 0)?;
    cluster.start_all(&Launch {
        program: program.into(),
        arguments: line.split(' ').map(str::to_owned).collect(),
    })?;
    let leader = cluster.settle(Duration::from_secs(30)).await?;
    let address = cluster.address(leader);
    Ok((cluster, address))
}

async fn beside_etcd(seedbed: &OsStr) -> BenchResult<SpeedTable> {
    let mut table = SpeedTable::default();
    let cases = || WORKS.into_iter().flat_map(|(work, name)| CLIENTS.map(|clients| (work, name, clients)));
    for _ in 0..ROUNDS {
        let (ours, theirs) = (folder()?, folder()?);
        let (cluster, leader) = start(ours.path(), 3, seedbed, SERVE).await?;
        for (work, name, clients) in cases() {
            table.add(
                name,
                clients,
                "Seedbed",
                load::run(&mut load::connect(leader, clients).await?, work, TIME).await?.speed(),
            );
        }
        drop(cluster);
        let (_cluster, leader) = etcd::start(theirs.path()).await?;
        for (work, name, clients) in cases() {
            let mut own = Vec::new();
            for _ in 0..clients {
                own.push(Etcd::connect(leader).await?);
            }
            table.add(name, clients, "etcd", load::run(&mut own, work, TIME).await?.speed());
            // Also measure etcd with all clients sharing one connection. gRPC can multiplex and batch their
            // requests, which the Redis protocol cannot.
            if clients > 1 {
                let mut shared = vec![Etcd::connect(leader).await?; clients];
                table.add(
                    name,
                    clients,
                    "etcd, one connection",
                    load::run(&mut shared, work, TIME).await?.speed(),
                );
            }
        }
    }
    Ok(table)
}

async fn beside_redis(seedbed: &OsStr) -> BenchResult<SpeedTable> {
    let mut table = SpeedTable::default();
    for _ in 0..ROUNDS {
        for (system, program, line) in
            [("Seedbed", seedbed, SERVE), ("Redis", "redis-server".as_ref(), REDIS)]
        {
            let folder = folder()?;
            let (_cluster, address) = start(folder.path(), 1, program, line).await?;
            for ((_, name), clients) in
                WORKS.into_iter().flat_map(|work| CLIENTS.map(|clients| (work, clients)))
            {
                table.add(name, clients, system, redis_benchmark(address, name, clients)?);
            }
        }
    }
    Ok(table)
}

fn redis_benchmark(address: SocketAddr, work: &str, clients: usize) -> BenchResult<Speed> {
    let (port, count) = (address.port(), (4000 * clients).min(60_000));
    let line =
        format!("-h 127.0.0.1 -p {port} -t {work} -c {clients} -n {count} -d {VALUE_BYTES} -r {KEYS} --csv");
    let out = String::from_utf8(Command::new("redis-benchmark").args(line.split(' ')).output()?.stdout)?;
    let cells = |line: &str| Vec::from_iter(line.split(',').map(|cell| cell.trim_matches('"').to_owned()));
    let (names, values) = out.trim().split_once('\n').ok_or("redis-benchmark printed no result")?;
    let row: BTreeMap<_, _> = cells(names).into_iter().zip(cells(values)).collect();
    let number = |name: &str| BenchResult::Ok(row.get(name).ok_or("a column is missing")?.parse::<f64>()?);
    let latency = |name| number(name).map(|millis| Duration::from_secs_f64(millis / 1e3));
    // redis-benchmark does not report p90. The printed results have no p90 column, so a zero placeholder is
    // harmless.
    Ok(Speed {
        rate: number("rps")?,
        p50: latency("p50_latency_ms")?,
        p90: Duration::ZERO,
        p99: latency("p99_latency_ms")?,
    })
}
