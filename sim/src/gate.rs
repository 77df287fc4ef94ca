//! Gates hold back an endpoint's events while it is busy or paused.
//!
//! Messages, timers, wake-ups and disconnections wait at the gate in order. Timers go first, so a node notices that a
//! lease expired during a pause before it serves a request. One queued event per gate admits them one at a time.

use std::collections::VecDeque;
use std::task::Waker;

use contract::Time;

use crate::config::CpuConfig;
use crate::kernel::{Incarnation, KernelState};
use crate::latency::nanos;
use crate::machine::OutgoingMessage;
use crate::queue::QueuedEventKind;
use crate::slab::SlabTicket;

/// An event that waits at a gate.
#[derive(Debug)]
pub(crate) enum HeldEvent {
    Event(QueuedEventKind, SlabTicket),
    /// The waker of a task whose disk request has completed.
    Wake(Waker),
}

#[derive(Debug, Default)]
struct EventGate {
    paused: bool,
    busy_until: u64,
    /// A fault's slowdown: a factor on the configured cost in thousandths, and extra nanoseconds per message.
    slow: Option<(u64, u64)>,
    timers: VecDeque<SlabTicket>,
    inbox: VecDeque<HeldEvent>,
    /// An event is queued that opens it.
    opening: bool,
    /// Counted in [`EventGates::shut`].
    shut: bool,
}

#[derive(Debug)]
pub(crate) struct EventGates {
    cpu: CpuConfig,
    /// How many gates are paused, slowed down or have something waiting.
    shut: usize,
    /// Whether all nodes have a CPU cost.
    costly: bool,
    /// Events always wait, until a [machine](crate::machine) admits them. The clients then share a last gate.
    all_shut: bool,
    nodes: usize,
    /// The nodes' gates come first. A client gets one when it is first paused.
    gates: Vec<EventGate>,
}

impl EventGates {
    pub(crate) fn new(cpu: CpuConfig, nodes: usize) -> Self {
        let mut gates = Vec::new();
        gates.resize_with(nodes, EventGate::default);
        Self { cpu, shut: 0, costly: !cpu.is_free(), all_shut: false, nodes, gates }
    }

    /// Hands the gates over to a machine.
    pub(crate) fn shut_all(&mut self) {
        (self.costly, self.all_shut) = (true, true);
        self.gates.push(EventGate::default());
    }

    /// Keeps all nodes but one busy until a time.
    pub(crate) fn delay_others(&mut self, first: usize, until: Time) {
        // Only with a cost does the kernel ask whether a node is busy.
        self.costly = true;
        for (_, gate) in self.gates.iter_mut().enumerate().filter(|(slot, _)| *slot != first) {
            gate.busy_until = until.0;
        }
    }

    /// Whether any gate may hold events.
    #[inline]
    pub(crate) fn any(&self) -> bool {
        self.costly || self.shut > 0
    }

    fn update(&mut self, endpoint: u32) {
        let gate = &mut self.gates[endpoint as usize];
        let shut = gate.paused || gate.slow.is_some() || !gate.inbox.is_empty() || !gate.timers.is_empty();
        if shut != gate.shut {
            gate.shut = shut;
            if shut { self.shut += 1 } else { self.shut -= 1 }
        }
    }

    /// Whether an endpoint's events must wait now. Clients wait only on a machine, or for a pause.
    pub(crate) fn is_shut(&self, endpoint: u32, now: Time) -> bool {
        self.all_shut
            || self.gates.get(endpoint as usize).is_some_and(|gate| {
                gate.paused || gate.busy_until > now.0 || !gate.inbox.is_empty() || !gate.timers.is_empty()
            })
    }

    /// Holds an event. Returns when to open the gate, unless that is already scheduled.
    pub(crate) fn hold(&mut self, endpoint: u32, pending: HeldEvent, now: Time) -> Option<Time> {
        let endpoint = endpoint.min(self.gates.len() as u32 - 1);
        let gate = &mut self.gates[endpoint as usize];
        match pending {
            HeldEvent::Event(QueuedEventKind::Timer, ticket) => gate.timers.push_back(ticket),
            pending => gate.inbox.push_back(pending),
        }
        let opens = gate.opens(now);
        self.update(endpoint);
        opens
    }

