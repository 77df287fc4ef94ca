//! Which machines have talked to each other, and how each has answered as a server.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use contract::{Address, NodeId, Time};
use program::ip_of;

use super::lifecycle::Lifecycle;

/// A request that waits this long has no answer.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(500);
/// A client that closes its connection after this time has waited for an answer.
const CLIENT_WAIT_MIN: Duration = Duration::from_millis(100);
/// The starts of HTTP's requests (RFC 9112, section 3).
const HTTP_REQUESTS: [&str; 6] = ["GET /", "POST /", "PUT /", "DELETE /", "PATCH /", "HEAD /"];
/// The errors with which Redis refuses to serve (`createSharedObjects` and `processCommand` in its `server.c`).
const REDIS_REFUSALS: [&str; 7] =
    ["-OOM", "-READONLY", "-MISCONF", "-NOAUTH", "-DENIED", "-CLUSTERDOWN", "-NOREPLICAS"];

#[derive(Default)]
pub(crate) struct ContactLog {
    /// The latest connection or message from one machine to another.
    links: BTreeMap<(IpAddr, IpAddr), Time>,
    /// The first and the latest connection from one machine to another.
    connections: BTreeMap<(IpAddr, IpAddr), (Time, Time)>,
    servers: BTreeMap<SocketAddr, ServerContacts>,
    /// The machines that have begun a connection.
    callers: BTreeSet<Address>,
    /// The messages of calm times without an answer so far, by their servers and their clients' sockets.
    open_requests: BTreeMap<(SocketAddr, SocketAddr), Request>,
    /// The open connections on which the server has sent something, in the same form.
    answered: BTreeSet<(SocketAddr, SocketAddr)>,
}

struct Request {
    sent: Time,
    /// In other protocols, a message may need no answer.
    is_http: bool,
}

/// The contacts of one port as a server.
#[derive(Clone, Default)]
pub(crate) struct ServerContacts {
    /// Whether its calls are datagrams, which need not expect an answer.
    pub(crate) takes_datagrams: bool,
    /// The latest connection or datagram from another machine.
    pub(crate) last_call: Option<Time>,
    /// The latest answer, to any machine or to a probe.
    pub(crate) last_answer: Option<Time>,
    /// The calls since then, at times when no fault was in force.
    pub(crate) calls_since_answer: u64,
    pub(crate) has_answered_others: bool,
    /// The requests that it got in calm times, and did not answer.
    pub(crate) dropped_requests: u64,
    /// Its latest error to another machine, and the time of that.
    pub(crate) last_error: Option<(String, Time)>,
    /// Its errors in calm times.
    pub(crate) calm_errors: u64,
    /// Whether it has given another machine an answer that is no error, since its latest error.
    pub(crate) has_succeeded_since: bool,
    /// Whether it has ever given one.
    pub(crate) has_succeeded: bool,
}

/// Bytes that a machine sends now.
pub(super) struct Sending<'a> {
    pub(super) from: Address,
    pub(super) port: u16,
    pub(super) to: SocketAddr,
    pub(super) bytes: &'a [u8],
    pub(super) moment: Moment,
}

/// A time, and the state of the faults.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub(super) now: Time,
    is_healed: bool,
    /// Whether no fault could explain an error, or a missing answer.
    is_calm: bool,
}

impl Moment {
    pub(super) fn of(lifecycle: &Lifecycle) -> Self {
        let now = lifecycle.control.now();
        Self { now, is_healed: now >= lifecycle.healed_at(), is_calm: lifecycle.is_calm(now) }
    }
}

