//! Runs a server: checks its settings, recovers, serves and stops.
//!
//! On SIGTERM or Ctrl-C, a node gives requests in flight up to a second to finish. If the node is the leader, it then
//! hands the leadership to a peer.

use std::cell::{Cell, OnceCell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use contract::{Control, NodeId, Role, View};
use futures::lock::Mutex;
use node::inventory::is_subfolder;
use node::lineage::Stamp;
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::{Builder, LocalOptions};
use tokio::time::{sleep, timeout};

use crate::clients::{ClientFrontend, SPARE_CONNECTIONS};
use crate::config::{Config, NODES_MAX};
use crate::disk::{self, Disk};
use crate::env::RealEnv;
use crate::error::ServerError;
use crate::identity::{NodeIdentity, StartedFolder};
use crate::local_node::LocalNode;
use crate::members::{self, Directory};
use crate::metrics;
use crate::observer::{ServerObserver, log_cut};
use crate::seal;
use crate::sharded::{ShardedStore, upkeep};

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
    // Recovery opens every table, so this must come first.
    raise_file_limit();
    let runtime = Builder::new_current_thread().enable_all().build_local(LocalOptions::default());
    let runtime = runtime.map_err(ServerError::Runtime)?;
    let lock_holder = runtime.block_on(run(config, me, stop))?;
    // This ends the engines' maintenance, and waits for the calls on other threads.
    drop(runtime);
    let sealed = seal::write(&config.data, is_subfolder);
    drop(lock_holder);
    sealed
}

/// Returns the stopped node, which still holds the lock of its folder.
async fn run(config: &Config, me: NodeId, stop: &AtomicBool) -> Result<Rc<LocalNode>, ServerError> {
    let listener = listen(config.listen)?;
    let scrapes = config.metrics.map(listen).transpose()?;
    let fs = disk::folder(&config.data);
    let (StartedFolder { identity, listed_fs, peer_stamps }, settings) =
        NodeIdentity::start(&fs, config, me).await?;
    let start = identity.lineage.current().expect("the folder has recorded this start");
    let NodeIdentity { node: me, protocol, engine, .. } = &identity;
    let directory = identity.directory.clone().unwrap_or_else(|| Directory::of_founders(config.nodes()));
    let nodes = directory.present().count();
    let store = if identity.sql {
        ", SQL"
    } else if identity.sharded {
        ", sharded"
    } else {
        ""
    };
    tracing::info!("node {me} of {nodes}, {protocol} on {engine}{store}, in {:?}", config.data);
    if !settings.protocol.is_durable {
        tracing::warn!("{protocol} keeps its log in memory: a majority must never be down at once");
    }
    let (env, observer) = (RealEnv::new(&identity, directory), Rc::new(ServerObserver::default()));
    let disk = Disk::new(listed_fs, env.pacer.clone(), config.lose_unflushed);
    let (protocol, channel) = (settings.protocol.kind, settings.channel());
    let replica = settings.start(env.clone(), disk, Rc::clone(&observer));
    let sharded = identity.sharded.then(|| Rc::new(ShardedStore::new(&env, config, &identity)));
    let node = Rc::new(LocalNode {
        env,
        replica,
        sharded,
        protocol,
        channel,
        observer,
        fs,
        peer_stamps,
        identity: Mutex::new(identity),
        logged_refusals: RefCell::default(),
        refusal: OnceCell::new(),
        is_halted: Cell::new(false),
        is_insecure: config.insecure,
    });
    record_flushes(&node, start);
    let serving = async {
        until(|| node.replica.has_recovered()).await;
        node.replica
            .views()
            .flat_map(|(group, _)| node.replica.torn_tails(group))
            .for_each(|tail| log_cut(&tail));
        let frontend = open(config, &node, listener, scrapes);
        while !stop.load(Ordering::Relaxed) {
            sleep(Duration::from_millis(50)).await;
        }
        close(&frontend).await;
        node.is_halted.set(true);
        node.replica.seal().await.map_err(ServerError::storage(&config.data))?;
        node.peer_stamps.flush().await.map_err(ServerError::storage(&config.data))
    };
    tokio::select! {
        biased;
        panic = node.env.panic() => std::panic::resume_unwind(panic),
        () = node.observer.stopped.notified() => {
            let cause = node.replica.failure().expect("a stopped server must have recorded its failure");
            Err(ServerError::Storage { folder: config.data.clone(), cause })
        }
        stopped = serving => stopped.map(|()| Rc::clone(&node)),
    }
}