    /// Opens the gate. Returns the admitted event, and when to open it again.
    pub(crate) fn open(&mut self, endpoint: u32, now: Time) -> (Option<HeldEvent>, Option<Time>) {
        let gate = &mut self.gates[endpoint as usize];
        gate.opening = false;
        let first = if gate.busy_until <= now.0 { self.admit(endpoint) } else { None };
        let opens = self.gates[endpoint as usize].opens(now);
        self.update(endpoint);
        (first, opens)
    }

    /// How many events could pass a gate now.
    pub(crate) fn admissible(&self, gate: u32) -> usize {
        let running = self.gates.get(gate as usize).filter(|gate| !gate.paused);
        running.map_or(0, |gate| gate.timers.len() + gate.inbox.len())
    }

    /// Takes the next event, unless the endpoint is paused.
    pub(crate) fn admit(&mut self, gate: u32) -> Option<HeldEvent> {
        let gate = Some(&mut self.gates[gate as usize]).filter(|gate| !gate.paused)?;
        let timer = gate.timers.pop_front().map(|ticket| HeldEvent::Event(QueuedEventKind::Timer, ticket));
        timer.or_else(|| gate.inbox.pop_front())
    }

    /// The nanoseconds that a message costs an endpoint.
    fn cost(&self, endpoint: u32, bytes: usize) -> u64 {
        let Some(gate) = self.gates[..self.nodes].get(endpoint as usize) else { return 0 };
        let own = nanos(self.cpu.per_message) + bytes as u64 * self.cpu.ps_per_byte / 1000;
        gate.slow.map_or(own, |(permille, extra)| own * permille / 1000 + extra)
    }

    /// Keeps an endpoint busy for longer. Returns the nanoseconds until it is free.
    fn occupy(&mut self, endpoint: u32, now: Time, cost: u64) -> u64 {
        let Some(gate) = self.gates.get_mut(endpoint as usize) else { return 0 };
        if cost == 0 && gate.busy_until <= now.0 {
            return 0;
        }
        gate.busy_until = gate.busy_until.max(now.0) + cost;
        gate.busy_until - now.0
    }

    /// Pauses an endpoint. Returns whether it was running.
    pub(crate) fn pause(&mut self, endpoint: u32) -> bool {
        self.gates.resize_with(self.gates.len().max(endpoint as usize + 1), EventGate::default);
        let was_running = !std::mem::replace(&mut self.gates[endpoint as usize].paused, true);
        self.update(endpoint);
        was_running
    }

    /// Resumes an endpoint. Returns when to open its gate.
    pub(crate) fn resume(&mut self, endpoint: u32, now: Time) -> Option<Time> {
        let gate = &mut self.gates[endpoint as usize];
        gate.paused = false;
        let opens = gate.opens(now);
        self.update(endpoint);
        opens
    }

    /// The endpoint is gone: nothing keeps it busy any more.
    pub(crate) fn crash(&mut self, endpoint: u32, now: Time) -> Option<Time> {
        self.gates[endpoint as usize].busy_until = 0;
        self.resume(endpoint, now)
    }

    /// Sets or clears the CPU slowdown. Returns the previous one.
    pub(crate) fn slow(&mut self, endpoint: u32, slow: Option<(u64, u64)>) -> Option<(u64, u64)> {
        let before = std::mem::replace(&mut self.gates[endpoint as usize].slow, slow);
        self.update(endpoint);
        before
    }
}

impl EventGate {
    /// When an event must open the gate, unless one is queued or nothing waits.
    fn opens(&mut self, now: Time) -> Option<Time> {
        if self.paused || self.opening || self.inbox.is_empty() && self.timers.is_empty() {
            return None;
        }
        self.opening = true;
        Some(Time(self.busy_until.max(now.0)))
    }
}

