//! Runs clients against real servers while it breaks them, and records what the clients saw.
//!
//! ```text
//! nemesis ─▶ Cluster, proxies        workload ─▶ servers ─▶ History
//! ```
//!
//! At the end all faults are healed, and every key that was ever used is read. So a lost write shows in the history.

mod nemesis;
mod workload;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{BoxedFuture, Event, EventKind, History, Outcome, boxed};
use tokio::time::{Instant, sleep};

use self::nemesis::Nemesis;
use self::workload::Workload;
use crate::cluster::{Cluster, Launch};
use crate::{RigError, until, wait_for};

/// How long servers have to start, or to recover from a fault.
const RECOVERY: Duration = Duration::from_secs(30);
/// How long a stopped run has for the recovery and the final reads.
const WIND_DOWN: Duration = Duration::from_secs(1);

/// What to do.
#[derive(Clone, Debug)]
pub struct Torture {
    /// An empty folder for the servers' data and logs.
    pub folder: PathBuf,
    /// How many servers.
    pub nodes: u16,
    /// How each starts.
    pub launch: Launch,
    /// If given, servers first start this way, and are upgraded one by one during the run.
    pub old: Option<Launch>,
    /// Whether all servers may be killed at once.
    pub is_durable: bool,
    /// Whether the servers know `SET … IFEQ`.
    pub has_cas: bool,
    /// New faults begin only during this time.
    pub time: Duration,
    /// Operations per second, at most.
    pub rate: u32,
    /// Seeds the choice of faults and operations. Real timing still makes each run different.
    pub seed: u64,
}

/// What happened.
#[derive(Debug)]
pub struct Tortured {
    /// What the clients saw.
    pub history: History<Op, Ret>,
    /// How often each kind of fault struck.
    pub faults: BTreeMap<&'static str, u32>,
    /// A server ended by itself, or the cluster did not recover.
    pub failure: Option<RigError>,
}

/// Something that a run did not test, so that its verdict says nothing about it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Untested {
    /// The faults or operations.
    pub what: Vec<&'static str>,
    /// The reason.
    pub why: &'static str,
}

impl Tortured {
    /// How many operations were answered, and how many of those were writes.
    pub fn answered(&self) -> (u64, u64) {
        let count = |(all, writes), event: &Event<Op, Ret>| match &event.kind {
            EventKind::Return(Outcome::Ok(ret)) => {
                (all + 1, writes + u64::from(!matches!(ret, Ret::Value(_))))
            }
            _ => (all, writes),
        };
        self.history.events().iter().fold((0, 0), count)
    }
}

impl Torture {
    fn has_argument(&self, text: &str) -> bool {
        self.launch.arguments.iter().any(|word| word.contains(text))
    }

    /// What a run with these settings did not test.
    pub fn untested(&self, tortured: &Tortured) -> Vec<Untested> {
        let one = |what, why| Untested { what: vec![what], why };
        let mut untested = vec![if self.has_argument("--lose-unflushed") {
            one("power loss for file names", "a kill loses only unflushed contents")
        } else {
            one("power loss", "a kill loses no write that the kernel holds")
        }];
        untested.extend(nemesis::spared(self, &tortured.faults));
        if self.old.is_some() && tortured.faults.get("upgrade") != Some(&self.nodes.into()) {
            untested.push(one("the upgrade of every node", "the run was too short"));
        }
        if !self.has_cas {
            untested.push(one("compare-and-set", "clients send no SET with IFEQ"));
        }
        untested
            .push(Untested { what: vec!["disk errors", "clock jumps"], why: "torture has no such faults" });
        untested
    }

    /// Runs until the time is over or `stop` is set. Calls `on_fault` as each fault begins.
    ///
    /// A second after `stop`, the servers are killed. The history may then lack the final reads.
    ///
    /// # Errors
    /// If the servers cannot be started.
    pub async fn run(
        &self,
        stop: &AtomicBool,
        on_fault: impl Fn(Duration, &str),
    ) -> Result<Tortured, RigError> {
        self.run_boxed(stop, &on_fault).await
    }

    fn run_boxed<'a>(
        &'a self,
        stop: &'a AtomicBool,
        on_fault: &'a dyn Fn(Duration, &str),
    ) -> BoxedFuture<'a, Result<Tortured, RigError>> {
        boxed(|| async move {
            let cluster = Cluster::new(&self.folder, self.nodes, 0)?;
            let addresses: Vec<_> = cluster.nodes().map(|node| cluster.address(node)).collect();
            let is_stopped = || stop.load(Ordering::Relaxed);
            let Some(mut nemesis) = until(is_stopped, Nemesis::start(self, cluster)).await.transpose()?
            else {
                return Ok(Tortured { history: History::default(), faults: BTreeMap::new(), failure: None });
            };
            let began = Instant::now();
            let workload = Workload::new(self, began);
            let mut failure = None;
            let whole = async {
                let faults = async {
                    while began.elapsed() < self.time && !is_stopped() {
                        let on_fault = |what: &str| on_fault(began.elapsed(), what);
                        nemesis.inject_fault(began.elapsed(), is_stopped, on_fault).await?;
                    }
                    until(is_stopped, sleep(nemesis::REST)).await;
                    Ok(())
                };
                let mut ended = tokio::select! {
                    biased;
                    ended = faults => ended,
                    never = workload.run(&addresses) => match never {},
                };
                if ended.is_ok() {
                    ended = workload.read_all(&addresses).await;
                }
                // A scheduler may signal every process of its job, and so the servers too.
                let is_real = |error: &RigError| !(is_stopped() && is_shutdown(error));
                failure = [nemesis.check(), ended].into_iter().filter_map(Result::err).find(is_real);
                nemesis.stop_servers().await;
            };
            let cut_off = async {
                wait_for(is_stopped).await;
                sleep(WIND_DOWN).await;
            };
            tokio::select! {
                biased;
                () = whole => {}
                () = cut_off => {}
            }
            Ok(Tortured { history: workload.into_history(), faults: nemesis.finish(), failure })
        })
    }
}

/// Whether a server has ended as it would after SIGTERM.
fn is_shutdown(error: &RigError) -> bool {
    let RigError::Exited { status, .. } = error else { return false };
    #[cfg(unix)]
    if std::os::unix::process::ExitStatusExt::signal(status) == Some(rustix::process::Signal::TERM.as_raw()) {
        return true;
    }
    status.success()
}
