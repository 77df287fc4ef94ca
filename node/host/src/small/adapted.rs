//! A small protocol as a replica.

use std::hash::{Hash, Hasher};

use contract::{
    Channel, Cluster, Command, Control, Effect, Effects, FailureModel, Index, Mark, Membership, NodeId,
    Payload, Recovered, Rejection, Replica, RequestId, Role, SnapshotChunk, Token, View,
};

use super::adapter_state::AdapterState;
use super::{Message, Out, Protocol, Record, Text, Timer};

/// Adapts a [`Protocol`] to the [`Replica`] trait.
#[derive(Clone, Debug)]
pub struct Adapted<P: Protocol> {
    protocol: Text<P>,
    pub(super) out: Out<P>,
}

impl<P: Protocol> PartialEq for Adapted<P> {
    fn eq(&self, other: &Self) -> bool {
        self.out.adapter == other.out.adapter && self.protocol == other.protocol
    }
}

impl<P: Protocol> Eq for Adapted<P> {}

impl<P: Protocol> Hash for Adapted<P> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.protocol, &self.out.adapter).hash(state);
    }
}

impl<P: Protocol> Adapted<P> {
    /// The protocol.
    pub fn protocol(&self) -> &P {
        &self.protocol.0
    }

    /// Passes one event to the protocol, unless the journal has failed.
    fn handle_event(&mut self, fx: &mut Effects<Self>, event: impl FnOnce(&mut P, &mut Out<P>)) {
        if self.out.adapter.failed {
            return;
        }
        std::mem::swap(&mut self.out.fx, fx);
        event(&mut self.protocol.0, &mut self.out);
        // Only a leader sends snapshots, and has reads that wait for a quorum or an entry. If this node is not the
        // leader, cancel its snapshot transfers and reject those reads.
        if !self.leads() {
            self.out.forget_transfers();
            let reason = Rejection::NotLeader { leader: self.protocol.0.leader() };
            self.out.refuse_unconfirmed(reason);
            while let Some((_, request)) = self.out.next_reader(Index(u64::MAX)) {
                self.out.refuse(request, reason);
            }
        }
        std::mem::swap(&mut self.out.fx, fx);
    }

    fn leads(&self) -> bool {
        self.protocol.0.role() == Role::Leader
    }

    /// Why a request is not served here.
    fn refusal(&self) -> Option<Rejection> {
        if self.out.adapter.failed {
            return Some(Rejection::Stopped);
        }
        (!self.leads()).then(|| Rejection::NotLeader { leader: self.protocol.0.leader() })
    }

    fn compact(&mut self, keep: u64, fx: &mut Effects<Self>) {
        self.handle_event(fx, |protocol, out| {
            if let Some(start) = out.compact(out.adapter.durable, keep) {
                protocol.on_log_start(start, out);
            }
        });
    }
}

impl<P: Protocol> Replica for Adapted<P> {
    const NAME: &'static str = P::NAME;
    const CHANNEL: Channel = P::CHANNEL;
    const FAILURES: FailureModel = P::FAILURES;
    const READS_AT_FOLLOWERS: bool = P::READS_AT_FOLLOWERS;
    type Options = P::Options;
    type Message = Message<Text<P::Message>>;
    type Timer = Timer<P::Timer>;
    type Record = Record<Text<P::State>>;

    fn has_own_size(message: &Self::Message) -> bool {
        matches!(message, Message::Said { message: Text(message), size } if *size != size_of_val(message))
    }