impl KernelState {
    /// Charges CPU time for a message. Returns the nanoseconds by which that delays its departure.
    pub(crate) fn charge(&mut self, endpoint: u32, bytes: usize) -> u64 {
        let cost = self.gates.cost(endpoint, bytes);
        if self.machine.is_some() {
            self.spend(endpoint, |_| cost);
            return 0;
        }
        self.gates.occupy(endpoint, self.now, cost)
    }

    /// Puts a message on its way.
    #[inline]
    pub(crate) fn dispatch_message(
        &mut self,
        link: (u32, u32),
        (arrival, tie): (Time, u32),
        topic: QueuedEventKind,
        ticket: SlabTicket,
    ) {
        match self.machine {
            None => self.queue.push(arrival, tie, topic, ticket),
            Some(_) => self.depart(OutgoingMessage { link, latency: arrival.0 - self.now.0, topic, ticket }),
        }
    }

    /// Holds a timer or wake-up if its endpoint's gate is shut. Returns whether it did.
    pub(crate) fn holds_back(&mut self, topic: QueuedEventKind, ticket: SlabTicket) -> bool {
        let endpoint = match topic {
            QueuedEventKind::Timer => self.timers.endpoint(ticket),
            QueuedEventKind::Sleep => match self.sleepers.get_mut(ticket) {
                Some(sleeper) => sleeper.owner.endpoint,
                None => return false,
            },
            _ => return false,
        };
        // A busy or paused endpoint handles its timers late. A machine does not delay a client's timers: they model a
        // waiting user, who needs no CPU.
        let needs_no_cpu = self.machine.is_some() && endpoint as usize >= self.disks.len();
        let shut = !needs_no_cpu && self.gates.is_shut(endpoint, self.now);
        if shut {
            self.hold(endpoint, HeldEvent::Event(topic, ticket));
        }
        shut
    }

    pub(crate) fn hold(&mut self, endpoint: u32, pending: HeldEvent) {
        let opens = self.gates.hold(endpoint, pending, self.now);
        self.gate_opens(endpoint, opens);
    }

    pub(crate) fn gate_opens(&mut self, endpoint: u32, at: Option<Time>) {
        if self.machine.is_some() {
            self.wake_endpoint(endpoint);
        } else if let Some(at) = at {
            self.queue.push(at, 0, QueuedEventKind::Gate, SlabTicket { slot: endpoint, generation: 0 });
        }
    }

    /// Opens a gate and returns the admitted event.
    pub(crate) fn gate_pops(&mut self, endpoint: u32) -> Option<HeldEvent> {
        if self.machine.is_some() {
            return self.advance_thread(endpoint);
        }
        let (pending, opens) = self.gates.open(endpoint, self.now);
        self.gate_opens(endpoint, opens);
        pending
    }

    /// Pauses a node or a client, unless it is down or already paused.
    pub(crate) fn pause(&mut self, node: u32, clock_stops: bool) -> Option<Incarnation> {
        if !self.is_up(node) || !self.gates.pause(node) {
            return None;
        }
        self.endpoints[node as usize].paused = Some((self.now, clock_stops));
        Some(Incarnation { endpoint: node, number: self.endpoints[node as usize].incarnation })
    }

    /// Resumes a paused node, unless it has crashed since.
    pub(crate) fn resume(&mut self, paused: Incarnation) {
        let node = paused.endpoint;
        let since = self.endpoints[node as usize].paused.filter(|_| self.is_alive(paused));
        let Some((since, clock_stops)) = since else { return };
        self.endpoints[node as usize].paused = None;
        if clock_stops {
            let stood = self.now.since(since);
            self.timers.postpone(node, stood);
            let endpoint = &mut self.endpoints[node as usize];
            endpoint.frozen += stood;
            endpoint.clock.jump(self.now, -(nanos(stood) as i64));
        }
        let opens = self.gates.resume(node, self.now);
        self.gate_opens(node, opens);
    }
}
