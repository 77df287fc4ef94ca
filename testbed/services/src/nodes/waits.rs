//! Tracks unanswered requests and waiting threads, for the evidence of a hang or a stop.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use contract::{NodeId, Time};
use harness::observe;
use harness::report::{Fact, FaultEffect, Violation};
use harness::text::{shown, shown_up_to};
use process::{Awaited, ThreadWait};
use program::ip_of;
use timeline::{Clue, Sentence, sentence};

use super::contacts::Sending;
use super::deployment::Deployment;
use crate::traffic;

/// A shorter wait is no hang.
const WAIT_MIN: Duration = Duration::from_secs(1);
/// The start of a message suffices to recognise it.
const MESSAGE_BYTES_MAX: usize = 512;
const QUOTED_MAX: usize = 80;
/// Evidence names this many waits of each kind.
const WAITS_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct WaitLog {
    /// The latest message of each open connection, by its two ends in ascending order.
    messages: BTreeMap<[SocketAddr; 2], Message>,
    /// The threads of each node at the end of the run.
    threads: Vec<(NodeId, ThreadWait)>,
    /// When each node last went down.
    downs: BTreeMap<NodeId, Time>,
    /// The latest requests that were open at such a time.
    cut_requests: Vec<CutRequest>,
}

struct CutRequest {
    at: Time,
    /// Its sender and its server.
    nodes: [NodeId; 2],
    text: Sentence,
}

struct Message {
    sender: SocketAddr,
    is_of_client: bool,
    at: Time,
    bytes: Vec<u8>,
}

/// A thread that waits on a connection to another node.
struct ConnectionWait<'a> {
    node: NodeId,
    thread: &'a ThreadWait,
    peer: NodeId,
    port: u16,
    /// The time of the latest message, or else of the handshake.
    since: Time,
    /// The latest message, if it is this node's request.
    request: Option<&'a Message>,
}

fn ends(one: SocketAddr, other: SocketAddr) -> [SocketAddr; 2] {
    [one.min(other), one.max(other)]
}

impl WaitLog {
    pub(super) fn send(&mut self, sending: &Sending<'_>, is_accepted: bool) {
        let sender = SocketAddr::new(ip_of(sending.from), sending.port);
        let bytes = sending.bytes[..sending.bytes.len().min(MESSAGE_BYTES_MAX)].to_vec();
        let message = Message { sender, is_of_client: !is_accepted, at: sending.moment.now, bytes };
        self.messages.insert(ends(sender, sending.to), message);
    }

    pub(super) fn close(&mut self, own: SocketAddr, peer: SocketAddr) {
        self.messages.remove(&ends(own, peer));
    }

    /// Notes the open requests to a node that is about to go down. It may have done their work, and never say so.
    pub(crate) fn note_down(&mut self, node: NodeId, deployment: &Deployment) {
        let now = deployment.control.now();
        let last_down = self.downs.insert(node, now);
        let is_open = |ends: &[SocketAddr; 2], message: &Message| {
            let is_to_node = ends.iter().any(|end| *end != message.sender && end.ip() == ip_of(node.into()));
            // A power loss leaves its connections open, with their requests.
            message.is_of_client && is_to_node && Some(message.at) > last_down
        };
        for (_, message) in self.messages.iter().filter(|(ends, message)| is_open(ends, message)) {
            let sender = deployment.expander.nodes().find(|it| ip_of((*it).into()) == message.sender.ip());
            if let (Some(sender), Some(words)) = (sender, message.words()) {
                let text =
                    sentence!("{node} went down before it answered {sender}{words}", node, sender, words);
                self.cut_requests.push(CutRequest { at: now, nodes: [sender, node], text });
            }
        }
        self.cut_requests.drain(..self.cut_requests.len().saturating_sub(WAITS_MAX));
    }

    /// If a finding accuses some nodes, the requests between other nodes say nothing about it.
    pub(crate) fn cut_requests(&self, until: Time, accused: &BTreeSet<NodeId>) -> Vec<Sentence> {
        let is_related = |request: &&CutRequest| {
            let has_accused = request.nodes.iter().any(|node| accused.contains(node));
            request.at <= until && (accused.is_empty() || has_accused)
        };
        self.cut_requests.iter().filter(is_related).map(|request| request.text.clone()).collect()
    }

    pub(super) fn note_threads(&mut self, node: NodeId, threads: Vec<ThreadWait>) {
        self.threads.extend(threads.into_iter().map(|thread| (node, thread)));
    }

