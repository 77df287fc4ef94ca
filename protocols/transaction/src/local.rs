//! A store in one engine: the scheduler and one data group, without a log. Their keys are disjoint.
//!
//! Only commit points are synced. A crash keeps a prefix of the writes, so a commit that survives has its locks, its
//! values and its timestamps. Readers resolve the locks that a crash leaves, as they do in a cluster.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use contract::{
    Batch, Bugs, Command, Durability, Engine, EngineError, Entry, GroupId, Mark, Payload, Request, Service,
};
use futures::lock::Mutex;
use protocols::percolator::{Region, SCHEDULER, ShardOp, Span, StoreOp, StoreRet, StoreService};

use crate::database::Database;
use crate::environment::{Environment, LocalBoxFuture};
use crate::link::Link;
use crate::metadata::CachedEngine;
use crate::options::Options;
use crate::promise::Promise;

const DATA_GROUP: GroupId = GroupId(1);

fn regions() -> Vec<Region> {
    vec![Region { span: Span::all(), version: 1, group: DATA_GROUP, moving_from: None }]
}

/// A link to a store in one local engine.
///
/// After an error of the engine, no request is answered. Transactions then fail as on a timeout, and
/// [`LocalLink::failure`] has the cause.
#[derive(Clone)]
pub struct LocalLink<E>(Rc<LocalStore<E>>);

struct LocalStore<E> {
    env: Rc<dyn Environment>,
    cached: CachedEngine<E>,
    /// The scheduler and the data group. Reads take the mutex too, so they never see a commit before it is durable.
    services: Mutex<[StoreService; 2]>,
    maintains: Cell<bool>,
    failure: RefCell<Option<EngineError>>,
}

impl<E: Engine> LocalLink<E> {
    /// Takes over an engine that is empty or holds such a store. The link also runs the engine's maintenance.
    pub fn new(env: Rc<dyn Environment>, engine: E) -> Self {
        let services = [SCHEDULER, DATA_GROUP].map(|group| StoreService::new(Bugs::NONE, group, regions()));
        let (services, maintains, failure) = (Mutex::new(services), Cell::new(false), RefCell::new(None));
        Self(Rc::new(LocalStore { env, cached: CachedEngine::new(engine), services, maintains, failure }))
    }

    /// A database on this store. Several may be open at once.
    pub fn database(&self, options: Options) -> Database {
        Database::new(Rc::clone(&self.0.env), Rc::new(self.clone()), regions(), options)
    }

    /// The engine's error that stopped the store, if any.
    pub fn failure(&self) -> Option<EngineError> {
        self.0.failure.borrow().clone()
    }
}

impl<E: Engine> Link for LocalLink<E> {
    fn ask(&self, group: GroupId, op: StoreOp, _: Duration) -> LocalBoxFuture<'_, Option<StoreRet>> {
        let (store, promise) = (Rc::clone(&self.0), Promise::new());
        let answer = Rc::clone(&promise);
        // The request has its own task, so a caller that drops its future cannot interrupt a write.
        self.0.env.spawn(Box::pin(async move {
            answer.fulfil(store.answer(group, op).await);
            store.maintain().await;
        }));
        Box::pin(async move { promise.value().await })
    }
}

impl<E: Engine> LocalStore<E> {
    async fn answer(&self, group: GroupId, op: StoreOp) -> Option<StoreRet> {
        let mut services = self.services.lock().await;
        if self.failure.borrow().is_some() {
            return None;
        }
        let answer = self.evaluate(&mut services[usize::from(group != SCHEDULER)], op).await;
        answer.map_err(|error| self.fail(error)).ok()
    }

    async fn evaluate(&self, service: &mut StoreService, op: StoreOp) -> Result<StoreRet, EngineError> {
        if StoreService::is_read(&op) {
            return service.query(&op, &self.cached).await;
        }
        let durability = if may_commit(&op) { Durability::Synced } else { Durability::Lazy };
        let data = StoreService::encode(&Request::of_server(op));
        let payload = Payload::Command(Command { proposed_at: self.env.now(), data });
        let mut batch = Batch::default();
        let answer = service.apply(&Entry { mark: Mark::ZERO, payload }, &self.cached, &mut batch).await?;
        if !batch.is_empty() {
            self.cached.write(batch, durability).await?;
        }
        Ok(answer.expect("the store's service rejects no command"))
    }

    async fn maintain(&self) {
        if self.maintains.replace(true) {
            return;
        }
        while self.failure.borrow().is_none() && self.cached.engine.needs_maintenance() {
            match self.cached.engine.maintain().await {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => self.fail(error),
            }
        }
        self.maintains.set(false);
    }

    fn fail(&self, error: EngineError) {
        self.failure.borrow_mut().get_or_insert(error);
    }
}

/// Whether a request can be the commit point of a transaction.
fn may_commit(op: &StoreOp) -> bool {
    match op {
        StoreOp::Shard { op: ShardOp::Commit { .. }, .. } => true,
        StoreOp::Shard { op: ShardOp::Prewrite(prewrite), .. } => prewrite.shards_choose,
        _ => false,
    }
}
