//! The network and timers of a SQL server's link to the store. The server shares both with its node's replicas.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::{Rc, Weak};
use std::time::Duration;

use contract::{Address, ClientId, GroupId, NodeId, Request, Response, TimerId};
use futures::future::{AbortHandle, abortable};
use harness::RunSpec;
use harness::records::SharedRecords;
use protocols::percolator::StoreOp;
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use transaction::{ClusterLink, Transport};

use crate::client_env::Env;
use crate::service::AnyAnswer;
use crate::transport::{ServiceRequest, SimTransport, store_response};

pub(super) struct ServerTransport {
    env: Env,
    inner: Rc<SimTransport>,
    link: RefCell<Weak<ClusterLink>>,
    /// Is added to the number of each request. So the answer to a request from before a crash matches no later one.
    first_seq: u64,
    /// The replicas use the node's timers, so each of these is a task.
    timers: RefCell<BTreeMap<TimerId, AbortHandle>>,
    draws: RefCell<ChaCha8Rng>,
    /// The group of each write in flight.
    writes: RefCell<Vec<GroupId>>,
    records: SharedRecords,
}

impl ServerTransport {
    pub(super) fn new(
        env: &Env,
        server: u32,
        draws: ChaCha8Rng,
        spec: &RunSpec,
        records: &SharedRecords,
    ) -> (Rc<Self>, Rc<ClusterLink>) {
        let transport = Rc::new(Self {
            env: Rc::clone(env),
            inner: SimTransport::new(env, spec, records),
            link: RefCell::default(),
            first_seq: u64::from(server) << 32,
            timers: RefCell::default(),
            draws: draws.into(),
            writes: RefCell::default(),
            records: Rc::clone(records),
        });
        let (least, most) = spec.workloads[0].retry_after;
        let link = ClusterLink::new(ClientId(0), Rc::<Self>::clone(&transport), least..=most);
        transport.link.replace(Rc::downgrade(&link));
        (transport, link)
    }

    pub(super) fn on_response(&self, from: Address, response: Response<AnyAnswer>) {
        let link = self.link.borrow().upgrade();
        if let Some((link, seq)) = link.zip(response.seq.checked_sub(self.first_seq)) {
            link.on_response(from, Response { seq, ..store_response(response) });
        }
    }

    /// The node has crashed, so nobody waits for its writes.
    pub(super) fn abandon_requests(&self) {
        self.writes.take().into_iter().for_each(|group| self.records.borrow_mut().request_ended(group, true));
    }
}

impl Transport<StoreOp> for ServerTransport {
    fn servers(&self, group: GroupId) -> Vec<NodeId> {
        Transport::<StoreOp>::servers(&*self.inner, group)
    }

    fn send(&self, server: NodeId, group: GroupId, request: Request<StoreOp>) {
        self.inner.send(server, group, Request { seq: self.first_seq + request.seq, ..request });
    }

    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>) {
        let (sleep, handle) = abortable(self.env.sleep(self.draws.borrow_mut().random_range(within)));
        self.timers.borrow_mut().insert(timer, handle).iter().for_each(AbortHandle::abort);
        let link = self.link.borrow().clone();
        self.env.spawn(Box::pin(async move {
            if let (Ok(()), Some(link)) = (sleep.await, link.upgrade()) {
                link.on_timer(timer);
            }
        }));
    }

    fn cancel_timer(&self, timer: TimerId) {
        self.timers.borrow_mut().remove(&timer).iter().for_each(AbortHandle::abort);
    }

    fn request_started(&self, group: GroupId, op: &StoreOp) {
        self.writes.borrow_mut().extend(op.is_write().then_some(group));
        self.inner.request_started(group, op);
    }

    fn request_ended(&self, group: GroupId, op: &StoreOp) {
        let writes = &mut *self.writes.borrow_mut();
        if let Some(position) = writes.iter().position(|other| op.is_write() && *other == group) {
            writes.swap_remove(position);
        }
        self.inner.request_ended(group, op);
    }
}
