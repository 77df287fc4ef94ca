//! A host for one replica that is driven by hand. A script or a test decides when a write becomes durable, an entry is
//! applied or a snapshot chunk is read.
//!
//! The service's state is the list of all entries it has applied, so that two states can be compared
//! entry by entry.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use contract::{
    Cluster, Command, Control, Effect, Entry, Index, JournalRecord, Mark, NoObserver, NodeId, Observer,
    Recovered, Replica, RequestId, SnapshotChunk, Token, View,
};
use host::{Action, Driver, Outgoing as Snapshot, Work, Write};

/// The size of a snapshot chunk, in bytes. It is small, so that a snapshot has many chunks.
const CHUNK_BYTES: usize = 24;
/// The minimum number of records in a journal segment. The journal purges whole segments.
const SEGMENT_RECORDS: usize = 4;

/// The effects of one event of a replica.
pub type Fx<R> = Vec<Effect<R>>;

/// A host's output to a peer.
#[derive(Clone)]
pub enum Outgoing<M> {
    /// A message.
    Message(M),
    /// The host breaks the stream.
    Break,
}

/// A replica with its journal and its service. Each method returns the replica's effects.
pub struct Host<R: Replica> {
    /// The replica's group and options.
    pub cluster: Cluster<R::Options>,
    core: host::Host<R, ()>,
    machine: Machine<R>,
}

/// The timers, journal, service and outbox that the host acts on.
pub struct Machine<R: Replica> {
    /// The armed timers.
    pub timers: BTreeSet<R::Timer>,
    /// The journal's pending writes.
    pub writes: VecDeque<Write<R>>,
    /// The service's pending work. Reads are omitted, because nobody waits for their answers.
    pub work: VecDeque<Work>,
    reads: Vec<RequestId>,
    /// Messages that were released, and streams that were broken, in order.
    pub outbox: Vec<(NodeId, Outgoing<R::Message>)>,
    /// The journal's durable segments, oldest first.
    pub segments: VecDeque<Vec<R::Record>>,
    /// The service's state.
    pub state: Vec<Entry>,
    durable_state: Vec<Entry>,
    snapshot: Snapshot,
    /// The effects that have not been returned yet.
    effects: Fx<R>,
    me: NodeId,
    observer: Rc<dyn Observer<R>>,
}

impl<R: Replica> Driver<R, ()> for Machine<R> {
    fn act(&mut self, action: Action<R, ()>) {
        match action {
            Action::Send { to, message } => self.outbox.push((to, Outgoing::Message(message))),
            Action::Disconnect { peer } => self.outbox.push((peer, Outgoing::Break)),
            Action::SetTimer { timer, .. } => drop(self.timers.insert(timer)),
            Action::CancelTimer(timer) => drop(self.timers.remove(&timer)),
            Action::Write(write) => self.writes.push_back(write),
            Action::Work(Work::Query(request)) => self.reads.push(request),
            Action::Work(work) => self.work.push_back(work),
            Action::Answer { .. } => {}
        }
    }

    fn stepped(&mut self, before: &View, after: &View, effects: &[Effect<R>]) {
        self.observer.stepped(self.me, before, after, effects);
        self.effects.extend_from_slice(effects);
    }
}

impl<R: Replica> std::ops::Deref for Host<R> {
    type Target = Machine<R>;

    fn deref(&self) -> &Machine<R> {
        &self.machine
    }
}

fn mark_of(state: &[Entry]) -> Mark {
    state.last().map_or(Mark::ZERO, |entry| entry.mark)
}

impl<R: Replica> Host<R> {
    /// Starts on an empty disk.
    pub fn start(cluster: Cluster<R::Options>) -> (Self, Fx<R>) {
        Self::watched(cluster, Rc::new(NoObserver))
    }

    /// Starts on an empty disk, with an observer.
    pub fn watched(cluster: Cluster<R::Options>, observer: Rc<dyn Observer<R>>) -> (Self, Fx<R>) {
        Self::recover(cluster, VecDeque::new(), Vec::new(), observer)
    }

    fn recover(
        cluster: Cluster<R::Options>,
        segments: VecDeque<Vec<R::Record>>,
        state: Vec<Entry>,
        observer: Rc<dyn Observer<R>>,
    ) -> (Self, Fx<R>) {
        let records: Vec<_> = segments.iter().flatten().cloned().collect();
        let core =
            host::Host::recover(&cluster, Recovered { records: records.clone(), applied: mark_of(&state) });
        observer.started(cluster.me, &core.view(), &records, mark_of(&state));
        let machine = Machine {
            timers: BTreeSet::new(),
            writes: VecDeque::new(),
            work: VecDeque::new(),
            reads: Vec::new(),
            outbox: Vec::new(),
            segments,
            durable_state: state.clone(),
            state,
            snapshot: Snapshot::default(),
            effects: Vec::new(),
            me: cluster.me,
            observer,
        };
        let mut host = Self { cluster, core, machine };
        let effects = host.with_host(|core, machine| core.start(machine));
        (host, effects)
    }

    /// Restarts after a power loss. The durable records survive, and so do the first `survivors` pending writes. The
    /// last `lost` durable records are then dropped, to model a lying disk.
    pub fn restart(mut self, survivors: usize, lost: usize) -> (Self, Fx<R>) {
        let mut survivors = survivors;
        while survivors > 0 {
            match self.machine.writes.pop_front() {
                Some(Write::Records { records, .. }) => {
                    survivors -= 1;
                    self.store(records);
                }
                // The crash discards a pending purge. Only record writes count towards `survivors`.
                Some(Write::Purge { .. }) => {}
                None => break,
            }
        }
        let Machine { mut segments, durable_state, observer, .. } = self.machine;
        for _ in 0..lost {
            if let Some(last) = segments.back_mut() {
                last.pop();
                if last.is_empty() {
                    segments.pop_back();
                }
            }
        }
        Self::recover(self.cluster, segments, durable_state, observer)
    }

