//! One replica group on a running server. It passes events to its [`Host`] and performs the host's actions.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use contract::{
    Address, Channel, Command, Control, Effect, Engine, Env, Mark, Membership, NodeId, Packet, Profile,
    Recovered, Rejection, Replica, Request, RequestId, Response, Service, TimerId, Token, View,
};
use host::{Action, Answer, Driver, Host, Write};

use crate::apply::Task;
use crate::coalesce::Coalescer;
use crate::persist::Segments;
use crate::queue::Queue;
use crate::setup::{HostError, HostStats, Setup};
use crate::shared::SharedJournal;
use crate::snapshot;

/// The packet type for servers of protocol `R` and service `S`, and for their clients.
pub type PacketOf<R, S> = Packet<<R as Replica>::Message, <S as Service>::Op, <S as Service>::Ret>;

/// A handle on a running group. Clones share the group.
pub(crate) struct Group<R: Replica, S: Service, E: Engine, V> {
    pub(crate) inner: Rc<Inner<R, S, E, V>>,
}

impl<R: Replica, S: Service, E: Engine, V> Clone for Group<R, S, E, V> {
    fn clone(&self) -> Self {
        Self { inner: Rc::clone(&self.inner) }
    }
}

type Early<M> = Vec<(NodeId, News<M>)>;

pub(crate) struct Inner<R: Replica, S: Service, E: Engine, V> {
    pub(crate) setup: Setup<R, E, V>,
    /// The protocol's profile.
    profile: Profile<R::Timer>,
    pub(crate) journal: SharedJournal<E::Fs>,
    coalescer: Coalescer<R::Message>,
    /// Empty while the group recovers, and again once it has failed.
    pub(crate) core: RefCell<Option<Core<R, S, E>>>,
    /// Stream events that arrived during recovery, buffered as a listening socket would buffer them.
    early: RefCell<Option<Early<R::Message>>>,
    failure: RefCell<Option<HostError>>,
    pub(crate) writes: Queue<Write<R>>,
    pub(crate) tasks: Queue<Task>,
    pub(crate) chores: Queue<()>,
    /// The engine is to be flushed, however few entries were applied.
    pub(crate) flush_wanted: Cell<bool>,
    pub(crate) snapshots_installed: Cell<u64>,
}

/// The state that exists between recovery and failure.
pub(crate) struct Core<R: Replica, S: Service, E> {
    pub(crate) host: Host<R, Asked<S::Op>>,
    pub(crate) store: E,
    /// Which directory holds `store`.
    pub(crate) generation: u64,
    timers: Vec<R::Timer>,
    last_request: RequestId,
}

/// An event from a peer.
enum News<M> {
    Message(M),
    Disconnect,
}

/// A caller that waits for an answer.
pub(crate) enum Asked<Q> {
    Client {
        from: Address,
        seq: u64,
        /// Kept for reads that the service answers; any other operation went into its command.
        read: Option<Q>,
    },
    Operator(Control),
}

/// The driver that performs a host's actions.
pub(crate) struct Hands<'a, R: Replica, S: Service, E: Engine, V> {
    inner: &'a Inner<R, S, E, V>,
    /// The group's timers, in order of first use.
    timers: &'a mut Vec<R::Timer>,
}

impl<R, S, E, V> Driver<R, Asked<S::Op>> for Hands<'_, R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    #[inline]
    fn act(&mut self, action: Action<R, Asked<S::Op>>) {
        let Inner { setup, profile, coalescer, .. } = self.inner;
        let (env, group) = (&setup.env, setup.cluster.group);
        let is_coalesced = |timer| profile.beat == Some(timer) && coalescer.is_shared();
        match action {
            Action::Send { to, message } => self.inner.send(to, message),
            Action::Disconnect { peer } => env.close_stream(peer.into(), group.into()),
            Action::SetTimer { timer, within } if is_coalesced(timer) => {
                coalescer.await_heartbeat(group, within, env)
            }
            Action::SetTimer { timer, within } => env.set_timer(self.timer_id(timer), within),
            Action::CancelTimer(timer) if is_coalesced(timer) => coalescer.leave_heartbeats(group),
            Action::CancelTimer(timer) => env.cancel_timer(self.timer_id(timer)),
            Action::Write(write) => self.inner.writes.push(write),
            Action::Work(work) => self.inner.tasks.push(Task::Work(work)),
            Action::Answer { asked, answer, .. } => self.inner.answer(asked, answer),
        }
    }

    fn stepped(&mut self, before: &View, after: &View, effects: &[Effect<R>]) {
        let setup = &self.inner.setup;
        setup.observer.stepped(setup.cluster.me, before, after, effects);
    }
}

