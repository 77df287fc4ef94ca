//! Sends one client's requests to any service, until each is answered or times out.
//!
//! A request that may have been lost is retried on another server with the same number. This happens only if the
//! protocol deduplicates requests, usually through the service's sessions. A request that timed out may still take
//! effect at any later time, so its outcome is unknown.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, ClientId, GroupId, NodeId, Rejection, Request, Response, TimerId};

use crate::environment::Transport;

/// How many redirects in a row are followed without a pause. Two servers may each name the other as leader.
const MAX_REDIRECTS: u8 = 3;

/// How long to wait when there is no leader.
const PAUSE: RangeInclusive<Duration> = Duration::from_millis(20)..=Duration::from_millis(60);

/// One client's session with all groups, for requests of type `Q`.
pub struct Session<Q> {
    me: ClientId,
    transport: Rc<dyn Transport<Q>>,
    retry_after: RangeInclusive<Duration>,
    /// Whether a request that may have been lost is sent again.
    retries: bool,
    /// How often in a row a request returns to a server that is overloaded, before it tries the next.
    overload_retries: u8,
    /// How many requests there were.
    asked: u64,
    /// The requests in flight. Each slot has its own timers.
    calls: Vec<Option<PendingRequest<Q>>>,
    /// The presumed server of each route. Most groups have one route, to their leader.
    presumed: BTreeMap<Route, NodeId>,
    /// The servers that have not answered since a request got no response, each with that request's group.
    silent: BTreeMap<NodeId, GroupId>,
}

/// The requests that belong at the same server.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    group: GroupId,
    /// See [`Transport::is_read_at_follower`]. On one route, such reads and the writes would redirect each other.
    is_read_at_follower: bool,
}

/// A request in flight.
struct PendingRequest<Q> {
    seq: u64,
    route: Route,
    ask: Q,
    /// The server that was tried last.
    server: NodeId,
    /// The number of redirects since the last pause.
    redirects: u8,
    /// Why that server has refused the last attempt, if it has.
    refusal: Option<Rejection>,
    /// How often the request has returned to an overloaded server, since it last moved on.
    overload_retries: u8,
}

/// A finished request.
#[non_exhaustive]
pub struct FinishedRequest<Q, A> {
    /// Its number, from 1.
    pub seq: u64,
    /// The request.
    pub ask: Q,
    /// `None` after a timeout. The request may still take effect.
    pub answer: Option<A>,
}

/// The timer for a slot's next attempt, after no answer or after a pause.
fn retry_timer(slot: usize) -> TimerId {
    TimerId(1 + 2 * slot as u32)
}

/// The timer for a slot's timeout.
fn timeout_timer(slot: usize) -> TimerId {
    TimerId(2 + 2 * slot as u32)
}

impl<Q: Clone> Session<Q> {
    /// Creates a client's session. It retries after a time within `retry_after`, if `retries` says that the protocol
    /// deduplicates requests.
    pub fn new(
        me: ClientId,
        transport: Rc<dyn Transport<Q>>,
        retry_after: RangeInclusive<Duration>,
        retries: bool,
    ) -> Self {
        let (calls, presumed, silent) = Default::default();
        Self { me, transport, retry_after, retries, overload_retries: 0, asked: 0, calls, presumed, silent }
    }

    /// Lets a request return to an overloaded server this often in a row.
    pub(crate) fn with_overload_retries(self, overload_retries: u8) -> Self {
        Self { overload_retries, ..self }
    }

    /// Sends a request to a group, with `timeout` as its timeout. Returns the request's number.
    pub fn ask(&mut self, group: GroupId, ask: Q, timeout: Duration) -> u64 {
        self.asked += 1;
        self.transport.request_started(group, &ask);
        let route = Route { group, is_read_at_follower: self.transport.is_read_at_follower(&ask) };
        let server = self.first_server(route);
        let slot = self.calls.iter().position(Option::is_none).unwrap_or(self.calls.len());
        if slot == self.calls.len() {
            self.calls.push(None);
        }
        self.calls[slot] = Some(PendingRequest {
            seq: self.asked,
            route,
            ask,
            server,
            redirects: 0,
            refusal: None,
            overload_retries: 0,
        });
        self.transport.set_timer(timeout_timer(slot), timeout..=timeout);
        self.send(slot);
        self.asked
    }