    /// Adds the requests and the reads that wait on dead connections. For a `hang`, it adds the other waits too.
    pub(crate) fn add_to(
        &self,
        violation: &mut Violation,
        deployment: &Deployment,
        is_hang: bool,
        now: Time,
    ) {
        let mut dead = Vec::new();
        let mut others = Vec::new();
        for wait in self.connection_waits(deployment).filter(|wait| now.since(wait.since) >= WAIT_MIN) {
            match deployment.writes.borrow().power_loss_after(wait.peer, wait.since) {
                // An event loop also watches the idle connections of its pool.
                Some(at) if wait.request.is_some() || !wait.thread.is_poll => dead.push((at, wait)),
                None if is_hang && wait.request.is_some() => others.push(wait.unanswered()),
                _ => {}
            }
        }
        // A server's thread for a dead client is mostly harmless, unless no client hangs.
        if dead.iter().any(|(_, wait)| wait.request.is_some()) {
            dead.retain(|(_, wait)| wait.request.is_some());
        }
        // The connections of a pool would all say the same.
        dead.dedup_by_key(|(_, wait)| {
            (wait.node, wait.thread.thread, wait.peer, wait.request.and_then(Message::words))
        });
        for (at, wait) in dead.iter().take(WAITS_MAX) {
            let fact = wait.dead_since(*at);
            let text = Sentence::join(fact.lines(), "\n").for_people(&deployment.expander.names);
            let mut clue = Clue::new(*at, wait.peer, text);
            clue.is_direct = true;
            observe::of_guests(&deployment.control.recorder, *at, |guests| guests.clues.push(clue));
            violation.add(fact);
        }
        if is_hang {
            others.extend(self.lock_waits());
            violation.add_all(others.into_iter().take(WAITS_MAX));
        }
    }

    fn connection_waits<'a>(
        &'a self,
        deployment: &'a Deployment,
    ) -> impl Iterator<Item = ConnectionWait<'a>> {
        let wait = move |node: NodeId, thread: &'a ThreadWait, awaited: &Awaited| {
            let Awaited::Connection { port, peer: address } = *awaited else { return None };
            let peer =
                deployment.expander.nodes().find(|it| *it != node && ip_of((*it).into()) == address.ip())?;
            let own = SocketAddr::new(ip_of(node.into()), port);
            let message = self.messages.get(&ends(own, address));
            let connected = || deployment.contacts.borrow().connections(node, peer).map(|(_, latest)| latest);
            let since = message.map(|message| message.at).or_else(connected)?;
            let request = message.filter(|message| message.sender == own && message.is_of_client);
            Some(ConnectionWait { node, thread, peer, port: address.port(), since, request })
        };
        self.threads.iter().flat_map(move |(node, thread)| {
            thread.awaited.iter().filter_map(move |awaited| wait(*node, thread, awaited))
        })
    }

    fn lock_waits(&self) -> impl Iterator<Item = Sentence> {
        self.threads.iter().filter_map(|(node, thread)| match (thread.call, &thread.awaited[..]) {
            ("flock" | "fcntl", [Awaited::File(path)]) => {
                let path = shown(&path.to_string_lossy());
                Some(sentence!("{who} for the lock of {path}", who = who(*node, thread)))
            }
            _ => None,
        })
    }

    /// The calls in which a node's threads are. A deadlock shows as nothing but `futex`.
    pub(crate) fn calls_of(&self, node: NodeId) -> Option<Sentence> {
        let mut counts: BTreeMap<_, u32> = BTreeMap::new();
        for (_, thread) in self.threads.iter().filter(|(of, _)| *of == node) {
            *counts.entry(thread.call).or_default() += 1;
        }
        let calls = Vec::from_iter(counts.iter().map(|(call, threads)| format!("{threads} in {call}")));
        (!calls.is_empty())
            .then(|| sentence!("the threads of {node} at the end: {calls}", node, calls = calls.join(", ")))
    }
}

fn who(node: NodeId, ThreadWait { thread, name, call, .. }: &ThreadWait) -> Sentence {
    sentence!("thread {thread} ({name}) of {node} waits in {call}", name = Sentence::quote(shown(name)), node)
}

impl Message {
    /// Its text after a colon, if it is readable.
    fn words(&self) -> Option<Sentence> {
        let words = traffic::request_words(&self.bytes)?;
        Some(sentence!(": {words}", words = Sentence::quote(shown_up_to(&words, QUOTED_MAX))))
    }
}

impl ConnectionWait<'_> {
    fn unanswered(&self) -> Sentence {
        let Self { node, thread, peer, port, since, .. } = *self;
        let words = self.request.and_then(Message::words).unwrap_or_default();
        sentence!(
            "{who} for {peer}:{port} to answer its request of {since}{words}",
            who = who(node, thread),
            peer,
            since,
            words
        )
    }

    fn dead_since(&self, at: Time) -> Fact {
        let Self { node, thread, peer, port, since, .. } = *self;
        let statement = sentence!(
            "{node} still waits on a connection to {peer}:{port}, which lost power at {at}:",
            node,
            peer,
            at
        );
        let mut details = vec![who(node, thread)];
        if self.request.is_some() {
            let words = self.request.and_then(Message::words).unwrap_or_default();
            details.push(sentence!("its request of {since} has no answer{words}", since, words));
        }
        details
            .push("a power loss closes no connection; only a timeout or a keep-alive ends this wait".into());
        Fact::DeadConnection(FaultEffect::new(peer, at, statement, details))
    }
}