impl<R: Replica, S: Service, E: Engine, V> Hands<'_, R, S, E, V> {
    fn timer_id(&mut self, timer: R::Timer) -> TimerId {
        let known = self.timers.iter().position(|known| *known == timer);
        let place = known.unwrap_or_else(|| {
            self.timers.push(timer);
            self.timers.len() - 1
        });
        self.inner.coalescer.timer_of_group(self.inner.setup.cluster.group, place)
    }
}

impl<R, S, E, V> Inner<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    fn send(&self, to: NodeId, message: R::Message) {
        let (env, group) = (&self.setup.env, self.setup.cluster.group);
        match self.profile.channel {
            Channel::Datagram => {
                if let Some(message) = self.coalescer.keep(to, group, message) {
                    env.send(to.into(), Packet::Peer { group, message });
                }
            }
            Channel::Stream => env.send_stream(to.into(), Packet::Peer { group, message }),
        }
    }

    fn answer(&self, asked: Asked<S::Op>, answer: Answer) {
        match asked {
            Asked::Client { from, seq, .. } => {
                let result = match answer {
                    Answer::Reply(answer) => Ok(S::decode_answer(&answer)),
                    Answer::Refused(reason) => Err(reason),
                    Answer::Done => panic!("request {seq} of {from} is no operator's"),
                };
                self.respond(from, seq, result);
            }
            Asked::Operator(control) => {
                let result = if let Answer::Refused(reason) = answer { Err(reason) } else { Ok(()) };
                self.controlled(&control, result);
            }
        }
    }

    fn controlled(&self, control: &Control, result: Result<(), Rejection>) {
        self.setup.observer.controlled(self.setup.cluster.me, control, result);
    }

    /// Answers a client.
    pub(crate) fn respond(&self, to: Address, seq: u64, result: Result<S::Ret, Rejection>) {
        let group = self.setup.cluster.group;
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
        journal: SharedJournal<E::Fs>,
        coalescer: Coalescer<R::Message>,
    ) -> Self {
        let env = setup.env.clone();
        let profile = R::profile(&setup.cluster.options);
        let inner = Inner {
            setup,
            profile,
            journal,
            coalescer,
            core: RefCell::new(None),
            early: RefCell::new((profile.channel == Channel::Stream).then(Vec::new)),
            failure: RefCell::new(None),
            writes: Queue::default(),
            tasks: Queue::default(),
            chores: Queue::default(),
            flush_wanted: Cell::new(false),
            snapshots_installed: Cell::new(0),
        };
        let group = Self { inner: Rc::new(inner) };
        let recovering = group.clone();
        env.spawn(async move {
            if let Err(error) = recovering.recover(service).await {
                recovering.fail(error);
            }
        });
        group
    }

    async fn recover(&self, service: S) -> Result<(), HostError> {
        let Setup { cluster, env, fs, engine, options, observer } = &self.inner.setup;
        self.inner.journal.enter(fs).await?;
        let generation = snapshot::current_generation(fs, cluster.group).await?;
        let (journal, found) = self.inner.journal.open(fs, options.journal, cluster.group).await?;
        let mut segments = Segments::default();
        let mut records = Vec::with_capacity(found.len());
        for record in &found {
            let mut bytes = postcard::Deserializer::from_bytes(&record.payload);
            let decoded = R::read_record(&cluster.options, &mut bytes)
                .map_err(|_| HostError::Undecodable { what: "a journal record" })?;
            segments.note(record.segment, &decoded);
            records.push(decoded);
        }
        let store = E::open(fs, &snapshot::directory(cluster.group, generation), engine).await?;
        let applied = snapshot::applied_mark(&store).await?;

        let seen = records.clone();
        let host = Host::recover(cluster, Recovered { records, applied });
        observer.started(cluster.me, &host.view(), &seen, applied);
        let (timers, last_request) = (Vec::new(), RequestId(0));
        *self.inner.core.borrow_mut() = Some(Core { host, store, generation, timers, last_request });
        let (persisting, applying, tidying) = (self.clone(), self.clone(), self.clone());
        env.spawn(async move { persisting.persist_loop(journal, segments).await });
        env.spawn(async move { applying.apply_loop(service).await });
        env.spawn(async move { tidying.chore_loop().await });
        self.tell(|host, hands| host.start(hands));
        let early = self.inner.early.borrow_mut().take();
        for (peer, news) in early.into_iter().flatten() {
            match news {
                News::Message(message) => self.on_message(peer, message),
                News::Disconnect => self.on_disconnect(peer),
            }
        }
        Ok(())
    }

    /// Passes an event to the host. Returns `None` during recovery and after a failure.
    pub(crate) fn tell<T>(
        &self,
        news: impl FnOnce(&mut Host<R, Asked<S::Op>>, &mut Hands<'_, R, S, E, V>) -> T,
    ) -> Option<T> {
        let mut core = self.inner.core.borrow_mut();
        let Core { host, timers, .. } = core.as_mut()?;
        Some(news(host, &mut Hands { inner: &self.inner, timers }))
    }

    /// Delivers a peer's message to the replica. Messages on a stream are buffered until it has recovered.
    pub(crate) fn on_message(&self, peer: NodeId, message: R::Message) {
        if let Some(early) = &mut *self.inner.early.borrow_mut() {
            return early.push((peer, News::Message(message)));
        }
        self.tell(|host, hands| host.message(peer, message, hands));
    }

    /// The stream to a peer broke.
    pub(crate) fn on_disconnect(&self, peer: NodeId) {
        if let Some(early) = &mut *self.inner.early.borrow_mut() {
            return early.push((peer, News::Disconnect));
        }
        self.tell(|host, hands| host.disconnected(peer, hands));
    }

    /// A timer fired. `place` is its index among the group's timers.
    pub(crate) fn on_timer(&self, place: u32) {
        self.tell(|host, hands| host.timer(hands.timers[place as usize], hands));
    }

    /// The shared heartbeat timer fired for this group.
    pub(crate) fn on_heartbeat(&self) {
        let heartbeat = self.inner.profile.beat.expect("who has none waits for none");
        self.tell(|host, hands| host.timer(heartbeat, hands));
    }

    /// Handles a client's request.
    pub(crate) fn on_request(&self, from: Address, request: Request<S::Op>) {
        let (id, is_read) = {
            let mut core = self.inner.core.borrow_mut();
            let Some(core) = core.as_mut() else { return };
            if core.host.waiting().len() >= self.inner.setup.options.waiting_requests {
                return self.inner.respond(from, request.seq, Err(Rejection::Overloaded));
            }
            (core.next_request(), S::is_read(&request.op) && core.host.serves_reads())
        };
        let (seq, read) = (request.seq, is_read.then(|| request.op.clone()));
        let asked = Asked::Client { from, seq, read };
        if is_read {
            self.tell(|host, hands| host.read(id, asked, hands));
        } else {
            let command = Command { proposed_at: self.inner.setup.env.now(), data: S::encode(&request) };
            self.tell(|host, hands| host.propose(id, asked, command, hands));
        }
    }

    /// Handles an operator's request. The observer receives the outcome.
    pub(crate) fn control(&self, control: Control) {
        let id = match self.inner.core.borrow_mut().as_mut() {
            Some(core) => core.next_request(),
            None => return,
        };
        let asked = Asked::Operator(control.clone());
        self.tell(|host, hands| host.control(id, asked, control, hands));
    }

    /// Sends a packet of coalesced messages.
    pub(crate) fn send_packet(&self, to: NodeId, packet: PacketOf<R, S>) {
        self.inner.setup.env.send(to.into(), packet);
    }

    /// A write or an installation is durable.
    pub(crate) fn durable(&self, token: Token) {
        self.inner.setup.observer.durable(self.inner.setup.cluster.me, token);
        self.tell(|host, hands| host.durable(token, hands));
    }

    /// The service has applied an entry, with the result `answer`.
    pub(crate) fn applied(&self, mark: Mark, answer: Result<S::Ret, Rejection>) {
        match self.tell(|host, hands| host.applied(mark, answer, hands)).flatten() {
            Some((_, Asked::Client { from, seq, .. }, answer)) => self.inner.respond(from, seq, answer),
            Some((_, Asked::Operator(control), answer)) => {
                self.inner.controlled(&control, answer.map(|_| ()))
            }
            None => {}
        }
    }

    /// Stops for good: nothing more is acknowledged. The disk may hold more than was promised, never
    /// less.
    pub(crate) fn fail(&self, error: HostError) {
        if let Some(core) = self.inner.core.borrow_mut().take() {
            for asked in core.host.waiting().values() {
                if let Asked::Client { from, seq, .. } = asked {
                    self.inner.respond(*from, *seq, Err(Rejection::Stopped));
                }
            }
        }
        *self.inner.early.borrow_mut() = None;
        self.inner.failure.borrow_mut().get_or_insert(error);
        self.inner.setup.observer.stopped(self.inner.setup.cluster.me);
    }

    /// The replica's view; `None` while the group recovers or after it failed.
    pub(crate) fn view(&self) -> Option<View> {
        self.inner.core.borrow().as_ref().map(|core| core.host.view())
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

impl<R: Replica, S: Service, E> Core<R, S, E> {
    fn next_request(&mut self) -> RequestId {
        self.last_request.0 += 1;
        self.last_request
    }
}
