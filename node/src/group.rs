//! One replica group on a running server. It passes events to its [`Host`] and performs the host's actions.
//!
//! All replica groups on a server share one journal (write-ahead log). The server deletes an old journal segment only
//! when no group needs it, so one idle group could make the journal grow forever. To prevent this, the server flushes a
//! group's state to disk once the group holds back 16 segments. The group then no longer needs them.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use contract::{
    Address, Channel, Command, Control, Effect, Engine, EngineError, Env, JournalRecord, Mark, Membership,
    NodeId, Packet, Profile, Recovered, Rejection, Replica, Request, RequestId, Response, Service, TimerId,
    Token, View,
};
use futures::FutureExt as _;
use host::{Action, Answer, Driver, Host, Write};

use crate::apply::ApplyJob;
use crate::coalesce::HeartbeatCoalescer;
use crate::persist::SegmentIndex;
use crate::placed::PlacedState;
use crate::queue::Queue;
use crate::seat::Seat;
use crate::setup::{HostError, HostStats, Setup};
use crate::shared::SharedJournal;
use crate::snapshot::{self, SnapshotSizes, SpoolBacklog};

/// The packet type for servers of protocol `R` and service `S`, and for their clients.
pub type PacketOf<R, S> = Packet<<R as Replica>::Message, <S as Service>::Op, <S as Service>::Ret>;

/// A handle on a running group. Clones share the group.
pub(crate) struct Group<R: Replica, S: Service, E: Engine, V> {
    pub(crate) inner: Rc<GroupState<R, S, E, V>>,
}

impl<R: Replica, S: Service, E: Engine, V> Clone for Group<R, S, E, V> {
    fn clone(&self) -> Self {
        Self { inner: Rc::clone(&self.inner) }
    }
}

type BufferedEvents<M> = Vec<(NodeId, PeerEvent<M>)>;
type BufferedRequests<Q> = Vec<(Address, Request<Q>)>;

pub(crate) struct GroupState<R: Replica, S: Service, E: Engine, V> {
    pub(crate) setup: Setup<R, E, V>,
    pub(crate) seat: Seat,
    /// Unused unless the replica is placed.
    pub(crate) placed: RefCell<PlacedState>,
    /// How many tasks the group has started, and a notice from each that has ended.
    spawned: Cell<usize>,
    ended: Queue<()>,
    /// The protocol's profile.
    profile: Profile<R::Timer>,
    pub(crate) journal: SharedJournal<E::Fs>,
    coalescer: HeartbeatCoalescer<R::Message>,
    /// Empty while the group recovers, and again once it has failed.
    pub(crate) core: RefCell<Option<RunningGroupState<R, S, E>>>,
    /// Stream events that arrived during recovery, buffered as a listening socket would buffer them.
    early: RefCell<Option<BufferedEvents<R::Message>>>,
    /// Requests that arrived during recovery. `None` if those are dropped.
    pub(crate) early_requests: RefCell<Option<BufferedRequests<S::Op>>>,
    failure: RefCell<Option<HostError>>,
    pub(crate) writes: Queue<Write<R>>,
    pub(crate) tasks: Rc<Queue<ApplyJob>>,
    pub(crate) chores: Queue<()>,
    /// The engine is to be flushed, however few entries were applied.
    pub(crate) flush_wanted: Cell<bool>,
    /// After the next flush, the replica is to release the journal's old segments.
    pub(crate) release_wanted: Cell<bool>,
    pub(crate) backlog: SpoolBacklog<R::Message>,
    pub(crate) snapshots_installed: Cell<u64>,
}

/// The state that exists between recovery and failure.
pub(crate) struct RunningGroupState<R: Replica, S: Service, E> {
    pub(crate) host: Host<R, WaitingCaller<S::Op>>,
    pub(crate) store: E,
    /// Which directory holds `store`.
    pub(crate) generation: u64,
    timers: Vec<R::Timer>,
    last_request: RequestId,
}

/// An event from a peer.
enum PeerEvent<M> {
    Message(M),
    Disconnect,
}

/// A caller that waits for an answer.
pub(crate) enum WaitingCaller<Q> {
    Client {
        from: Address,
        seq: u64,
        /// Kept for reads that the service answers; any other operation went into its command.
        read: Option<Q>,
    },
    Operator(Control),
}

