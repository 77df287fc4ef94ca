//! Which machines have talked to each other, and how each has answered as a server.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use contract::{Address, NodeId, Time};
use program::ip_of;

/// A request that waits this long has no answer.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(500);
/// The starts of HTTP's requests (RFC 9112, section 3).
const HTTP_REQUESTS: [&str; 6] = ["GET /", "POST /", "PUT /", "DELETE /", "PATCH /", "HEAD /"];
/// The errors with which Redis refuses to serve (`createSharedObjects` and `processCommand` in its `server.c`).
const REDIS_REFUSALS: [&str; 7] =
    ["-OOM", "-READONLY", "-MISCONF", "-NOAUTH", "-DENIED", "-CLUSTERDOWN", "-NOREPLICAS"];

#[derive(Default)]
pub(crate) struct ContactLog {
    /// The latest connection or message from one machine to another.
    links: BTreeMap<(IpAddr, IpAddr), Time>,
    servers: BTreeMap<IpAddr, ServerContacts>,
    /// The machines that have begun a connection.
    callers: BTreeSet<Address>,
    /// The times of the HTTP requests without an answer so far, by their servers and their clients' sockets.
    open_requests: BTreeMap<(IpAddr, SocketAddr), Time>,
}

/// The contacts of one machine as a server.
#[derive(Clone, Default)]
pub(crate) struct ServerContacts {
    /// The latest connection from another machine.
    pub(crate) last_call: Option<Time>,
    /// The latest answer, to any machine or to a probe.
    pub(crate) last_answer: Option<Time>,
    pub(crate) calls_since_answer: u64,
    pub(crate) has_answered_others: bool,
    /// The HTTP requests that it got in calm times, and did not answer.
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
    pub(super) now: Time,
    /// Whether no fault could explain an error, or a missing answer.
    pub(super) is_calm: bool,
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
    if bytes.starts_with(b"+OK\r\n") {
        return Some(Reply::Success);
    }
    // The status follows the version (RFC 9112, section 4).
    let start = bytes.get(.."HTTP/1.1 200".len()).filter(|start| start.starts_with(b"HTTP/1."))?;
    let text = str::from_utf8(start).ok()?;
    Some(match start["HTTP/1.1 ".len()] {
        b'4' => Reply::Rejection(text),
        b'5' => Reply::Error(text),
        _ => Reply::Success,
    })
}

fn is_other_machine(from: Address, to: IpAddr) -> bool {
    !to.is_loopback() && to != ip_of(from)
}

impl ServerContacts {
    fn note_reply(&mut self, reply: Reply<'_>, Sending { now, is_calm, .. }: &Sending<'_>) {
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
        self.last_error = Some((error.to_owned(), *now));
        self.has_succeeded_since = false;
        self.calm_errors += u64::from(*is_calm);
    }
}

impl ContactLog {
    /// `to` is `None` for a Unix socket.
    pub(super) fn connect(&mut self, from: Address, to: Option<IpAddr>, now: Time) {
        self.callers.insert(from);
        let Some(to) = to.filter(|to| is_other_machine(from, *to)) else { return };
        self.links.insert((ip_of(from), to), now);
        let server = self.servers.entry(to).or_default();
        server.last_call = Some(now);
        server.calls_since_answer += 1;
    }

    /// Takes bytes on a connection that their sender has begun.
    pub(super) fn request(&mut self, sending: &Sending<'_>) {
        let Sending { from, port, to, bytes, now, is_calm } = *sending;
        if !is_other_machine(from, to.ip()) {
            return;
        }
        self.links.insert((ip_of(from), to.ip()), now);
        if is_calm && HTTP_REQUESTS.iter().any(|start| bytes.starts_with(start.as_bytes())) {
            self.open_requests.insert((to.ip(), SocketAddr::new(ip_of(from), port)), now);
        }
    }

    pub(super) fn answer(&mut self, sending: &Sending<'_>) {
        let Sending { from, to, bytes, now, .. } = *sending;
        let server = self.servers.entry(ip_of(from)).or_default();
        server.last_answer = Some(now);
        server.calls_since_answer = 0;
        if !is_other_machine(from, to.ip()) {
            return;
        }
        self.links.insert((ip_of(from), to.ip()), now);
        self.open_requests.remove(&(ip_of(from), to));
        server.has_answered_others = true;
        if let Some(reply) = reply_of(bytes) {
            server.note_reply(reply, sending);
        }
    }

    /// A server could not answer the calls that came before it listened.
    pub(super) fn listen(&mut self, server: Address) {
        let server = self.servers.entry(ip_of(server)).or_default();
        server.last_call = None;
        server.calls_since_answer = 0;
    }

    /// Counts the requests that have waited too long. A fault that strikes now excuses the others.
    pub(crate) fn close_requests(&mut self, now: Time) {
        for ((server, _), sent) in std::mem::take(&mut self.open_requests) {
            self.servers.entry(server).or_default().dropped_requests +=
                u64::from(now.since(sent) >= ANSWER_TIME_MAX);
        }
    }

    pub(crate) fn has_connected(&self, node: NodeId) -> bool {
        self.callers.contains(&node.into())
    }

    pub(crate) fn of_server(&self, node: NodeId) -> ServerContacts {
        self.servers.get(&ip_of(node.into())).cloned().unwrap_or_default()
    }

    /// The two ends of each link that was in use at some time from `start` on.
    pub(crate) fn links_since(&self, start: Time) -> impl Iterator<Item = [IpAddr; 2]> {
        self.links.iter().filter(move |(_, last)| **last >= start).map(|((from, to), _)| [*from, *to])
    }
}
