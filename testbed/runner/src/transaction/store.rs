//! Opens the transaction library in the simulator, and records what it observes.

use std::cell::{Cell, RefCell};
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{Bugs, ClientId, GroupId, Time};
use harness::RunSpec;
use harness::plan::{self, TransactionPlan};
use harness::records::SharedRecords;
use harness::report::Finding;
use protocols::percolator::{Ret, StoreOp, StoreRet, Timestamp};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};
use transaction::{
    ClusterLink, CommitMode, Database, Environment, Event, Isolation, Link, LocalBoxFuture, Options,
};

use super::lost_answers::ForgetfulLink;
use super::monitor::{AuditedLink, StoreMonitor};
use crate::client_env::Env;
use crate::transport::SimTransport;

/// The state that all clients and operators of a store share.
pub(crate) struct StoreMetadata {
    pub(crate) layout: TransactionPlan,
    pub(crate) monitor: Option<Rc<StoreMonitor>>,
    /// The latest timestamp that the oracle gave to any client. Only the check of the oracle reads it.
    latest_timestamp: Cell<Timestamp>,
    /// The transactions that began below this timestamp have outlived their timeout, so their records are garbage.
    pub(super) expired_below: Cell<Timestamp>,
}

impl StoreMetadata {
    pub(crate) fn new(layout: TransactionPlan, monitor: Option<Rc<StoreMonitor>>) -> Rc<Self> {
        Rc::new(Self {
            layout,
            monitor,
            latest_timestamp: Cell::new(Timestamp::ZERO),
            expired_below: Cell::new(Timestamp::ZERO),
        })
    }
}

/// The database of one client or operator, and its place in the run.
pub(crate) struct StoreClient {
    pub(crate) database: Database,
    /// Receives the client's responses and timers.
    pub(crate) link: Rc<ClusterLink>,
    pub(crate) store: Rc<StoreMetadata>,
    pub(crate) bugs: Bugs,
    pub(crate) records: SharedRecords,
}

impl StoreClient {
    /// Opens the store, over a session of its own. `watch` may wrap the link through which the database asks.
    pub(crate) fn open(
        (me, env): (ClientId, Env),
        spec: &RunSpec,
        store: &Rc<StoreMetadata>,
        (least, most): (Duration, Duration),
        records: &SharedRecords,
        watch: impl FnOnce(Rc<dyn Link>) -> Rc<dyn Link>,
    ) -> Self {
        let link = ClusterLink::new(me, SimTransport::new(&env, spec, records), least..=most);
        let draws = Keys::new(spec.seed).stream(Purpose::new("transaction link"), u64::from(me.0));
        Self::over(link, (env, draws), spec, store, records, watch)
    }

    /// Opens the store over a link. The draws are for its pauses.
    pub(crate) fn over(
        link: Rc<ClusterLink>,
        (env, mut draws): (Env, ChaCha8Rng),
        spec: &RunSpec,
        store: &Rc<StoreMetadata>,
        records: &SharedRecords,
        watch: impl FnOnce(Rc<dyn Link>) -> Rc<dyn Link>,
    ) -> Self {
        let (store, records) = (Rc::clone(store), Rc::clone(records));
        let mut checked: Rc<dyn Link> = Rc::new(OracleCheck {
            link: Rc::clone(&link),
            store: Rc::clone(&store),
            records: Rc::clone(&records),
        });
        if let Some(monitor) = store.monitor.clone() {
            checked = Rc::new(AuditedLink { link: checked, monitor });
        }
        if spec.lost_answers > 0.0 {
            checked = Rc::new(ForgetfulLink {
                link: checked,
                env: Rc::clone(&env),
                share: spec.lost_answers,
                quiet_from: spec.quiet_from,
                draws: ChaCha8Rng::from_rng(&mut draws).into(),
            });
        }
        let world = Rc::new(SimEnvironment {
            env,
            draws: draws.into(),
            store: Rc::clone(&store),
            records: Rc::clone(&records),
        });
        let options = options(&store.layout, spec);
        let database = Database::new(world, watch(checked), store.layout.regions(), options);
        Self { database, link, store, bugs: spec.bugs, records }
    }
}

