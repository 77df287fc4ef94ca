//! Sends one client's requests to any service, until each is answered or times out.
//!
//! A request that may have been lost is retried on another server with the same number. This happens only if the
//! protocol deduplicates requests, usually through the service's sessions. A request that timed out may still take
//! effect at any later time, so its outcome is unknown.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{
    Address, ClientId, Env as _, GroupId, NodeId, Packet, Rejection, Request, Response, Service as _,
    TimerId, WireSize,
};
use run::records::SharedRecords;
use sim::SimEnv;

use crate::service::{Answer, AnyService, Ask};

/// How many redirects in a row are followed without a pause. Two servers may each name the other as leader.
const MAX_REDIRECTS: u8 = 3;

/// How long to wait when there is no leader.
const PAUSE: RangeInclusive<Duration> = Duration::from_millis(20)..=Duration::from_millis(60);

/// The timer for the next arrival. All other timers of a client belong to its session.
pub(crate) const ARRIVAL: TimerId = TimerId(0);

/// The bounds that clients need on the replicas' message type.
pub(crate) trait Wire: Clone + Hash + WireSize + 'static {}
impl<M: Clone + Hash + WireSize + 'static> Wire for M {}

/// The world as a client sees it.
pub(crate) type Env<M> = SimEnv<Packet<M, Ask, Answer>>;

/// One client's session with all groups.
pub(crate) struct Session<M> {
    me: ClientId,
    env: Env<M>,
    nodes: u16,
    retry_after: RangeInclusive<Duration>,
    /// Whether a request that may have been lost is sent again.
    retries: bool,
    records: SharedRecords,
    /// How many requests there were.
    asked: u64,
    /// The requests in flight. Each slot has its own timers.
    calls: Vec<Option<Call>>,
    /// The presumed leader of each group.
    leaders: BTreeMap<GroupId, NodeId>,
}

/// A request in flight.
struct Call {
    seq: u64,
    group: GroupId,
    ask: Ask,
    /// The server that was tried last.
    server: NodeId,
    /// The number of redirects since the last pause.
    redirects: u8,
}

/// A finished request.
pub(crate) struct Ended {
    /// Its number, from 1.
    pub(crate) seq: u64,
    pub(crate) ask: Ask,
    /// `None`: it was given up. It may have taken effect, or may yet.
    pub(crate) answer: Option<Answer>,
}

/// The timer for a slot's next attempt, after no answer or after a pause.
fn attempt(place: usize) -> TimerId {
    TimerId(1 + 2 * place as u32)
}

/// The timer for a slot's timeout.
fn deadline(place: usize) -> TimerId {
    TimerId(2 + 2 * place as u32)
}

impl<M: Wire> Session<M> {
    /// Creates a client's session with `nodes` servers. It retries after `least..=most`, if `retries` says that the
    /// protocol deduplicates requests.
    pub(crate) fn new(
        (me, env): (ClientId, Env<M>),
        nodes: u16,
        ((least, most), retries): ((Duration, Duration), bool),
        records: SharedRecords,
    ) -> Self {
        let (calls, leaders) = (Vec::new(), BTreeMap::new());
        Self { me, env, nodes, retry_after: least..=most, retries, records, asked: 0, calls, leaders }
    }

    /// Sends a request to a group, with `patience` as its timeout. Returns the request's number.
    pub(crate) fn ask(&mut self, group: GroupId, ask: Ask, patience: Duration) -> u64 {
        self.asked += 1;
        self.records.borrow_mut().asks(group, !AnyService::is_read(&ask));
        let guess = NodeId::new(self.me.0 % self.nodes + 1);
        let server = *self.leaders.entry(group).or_insert(guess);
        let place = self.calls.iter().position(Option::is_none).unwrap_or(self.calls.len());
        if place == self.calls.len() {
            self.calls.push(None);
        }
        self.calls[place] = Some(Call { seq: self.asked, group, ask, server, redirects: 0 });
        self.env.set_timer(deadline(place), patience..=patience);
        self.send(place);
        self.asked
    }

    /// Handles a timer. Returns the request that it ended, if any.
    pub(crate) fn on_timer(&mut self, timer: TimerId) -> Option<Ended> {
        let place = (timer.0 as usize - 1) / 2;
        let is_over = timer == deadline(place);
        if !is_over || !self.retries {
            self.turn_to_next(place);
        }
        if is_over {
            return Some(self.end(place, None));
        }
        self.send(place);
        None
    }

    /// Handles a response. Returns the request that it ended, if any.
    pub(crate) fn on_response(&mut self, from: Address, response: Response<Answer>) -> Option<Ended> {
        // An answer to an earlier attempt or request may come late, or twice.
        let is_meant = |call: &Option<Call>| call.as_ref().is_some_and(|call| call.seq == response.seq);
        let place = self.calls.iter().position(is_meant)?;
        let call = self.calls[place].as_mut()?;
        match response.result {
            Ok(answer) => return Some(self.end(place, Some(answer))),
            Err(_) if from != Address::Node(call.server) => {}
            Err(Rejection::NotLeader { leader: Some(leader) }) if call.redirects < MAX_REDIRECTS => {
                call.redirects += 1;
                self.leaders.insert(call.group, leader);
                self.send(place);
            }
            // It may have taken effect, or may yet.
            Err(Rejection::Lost | Rejection::Stopped) if !self.retries => {}
            Err(_) => {
                call.redirects = 0;
                self.env.set_timer(attempt(place), PAUSE);
            }
        }
        None
    }

    fn send(&mut self, place: usize) {
        let call = self.calls[place].as_mut().expect("only a request under way is sent");
        call.server = self.leaders[&call.group];
        let request = Request { client: self.me, seq: call.seq, op: call.ask.clone() };
        self.records.borrow_mut().counts.requests += 1;
        self.env.send(call.server.into(), Packet::Request { group: call.group, request });
        if self.retries {
            self.env.set_timer(attempt(place), self.retry_after.clone());
        }
    }

    /// Moves on from an unresponsive server, unless another request has already done so.
    fn turn_to_next(&mut self, place: usize) {
        let call = self.calls[place].as_ref().expect("a request has timers until it is over");
        let leader = self.leaders.get_mut(&call.group).expect("somebody was asked");
        if *leader == call.server {
            *leader = NodeId::new(leader.0 % self.nodes + 1);
        }
    }

    fn end(&mut self, place: usize, answer: Option<Answer>) -> Ended {
        let Call { seq, group, ask, .. } = self.calls[place].take().expect("a request ends once");
        self.env.cancel_timer(attempt(place));
        self.env.cancel_timer(deadline(place));
        self.records.borrow_mut().asks_no_more(group, !AnyService::is_read(&ask));
        Ended { seq, ask, answer }
    }
}
