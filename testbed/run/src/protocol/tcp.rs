//! A protocol for keys and values in which each session is a TCP connection.

use std::rc::Rc;
use std::time::Duration;

use contract::NodeId;
use contract::kv::Op;
use futures::future::LocalBoxFuture;

use super::Protocol;
use super::connection::Connection;
use super::session::{self, OperationResult, Transport};
use crate::client::{Driver, Failure};
use crate::services::deployment::Deployment;
use crate::spec::RunSpec;

struct TcpProtocol<F> {
    deployment: Rc<Deployment>,
    port: u16,
    /// Connecting ends before the operation does, so that the operation is known to have had no effect.
    connect_timeout: Duration,
    perform: F,
}

/// `perform` sends an operation to a node, and reads its answer.
pub(super) fn open(
    deployment: &Rc<Deployment>,
    spec: &RunSpec,
    port: u16,
    perform: impl AsyncFn(&mut Connection, NodeId, &Op) -> OperationResult + 'static,
) -> Rc<dyn Protocol> {
    let connect_timeout =
        spec.workloads.iter().map(|workload| workload.timeout / 2).min().unwrap_or_default();
    Rc::new(TcpProtocol { deployment: Rc::clone(deployment), port, connect_timeout, perform })
}

impl<F: AsyncFn(&mut Connection, NodeId, &Op) -> OperationResult + 'static> Protocol for TcpProtocol<F> {
    fn run_client(self: Rc<Self>, driver: Driver) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move { session::run_client(&self.deployment, &driver, &*self).await })
    }
}

impl<F: AsyncFn(&mut Connection, NodeId, &Op) -> OperationResult> Transport for &TcpProtocol<F> {
    type Session = Connection;
    const SURVIVES_FAILURES: bool = false;

    async fn open(&mut self, node: NodeId) -> Result<Connection, Failure> {
        Connection::open(node, self.port, self.connect_timeout).await
    }

    fn is_open(connection: &Connection) -> bool {
        connection.is_open()
    }

    async fn perform(&self, connection: &mut Connection, node: NodeId, op: &Op) -> OperationResult {
        (self.perform)(connection, node, op).await
    }
}