/// Keeps the node's own stamp current, so that its next start notices a journal that lost its end.
fn record_flushes(node: &Rc<LocalNode>, start: Stamp) {
    let weak = Rc::downgrade(node);
    let record = move || {
        let Some(node) = weak.upgrade() else { return };
        let stamp = Stamp::new(start.start, start.id, node.replica.journal_position().max(start.position));
        if node.peer_stamps.get(node.env.me) != Some(stamp)
            && let Err(error) = node.peer_stamps.set(node.env.me, stamp)
        {
            tracing::warn!("{error}");
        }
    };
    node.observer.on_durable.get_or_init(|| Box::new(record));
}

fn listen(address: SocketAddr) -> Result<TcpListener, ServerError> {
    let bind = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Set SO_REUSEADDR only on Unix: on Windows it would let another program take over the port.
        socket.set_reuseaddr(cfg!(unix))?;
        socket.bind(address)?;
        socket.listen(4096)
    };
    bind().map_err(|error| ServerError::Listen(address, error))
}

/// Starts the tasks that feed the recovered replicas.
fn open(
    config: &Config,
    node: &Rc<LocalNode>,
    listener: TcpListener,
    scrapes: Option<TcpListener>,
) -> Rc<ClientFrontend> {
    let (env, frontend) = (&node.env, Rc::new(ClientFrontend::new(Rc::clone(node), clients_allowed(config))));
    let (timer_node, trim_node, flush_node) = (Rc::clone(node), Rc::clone(node), Rc::clone(node));
    env.run(async move { flush_node.peer_stamps.keep_flushed().await });
    env.run(async move {
        loop {
            timer_node.fire_timers();
            timer_node.env.timers.wait().await;
        }
    });
    env.run(async move {
        loop {
            trim_node.observer.overgrown.notified().await;
            // The log has grown too large, so compact it. Compaction drops only entries that the storage engine has
            // applied and flushed. Start a flush too, so that the next compaction can drop more.
            trim_node.replica.control(&Control::Compact);
            trim_node.replica.flush();
        }
    });
    let loopback_node = Rc::clone(node);
    env.run(async move { loopback_node.run_loopback().await });
    upkeep::start(node);
    env.run(members::follow_directory(Rc::clone(node), config.peers.clone()));
    env.run(members::reconcile(Rc::clone(node)));
    if let Some(scrapes) = scrapes {
        let _ = scrapes.local_addr().inspect(|address| tracing::info!("metrics at http://{address}/metrics"));
        env.run(metrics::serve(Rc::clone(&frontend), scrapes));
    }
    let _ = listener.local_addr().inspect(|address| tracing::info!("listening on {address}"));
    env.run(Rc::clone(&frontend).accept(listener));
    frontend
}

/// Answers the commands in flight, then transfers leadership. Acknowledged writes are already durable.
async fn close(frontend: &ClientFrontend) {
    let node = &frontend.node;
    tracing::info!("stopping");
    frontend.is_stopping.set(true);
    let _ = timeout(DRAIN, until(|| frontend.busy.get() == 0)).await;
    let leaders = node.replica.views().filter(|(_, view)| view.role == Role::Leader && !node.is_halted.get());
    let led = Vec::from_iter(leaders.map(|(group, _)| group));
    let is_handed_over = || {
        let has_other_leader = |view: View| view.role != Role::Leader && view.leader.is_some();
        node.replica.views().all(|(group, view)| !led.contains(&group) || has_other_leader(view))
    };
    // Each group of a sharded store has replicas on only some peers, so each peer is tried.
    let tries = if node.sharded.is_some() { NODES_MAX.into() } else { 1 };
    for to in node.env.connected().take(tries).take_while(|_| !is_handed_over()) {
        node.replica.control(&Control::Transfer { to });
        let _ = timeout(HANDOVER, until(is_handed_over)).await;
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

/// Lets this process open as many files as the system allows, and returns that number.
pub fn raise_file_limit() -> usize {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
        let maximum = getrlimit(Resource::Nofile).maximum;
        let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
        getrlimit(Resource::Nofile).current.and_then(|files| files.try_into().ok()).unwrap_or(usize::MAX)
    }
    #[cfg(not(unix))]
    usize::MAX
}
