//! The client for keys and values. It stays with one node until an operation fails, and then tries the next.

use contract::NodeId;
use contract::kv::{Op, Ret};
use program::ip_of;

use crate::client::{Client, Driver, Failure, Turn};
use crate::report::Ending;
use crate::services::deployment::Deployment;

/// Nodes that disagree could send a client back and forth for ever.
const REDIRECTS_MAX: usize = 5;

/// Why an operation has no result.
pub(super) enum OperationError {
    Failure(Failure),
    /// The operation had no effect, and belongs to the node with this address or name.
    Moved {
        host: String,
    },
    /// The answer fits no result. The scenario or its client is wrong.
    BadAnswer(String),
}

impl<E: Into<Failure>> From<E> for OperationError {
    fn from(error: E) -> Self {
        Self::Failure(error.into())
    }
}

pub(super) type OperationResult = Result<Ret, OperationError>;

/// One client's way to the nodes.
pub(super) trait Transport {
    type Session;
    /// Whether a session goes on after an operation has failed.
    const SURVIVES_FAILURES: bool;

    async fn open(&mut self, node: NodeId) -> Result<Self::Session, Failure>;

    fn is_open(session: &Self::Session) -> bool;

    async fn perform(&self, session: &mut Self::Session, node: NodeId, op: &Op) -> OperationResult;
}

struct SessionClient<'a, T: Transport> {
    deployment: &'a Deployment,
    driver: &'a Driver,
    /// An operation takes it out. So a timeout drops it, and a late answer can never reach the next operation.
    session: Option<(NodeId, T::Session)>,
    latest_node: Option<NodeId>,
    next_node: NodeId,
    transport: T,
}

pub(super) async fn run_client(deployment: &Deployment, driver: &Driver, transport: impl Transport) {
    let next_node = NodeId((driver.me.0 - 1) % driver.spec.world.nodes + 1);
    driver
        .run_key_value(SessionClient {
            deployment,
            driver,
            session: None,
            latest_node: None,
            next_node,
            transport,
        })
        .await;
}

impl<T: Transport> Client<Op> for SessionClient<'_, T> {
    fn can_turn(&self) -> bool {
        true
    }

    fn turn_to(&mut self, node: NodeId) {
        if !self.session.as_ref().is_some_and(|(own, session)| *own == node && T::is_open(session)) {
            self.session = None;
            self.next_node = node;
        }
    }

    fn latest_node(&self) -> Option<NodeId> {
        self.latest_node
    }

    async fn perform(&mut self, op: &Op, _: Turn) -> Result<Ret, Failure> {
        self.deployment.writes.borrow_mut().invoke(self.deployment.now(), op);
        let failure = match self.follow(op).await {
            Ok(ret) => return Ok(ret),
            Err(OperationError::Failure(failure)) => failure,
            Err(OperationError::Moved { host }) => Failure::NoEffect(format!("the key has moved to {host}")),
            Err(OperationError::BadAnswer(why)) => {
                let me = self.driver.me;
                self.deployment.end(Ending::BadInput(format!("{me} cannot use the answer to {op}: {why}")));
                Failure::Unknown(why)
            }
        };
        let why = failure.reason();
        self.driver.records.borrow_mut().last_failure = Some(why.to_owned());
        Err(if op.is_read() { Failure::no_effect(why) } else { failure })
    }
}

impl<T: Transport> SessionClient<'_, T> {
    /// Attempts an operation, and follows the nodes' redirects.
    async fn follow(&mut self, op: &Op) -> OperationResult {
        let mut result = self.attempt(op).await;
        for _ in 0..REDIRECTS_MAX {
            let Err(OperationError::Moved { host }) = &result else { break };
            let Some(node) = self.node_at(host) else { break };
            self.turn_to(node);
            result = self.attempt(op).await;
        }
        result
    }

    fn node_at(&self, host: &str) -> Option<NodeId> {
        let mut nodes = (1..=self.driver.spec.world.nodes).map(NodeId);
        nodes.find(|node| host == node.to_string() || host.parse() == Ok(ip_of((*node).into())))
    }

    async fn attempt(&mut self, op: &Op) -> OperationResult {
        let (node, mut session) = self.take_session().await?;
        let result = self.transport.perform(&mut session, node, op).await;
        if let Ok(ret) = &result {
            self.deployment.writes.borrow_mut().acknowledge(self.deployment.now(), node, op, ret);
        }
        if result.is_ok() || T::SURVIVES_FAILURES {
            self.session = Some((node, session));
        }
        result
    }

    /// The session if it is still open, or else a new one with the next node.
    async fn take_session(&mut self) -> Result<(NodeId, T::Session), Failure> {
        if let Some(open) = self.session.take().filter(|(_, session)| T::is_open(session)) {
            return Ok(open);
        }
        let node = self.next_node;
        self.latest_node = Some(node);
        self.next_node = NodeId(node.0 % self.driver.spec.world.nodes + 1);
        Ok((node, self.transport.open(node).await?))
    }
}

/// The start of an answer, for a message.
pub(super) fn excerpt(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 200;
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(BYTES_MAX)]).replace(char::is_control, " ");
    Vec::from_iter(text.split_whitespace()).join(" ")
}
