//! The subject `cluster`: hosts and the links between them.

mod clients;
mod clocks;
mod commands;
mod figure;
mod output;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::rc::Rc;

use contract::figure::Figure;
use contract::kv::Op;
use contract::{Channel, Effect, NodeId, Profile, Replica, Request, View};
use protocols::any::{AnyMessage, AnyReplica, AnyTimer};
use timeline::{Stage, What};

use self::clients::Clients;
use self::clocks::Clocks;
use self::output::{OutgoingMessageDisplay, show};
use crate::by_hand::{Fx, Host, Outgoing};
use crate::protocol::Protocol;
use crate::subject::{CommandResult, Subject, words};
use crate::syntax::Argument;

type Link = (NodeId, NodeId);

/// One cluster of a script.
pub(crate) struct ScriptCluster {
    protocol: &'static Protocol,
    profile: Profile<AnyTimer>,
    clocks: Clocks,
    /// `None` unless the script asks for a verdict on its operations.
    clients: Option<Clients>,
    stage: Stage,
    hosts: BTreeMap<NodeId, Host<AnyReplica>>,
    down: BTreeSet<NodeId>,
    isolated: BTreeSet<NodeId>,
    /// The indices of the isolations' bands in the timeline.
    isolations: Vec<usize>,
    holds_writes: BTreeSet<NodeId>,
    holds_work: BTreeSet<NodeId>,
    links: BTreeMap<Link, VecDeque<Outgoing<AnyMessage>>>,
    /// The streams that their senders consider open, if the protocol uses streams.
    streams: BTreeSet<Link>,
    requests: u64,
    /// The last request for a protocol that answers without a service.
    sent: Option<Request<Op>>,
    output: String,
}

fn goes_to_outbox(effect: &Effect<AnyReplica>) -> bool {
    matches!(effect, Effect::Send { .. } | Effect::Disconnect { .. })
}

impl Subject for ScriptCluster {
    fn stage(&self) -> &Stage {
        &self.stage
    }

    fn execute(&mut self, name: &str, arguments: &[Argument]) -> CommandResult<String> {
        self.run_command(name, &Vec::from_iter(words(arguments).iter().map(String::as_str)))?;
        Ok(std::mem::take(&mut self.output))
    }

    fn figure(&mut self) -> Figure {
        self.replicas_figure()
    }

    fn has_narrator(&self) -> bool {
        true
    }

    fn bare_answer(&self) -> Option<String> {
        self.clients.as_ref()?.operations.latest_value()
    }

    fn judge(&self) {
        self.clients.iter().for_each(|clients| clients.operations.judge(&self.stage));
    }
}

impl ScriptCluster {
    fn new(protocol: &'static Protocol, profile: Profile<AnyTimer>, stage: Stage) -> Self {
        Self {
            protocol,
            profile,
            clocks: Clocks::default(),
            clients: None,
            stage,
            isolations: Vec::new(),
            hosts: BTreeMap::new(),
            down: BTreeSet::new(),
            isolated: BTreeSet::new(),
            holds_writes: BTreeSet::new(),
            holds_work: BTreeSet::new(),
            links: BTreeMap::new(),
            streams: BTreeSet::new(),
            requests: 0,
            sent: None,
            output: String::new(),
        }
    }

    fn host(&mut self, id: NodeId) -> &mut Host<AnyReplica> {
        self.hosts.get_mut(&id).expect("the node should exist: its id was validated during parsing")
    }

    /// Prints an event and the replica's effects, and queues the messages that it sent.
    fn print_event(&mut self, id: NodeId, what: &str, before: Option<View>, effects: &Fx<AnyReplica>) {
        let host = &self.hosts[&id];
        let after = host.replica().view();
        let _ = writeln!(self.output, "{id} {what}");
        for line in effects.iter().filter_map(show) {
            let _ = writeln!(self.output, "  {line}");
        }
        if before.is_none_or(|before| (before.role, before.epoch) != (after.role, after.epoch)) {
            let _ = writeln!(self.output, "  is {after}");
        }
        self.queue_outbox(id);
        for effect in effects {
            if let Effect::ReadAt { .. } | Effect::Reply { .. } | Effect::Reject { .. } = effect {
                self.stage.prompt(id, format!("ends a request: {}", show(effect).unwrap_or_default()));
            }
            if let Effect::Reject { reason, .. } = effect {
                let line = What::Log(Rc::new(format!("rejects a request: {reason}")));
                self.stage.now(|timeline, at| timeline.push(at, Some(id.into()), line));
            }
            self.clocks.observe(id, effect);
            self.clients.iter_mut().for_each(|clients| clients.observe(&self.stage, effect));
        }
    }

    /// Moves a node's released messages and stream breaks to its links.
    fn queue_outbox(&mut self, id: NodeId) {
        for (to, outgoing) in self.host(id).take_outbox() {
            if let Outgoing::Message(message) = &outgoing {
                self.stage.send(id, to, format!("{message:#}"));
                if self.profile.channel == Channel::Stream {
                    self.streams.extend([(id, to), (to, id)]);
                }
            } else if self.streams.remove(&(id, to)) {
                // This node closed the connection. Drop the messages in flight from the peer. The peer still receives
                // the messages already sent to it, followed by the close notice.
                self.lose((to, id), usize::MAX);
            } else {
                // The stream is already closed, so the peer needs no second notice.
                continue;
            }
            self.links.entry((id, to)).or_default().push_back(outgoing);
        }
    }

