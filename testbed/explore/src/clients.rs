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

use crate::bounds::Request;

/// The invocation or the return of a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum End {
    Invoke(RequestId),
    Return(RequestId, Ret),
}

/// The invocations and returns so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Clients {
    ends: Vec<End>,
    /// Requests sent more than once. A refusal says nothing about their other attempts.
    repeated: BTreeSet<RequestId>,
}

impl Clients {
    pub(crate) fn has_invoked(&self, request: RequestId) -> bool {
        self.ends.contains(&End::Invoke(request))
    }

    pub(crate) fn has_returned(&self, request: RequestId) -> bool {
        self.ends.iter().any(|end| matches!(end, End::Return(of, _) if *of == request))
    }

    pub(crate) fn invoke(&mut self, request: RequestId) {
        if self.has_invoked(request) {
            self.repeated.insert(request);
        } else {
            self.push(End::Invoke(request));
        }
    }

    /// Records that a server refused the request.
    pub(crate) fn refused(&mut self, request: RequestId) {
        if self.repeated.contains(&request) {
            return;
        }
        self.ends.retain(|end| *end != End::Invoke(request));
        let ends = std::mem::take(&mut self.ends);
        ends.into_iter().for_each(|end| self.push(end));
    }

    /// Records an answer. A client that retried uses only the first.
    pub(crate) fn returned(&mut self, request: RequestId, ret: Ret) {
        if !self.has_returned(request) {
            self.push(End::Return(request, ret));
        }
    }

    fn push(&mut self, end: End) {
        let alike = |other: &End| {
            matches!((other, &end), (End::Invoke(_), End::Invoke(_)) | (End::Return(..), End::Return(..)))
        };
        let group = self.ends.iter().rposition(|other| !alike(other)).map_or(0, |place| place + 1);
        let place = group + self.ends[group..].partition_point(|other| *other < end);
        self.ends.insert(place, end);
    }

    /// Describes the violation if the history is not linearizable.
    pub(crate) fn judge(&self, requests: &[Request]) -> Option<String> {
        let mut history = History::default();
        let mut ids = vec![OpId(0); requests.len()];
        for (second, end) in (1..).zip(&self.ends) {
            let (End::Invoke(request) | End::Return(request, _)) = end;
            let slot = usize::try_from(request.0).expect("requests are few") - 1;
            let Request::Client(op) = &requests[slot] else { continue };
            let time = Time(second * 1_000_000_000);
            let client = ClientId(u16::try_from(request.0).expect("clients are few"));
            match end {
                End::Invoke(_) => ids[slot] = history.invoke(time, client, op.clone()),
                End::Return(_, ret) => history.complete(time, client, ids[slot], Outcome::Ok(ret.clone())),
            }
        }
        match checker::judge_kv(&history, Budget::default()).expect("each client asks once") {
            Verdict::Ok => None,
            Verdict::Violation(violation) => Some(violation.to_string()),
            Verdict::Unknown(what) => panic!("the history of a few clients is judged: {what}"),
        }
    }
}