/// The meaning of an answer's first bytes.
enum Reply<'a> {
    Success,
    /// HTTP's class 4xx. It is a normal answer, unless a server has no other.
    Rejection(&'a str),
    Error(&'a str),
}

/// `None` for the rest of an answer, and for other protocols.
fn reply_of(bytes: &[u8]) -> Option<Reply<'_>> {
    if let Some(refusal) = REDIS_REFUSALS.iter().find(|refusal| bytes.starts_with(refusal.as_bytes())) {
        return Some(Reply::Error(refusal));
    }
    // A healthy replica may never do more than redirect its clients.
    if bytes.starts_with(b"+OK\r\n") || bytes.starts_with(b"-MOVED ") {
        return Some(Reply::Success);
    }
    // The status follows the version (RFC 9112, section 4).
    let start = bytes.get(.."HTTP/1.1 200".len()).filter(|start| start.starts_with(b"HTTP/1."))?;
    let text = str::from_utf8(start).ok()?;
    Some(match start["HTTP/1.1 ".len()] {
        // This status blames the server's load, and not the request (RFC 6585, section 4).
        b'4' if text.ends_with("429") => Reply::Error(text),
        b'4' => Reply::Rejection(text),
        b'5' => Reply::Error(text),
        _ => Reply::Success,
    })
}

fn is_http_request(bytes: &[u8]) -> bool {
    HTTP_REQUESTS.iter().any(|start| bytes.starts_with(start.as_bytes()))
}

fn is_other_machine(from: Address, to: IpAddr) -> bool {
    !to.is_loopback() && to != ip_of(from)
}

impl Request {
    fn is_overdue(&self, now: Time) -> bool {
        self.is_http && now.since(self.sent) >= ANSWER_TIME_MAX
    }
}

impl ServerContacts {
    fn note_reply(&mut self, reply: Reply<'_>, Moment { now, is_calm, .. }: Moment) {
        let error = match reply {
            Reply::Error(text) => text,
            Reply::Rejection(text) if !self.has_succeeded => {
                self.last_error.get_or_insert_with(|| (text.to_owned(), Time::ZERO));
                return;
            }
            Reply::Success | Reply::Rejection(_) => {
                self.has_succeeded = true;
                self.has_succeeded_since = true;
                return;
            }
        };
        self.last_error = Some((error.to_owned(), now));
        self.has_succeeded_since = false;
        self.calm_errors += u64::from(is_calm);
    }
}

impl ContactLog {
    /// `to` is `None` for a Unix socket.
    pub(super) fn connect(&mut self, from: Address, to: Option<SocketAddr>, moment: Moment) {
        self.callers.insert(from);
        if let Some(to) = to.filter(|to| is_other_machine(from, to.ip())) {
            self.links.insert((ip_of(from), to.ip()), moment.now);
            self.connections.entry((ip_of(from), to.ip())).or_insert((moment.now, moment.now)).1 = moment.now;
            self.call(to, moment);
        }
    }

    fn call(&mut self, to: SocketAddr, moment: Moment) -> &mut ServerContacts {
        let server = self.servers.entry(to).or_default();
        server.last_call = Some(moment.now);
        server.calls_since_answer += u64::from(moment.is_healed);
        server
    }

    /// `is_accepted` says whether the sender has accepted the connection. It is `None` for a datagram.
    pub(super) fn send(&mut self, sending: &Sending<'_>, is_accepted: Option<bool>) {
        let Sending { from, port, to, bytes, moment } = *sending;
        let own = SocketAddr::new(ip_of(from), port);
        let is_remote = is_other_machine(from, to.ip());
        if is_remote {
            self.links.insert((own.ip(), to.ip()), moment.now);
        }
        // Of two ports that exchange datagrams, the one that got the first is the server.
        let is_answer =
            is_accepted.unwrap_or_else(|| self.servers.get(&own).is_some_and(|it| it.takes_datagrams));
        if is_answer {
            let server = self.servers.entry(own).or_default();
            server.last_answer = Some(moment.now);
            server.calls_since_answer = 0;
            server.has_answered_others |= is_remote;
            if let Some(reply) = reply_of(bytes).filter(|_| is_remote) {
                server.note_reply(reply, moment);
            }
            self.open_requests.remove(&(own, to));
            if is_remote && is_accepted.is_some() {
                self.answered.insert((own, to));
            }
        } else if is_remote && is_accepted.is_none() {
            self.call(to, moment).takes_datagrams = true;
        } else if is_remote && moment.is_calm {
            self.note_request((to, own), bytes, moment.now);
        }
    }

