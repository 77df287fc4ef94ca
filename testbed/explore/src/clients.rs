//! The history of clients and operators.
//!
//! Each makes one request. Requests and answers travel instantly, because a delay would only allow more linearizations.
//! A refused request had no effect and is forgotten. A request stays open if it was lost or its server crashed.
//!
//! The order of consecutive invocations, or of consecutive returns, does not affect linearizability. Each such group is
//! therefore sorted by client.

use std::collections::BTreeSet;

use checker::{Budget, Verdict};
use contract::kv::Ret;
use contract::{ClientId, History, OpId, Outcome, RequestId, Time};

use crate::bounds::NodeRequest;

/// The invocation or the return of a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum HistoryEvent {
    Invoke(RequestId),
    Return(RequestId, Ret),
}

/// The invocations and returns so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ClientHistory {
    events: Vec<HistoryEvent>,
    /// Requests sent more than once. A refusal says nothing about their other attempts.
    repeated: BTreeSet<RequestId>,
}

impl ClientHistory {
    pub(crate) fn has_invoked(&self, request: RequestId) -> bool {
        self.events.contains(&HistoryEvent::Invoke(request))
    }

    pub(crate) fn has_returned(&self, request: RequestId) -> bool {
        self.events.iter().any(|event| matches!(event, HistoryEvent::Return(of, _) if *of == request))
    }

    pub(crate) fn invoke(&mut self, request: RequestId) {
        if self.has_invoked(request) {
            self.repeated.insert(request);
        } else {
            self.push(HistoryEvent::Invoke(request));
        }
    }

    /// Records that a server refused the request.
    pub(crate) fn refused(&mut self, request: RequestId) {
        if self.repeated.contains(&request) {
            return;
        }
        self.events.retain(|event| *event != HistoryEvent::Invoke(request));
        let events = std::mem::take(&mut self.events);
        events.into_iter().for_each(|event| self.push(event));
    }

    /// Records an answer. A client that retried uses only the first.
    pub(crate) fn returned(&mut self, request: RequestId, ret: Ret) {
        if !self.has_returned(request) {
            self.push(HistoryEvent::Return(request, ret));
        }
    }

    /// Inserts an event in sorted order into the trailing group of events of its kind.
    fn push(&mut self, event: HistoryEvent) {
        let is_same_kind = |other: &HistoryEvent| {
            matches!(
                (other, &event),
                (HistoryEvent::Invoke(_), HistoryEvent::Invoke(_))
                    | (HistoryEvent::Return(..), HistoryEvent::Return(..))
            )
        };
        let group = self.events.iter().rposition(|other| !is_same_kind(other)).map_or(0, |index| index + 1);
        let index = group + self.events[group..].partition_point(|other| *other < event);
        self.events.insert(index, event);
    }

    /// Describes the violation if the history is not linearizable.
    pub(crate) fn judge(&self, requests: &[NodeRequest]) -> Option<String> {
        let mut history = History::default();
        let mut ids = vec![OpId(0); requests.len()];
        for (second, event) in (1..).zip(&self.events) {
            let (HistoryEvent::Invoke(request) | HistoryEvent::Return(request, _)) = event;
            let slot = usize::try_from(request.0).expect("a request id should fit a usize") - 1;
            let NodeRequest::Client(op) = &requests[slot] else { continue };
            let time = Time(second * 1_000_000_000);
            let client = ClientId(u16::try_from(request.0).expect("a request id should fit a client id"));
            match event {
                HistoryEvent::Invoke(_) => ids[slot] = history.invoke(time, client, op.clone()),
                HistoryEvent::Return(_, ret) => {
                    history.complete(time, client, ids[slot], Outcome::Ok(ret.clone()))
                }
            }
        }
        match checker::judge_kv(&history, Budget::default())
            .expect("the history should be well-formed: each client makes one request")
        {
            Verdict::Ok => None,
            Verdict::Violation(violation) => Some(violation.to_string()),
            Verdict::Unknown(what) => {
                panic!("the checker gave up on a history of only a few requests: {what}")
            }
        }
    }
}
