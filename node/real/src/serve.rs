//! A server's life: check, recover, serve, stop.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use contract::{Control, NodeId};
use futures::lock::Mutex;
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::{Builder, LocalOptions};
use tokio::time::{sleep, timeout};

use crate::clients::{Front, SPARE_CONNECTIONS};
use crate::config::Config;
use crate::disk::{self, Disk};
use crate::error::ServerError;
use crate::identity::Identity;
use crate::replica::ReplicaSettings;
use crate::station::Station;
use crate::watch::Watch;
use crate::world::World;
use crate::{metrics, peers};

/// How long a stop waits for the commands in flight.
const DRAIN: Duration = Duration::from_secs(1);
/// How long a leader that stops waits for its successor.
const HANDOVER: Duration = Duration::from_millis(300);
/// The open files that are kept free of clients, for the engine's tables and the peers.
const RESERVED_FILES: usize = 512 + SPARE_CONNECTIONS;

/// Runs a server on this thread until `stop` is set.
///
/// # Errors
/// If the settings are refused, which changes no file, or if the disk fails.
pub fn serve(config: &Config, stop: &AtomicBool) -> Result<(), ServerError> {
    let me = config.check()?;
    let runtime = Builder::new_current_thread().enable_all().build_local(LocalOptions::default());
    runtime.map_err(ServerError::Runtime)?.block_on(run(config, me, stop))
}

async fn run(config: &Config, me: NodeId, stop: &AtomicBool) -> Result<(), ServerError> {
    let listener = listen(config.listen)?;
    let scrapes = config.metrics.map(listen).transpose()?;
    let fs = disk::folder(&config.data);
    let (identity, settings) =
        Identity::start(&fs, config, me, |identity| ReplicaSettings::new(config, identity)).await?;
    let Identity { nodes, protocol, engine, .. } = &identity;
    tracing::info!("node {me} of {nodes}, {protocol} on {engine}, in {:?}", config.data);
    if !settings.protocol.is_durable {
        tracing::warn!("{protocol} keeps its log in memory: a majority must never be down at once");
    }
    let (world, watch) = (World::new(&identity), Rc::new(Watch::default()));
    let disk = Disk::new(fs.clone(), world.pace.clone(), config.lose_unflushed);
    let (protocol, channel) = (settings.protocol.kind, settings.channel());
    let replica = settings.start(world.clone(), disk, Rc::clone(&watch));
    let (identity, refusals) = (Mutex::new(identity), RefCell::default());
    let station = Rc::new(Station { world, replica, protocol, channel, watch, fs, identity, refusals });
    let life = async {
        until(|| station.view().is_some()).await;
        let front = open(config, &station, listener, scrapes);
        while !stop.load(Ordering::Relaxed) {
            sleep(Duration::from_millis(50)).await;
        }
        close(&front).await;
    };
    tokio::select! {
        biased;
        panic = station.world.panic() => std::panic::resume_unwind(panic),
        () = station.watch.stopped.notified() => {
            let cause = station.replica.failure().expect("a server that stopped has a reason");
            Err(ServerError::Storage { folder: config.data.clone(), cause })
        }
        () = life => Ok(()),
    }
}

fn listen(address: SocketAddr) -> Result<TcpListener, ServerError> {
    let bind = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // On Windows the option would let another program take the port over.
        socket.set_reuseaddr(cfg!(unix))?;
        socket.bind(address)?;
        socket.listen(4096)
    };
    bind().map_err(|error| ServerError::Listen(address, error))
}

/// Starts the tasks that feed a recovered replica.
fn open(
    config: &Config,
    station: &Rc<Station>,
    listener: TcpListener,
    scrapes: Option<TcpListener>,
) -> Rc<Front> {
    let (world, front) = (&station.world, Rc::new(Front::new(Rc::clone(station), clients_allowed(config))));
    let (timed, trimmed) = (Rc::clone(station), Rc::clone(station));
    world.run(async move {
        loop {
            timed.fire_timers();
            timed.world.timers.wait().await;
        }
    });
    world.run(async move {
        loop {
            trimmed.watch.overgrown.notified().await;
            // This drops what the flush before made durable.
            trimmed.replica.control(&Control::Compact);
            trimmed.replica.flush();
        }
    });
    for peer in world.peers() {
        let (station, address) = (Rc::clone(station), config.nodes()[peer.slot()]);
        world.run(async move { peers::keep(&station, peer, address).await });
    }
    if let Some(scrapes) = scrapes {
        let _ = scrapes.local_addr().inspect(|address| tracing::info!("metrics at http://{address}/metrics"));
        world.run(metrics::serve(Rc::clone(&front), scrapes));
    }
    let _ = listener.local_addr().inspect(|address| tracing::info!("listening on {address}"));
    world.run(Rc::clone(&front).accept(listener));
    front
}

/// Answers the commands in flight, then hands the lead over. All that was acknowledged is durable already.
async fn close(front: &Front) {
    let station = &front.station;
    tracing::info!("stopping");
    front.is_stopping.set(true);
    let _ = timeout(DRAIN, until(|| front.busy.get() == 0)).await;
    let leader = || station.leader().map(|(leader, _)| leader);
    if leader() == Some(station.world.me)
        && let Some(to) = station.world.connected().next()
    {
        station.replica.control(&Control::Transfer { to });
        let _ = timeout(HANDOVER, until(|| leader().is_some_and(|leader| leader != station.world.me))).await;
    }
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(Duration::from_millis(1)).await;
    }
}

/// Clients must not use up the open files, or the engine would fail.
fn clients_allowed(config: &Config) -> usize {
    let files = raise_file_limit();
    let allowed = config.max_clients.min(files.saturating_sub(RESERVED_FILES).max(files / 8));
    if allowed < config.max_clients {
        tracing::warn!("only {allowed} clients are allowed, because the limit on open files is {files}");
    }
    allowed
}

#[cfg(unix)]
fn raise_file_limit() -> usize {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    getrlimit(Resource::Nofile).current.and_then(|files| files.try_into().ok()).unwrap_or(usize::MAX)
}

#[cfg(not(unix))]
fn raise_file_limit() -> usize {
    usize::MAX
}