    fn note_request(&mut self, connection: (SocketAddr, SocketAddr), bytes: &[u8], now: Time) {
        let is_http = is_http_request(bytes);
        // A stream between peers, such as that of a replica, may end with a mere acknowledgement.
        if is_http || !self.answered.contains(&connection) {
            // Only the first piece of a message shows its protocol.
            self.open_requests.entry(connection).or_insert(Request { sent: now, is_http }).sent = now;
        }
    }

    /// One end closes a connection. That shows whether a client has expected an answer to its message.
    pub(super) fn close(&mut self, own: SocketAddr, peer: SocketAddr, is_killed: bool, now: Time) {
        self.answered.remove(&(peer, own));
        // A client that expects no answer closes before its server does.
        if self.open_requests.remove(&(own, peer)).is_some() && !is_killed {
            self.drop_request(own);
        }
        let Some(request) = self.open_requests.remove(&(peer, own)) else { return };
        let has_given_up = !is_killed && now.since(request.sent) >= CLIENT_WAIT_MIN;
        if has_given_up || request.is_overdue(now) {
            self.drop_request(peer);
        }
    }

    fn drop_request(&mut self, server: SocketAddr) {
        self.servers.entry(server).or_default().dropped_requests += 1;
    }

    /// A server could not answer the calls that came before it listened.
    pub(super) fn listen(&mut self, server: Address, port: u16) {
        if let Some(server) = self.servers.get_mut(&SocketAddr::new(ip_of(server), port)) {
            server.last_call = None;
            server.calls_since_answer = 0;
        }
    }

    /// Counts the requests that have waited too long. A fault that strikes now excuses the others.
    pub(crate) fn close_requests(&mut self, now: Time) {
        for ((server, _), request) in std::mem::take(&mut self.open_requests) {
            if request.is_overdue(now) {
                self.drop_request(server);
            }
        }
    }

    pub(crate) fn has_connected(&self, node: NodeId) -> bool {
        self.callers.contains(&node.into())
    }

    /// The times of the first and the latest connection that a node has begun to another.
    pub(crate) fn connections(&self, from: NodeId, to: NodeId) -> Option<(Time, Time)> {
        self.connections.get(&(ip_of(from.into()), ip_of(to.into()))).copied()
    }

    pub(crate) fn last_contact(&self, from: NodeId, to: NodeId) -> Option<Time> {
        self.links.get(&(ip_of(from.into()), ip_of(to.into()))).copied()
    }

    /// The ports of a node that were called, or have answered.
    pub(crate) fn ports_of(&self, node: NodeId) -> impl Iterator<Item = (u16, &ServerContacts)> {
        let ip = ip_of(node.into());
        let ports = self.servers.range(SocketAddr::new(ip, 0)..=SocketAddr::new(ip, u16::MAX));
        ports.map(|(address, server)| (address.port(), server))
    }

    /// The two ends of each link that was in use at some time from `start` on.
    pub(crate) fn links_since(&self, start: Time) -> impl Iterator<Item = [IpAddr; 2]> {
        self.links.iter().filter(move |(_, last)| **last >= start).map(|((from, to), _)| [*from, *to])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_that_redirects_after_its_first_election_has_succeeded() {
        let moment = Moment { now: Time::ZERO, is_healed: false, is_calm: false };
        let mut server = ServerContacts::default();
        for answer in ["-CLUSTERDOWN no leader\r\n", "-MOVED 0 10.0.0.1:6379\r\n"] {
            if let Some(reply) = reply_of(answer.as_bytes()) {
                server.note_reply(reply, moment);
            }
        }
        assert!(server.has_succeeded);
    }
}