    /// Passes an event to the host, and returns the replica's effects.
    fn with_host(&mut self, event: impl FnOnce(&mut host::Host<R, ()>, &mut Machine<R>)) -> Fx<R> {
        event(&mut self.core, &mut self.machine);
        for request in self.machine.reads.drain(..) {
            self.core.answered(request);
        }
        std::mem::take(&mut self.machine.effects)
    }

    /// The replica.
    pub fn replica(&self) -> &R {
        self.core.replica()
    }

    /// Takes the messages released since the last call.
    pub fn take_outbox(&mut self) -> Vec<(NodeId, Outgoing<R::Message>)> {
        std::mem::take(&mut self.machine.outbox)
    }

    /// Delivers a message from a peer.
    pub fn message(&mut self, from: NodeId, message: R::Message) -> Fx<R> {
        self.with_host(|core, machine| core.message(from, message, machine))
    }

    /// The stream to a peer broke.
    pub fn disconnected(&mut self, peer: NodeId) -> Fx<R> {
        self.with_host(|core, machine| core.disconnected(peer, machine))
    }

    /// Fires a timer.
    ///
    /// # Panics
    /// If the timer is not armed.
    pub fn fire(&mut self, timer: R::Timer) -> Fx<R> {
        assert!(self.machine.timers.remove(&timer), "cannot fire the timer {timer:?}: it is not armed");
        self.with_host(|core, machine| core.timer(timer, machine))
    }

    /// A client's command.
    pub fn propose(&mut self, request: RequestId, command: Command) -> Fx<R> {
        self.with_host(|core, machine| core.propose(request, (), command, machine))
    }

    /// A client's read.
    pub fn read(&mut self, request: RequestId) -> Fx<R> {
        self.with_host(|core, machine| core.read(request, (), machine))
    }

    /// An operator's request.
    pub fn control(&mut self, request: RequestId, control: Control) -> Fx<R> {
        self.with_host(|core, machine| core.control(request, (), control, machine))
    }

    /// The journal refuses a write.
    pub fn failed(&mut self, token: Token) -> Fx<R> {
        self.with_host(|core, machine| core.failed(token, machine))
    }

    fn store(&mut self, records: Vec<R::Record>) {
        let segments = &mut self.machine.segments;
        if segments.back().is_none_or(|segment| segment.len() >= SEGMENT_RECORDS) {
            segments.push_back(Vec::new());
        }
        segments.back_mut().expect("the journal has a segment after the push above").extend(records);
    }

    fn purge(&mut self, below: Index) {
        let highest = self.machine.segments.iter().map(|segment| {
            let entries = segment.iter().filter_map(|record| record.entry());
            entries.map(|entry| entry.mark.index).max().unwrap_or_default()
        });
        let outlived = host::outlived(highest, below);
        self.machine.segments.drain(..outlived);
    }

    /// Completes the journal's oldest write, and any purge queued before the next one.
    pub fn complete_write(&mut self) -> Option<(Token, Fx<R>)> {
        loop {
            match self.machine.writes.pop_front()? {
                Write::Purge { below } => self.purge(below),
                Write::Records { token, records } => {
                    self.store(records);
                    self.observer.durable(self.me, token);
                    let effects = self.with_host(|core, machine| core.durable(token, machine));
                    if let Some(Write::Purge { below }) = self.machine.writes.front() {
                        let below = *below;
                        self.machine.writes.pop_front();
                        self.purge(below);
                    }
                    return Some((token, effects));
                }
            }
        }
    }

    /// Completes the service's oldest pending work.
    pub fn complete_work(&mut self) -> Option<Fx<R>> {
        Some(match self.machine.work.pop_front()? {
            Work::Query(_) => unreachable!("queries are answered at once and never enter the work queue"),
            Work::Apply(entries) => self.with_host(|core, machine| {
                for entry in entries {
                    core.check_turn(&entry);
                    machine.observer.applied(machine.me, &entry);
                    core.applied(entry.mark, Ok(()), machine);
                    machine.state.push(entry);
                }
                core.tell_applied(machine);
            }),
            Work::ReadChunk { to, snapshot, offset } => {
                let chunk = self.read_chunk(snapshot, offset);
                self.with_host(|core, machine| core.chunk_read(to, chunk, machine))
            }
            Work::Install { token, snapshot, state } => {
                let state: Vec<Entry> = postcard::from_bytes(&state)
                    .expect("the staged snapshot chunks should decode to a list of entries");
                self.machine.state.clone_from(&state);
                self.machine.durable_state = state;
                self.with_host(|core, machine| {
                    machine.observer.installed(machine.me, snapshot);
                    core.replaced(snapshot, machine);
                    core.durable(token, machine);
                    core.tell_applied(machine);
                })
            }
        })
    }

    fn read_chunk(&mut self, wanted: Option<Mark>, offset: u64) -> SnapshotChunk {
        let Machine { snapshot, state, .. } = &mut self.machine;
        let applied = mark_of(state);
        let (offset, needs_new_snapshot) = snapshot.plan(wanted, offset, applied);
        if needs_new_snapshot {
            snapshot.take(
                applied,
                postcard::to_stdvec(state).expect("encoding entries into a Vec cannot fail").into(),
            );
        }
        snapshot.part(offset, CHUNK_BYTES)
    }

    /// The service's state becomes durable.
    pub fn flush(&mut self) -> Fx<R> {
        let Machine { state, durable_state, .. } = &mut self.machine;
        durable_state.clone_from(state);
        let up_to = mark_of(state);
        self.with_host(|core, machine| core.flushed(up_to, machine))
    }
}
