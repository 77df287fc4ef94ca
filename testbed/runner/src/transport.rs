//! The network and timers that the simulator gives to a client's session.

use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{GroupId, NodeId, Request, Response, Service, TimerId};
use harness::RunSpec;
use harness::records::SharedRecords;
use harness::spec::ServiceKind;
use protocols::percolator::{StoreOp, StoreRet, StoreService};
use transaction::Transport;

use crate::client_env::Env;
use crate::multi;
use crate::service::{AnyAnswer, AnyRequest};

/// A request to one of the services.
pub(crate) trait ServiceRequest {
    fn is_write(&self) -> bool;
    fn into_any(self, service: ServiceKind) -> AnyRequest;
}

impl ServiceRequest for contract::kv::Op {
    fn is_write(&self) -> bool {
        !protocols::KvService::is_read(self)
    }

    fn into_any(self, service: ServiceKind) -> AnyRequest {
        if service == ServiceKind::Multi {
            AnyRequest::Multi(Box::new(multi::command(self)))
        } else {
            AnyRequest::Kv(self)
        }
    }
}

impl ServiceRequest for StoreOp {
    fn is_write(&self) -> bool {
        !StoreService::is_read(self)
    }

    fn into_any(self, _: ServiceKind) -> AnyRequest {
        AnyRequest::Percolator(Box::new(self))
    }
}

/// The response to a [`StoreOp`].
pub(crate) fn store_response(Response { seq, result }: Response<AnyAnswer>) -> Response<StoreRet> {
    let result = result.map(|answer| match answer {
        AnyAnswer::Percolator(answer) => *answer,
        other => unreachable!("expected an answer of the store, got {other}"),
    });
    Response { seq, result }
}

/// Sends a client's requests, and counts them in the run's records.
pub(crate) struct SimTransport {
    env: Env,
    nodes: u16,
    service: ServiceKind,
    records: SharedRecords,
}

impl SimTransport {
    pub(crate) fn new(env: &Env, spec: &RunSpec, records: &SharedRecords) -> Rc<Self> {
        Rc::new(Self {
            env: Rc::clone(env),
            nodes: spec.world.nodes,
            service: spec.system.service,
            records: Rc::clone(records),
        })
    }
}

impl<Q: ServiceRequest> Transport<Q> for SimTransport {
    fn servers(&self, _: GroupId) -> Vec<NodeId> {
        (1..=self.nodes).map(NodeId::new).collect()
    }

    fn send(&self, server: NodeId, group: GroupId, Request { client, seq, op }: Request<Q>) {
        self.records.borrow_mut().counts.requests += 1;
        self.env.send(server, group, Request { client, seq, op: op.into_any(self.service) });
    }

    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>) {
        self.env.set_timer(timer, within);
    }

    fn cancel_timer(&self, timer: TimerId) {
        self.env.cancel_timer(timer);
    }

    fn is_read_at_follower(&self, op: &Q) -> bool {
        self.env.reads_at_followers() && !op.is_write()
    }

    fn request_started(&self, group: GroupId, op: &Q) {
        self.records.borrow_mut().request_started(group, op.is_write());
    }

    fn request_ended(&self, group: GroupId, op: &Q) {
        self.records.borrow_mut().request_ended(group, op.is_write());
    }
}