    /// Chooses the server for a request's first attempt.
    fn first_server(&mut self, route: Route) -> NodeId {
        let group = route.group;
        let presumed = self.presumed.entry(route).or_insert_with(|| {
            // Clients start at different servers.
            let servers = self.transport.servers(group);
            servers[usize::from(self.me.0) % servers.len()]
        });
        // Otherwise a scan would wait for the same dead server once in each region. Retries still try all servers.
        if self.silent.get(presumed).is_some_and(|finder| *finder != group) {
            let mut servers = self.transport.servers(group).into_iter();
            *presumed = servers.find(|server| !self.silent.contains_key(server)).unwrap_or(*presumed);
        }
        *presumed
    }

    /// Handles a timer. Returns the request that it ended, if any.
    pub fn on_timer<A>(&mut self, timer: TimerId) -> Option<FinishedRequest<Q, A>> {
        let slot = (timer.0 as usize).checked_sub(1)? / 2;
        // A real timer may fire just before it is cancelled.
        let call = self.calls.get_mut(slot)?.as_mut()?;
        let is_over = timer == timeout_timer(slot);
        if call.refusal == Some(Rejection::Overloaded) && call.overload_retries < self.overload_retries {
            // That server most likely leads, so the others would only redirect to it.
            call.overload_retries += 1;
        } else if !is_over || !self.retries {
            call.overload_retries = 0;
            self.try_next_server(slot);
        }
        if is_over {
            return Some(self.end(slot, None));
        }
        self.send(slot);
        None
    }

    /// Handles a response. Returns the request that it ended, if any.
    pub fn on_response<A>(&mut self, from: Address, response: Response<A>) -> Option<FinishedRequest<Q, A>> {
        if let Address::Node(server) = from {
            self.silent.remove(&server);
        }
        // Ignore a late or duplicate response to a request that has ended.
        let is_meant =
            |call: &Option<PendingRequest<Q>>| call.as_ref().is_some_and(|call| call.seq == response.seq);
        let slot = self.calls.iter().position(is_meant)?;
        let call = self.calls[slot].as_mut()?;
        match response.result {
            Ok(answer) => return Some(self.end(slot, Some(answer))),
            Err(_) if from != Address::Node(call.server) => {}
            Err(Rejection::NotLeader { leader: Some(leader) }) if call.redirects < MAX_REDIRECTS => {
                call.redirects += 1;
                self.presumed.insert(call.route, leader);
                self.send(slot);
            }
            // The request may still take effect, and a retry could apply it twice. Wait for the timeout.
            Err(Rejection::Lost | Rejection::Stopped) if !self.retries => {}
            Err(refusal) => {
                call.redirects = 0;
                call.refusal = Some(refusal);
                self.transport.set_timer(retry_timer(slot), PAUSE);
            }
        }
        None
    }

    fn send(&mut self, slot: usize) {
        let call =
            self.calls[slot].as_mut().expect("Session::send was called for a slot with no pending request");
        call.server = self.presumed[&call.route];
        call.refusal = None;
        let request = Request { client: self.me, seq: call.seq, op: call.ask.clone() };
        self.transport.send(call.server, call.route.group, request);
        if self.retries {
            self.transport.set_timer(retry_timer(slot), self.retry_after.clone());
        }
    }

    /// Moves on from an unresponsive server, unless another request has already done so.
    fn try_next_server(&mut self, slot: usize) {
        let call = self.calls[slot].as_ref().expect("a timer fired for a slot with no pending request");
        if call.refusal.is_none() {
            self.silent.insert(call.server, call.route.group);
        }
        let presumed = self
            .presumed
            .get_mut(&call.route)
            .expect("the session should presume a server for every route with a pending request");
        if *presumed == call.server {
            let servers = self.transport.servers(call.route.group);
            *presumed = *servers.iter().find(|server| **server > call.server).unwrap_or(&servers[0]);
        }
    }

    fn end<A>(&mut self, slot: usize, answer: Option<A>) -> FinishedRequest<Q, A> {
        let PendingRequest { seq, route, ask, .. } =
            self.calls[slot].take().expect("Session::end was called for a slot with no pending request");
        self.transport.cancel_timer(retry_timer(slot));
        self.transport.cancel_timer(timeout_timer(slot));
        self.transport.request_ended(route.group, &ask);
        FinishedRequest { seq, ask, answer }
    }
}