    fn start(
        cluster: &Cluster<P::Options>,
        durable: Recovered<Self::Record>,
        fx: &mut Effects<Self>,
    ) -> Self {
        let found = durable.log();
        let state = durable.records.into_iter().rev().find_map(|record| match record {
            Record::State(state) => Some(state),
            Record::Entry(_) | Record::Start { .. } => None,
        });
        let adapter = AdapterState {
            me: cluster.me,
            founders: cluster.founders.clone(),
            keeps: P::keeps(&cluster.options),
            log: found.log,
            state,
            writing: None,
            committed: Default::default(),
            reported_commit: Index::ZERO,
            delivered: durable.applied.index,
            durable: durable.applied,
            readers: Default::default(),
            confirmations: Default::default(),
            incoming: None,
            outgoing: Default::default(),
            failed: false,
        };
        let mut out = Out { adapter, fx: std::mem::take(fx) };
        if found.was_reset {
            out.persist_log_start(durable.applied, true);
        }
        let state = out.adapter.state.clone().map_or_else(Default::default, |Text(state)| state);
        let protocol = Text(P::start(cluster, state, &mut out));
        *fx = std::mem::take(&mut out.fx);
        Self { protocol, out }
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, fx: &mut Effects<Self>) {
        let (epoch, leads) = (self.protocol.0.epoch(), self.leads());
        self.handle_event(fx, |protocol, out| match message {
            Message::Said { message: Text(message), .. } => protocol.on_message(from, message, out),
            Message::Part { epoch: sent, chunk } if sent == epoch && !leads => {
                out.on_part(from, epoch, chunk)
            }
            // Drop the snapshot chunk if it is from another epoch or if this node is the leader. If the sender is still
            // the leader, it will resend the chunk.
            Message::Part { .. } => {}
            Message::Confirm { epoch: asked, round } if asked == epoch => {
                out.fx.send(from, Message::Confirmed { epoch, round }, None);
            }
            // The request is from another epoch, so its sender may no longer be the leader. Do not confirm its
            // leadership.
            Message::Confirm { .. } => {}
            Message::Confirmed { epoch, round } => out.on_confirmed(from, (epoch, round)),
            Message::Lacks { snapshot, offset } => out.on_lacks(from, snapshot, offset),
            Message::Has { snapshot } => {
                out.on_has(from, snapshot);
                protocol.on_snapshot_arrived(from, snapshot.index, out);
            }
        });
    }

    fn on_disconnect(&mut self, peer: NodeId, fx: &mut Effects<Self>) {
        self.handle_event(fx, |protocol, out| protocol.on_disconnect(peer, out));
    }

    fn on_timer(&mut self, timer: Self::Timer, fx: &mut Effects<Self>) {
        self.handle_event(fx, |protocol, out| match timer {
            Timer::Own(timer) => protocol.on_timer(timer, out),
            Timer::Snapshots => out.repeat_parts(),
        });
    }

    fn on_durable(&mut self, token: Token, fx: &mut Effects<Self>) {
        self.handle_event(fx, |protocol, out| {
            if let Some(start) = out.installed(token) {
                return protocol.on_log_start(start, out);
            }
            out.adapter.writing.take_if(|writing| *writing <= token);
            while let Some((_, upto)) = out.adapter.committed.pop_front_if(|(write, _)| *write <= token) {
                out.deliver(upto);
            }
            out.install_after(token);
        });
    }

    fn on_failed(&mut self, _: Token, _: &mut Effects<Self>) {
        self.out.adapter.failed = true;
    }

    fn on_applied(&mut self, _: Index, durable: Mark, fx: &mut Effects<Self>) {
        self.out.adapter.durable = durable;
        let AdapterState { log, keeps, .. } = &self.out.adapter;
        if durable.index.0.saturating_sub(log.start().index.0) > *keeps.end() {
            self.compact(*keeps.start(), fx);
        }
    }

    fn on_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        let epoch = self.protocol.0.epoch();
        self.handle_event(fx, |_, out| out.send_part(to, epoch, chunk));
    }

    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
        if let Some(reason) = self.refusal() {
            return fx.push(Effect::Reject { request, reason });
        }
        self.handle_event(fx, |protocol, out| {
            let proposed = protocol.propose(Payload::Command(command), out);
            out.fx.push(match proposed {
                Ok(mark) => Effect::Proposed { request, mark },
                Err(reason) => Effect::Reject { request, reason },
            });
        });
    }

    fn read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        match self.refusal() {
            // The protocol itself decides which node serves the read.
            Some(Rejection::NotLeader { .. }) if P::READS_AT_FOLLOWERS => {}
            Some(reason) => return fx.push(Effect::Reject { request, reason }),
            None => {}
        }
        self.handle_event(fx, |protocol, out| protocol.read(request, out));
    }

    fn control(&mut self, request: RequestId, control: Control, fx: &mut Effects<Self>) {
        if self.out.adapter.failed {
            return fx.push(Effect::Reject { request, reason: Rejection::Stopped });
        }
        if control == Control::Compact {
            self.compact(0, fx);
            return fx.push(Effect::Controlled { request });
        }
        self.handle_event(fx, |protocol, out| {
            let done = protocol.control(control, out);
            out.fx.push(match done {
                Ok(()) => Effect::Controlled { request },
                Err(reason) => Effect::Reject { request, reason },
            });
        });
    }

    fn view(&self) -> View {
        let (protocol, AdapterState { log, delivered, .. }) = (&self.protocol.0, &self.out.adapter);
        View {
            role: protocol.role(),
            epoch: protocol.epoch(),
            leader: protocol.leader(),
            last: log.last(),
            commit: *delivered,
            broken: protocol.broken(),
        }
    }

    fn membership(&self) -> &Membership {
        &self.out.adapter.founders
    }
}
