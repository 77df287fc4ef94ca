//! `seedbed explore`: checks every reachable state of a protocol within bounds.

mod page;
mod progress;
mod summary;

use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use testbed::explore::{Bounds, Exploration, Found, Order, Outcome, Search, Trace};
use testbed::planting::spared_by;
use testbed::{Bugs, registry};

use crate::args::{ExploreArgs, SearchOrder};
use crate::exit::Exit;
use crate::interrupt::{self, stop_on_interrupt};
use crate::memory::MemoryUsage;
use crate::problem::Problem;
use crate::stopwatch::Stopwatch;
use crate::term::{OutputStream, Terminal};
use crate::version::VERSION;
use progress::ProgressLine;

/// The polling interval for time, memory and interrupts.
const TICK: Duration = Duration::from_millis(100);

/// Why an exploration ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StopReason {
    /// All states were visited, or an invariant was violated.
    Done,
    /// The time limit was reached.
    Time,
    /// The memory limit was reached.
    Memory,
    /// The user interrupted it.
    Interrupted,
}

/// The result of an exploration, with its resource use.
struct ExplorationResult {
    outcome: Outcome,
    end: StopReason,
    /// The depth up to which all states were visited, if known.
    depth: Option<u64>,
    took: Duration,
    /// Peak memory use, in bytes.
    memory: Option<u64>,
    /// Where the counterexample was saved.
    saved: Option<PathBuf>,
}

/// Explores and prints the result.
pub(crate) fn run(args: &ExploreArgs, term: &Terminal) -> Result<Exit, Problem> {
    let exploration = exploration(args)?;
    if let Some(why) = args.bug.and_then(|bug| spared_by(&exploration, bug)) {
        let what = format!("an exploration of {} cannot reach it", args.protocol);
        return Err(Problem::UnreachableBug { what, why });
    }
    if let Some(address) = &args.serve {
        return serve(&exploration, address, term);
    }
    args.page.prepare()?;
    let mut explored = explore(args, &exploration, term)?;
    if let Some(found) = &explored.outcome.found {
        explored.saved = Some(save(args, &exploration, found)?);
    }
    summary::show(args, &exploration, &explored, term);
    args.page.write(term, || vec![page::chapter(&exploration, &explored)])?;
    Ok(match (&explored.outcome.found, explored.outcome.complete) {
        (Some(_), _) => Exit::Violation,
        (None, true) => Exit::Holds,
        (None, false) => Exit::Inconclusive,
    })
}

fn exploration(args: &ExploreArgs) -> Result<Exploration, Problem> {
    let search_by_depth = args.order == SearchOrder::Depth || args.jobs > 1;
    if args.bounds.depth.is_some() && search_by_depth {
        let why = "--depth needs --order breadth and one job: otherwise a state first reached by a longer path is cut off too early";
        return Err(Problem::Exploration(why.to_owned()));
    }
    let bounds = &args.bounds;
    let bounds = Bounds {
        nodes: bounds.nodes,
        founders: bounds.founders,
        asked: bounds.asked,
        controls: bounds.control.clone(),
        epochs: bounds.epochs,
        depth: bounds.depth,
        writes: bounds.writes,
        reads: bounds.reads,
        timers: bounds.timers,
        crashes: bounds.crashes,
        overtakes: bounds.overtakes,
        duplicates: bounds.duplicates,
        disconnects: bounds.disconnects,
        flushes: bounds.flushes,
        retries: bounds.retries,
        slow_service: bounds.slow_service,
        symmetric: bounds.symmetric,
        chunk_bytes: u32::try_from(bounds.chunk).unwrap_or(u32::MAX),
    };
    let protocol = args.protocol.clone();
    Ok(Exploration { protocol, options: args.options.clone(), bugs: Bugs(args.bug), bounds })
}

fn explore(
    args: &ExploreArgs,
    exploration: &Exploration,
    term: &Terminal,
) -> Result<ExplorationResult, Problem> {
    let order = match args.order {
        SearchOrder::Breadth => Order::Breadth,
        SearchOrder::Depth => Order::Depth,
    };
    let search = Search { order, threads: usize::from(args.jobs) };
    let ready = registry::explore(exploration).map_err(Problem::Exploration)?;
    let watch = Stopwatch::start();
    let interrupted = stop_on_interrupt();
    let running = ready.search(search);
    let line = ProgressLine::start(args.time, term);
    let (mut end, mut depth) = (StopReason::Done, None);
    // This channel serves as a timer: nothing is sent on it, so each receive waits for its timeout.
    let (_never, tick) = mpsc::channel::<()>();
    let mut partial = None;
    while !running.is_done() && partial.is_none() {
        assert_eq!(tick.recv_timeout(TICK), Err(RecvTimeoutError::Timeout));
        let (progress, memory) = (running.progress(), MemoryUsage::read());
        line.tick(progress, watch.elapsed(), memory);
        let why = if interrupted.load(Ordering::Relaxed) {
            StopReason::Interrupted
        } else if args.time.is_some_and(|time| watch.elapsed() >= time) {
            StopReason::Time
        } else if memory.is_some_and(|memory| memory.now >= args.memory) {
            StopReason::Memory
        } else {
            continue;
        };
        if end == StopReason::Done {
            (end, depth) = (why, Some(progress.depth));
            running.stop();
        }
        // A stopped search still checks and frees its queued states, which takes seconds for each gigabyte.
        if interrupt::is_older_than(interrupt::PATIENCE) {
            partial = running.partial_outcome();
        }
    }
    line.finish();
    if partial.is_some() {
        // Some states of the last depth may still be queued.
        depth = depth.and_then(|depth| depth.checked_sub(1));
    }
    let outcome = partial.unwrap_or_else(|| running.finish());
    // Report a fully explored depth only for a single-threaded breadth-first search. Other searches visit deeper
    // states before they have finished the shallower ones.
    let depth = depth.filter(|_| search == Search { order: Order::Breadth, threads: 1 });
    let memory = MemoryUsage::read().map(|memory| memory.peak);
    Ok(ExplorationResult { outcome, end, depth, took: watch.elapsed(), memory, saved: None })
}

fn save(args: &ExploreArgs, exploration: &Exploration, found: &Found) -> Result<PathBuf, Problem> {
    let path = args.out.clone().unwrap_or_else(|| {
        let bug = args.bug.map_or(String::new(), |bug| format!("-{bug}"));
        PathBuf::from(format!("runs/explore-{}{bug}.json", args.protocol))
    });
    let mut trace = Trace::new(exploration.clone(), found);
    VERSION.clone_into(&mut trace.seedbed);
    trace.save(&path)?;
    Ok(path)
}

fn serve(exploration: &Exploration, address: &str, term: &Terminal) -> Result<Exit, Problem> {
    let ready = registry::explore(exploration).map_err(Problem::Exploration)?;
    let refuse = |error| Problem::Exploration(format!("--serve {address}: {error}"));
    let addresses: Vec<SocketAddr> = address.to_socket_addrs().map_err(refuse)?.collect();
    // Stateright's Explorer does not report bind errors, so try to bind the address first.
    drop(TcpListener::bind(&addresses[..]).map_err(refuse)?);
    term.write(OutputStream::Stdout, &format!("the Explorer listens at http://{address}\n"));
    ready.serve(&addresses);
    Ok(Exit::Holds)
}