/// The driver that performs a host's actions.
pub(crate) struct GroupDriver<'a, R: Replica, S: Service, E: Engine, V> {
    inner: &'a GroupState<R, S, E, V>,
    /// The group's timers, in order of first use.
    timers: &'a mut Vec<R::Timer>,
}

impl<R, S, E, V> Driver<R, WaitingCaller<S::Op>> for GroupDriver<'_, R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    // Each caller knows its action. Inlined, only that arm remains, and no message is copied.
    #[inline(always)]
    fn act(&mut self, action: Action<R, WaitingCaller<S::Op>>) {
        let GroupState { setup, profile, coalescer, backlog, .. } = self.inner;
        let (env, group) = (&setup.env, setup.cluster.group);
        let is_coalesced = |timer| profile.beat == Some(timer) && coalescer.is_shared();
        match action {
            Action::Send { to, message } if backlog.is_full() => backlog.delay(to, message),
            Action::Send { to, message } => self.inner.send(to, message),
            Action::Disconnect { peer } => {
                backlog.forget(peer);
                if let Some((server, route)) = self.inner.seat.address(peer) {
                    env.close_stream(server.into(), route.into());
                }
            }
            Action::SetTimer { timer, within } if is_coalesced(timer) => {
                coalescer.await_heartbeat(group, within, env)
            }
            Action::SetTimer { timer, within } => env.set_timer(self.timer_id(timer), within),
            Action::CancelTimer(timer) if is_coalesced(timer) => coalescer.leave_heartbeats(group),
            Action::CancelTimer(timer) => env.cancel_timer(self.timer_id(timer)),
            Action::Write(write) => self.inner.writes.push(write),
            Action::Work(work) => self.inner.tasks.push(ApplyJob::Work(work)),
            Action::Answer { asked, answer, .. } => self.inner.answer(asked, answer),
        }
    }

    fn spool(&mut self, snapshot: Mark, offset: u64, bytes: &mut Vec<u8>) {
        if bytes.len() >= self.inner.snapshot_sizes().large_bytes {
            self.inner.backlog.grow(bytes.len());
            self.inner.tasks.push(ApplyJob::Spool { snapshot, offset, bytes: std::mem::take(bytes) });
        }
    }

    fn stepped(&mut self, before: &View, after: &View, effects: &[Effect<R>]) {
        let GroupState { setup, seat, .. } = self.inner;
        match seat.is_placed {
            true => setup.observer.stepped(
                seat.server(),
                &seat.of_servers(*before),
                &seat.of_servers(*after),
                effects,
            ),
            false => setup.observer.stepped(seat.replica, before, after, effects),
        }
    }

    fn inspect(&mut self, replica: &R, view: &View, effects: &[Effect<R>]) {
        let GroupState { setup, seat, .. } = self.inner;
        if !seat.is_placed {
            setup.observer.inspect(seat.replica, replica, view, effects);
        }
    }
}

impl<R: Replica, S: Service, E: Engine, V> GroupDriver<'_, R, S, E, V> {
    fn timer_id(&mut self, timer: R::Timer) -> TimerId {
        let known = self.timers.iter().position(|known| *known == timer);
        let index = known.unwrap_or_else(|| {
            self.timers.push(timer);
            self.timers.len() - 1
        });
        self.inner.coalescer.timer_of_group(self.inner.setup.cluster.group, index)
    }
}

impl<R, S, E, V> GroupState<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    pub(crate) fn snapshot_sizes(&self) -> SnapshotSizes {
        SnapshotSizes::of(&self.setup.options)
    }

    pub(crate) fn send(&self, to: NodeId, message: R::Message) {
        let (env, Some((to, group))) = (&self.setup.env, self.seat.address(to)) else { return };
        match self.profile.channel {
            Channel::Datagram => {
                if let Some(message) = self.coalescer.keep(to, group, message) {
                    env.send(to.into(), Packet::Peer { group, message });
                }
            }
            Channel::Stream => env.send_stream(to.into(), Packet::Peer { group, message }),
        }
    }

    fn answer(&self, asked: WaitingCaller<S::Op>, answer: Answer) {
        match asked {
            WaitingCaller::Client { from, seq, .. } => {
                let result = match answer {
                    Answer::Reply(answer) => Ok(S::decode_answer(&answer)),
                    Answer::Refused(reason) => Err(reason),
                    Answer::Done => panic!(
                        "request {seq} of client {from} got Answer::Done, which is only for admin requests"
                    ),
                };
                self.respond(from, seq, result);
            }
            WaitingCaller::Operator(control) => {
                let result = if let Answer::Refused(reason) = answer { Err(reason) } else { Ok(()) };
                self.controlled(&control, result);
            }
        }
    }

    fn controlled(&self, control: &Control, result: Result<(), Rejection>) {
        self.setup.observer.controlled(self.seat.server(), control, result);
    }

    /// Answers a client.
    pub(crate) fn respond(&self, to: Address, seq: u64, mut result: Result<S::Ret, Rejection>) {
        let group = self.seat.group;
        if let Err(Rejection::NotLeader { leader: Some(leader) }) = &mut result {
            *leader = self.seat.server_of(*leader);
        }
        self.setup.env.send(to, Packet::Response { group, response: Response { seq, result } });
    }
}