    /// Drops the oldest `count` messages queued on a link.
    fn lose(&mut self, (from, to): Link, count: usize) {
        let queue = self.links.entry((from, to)).or_default();
        for outgoing in queue.drain(..count.min(queue.len())) {
            self.stage.step();
            self.stage.lose(from, to, format!("{:#}", OutgoingMessageDisplay(&outgoing)));
            let _ = writeln!(self.output, "{from}->{to} lost: {}", OutgoingMessageDisplay(&outgoing));
        }
    }

    /// Notifies a node that its stream to a peer broke.
    fn disconnected(&mut self, id: NodeId, peer: NodeId) {
        if self.streams.remove(&(id, peer)) && !self.down.contains(&id) {
            let what = format!("is disconnected from {peer}");
            self.handle_local_event(id, (&what, &what), |host| host.disconnected(peer));
        }
    }

    /// Breaks the streams of a node that goes down.
    fn break_streams(&mut self, id: NodeId) {
        for link in self.busy_links() {
            if self.profile.channel == Channel::Stream && (link.0 == id || link.1 == id) {
                self.lose(link, usize::MAX);
            }
        }
        self.streams.retain(|(from, _)| *from != id);
    }

    /// Handles an event other than a message. `what` describes it in the output, and `story` in the timeline.
    fn handle_local_event(
        &mut self,
        id: NodeId,
        (what, story): (&str, &str),
        action: impl FnOnce(&mut Host<AnyReplica>) -> Fx<AnyReplica>,
    ) {
        self.stage.step();
        self.stage.prompt(id, story);
        self.handle_event(id, what, action);
    }

    fn handle_event(
        &mut self,
        id: NodeId,
        what: &str,
        action: impl FnOnce(&mut Host<AnyReplica>) -> Fx<AnyReplica>,
    ) {
        let host = self.host(id);
        let before = host.replica().view();
        let effects = action(host);
        self.print_event(id, what, Some(before), &effects);
        self.complete(id);
    }

    /// Completes a node's pending writes and service work, unless the script holds them.
    fn complete(&mut self, id: NodeId) {
        loop {
            let (holds_writes, holds_work) = (self.holds_writes.contains(&id), self.holds_work.contains(&id));
            if !holds_writes && self.complete_write(id) || !holds_work && self.complete_work(id) {
                continue;
            }
            break;
        }
        if let Some(clients) = &mut self.clients {
            clients.answer(&self.stage, id, &self.hosts[&id].state);
        }
    }

    fn complete_write(&mut self, id: NodeId) -> bool {
        let host = self.host(id);
        let before = host.replica().view();
        let Some((token, effects)) = host.complete_write() else { return false };
        // Some messages wait for a write to become durable. This write released such messages if the outbox holds more
        // than `effects` added.
        let released = host.outbox.len() > effects.iter().filter(|effect| goes_to_outbox(effect)).count();
        self.queue_outbox(id);
        if released || !effects.is_empty() {
            self.print_event(id, &format!("{token} is durable"), Some(before), &effects);
        }
        true
    }

    fn complete_work(&mut self, id: NodeId) -> bool {
        let host = self.host(id);
        let before = host.replica().view();
        let Some(effects) = host.complete_work() else { return false };
        if !effects.is_empty() {
            self.print_event(id, "service done", Some(before), &effects);
        }
        true
    }

    fn deliver(&mut self, (from, to): Link, count: usize) {
        for _ in 0..count {
            if self.is_stuck((from, to)) {
                return;
            }
            let Some(outgoing) = self.links.get_mut(&(from, to)).and_then(VecDeque::pop_front) else {
                return;
            };
            if self.is_cut((from, to)) || self.down.contains(&to) {
                self.stage.step();
                self.stage.lose(from, to, format!("{:#}", OutgoingMessageDisplay(&outgoing)));
                let _ = writeln!(self.output, "{from}->{to} lost: {}", OutgoingMessageDisplay(&outgoing));
                continue;
            }
            let Outgoing::Message(message) = outgoing else {
                self.lose((to, from), usize::MAX);
                self.disconnected(to, from);
                continue;
            };
            let what = format!("<- {from} {message}");
            self.stage.step();
            self.stage.receive(from, to, format!("{message:#}"));
            self.handle_event(to, &what, |host| host.message(from, message));
        }
    }

    fn busy_links(&self) -> Vec<Link> {
        self.links.iter().filter(|(_, queue)| !queue.is_empty()).map(|(link, _)| *link).collect()
    }

    fn is_cut(&self, (from, to): Link) -> bool {
        [from, to].iter().any(|id| self.isolated.contains(id))
    }

    /// Whether a link holds its messages. A cut stream retransmits until it breaks, so it loses nothing.
    fn is_stuck(&self, link: Link) -> bool {
        self.profile.channel == Channel::Stream && self.is_cut(link)
    }

    fn crash(&mut self, id: NodeId) {
        if self.down.insert(id) {
            self.stage.step();
            self.stage.now(|timeline, at| {
                timeline.down(at, id, "loses power, and every write under way".to_owned())
            });
        }
        self.clocks.stop(id);
        self.clients.iter_mut().for_each(|clients| clients.lose(&self.stage, id));
        self.break_streams(id);
    }

    fn restart(&mut self, id: NodeId) {
        self.crash(id);
        self.stage.step();
        self.stage.now(|timeline, at| timeline.up(at, id));
        let host =
            self.hosts.remove(&id).expect("the node should exist: its id was validated during parsing");
        let (host, effects) = host.restart(0, 0);
        self.hosts.insert(id, host);
        for peer in self.hosts.keys().copied().collect::<Vec<_>>() {
            self.disconnected(peer, id);
        }
        self.down.remove(&id);
        self.print_event(id, "restarts", None, &effects);
        self.complete(id);
    }
}
