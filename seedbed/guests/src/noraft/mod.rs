//! The crate `noraft` (Takeru Ohta, MIT), unchanged, as a [`Protocol`].
//!
//! The crate makes the decisions, and this adapter executes its actions. The crate assumes that each action completes
//! at once, which [`Out`] allows.
//!
//! # What is left to the adapter
//!
//! - **Commands.** The crate's log holds none. They travel beside its messages, and [`Out::log`] stores them.
//! - **Reads.** A majority confirms the leader for each read (`Out::confirm_read`).
//! - **Memberships.** They are fixed, although the crate has joint consensus. Reconfigurations and leadership transfers
//!   are refused.
//! - **Durations in options.** They are numbers of milliseconds, because the `"150ms"` syntax is private to
//!   `protocols`.
//! - **Planted bugs.** Three apply: `vote-not-durable`, `ack-before-durable` and `read-without-quorum`.
//!
//! # Findings
//!
//! No violation of Raft was found in version 0.7.1. All 1 000 seeds of `seedbed/guests/scenarios/noraft/swarm.toml` pass
//! (`--seeds 0..1000`). So do all 61 268 states with one term and one crash (`--writes 0 --epochs 1`, with
//! `trim-in-flight = false`).
//!
//! The only finding concerns cost: the leader resends entries that are already in flight. By default the adapter
//! suppresses them. `flight.rs` has the figures.

mod convert;
mod flight;
mod options;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use contract::{Bug, Cluster, Entry, Epoch, Mark, NodeId, Payload, Rejection, RequestId, Role, WireSize};
use host::small::{Out, Protocol};
use noraft::{Action, Log, LogEntries, LogEntry, Term};

pub use options::Options;

use flight::InFlightAppends;

/// A member's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The heartbeat timer on a leader, and the election timeout on other members.
    Election,
    /// The leader's retransmission timer.
    Flight,
}

/// The crate's message, plus the commands that it omits.
#[derive(Clone, Debug)]
pub struct Message {
    raft: noraft::Message,
    /// The entries of an append, with their commands.
    entries: Vec<Entry>,
}

/// A member. See the [module](self).
#[derive(Clone, Debug)]
pub struct Noraft {
    cluster: Arc<Cluster<Options>>,
    node: noraft::Node,
    flight: InFlightAppends,
    /// The violated invariant that made the crate give up, if any.
    broken: Option<&'static str>,
}

impl Protocol for Noraft {
    const NAME: &'static str = "noraft";
    type Options = Options;
    type Message = Message;
    type Timer = Timer;
    type State = (Epoch, Option<NodeId>);

    fn start(cluster: &Cluster<Options>, (term, vote): Self::State, out: &mut Out<Self>) -> Self {
        let start = out.log().start();
        let entries = convert::shape(start, out.log().entries_behind(start.index));
        let log = Log::new(convert::config(&cluster.founders), entries);
        let (me, vote) = (convert::id(cluster.me), vote.map(convert::id));
        let node = noraft::Node::restart(me, Term::new(term.0), vote, log);
        let mut member = Self {
            cluster: Arc::new(cluster.clone()),
            node,
            flight: InFlightAppends::default(),
            broken: None,
        };
        member.act(&[], out);
        member
    }

    fn on_message(&mut self, _: NodeId, message: Message, out: &mut Out<Self>) {
        if self.broken.is_none() && self.node.handle_message(&message.raft).is_err() {
            self.broken = Some("a leader's log agrees with what a snapshot holds");
        }
        self.act(&message.entries, out);
    }

    fn on_timer(&mut self, timer: Timer, out: &mut Out<Self>) {
        match timer {
            _ if self.broken.is_some() => return,
            Timer::Flight => self.flight = InFlightAppends::default(),
            Timer::Election => self.node.handle_election_timeout(),
        }
        self.act(&[], out);
    }

    fn on_log_start(&mut self, start: Mark, out: &mut Out<Self>) {
        let config = convert::config(&self.cluster.founders);
        let is_installed = self.node.handle_snapshot_installed(convert::position(start), config);
        assert!(is_installed, "noraft rejected a snapshot of committed entries");
        self.act(&[], out);
    }

    fn propose(&mut self, payload: Payload, out: &mut Out<Self>) -> Result<Mark, Rejection> {
        let waiting = self.node.log().last_position().index.get() - self.node.commit_index().get();
        if self.broken.is_some() {
            return Err(Rejection::Stopped);
        }
        if waiting >= self.cluster.options.max_uncommitted {
            return Err(Rejection::Overloaded);
        }
        let mark = convert::mark(self.node.propose_command());
        self.act(&[Entry { mark, payload }], out);
        Ok(mark)
    }

