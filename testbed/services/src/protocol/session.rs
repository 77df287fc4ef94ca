//! The client that holds a session. It stays with one node until an operation fails, and then tries the next.

use std::fmt::Display;

use contract::NodeId;
use contract::kv::{Op, Ret};

use crate::nodes::deployment::Deployment;
use crate::template::Layout;
use harness::client::{Client, Driver, Failure, NodeRing, Recordable, Turn};
use harness::report::Ending;
use harness::workload::Workload;
use harness::workload::calls::Call;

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

pub(super) type OperationResult<Answer = Ret> = Result<Answer, OperationError>;

/// A family of operations that sessions carry.
pub(super) trait SessionOperation: Recordable + Display {
    /// Whether it stands for a restart of the client, and so needs no node.
    fn is_restart(&self) -> bool {
        false
    }

    /// Lets the run follow its value into the nodes' files.
    fn on_invoke(&self, _deployment: &Deployment) {}

    fn on_answer(&self, _deployment: &Deployment, _node: NodeId, _answer: &Self::Answer) {}
}

impl SessionOperation for Op {
    fn on_invoke(&self, deployment: &Deployment) {
        deployment.writes.borrow_mut().invoke(deployment.control.now(), self);
    }

    fn on_answer(&self, deployment: &Deployment, node: NodeId, ret: &Ret) {
        deployment.writes.borrow_mut().acknowledge(deployment.control.now(), node, self, ret);
    }
}

impl SessionOperation for Call {
    fn is_restart(&self) -> bool {
        self.f == "crash"
    }
}

/// One client's way to the nodes.
pub(super) trait Transport<O: SessionOperation> {
    type Session;
    /// Whether a session goes on after an operation has failed.
    const SURVIVES_FAILURES: bool;

    async fn open(&mut self, node: NodeId) -> Result<Self::Session, Failure>;

    fn is_open(session: &Self::Session) -> bool;

    async fn perform(&self, session: &mut Self::Session, node: NodeId, op: &O) -> OperationResult<O::Answer>;
}

struct SessionClient<'a, O: SessionOperation, T: Transport<O>> {
    deployment: &'a Deployment,
    driver: &'a Driver,
    /// An operation takes it out. So a timeout drops it, and a late answer can never reach the next operation.
    session: Option<(NodeId, T::Session)>,
    latest_node: Option<NodeId>,
    next_node: NodeId,
    nodes: NodeRing,
    transport: T,
}

pub(super) async fn run_client<O: SessionOperation>(
    deployment: &Deployment,
    driver: &Driver,
    workload: Box<dyn Workload<O>>,
    transport: impl Transport<O>,
) {
    let nodes = NodeRing::of(&driver.spec);
    let next_node = nodes.first_of(driver.me);
    let client = &mut SessionClient {
        deployment,
        driver,
        session: None,
        latest_node: None,
        next_node,
        nodes,
        transport,
    };
    driver.run(workload, client).await;
}

impl<O: SessionOperation, T: Transport<O>> Client<O> for SessionClient<'_, O, T> {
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

    async fn perform(&mut self, op: &O, _: Turn) -> Result<O::Answer, Failure> {
        if op.is_restart() {
            self.session = None;
            return Err(Failure::unknown("the client restarts"));
        }
        op.on_invoke(self.deployment);
        let failure = match self.follow(op).await {
            Ok(ret) => return Ok(ret),
            Err(OperationError::Failure(failure)) => failure,
            Err(OperationError::Moved { host }) => Failure::NoEffect(format!("the key has moved to {host}")),
            Err(OperationError::BadAnswer(why)) => {
                let me = self.driver.me;
                self.deployment
                    .control
                    .end(Ending::BadInput(format!("{me} cannot use the answer to {op}: {why}")));
                Failure::Unknown(why)
            }
        };
        let why = failure.reason();
        self.driver.records.borrow_mut().last_failure = Some(why.to_owned());
        Err(if op.is_write() { failure } else { Failure::no_effect(why) })
    }
}

impl<O: SessionOperation, T: Transport<O>> SessionClient<'_, O, T> {
    /// Attempts an operation, and follows the nodes' redirects.
    async fn follow(&mut self, op: &O) -> OperationResult<O::Answer> {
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
        let mut nodes = self.nodes.all().iter().copied();
        nodes.find(|node| {
            host == self.deployment.expander.names.of(*node)
                || host.parse() == Ok(self.deployment.expander.address(*node))
        })
    }

    async fn attempt(&mut self, op: &O) -> OperationResult<O::Answer> {
        let (node, mut session) = self.take_session().await?;
        let result = self.transport.perform(&mut session, node, op).await;
        if let Ok(ret) = &result {
            op.on_answer(self.deployment, node, ret);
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
        self.next_node = self.nodes.after(node);
        Ok((node, self.transport.open(node).await?))
    }
}

/// The start of an answer, for a message.
pub(super) fn excerpt(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 200;
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(BYTES_MAX)]).replace(char::is_control, " ");
    Vec::from_iter(text.split_whitespace()).join(" ")
}