/// The time after which no client waits for a transaction.
pub(crate) fn lifetime_of_transactions(spec: &RunSpec) -> Duration {
    spec.workloads.iter().map(|workload| workload.timeout).max().expect("a spec has at least one workload")
}

fn options(layout: &TransactionPlan, spec: &RunSpec) -> Options {
    let mut options = Options::default();
    options.mode = match layout.mode {
        plan::CommitMode::Optimistic => CommitMode::Optimistic,
        plan::CommitMode::Pessimistic => CommitMode::Pessimistic,
        plan::CommitMode::AsyncCommit => CommitMode::AsyncCommit,
        plan::CommitMode::OnePhase => CommitMode::OnePhase,
    };
    options.isolation = if layout.serializable() { Isolation::Serializable } else { Isolation::Snapshot };
    options.lock_ttl = layout.lock_ttl;
    options.scan_page = spec.batch_keys.unwrap_or(NonZeroU32::MAX);
    options.batch_keys = spec.batch_keys.and_then(|keys| keys.try_into().ok()).unwrap_or(options.batch_keys);
    options.bugs = spec.bugs;
    options
}

struct SimEnvironment {
    env: Env,
    draws: RefCell<ChaCha8Rng>,
    store: Rc<StoreMetadata>,
    records: SharedRecords,
}

impl Environment for SimEnvironment {
    fn now(&self) -> Time {
        self.env.now()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.env.sleep(duration))
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) {
        self.env.spawn(task);
    }

    fn draw_pause_ms(&self, within: RangeInclusive<u64>) -> u64 {
        self.draws.borrow_mut().random_range(within)
    }

    fn observe(&self, event: Event) {
        let records = &mut *self.records.borrow_mut();
        match event {
            Event::Conflict => records.counts.conflicts += 1,
            Event::LockMet => records.counts.locks_met += 1,
            Event::LocksResolved(locks) => records.counts.locks_resolved += locks,
            Event::RegionResolved => records.counts.locks_resolved += 1,
            Event::Misdirected => records.counts.misdirected += 1,
            Event::RegionSplit => records.counts.regions_split += 1,
            Event::RegionMoved => records.counts.regions_moved += 1,
            // A pause that stops a server's clock lets its transaction outlive the timeout.
            Event::PrimaryForgotten { start, .. } if start < self.store.expired_below.get() => {}
            Event::PrimaryForgotten { primary, start } => {
                let message =
                    format!("{primary} holds no trace of the transaction of {start}, which had locked it");
                records.report_finding(Finding::of_run("primary-forgotten", message, Vec::new()));
            }
            _ => {}
        }
    }
}

/// A link that checks each timestamp against those that any client had before the request.
struct OracleCheck {
    link: Rc<ClusterLink>,
    store: Rc<StoreMetadata>,
    records: SharedRecords,
}

impl Link for OracleCheck {
    fn ask(&self, group: GroupId, op: StoreOp, timeout: Duration) -> LocalBoxFuture<'_, Option<StoreRet>> {
        Box::pin(async move {
            let before = self.store.latest_timestamp.get();
            let answer = self.link.ask(group, op, timeout).await;
            if let Some(StoreRet::Percolator(Ret::Timestamp(timestamp))) = answer {
                if timestamp <= before {
                    let message = format!("the oracle gave {timestamp} after it had given {before}");
                    self.records.borrow_mut().report_finding(Finding::of_run(
                        "timestamps",
                        message,
                        Vec::new(),
                    ));
                }
                self.store.latest_timestamp.update(|latest| latest.max(timestamp));
            }
            answer
        })
    }
}