    fn read(&mut self, request: RequestId, out: &mut Out<Self>) {
        match self.cluster.bugs.has(Bug::ReadWithoutQuorum) {
            true => out.serve_read(request, out.read_index(self.epoch())),
            false => out.confirm_read(request, self.epoch()),
        }
    }

    fn role(&self) -> Role {
        convert::role(self.node.role())
    }

    fn epoch(&self) -> Epoch {
        convert::epoch(self.node.current_term())
    }

    /// The likely leader. The crate records any leader that it hears from as its vote.
    fn leader(&self) -> Option<NodeId> {
        let voted = self.node.voted_for().map(convert::node);
        voted.filter(|node| *node != self.cluster.me || self.role() == Role::Leader)
    }

    fn broken(&self) -> Option<&'static str> {
        self.broken
    }

    fn keeps(options: &Options) -> RangeInclusive<u64> {
        options.keep_entries..=options.snapshot_entries
    }

    fn wire_size(message: &Message) -> usize {
        32 + message.entries.iter().map(WireSize::wire_size).sum::<usize>()
    }
}

impl Noraft {
    /// Executes the crate's pending actions. `fresh` are the entries that came with the event.
    fn act(&mut self, fresh: &[Entry], out: &mut Out<Self>) {
        for action in std::mem::take(self.node.actions_mut()) {
            match action {
                Action::SetElectionTimeout => out.set_timer(Timer::Election, self.timeout()),
                Action::SaveCurrentTerm | Action::SaveVotedFor => {
                    out.save((self.epoch(), self.node.voted_for().map(convert::node)));
                }
                Action::AppendLogEntries(entries) => append(&entries, fresh, out),
                Action::BroadcastMessage(message) => {
                    if let noraft::Message::AppendEntriesCall { entries, .. } = &message {
                        self.note_broadcast(entries);
                    }
                    for peer in self.node.peers() {
                        self.send(convert::node(peer), message.clone(), out);
                    }
                }
                Action::SendMessage(to, mut message) => {
                    let to = convert::node(to);
                    if let noraft::Message::AppendEntriesCall { entries, .. } = &mut message {
                        let Some(due) = self.trim(to, entries.clone()) else { continue };
                        *entries = due;
                    }
                    self.send(to, message, out);
                }
                Action::InstallSnapshot(to) => out.send_snapshot(convert::node(to)),
            }
        }
        out.commit(convert::index(self.node.commit_index()));
        self.watch_flight(out);
    }

    fn timeout(&self) -> RangeInclusive<Duration> {
        let Options { election_timeout_ms: (min, max), heartbeat_ms, .. } = self.cluster.options;
        let (min, max) = if self.node.role().is_leader() { (heartbeat_ms, heartbeat_ms) } else { (min, max) };
        Duration::from_millis(min)..=Duration::from_millis(max)
    }

    fn send(&self, to: NodeId, raft: noraft::Message, out: &mut Out<Self>) {
        let (mut entries, mut skips_sync) = (Vec::new(), false);
        match &raft {
            noraft::Message::AppendEntriesCall { entries: due, .. } => {
                let following = out.log().entries_behind(convert::index(due.prev_position().index));
                entries.extend(following.iter().take(due.len()).cloned());
            }
            noraft::Message::RequestVoteReply { .. } => {
                skips_sync = self.cluster.bugs.has(Bug::VoteNotDurable)
            }
            noraft::Message::AppendEntriesReply { .. } => {
                skips_sync = self.cluster.bugs.has(Bug::AckBeforeDurable)
            }
            noraft::Message::RequestVoteCall { .. } => {}
        }
        let send = if skips_sync { Out::send_at_once } else { Out::send };
        send(out, to, Message { raft, entries });
    }
}

/// Copies the crate's new entries into the log, with their commands from `fresh`.
fn append(entries: &LogEntries, fresh: &[Entry], out: &mut Out<Noraft>) {
    for (position, shape) in entries.iter_with_positions() {
        let mark = convert::mark(position);
        if !out.log().holds(mark) {
            let payload = match shape {
                LogEntry::Term(_) => Payload::Noop,
                _ => fresh
                    .iter()
                    .find(|entry| entry.mark == mark)
                    .expect("every command that noraft appends should come from the message or proposal being handled")
                    .payload
                    .clone(),
            };
            out.append([Entry { mark, payload }]);
        }
    }
}
