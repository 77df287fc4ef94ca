//! Sends one client's requests to any service, until each is answered or times out.
//!
//! A request that may have been lost is retried on another server with the same number. This happens only if the
//! protocol deduplicates requests, usually through the service's sessions. A request that timed out may still take
//! effect at any later time, so its outcome is unknown.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{Address, ClientId, GroupId, NodeId, Rejection, Request, Response, Service as _, TimerId};
use run::records::SharedRecords;

use crate::client_env::Env;
use crate::service::{AnyAnswer, AnyRequest, AnyService};

/// How many redirects in a row are followed without a pause. Two servers may each name the other as leader.
const MAX_REDIRECTS: u8 = 3;

/// How long to wait when there is no leader.
const PAUSE: RangeInclusive<Duration> = Duration::from_millis(20)..=Duration::from_millis(60);

/// The timer for the next arrival. All other timers of a client belong to its session.
pub(crate) const ARRIVAL: TimerId = TimerId(0);

/// One client's session with all groups.
pub(crate) struct Session {
    me: ClientId,
    env: Env,
    nodes: u16,
    retry_after: RangeInclusive<Duration>,
    /// Whether a request that may have been lost is sent again.
    retries: bool,
    records: SharedRecords,
    /// How many requests there were.
    asked: u64,
    /// The requests in flight. Each slot has its own timers.
    calls: Vec<Option<PendingRequest>>,
    /// The presumed leader of each group.
    leaders: BTreeMap<GroupId, NodeId>,
}

/// A request in flight.
struct PendingRequest {
    seq: u64,
    group: GroupId,
    ask: AnyRequest,
    /// The server that was tried last.
    server: NodeId,
    /// The number of redirects since the last pause.
    redirects: u8,
}

/// A finished request.
pub(crate) struct FinishedRequest {
    /// Its number, from 1.
    pub(crate) seq: u64,
    pub(crate) ask: AnyRequest,
    /// `None` after a timeout. The request may still take effect.
    pub(crate) answer: Option<AnyAnswer>,
}

/// The timer for a slot's next attempt, after no answer or after a pause.
fn retry_timer(slot: usize) -> TimerId {
    TimerId(1 + 2 * slot as u32)
}

/// The timer for a slot's timeout.
fn timeout_timer(slot: usize) -> TimerId {
    TimerId(2 + 2 * slot as u32)
}

impl Session {
    /// Creates a client's session with `nodes` servers. It retries after `least..=most`, if `retries` says that the
    /// protocol deduplicates requests.
    pub(crate) fn new(
        (me, env): (ClientId, Env),
        nodes: u16,
        ((least, most), retries): ((Duration, Duration), bool),
        records: SharedRecords,
    ) -> Self {
        let (calls, leaders) = (Vec::new(), BTreeMap::new());
        Self { me, env, nodes, retry_after: least..=most, retries, records, asked: 0, calls, leaders }
    }

    /// Sends a request to a group, with `timeout` as its timeout. Returns the request's number.
    pub(crate) fn ask(&mut self, group: GroupId, ask: AnyRequest, timeout: Duration) -> u64 {
        self.asked += 1;
        self.records.borrow_mut().request_started(group, !AnyService::is_read(&ask));
        let guess = NodeId::new(self.me.0 % self.nodes + 1);
        let server = *self.leaders.entry(group).or_insert(guess);
        let slot = self.calls.iter().position(Option::is_none).unwrap_or(self.calls.len());
        if slot == self.calls.len() {
            self.calls.push(None);
        }
        self.calls[slot] = Some(PendingRequest { seq: self.asked, group, ask, server, redirects: 0 });
        self.env.set_timer(timeout_timer(slot), timeout..=timeout);
        self.send(slot);
        self.asked
    }

    /// Handles a timer. Returns the request that it ended, if any.
    pub(crate) fn on_timer(&mut self, timer: TimerId) -> Option<FinishedRequest> {
        let slot = (timer.0 as usize - 1) / 2;
        let is_over = timer == timeout_timer(slot);
        if !is_over || !self.retries {
            self.try_next_server(slot);
        }
        if is_over {
            return Some(self.end(slot, None));
        }
        self.send(slot);
        None
    }

    /// Handles a response. Returns the request that it ended, if any.
    pub(crate) fn on_response(
        &mut self,
        from: Address,
        response: Response<AnyAnswer>,
    ) -> Option<FinishedRequest> {
        // Ignore a late or duplicate response to a request that has ended.
        let is_meant =
            |call: &Option<PendingRequest>| call.as_ref().is_some_and(|call| call.seq == response.seq);
        let slot = self.calls.iter().position(is_meant)?;
        let call = self.calls[slot].as_mut()?;
        match response.result {
            Ok(answer) => return Some(self.end(slot, Some(answer))),
            Err(_) if from != Address::Node(call.server) => {}
            Err(Rejection::NotLeader { leader: Some(leader) }) if call.redirects < MAX_REDIRECTS => {
                call.redirects += 1;
                self.leaders.insert(call.group, leader);
                self.send(slot);
            }
            // The request may still take effect, and a retry could apply it twice. Wait for the timeout.
            Err(Rejection::Lost | Rejection::Stopped) if !self.retries => {}
            Err(_) => {
                call.redirects = 0;
                self.env.set_timer(retry_timer(slot), PAUSE);
            }
        }
        None
    }

    fn send(&mut self, slot: usize) {
        let call =
            self.calls[slot].as_mut().expect("Session::send was called for a slot with no pending request");
        call.server = self.leaders[&call.group];
        let request = Request { client: self.me, seq: call.seq, op: call.ask.clone() };
        self.records.borrow_mut().counts.requests += 1;
        self.env.send(call.server, call.group, request);
        if self.retries {
            self.env.set_timer(retry_timer(slot), self.retry_after.clone());
        }
    }

    /// Moves on from an unresponsive server, unless another request has already done so.
    fn try_next_server(&mut self, slot: usize) {
        let call = self.calls[slot].as_ref().expect("a timer fired for a slot with no pending request");
        let leader = self
            .leaders
            .get_mut(&call.group)
            .expect("the session should have a leader guess for every group with a pending request");
        if *leader == call.server {
            *leader = NodeId::new(leader.0 % self.nodes + 1);
        }
    }

    fn end(&mut self, slot: usize, answer: Option<AnyAnswer>) -> FinishedRequest {
        let PendingRequest { seq, group, ask, .. } =
            self.calls[slot].take().expect("Session::end was called for a slot with no pending request");
        self.env.cancel_timer(retry_timer(slot));
        self.env.cancel_timer(timeout_timer(slot));
        self.records.borrow_mut().request_ended(group, !AnyService::is_read(&ask));
        FinishedRequest { seq, ask, answer }
    }
}