impl<R, S, E, V> Group<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    /// Starts one of a server's groups from the state on disk. It handles no input until it has recovered.
    pub(crate) fn start(
        setup: Setup<R, E, V>,
        service: S,
        is_placed: bool,
        journal: SharedJournal<E::Fs>,
        coalescer: HeartbeatCoalescer<R::Message>,
    ) -> Self {
        let profile = R::profile(&setup.cluster.options);
        let backlog = SpoolBacklog::new(SnapshotSizes::of(&setup.options));
        let inner = GroupState {
            seat: Seat { group: setup.cluster.group, replica: setup.cluster.me, is_placed },
            placed: RefCell::default(),
            spawned: Cell::new(0),
            ended: Queue::default(),
            setup,
            profile,
            journal,
            coalescer,
            core: RefCell::new(None),
            early: RefCell::new((profile.channel == Channel::Stream).then(Vec::new)),
            early_requests: RefCell::new(None),
            failure: RefCell::new(None),
            writes: Queue::default(),
            tasks: Rc::default(),
            chores: Queue::default(),
            flush_wanted: Cell::new(false),
            release_wanted: Cell::new(false),
            backlog,
            snapshots_installed: Cell::new(0),
        };
        let group = Self { inner: Rc::new(inner) };
        let recovering = group.clone();
        group.spawn(async move {
            if let Err(error) = recovering.recover(service).await {
                recovering.fail(error);
            }
        });
        group
    }

    /// Starts a task that [`Group::stop`] waits for.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        let group = self.clone();
        self.inner.spawned.update(|tasks| tasks + 1);
        self.inner.setup.env.spawn(task.map(move |()| group.inner.ended.push(())));
    }

    /// Stops the replica for good. Its tasks end their present jobs, because those may work on the shared journal.
    pub(crate) async fn stop(&self) {
        let GroupState { setup, seat, coalescer, writes, tasks, chores, spawned, ended, .. } = &*self.inner;
        writes.close();
        tasks.close();
        chores.close();
        coalescer.leave_heartbeats(seat.group);
        for index in 0..self.halt().map_or(0, |core| core.timers.len()) {
            setup.env.cancel_timer(coalescer.timer_of_group(seat.group, index));
        }
        while spawned.get() > 0 {
            ended.pop().await;
            spawned.update(|tasks| tasks - 1);
        }
        setup.observer.deleted(seat.server(), seat.replica);
    }

    /// Takes the running state, and tells the waiting clients.
    fn halt(&self) -> Option<RunningGroupState<R, S, E>> {
        *self.inner.early.borrow_mut() = None;
        let core = self.inner.core.borrow_mut().take()?;
        for asked in core.host.waiting().values() {
            if let WaitingCaller::Client { from, seq, .. } = asked {
                self.inner.respond(*from, *seq, Err(Rejection::Stopped));
            }
        }
        Some(core)
    }

    async fn recover(&self, service: S) -> Result<(), HostError> {
        let Setup { cluster, fs, engine, options, observer, .. } = &self.inner.setup;
        let (seat, prefix) = (self.inner.seat, self.inner.seat.prefix());
        self.inner.journal.enter(fs).await?;
        let generation = snapshot::current_generation(fs, &prefix).await?;
        let (journal, found) = self.inner.journal.open(fs, options.journal, seat.stream()).await?;
        if self.inner.coalescer.is_shared() {
            self.inner.journal.subscribe(seat.stream(), Rc::clone(&self.inner.tasks));
        }
        let mut segments = SegmentIndex::default();
        let mut records = Vec::with_capacity(found.len());
        for record in &found {
            let mut bytes = postcard::Deserializer::from_bytes(&record.payload);
            let decoded = R::read_record(&cluster.options, &mut bytes)
                .map_err(|_| HostError::Undecodable { what: "a journal record" })?;
            segments.note(record.segment, &decoded);
            records.push(decoded);
        }
        let directory = snapshot::directory(&prefix, generation);
        let store = E::open(fs, &directory, engine).await?;
        let applied = snapshot::applied_mark(&store).await?;
        if !observer.knows_all_damage() {
            check_store_reaches_log(&records, applied, (&store, &directory))?;
        }
        self.inner.placed.replace(self.read_placed_state(&store).await?);
        if self.inner.tasks.is_closed() {
            return Ok(());
        }

        let seen = records.clone();
        let host = Host::recover(cluster, Recovered { records, applied });
        observer.started(seat.server(), &seat.of_servers(host.view()), &seen, applied);
        let (timers, last_request) = (Vec::new(), RequestId(0));
        *self.inner.core.borrow_mut() =
            Some(RunningGroupState { host, store, generation, timers, last_request });
        let (persisting, applying, tidying) = (self.clone(), self.clone(), self.clone());
        self.spawn(async move { persisting.persist_loop(journal, segments).await });
        self.spawn(async move { applying.apply_loop(service).await });
        self.spawn(async move { tidying.chore_loop().await });
        self.with_host(|host, driver| host.start(driver));
        let early = self.inner.early.borrow_mut().take();
        for (peer, event) in early.into_iter().flatten() {
            match event {
                PeerEvent::Message(message) => self.on_message(peer, message),
                PeerEvent::Disconnect => self.on_disconnect(peer),
            }
        }
        for (from, request) in self.inner.early_requests.take().into_iter().flatten() {
            self.on_request(from, request);
        }
        Ok(())
    }

    /// Passes an event to the host. Returns `None` during recovery and after a failure.
    pub(crate) fn with_host<T>(
        &self,
        event: impl FnOnce(&mut Host<R, WaitingCaller<S::Op>>, &mut GroupDriver<'_, R, S, E, V>) -> T,
    ) -> Option<T> {
        let mut core = self.inner.core.borrow_mut();
        let RunningGroupState { host, timers, .. } = core.as_mut()?;
        Some(event(host, &mut GroupDriver { inner: &self.inner, timers }))
    }

    /// Delivers a peer's message to the replica. Messages on a stream are buffered until it has recovered.
    #[inline]
    pub(crate) fn on_message(&self, peer: NodeId, message: R::Message) {
        if let Some(early) = &mut *self.inner.early.borrow_mut() {
            return early.push((peer, PeerEvent::Message(message)));
        }
        self.inner.setup.observer.receives(self.inner.seat.replica, peer);
        self.with_host(|host, driver| host.message(peer, message, driver));
    }

    /// The stream to a peer broke.
    pub(crate) fn on_disconnect(&self, peer: NodeId) {
        if let Some(early) = &mut *self.inner.early.borrow_mut() {
            return early.push((peer, PeerEvent::Disconnect));
        }
        self.inner.backlog.forget(peer);
        self.with_host(|host, driver| host.disconnected(peer, driver));
    }

    /// A timer fired. `index` is its index among the group's timers.
    pub(crate) fn on_timer(&self, index: u32) {
        self.with_host(|host, driver| host.timer(driver.timers[index as usize], driver));
    }

    /// The shared heartbeat timer fired for this group.
    pub(crate) fn on_heartbeat(&self) {
        let heartbeat =
            self.inner.profile.beat.expect("heartbeat fired, but the protocol has no heartbeat timer");
        self.with_host(|host, driver| host.timer(heartbeat, driver));
    }

    /// Handles a client's request.
    pub(crate) fn on_request(&self, from: Address, request: Request<S::Op>) {
        if let Some(early) = &mut *self.inner.early_requests.borrow_mut() {
            let has_room = early.len() < self.inner.setup.options.waiting_requests;
            return early.extend(has_room.then_some((from, request)));
        }
        let (id, is_read) = {
            let mut core = self.inner.core.borrow_mut();
            let Some(core) = core.as_mut() else { return };
            if core.host.waiting().len() >= self.inner.setup.options.waiting_requests {
                return self.inner.respond(from, request.seq, Err(Rejection::Overloaded));
            }
            (core.next_request(), S::is_read(&request.op) && core.host.serves_reads())
        };
        let (seq, read) = (request.seq, is_read.then(|| request.op.clone()));
        let asked = WaitingCaller::Client { from, seq, read };
        if is_read {
            self.inner.setup.observer.reads(self.inner.seat.replica, id);
            self.with_host(|host, driver| host.read(id, asked, driver));
        } else {
            let command = Command { proposed_at: self.inner.setup.env.now(), data: S::encode(&request) };
            self.with_host(|host, driver| host.propose(id, asked, command, driver));
        }
    }

    /// Handles an operator's request. The observer receives the outcome.
    pub(crate) fn control(&self, control: Control) {
        let id = match self.inner.core.borrow_mut().as_mut() {
            Some(core) => core.next_request(),
            None => return,
        };
        let asked = WaitingCaller::Operator(control.clone());
        self.with_host(|host, driver| host.control(id, asked, control, driver));
    }

    /// A write or an installation is durable.
    pub(crate) fn durable(&self, token: Token) {
        self.inner.setup.observer.durable(self.inner.seat.server(), token);
        self.with_host(|host, driver| host.durable(token, driver));
    }

    /// The service has applied an entry, with the result `answer`.
    pub(crate) fn applied(&self, mark: Mark, answer: Result<S::Ret, Rejection>) {
        match self.with_host(|host, driver| host.applied(mark, answer, driver)).flatten() {
            Some((_, WaitingCaller::Client { from, seq, .. }, answer)) => {
                self.inner.respond(from, seq, answer)
            }
            Some((_, WaitingCaller::Operator(control), answer)) => {
                self.inner.controlled(&control, answer.map(|_| ()))
            }
            None => {}
        }
    }

    /// Stops the group until the next restart. Nothing more is acknowledged, so the disk holds at least every
    /// acknowledged write.
    pub(crate) fn fail(&self, error: HostError) {
        self.halt();
        self.inner.failure.borrow_mut().get_or_insert(error);
        self.inner.setup.observer.stopped(self.inner.seat.server());
    }

    /// The replica's view, which names the leader's server; `None` while the group recovers or after it failed.
    pub(crate) fn view(&self) -> Option<View> {
        self.inner.core.borrow().as_ref().map(|core| self.inner.seat.of_servers(core.host.view()))
    }

    /// The membership, as far as the replica knows; `None` while the group recovers or after it failed.
    pub(crate) fn membership(&self) -> Option<Membership> {
        self.inner.core.borrow().as_ref().map(|core| core.host.replica().membership().clone())
    }

    /// Why the group stopped, if it did.
    pub(crate) fn failure(&self) -> Option<HostError> {
        self.inner.failure.borrow().clone()
    }

    /// The engine's counters since it started, and the number of snapshots installed.
    pub(crate) fn stats(&self) -> HostStats {
        let core = self.inner.core.borrow();
        let snapshots_installed = self.inner.snapshots_installed.get();
        let engine = core.as_ref().map_or_else(Default::default, |core| core.store.stats());
        HostStats { engine, snapshots_installed, ..HostStats::default() }
    }
}

/// Checks that a store holds all entries that the journal has dropped. If not, a tail that it cut off was no torn write.
fn check_store_reaches_log(
    records: &[impl JournalRecord],
    applied: Mark,
    (store, directory): (&impl Engine, &str),
) -> Result<(), EngineError> {
    if records.iter().filter_map(JournalRecord::log_start).all(|start| start.index <= applied.index) {
        return Ok(());
    }
    let cut = store.torn_tails().first();
    let (file, offset) = cut.map_or((directory.into(), 0), |tail| (Rc::clone(&tail.file), tail.offset));
    Err(EngineError::Corrupt {
        file,
        offset,
        what: "flushed writes are lost, and the journal no longer has them",
    })
}

impl<R: Replica, S: Service, E> RunningGroupState<R, S, E> {
    fn next_request(&mut self) -> RequestId {
        self.last_request.0 += 1;
        self.last_request
    }
}
