//! The interface of a client program to the run.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::future::Future;
use std::ops::Deref;
use std::time::Duration;

use checker::Spec;
use contract::{ClientId, OpId, Outcome, Time};
use program::Node;
use program::time::sleep;

use super::ledger::SharedHistoryRecorder;
use harness::client::Failure;
use harness::spec::arrivals::arrivals_of_client;

/// How long a skipped operation takes.
pub(super) const SKIPPED: Duration = Duration::from_millis(1);

/// A client. It dereferences to its machine, which has sockets, a clock and random numbers.
pub struct Client<S: Spec> {
    node: Node,
    ledger: SharedHistoryRecorder<S>,
    /// The operations to invoke. `None` means all.
    only: Option<BTreeSet<u64>>,
    arrived: Cell<u64>,
    is_waiting: Cell<bool>,
    /// The latest operation, until its end is recorded. Its caller may cancel it.
    open: Cell<Option<(OpId, Time)>>,
}

/// Clears the waiting flag on drop, so that a timeout around [`Client::call`] clears it too.
struct InFlightGuard<'a>(&'a Cell<bool>);

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.set(false);
    }
}

impl<S: Spec> Client<S> {
    pub(crate) fn new(
        node: Node,
        ledger: SharedHistoryRecorder<S>,
        only: Option<&[(ClientId, u64)]>,
    ) -> Self {
        let only = only.map(|only| arrivals_of_client(only, ClientId(node.number())));
        Self {
            node,
            ledger,
            only,
            arrived: Cell::new(0),
            is_waiting: Cell::new(false),
            open: Cell::new(None),
        }
    }

    /// Runs `request` and records it in the history as `op`. The outcome is unknown if the request never ends, or if
    /// the caller cancels it with a timeout.
    ///
    /// # Errors
    /// The error of `request`.
    ///
    /// # Panics
    /// If the client already has an operation in flight.
    pub async fn call(
        &self,
        op: S::Op,
        request: impl Future<Output = Result<S::Ret, Failure>>,
    ) -> Result<S::Ret, Failure>
    where
        S::Ret: Clone,
    {
        let arrival = self.arrived.replace(self.arrived.get() + 1);
        if self.only.as_ref().is_some_and(|only| !only.contains(&arrival)) {
            // This run skips the operation. Sleep anyway: otherwise a client that calls in a loop would never let
            // simulated time advance.
            sleep(SKIPPED).await;
            return Err(Failure::no_effect("this run does without it"));
        }
        assert!(!self.is_waiting.replace(true), "{} already has an operation in flight", self.node);
        let _guard = InFlightGuard(&self.is_waiting);
        let me = ClientId(self.node.number());
        let began = self.node.clock();
        if let Some(given_up) = self.open.take() {
            self.ledger.complete(began, me, given_up, Outcome::Unknown);
        }
        let id = self.ledger.invoke(began, me, arrival, op);
        self.open.set(Some((id, began)));
        let ended = request.await;
        self.open.set(None);
        self.ledger.complete(self.node.clock(), me, (id, began), Failure::outcome(ended.clone()));
        ended
    }
}

impl<S: Spec> Deref for Client<S> {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
