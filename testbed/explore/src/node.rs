//! One server as a value: a [`Host`] with a journal and a service that advance only when the explorer steps them. It
//! takes an [`Input`] and produces an [`Output`].

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use contract::kv::Ret;
use contract::{
    Bugs, ClientId, Cluster, Command, Effect, Entry, JournalRecord, Mark, NodeId, Profile, Recovered,
    Rejection, Replica, RequestId, Service, SnapshotChunk, Time, Token, View,
};
use host::{Action, Answer, Driver, Host, Work, Write};
use protocols::KvService;

use crate::bounds::Request;
use crate::network::Printed;
use crate::service;

/// What all nodes of an exploration share.
#[derive(Clone, Debug)]
pub(crate) struct Hosting<R: Replica> {
    /// Each node's cluster configuration.
    pub(crate) clusters: Vec<Cluster<R::Options>>,
    /// The protocol's profile.
    pub(crate) profile: Profile<R::Timer>,
    /// The requests, numbered from 1.
    pub(crate) requests: Vec<Request>,
    pub(crate) slow_service: bool,
    pub(crate) chunk_bytes: usize,
}

impl<R: Replica> Hosting<R> {
    pub(crate) fn request(&self, request: RequestId) -> &Request {
        &self.requests[usize::try_from(request.0).expect("requests are few") - 1]
    }

    fn bugs(&self) -> Bugs {
        self.clusters[0].bugs
    }
}

/// An input to a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Input<R: Replica> {
    Message(NodeId, Printed<R::Message>),
    Disconnect(NodeId),
    Timer(R::Timer),
    /// The journal completes its oldest write.
    Written,
    /// The service completes its oldest job.
    Worked,
    /// The service's state becomes durable.
    Flushed,
    /// A client asks.
    Request(RequestId),
    /// The node crashes and restarts from its durable state.
    Restart,
}

/// A node's output to one peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Sent<R: Replica> {
    Message(Printed<R::Message>),
    /// The connection is closed.
    Close,
}

/// The visible effects of an input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Output<R: Replica> {
    /// The outputs to peers, in order.
    pub(crate) sent: Vec<(NodeId, Sent<R>)>,
    pub(crate) answers: Vec<(RequestId, Result<Ret, Rejection>)>,
    /// The entries that the replica committed.
    pub(crate) committed: Vec<Entry>,
    /// The service's state was replaced by this one.
    pub(crate) installed: Option<Vec<Entry>>,
    /// The views before and after each step that changed something.
    pub(crate) steps: Vec<(View, View)>,
    /// Requests that the crash left unanswered.
    pub(crate) forgotten: BTreeSet<RequestId>,
    /// Whether a crash lost a write in flight.
    pub(crate) lost_writes: bool,
    /// Everything that the replica did. A search does not record this.
    pub(crate) told: Option<Vec<Told<R>>>,
}

/// A replica's event, recorded for a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Told<R: Replica> {
    Started(View, Vec<R::Record>),
    Stepped(View, Vec<Effect<R>>),
    Durable(Token),
}

impl<R: Replica> Output<R> {
    fn tell(&mut self, what: impl FnOnce() -> Told<R>) {
        if let Some(told) = &mut self.told {
            told.push(what());
        }
    }
}

impl<R: Replica> Default for Output<R> {
    fn default() -> Self {
        Self {
            sent: Vec::new(),
            answers: Vec::new(),
            committed: Vec::new(),
            installed: None,
            steps: Vec::new(),
            forgotten: BTreeSet::new(),
            lost_writes: false,
            told: None,
        }
    }
}

/// A server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Node<R: Replica> {
    host: Host<R, ()>,
    machine: Machine<R>,
}

/// The timers, journal and service that the host acts on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Machine<R: Replica> {
    timers: BTreeSet<R::Timer>,
    /// The durable writes, oldest first. Each is its own segment, the shortest possible, so that a purge removes as
    /// much as it may.
    journal: VecDeque<Arc<[R::Record]>>,
    writes: VecDeque<Write<R>>,
    /// The service's state.
    applied: Vec<Entry>,
    work: VecDeque<Work>,
}

struct Hands<'a, R: Replica>(&'a mut Machine<R>, &'a mut Output<R>);

impl<R: Replica> Driver<R, ()> for Hands<'_, R> {
    fn act(&mut self, action: Action<R, ()>) {
        let Self(machine, out) = self;
        match action {
            Action::Send { to, message } => out.sent.push((to, Sent::Message(Printed::new(message)))),
            Action::Disconnect { peer } => out.sent.push((peer, Sent::Close)),
            Action::SetTimer { timer, .. } => drop(machine.timers.insert(timer)),
            Action::CancelTimer(timer) => drop(machine.timers.remove(&timer)),
            Action::Write(write) => machine.writes.push_back(write),
            Action::Work(work) => {
                if let Work::Apply(entries) = &work {
                    out.committed.extend(entries.iter().cloned());
                }
                machine.work.push_back(work);
            }
            Action::Answer { request, answer, .. } => {
                let result = match answer {
                    Answer::Reply(answer) => Ok(KvService::decode_answer(&answer)),
                    Answer::Done => Ok(Ret::Done),
                    Answer::Refused(reason) => Err(reason),
                };
                out.answers.push((request, result));
            }
        }
    }

    fn stepped(&mut self, before: &View, after: &View, effects: &[Effect<R>]) {
        self.1.tell(|| Told::Stepped(*after, effects.to_vec()));
        if before != after {
            self.1.steps.push((*before, *after));
        }
    }
}

fn mark_of(state: &[Entry]) -> Mark {
    state.last().map_or(Mark::ZERO, |entry| entry.mark)
}

impl<R: Replica> Node<R> {
    /// Starts on an empty disk.
    pub(crate) fn begin(hosting: &Hosting<R>, me: NodeId, out: &mut Output<R>) -> Self {
        Self::start(hosting, me, VecDeque::new(), Vec::new(), out)
    }

    fn start(
        hosting: &Hosting<R>,
        me: NodeId,
        journal: VecDeque<Arc<[R::Record]>>,
        applied: Vec<Entry>,
        out: &mut Output<R>,
    ) -> Self {
        let records = journal.iter().flat_map(|write| write.iter().cloned()).collect();
        let found = Recovered { records, applied: mark_of(&applied) };
        let (timers, writes, work) = Default::default();
        let mut node = Self {
            host: Host::recover(&hosting.clusters[me.slot()], found),
            machine: Machine { timers, journal, writes, applied, work },
        };
        out.tell(|| Told::Started(node.view(), node.records().cloned().collect()));
        node.tell(out, |host, hands| host.start(hands));
        node.settle(hosting, out);
        node
    }

    pub(crate) fn view(&self) -> View {
        self.host.view()
    }

    pub(crate) fn timers(&self) -> impl Iterator<Item = R::Timer> + '_ {
        self.machine.timers.iter().copied()
    }

    pub(crate) fn is_writing(&self) -> bool {
        !self.machine.writes.is_empty()
    }

    pub(crate) fn is_working(&self) -> bool {
        !self.machine.work.is_empty()
    }

    pub(crate) fn is_flushed(&self) -> bool {
        let (applied, durable) = self.host.marks();
        applied == durable
    }

    pub(crate) fn waits_for(&self, request: RequestId) -> bool {
        self.host.waiting().contains_key(&request)
    }

    /// All journal records in order, including those in flight.
    pub(crate) fn records(&self) -> impl Iterator<Item = &R::Record> {
        let under_way = self.machine.writes.iter().filter_map(|write| match write {
            Write::Records { records, .. } => Some(records.as_slice()),
            Write::Purge { .. } => None,
        });
        self.machine.journal.iter().map(|records| &**records).chain(under_way).flatten()
    }

    fn tell<T>(
        &mut self,
        out: &mut Output<R>,
        news: impl FnOnce(&mut Host<R, ()>, &mut Hands<'_, R>) -> T,
    ) -> T {
        news(&mut self.host, &mut Hands(&mut self.machine, out))
    }

    /// Applies an input.
    pub(crate) fn take(
        self,
        input: &Input<R>,
        me: NodeId,
        hosting: &Hosting<R>,
        out: &mut Output<R>,
    ) -> Self {
        let mut node = self;
        match input {
            Input::Restart => return node.restart(hosting, me, out),
            Input::Message(from, message) => {
                let message = R::Message::clone(&message.value);
                node.tell(out, |host, hands| host.message(*from, message, hands));
            }
            Input::Disconnect(peer) => node.tell(out, |host, hands| host.disconnected(*peer, hands)),
            Input::Timer(timer) => {
                assert!(node.machine.timers.remove(timer), "only a timer that is armed fires");
                node.tell(out, |host, hands| host.timer(*timer, hands));
            }
            Input::Written => node.complete_write(out),
            Input::Worked => node.complete_work(hosting, out),
            Input::Flushed => {
                let (applied, _) = node.host.marks();
                node.tell(out, |host, hands| host.flushed(applied, hands));
            }
            Input::Request(request) => node.request(*request, hosting, out),
        }
        node.settle(hosting, out);
        node
    }

    fn restart(self, hosting: &Hosting<R>, me: NodeId, out: &mut Output<R>) -> Self {
        out.lost_writes = self.is_writing();
        out.forgotten = self.host.waiting().keys().copied().collect();
        let (_, durable) = self.host.marks();
        let Machine { journal, mut applied, .. } = self.machine;
        applied.truncate(usize::try_from(durable.index.0).expect("a log is short"));
        Self::start(hosting, me, journal, applied, out)
    }

    fn request(&mut self, request: RequestId, hosting: &Hosting<R>, out: &mut Output<R>) {
        let op = match hosting.request(request) {
            Request::Client(op) => op.clone(),
            Request::Operator(control) => {
                let control = control.clone();
                return self.tell(out, |host, hands| host.control(request, (), control, hands));
            }
        };
        if op.is_read() && self.host.serves_reads() {
            return self.tell(out, |host, hands| host.read(request, (), hands));
        }
        let client = ClientId(u16::try_from(request.0).expect("clients are few"));
        let data = KvService::encode(&contract::Request { client, seq: 1, op });
        let command = Command { proposed_at: Time::ZERO, data };
        self.tell(out, |host, hands| host.propose(request, (), command, hands));
    }

    /// Completes the service's jobs immediately, unless the service is slow.
    fn settle(&mut self, hosting: &Hosting<R>, out: &mut Output<R>) {
        while !hosting.slow_service && self.is_working() {
            self.complete_work(hosting, out);
        }
        self.host.renumber();
    }

    fn complete_write(&mut self, out: &mut Output<R>) {
        let journal = &mut self.machine.journal;
        match self.machine.writes.pop_front().expect("a write is under way") {
            Write::Records { token, records } => {
                journal.push_back(records.into());
                out.tell(|| Told::Durable(token));
                self.tell(out, |host, hands| host.durable(token, hands));
            }
            Write::Purge { below } => {
                let highest = journal.iter().map(|records| {
                    let entries = records.iter().filter_map(JournalRecord::entry);
                    entries.map(|entry| entry.mark.index).max().unwrap_or_default()
                });
                drop(journal.drain(..host::outlived(highest, below)));
            }
        }
    }

    fn complete_work(&mut self, hosting: &Hosting<R>, out: &mut Output<R>) {
        match self.machine.work.pop_front().expect("the service was asked for something") {
            Work::Apply(entries) => {
                for entry in entries {
                    self.apply(entry, hosting, out);
                }
                self.tell(out, |host, hands| host.tell_applied(hands));
            }
            Work::Query(request) => {
                let Request::Client(op) = hosting.request(request) else {
                    panic!("{request} is an operator's, and no read");
                };
                self.host.answered(request);
                out.answers.push((request, Ok(service::query(op, &self.machine.applied, hosting.bugs()))));
            }
            Work::ReadChunk { to, snapshot, offset } => {
                let chunk = self.read_chunk(snapshot, offset, hosting.chunk_bytes);
                self.tell(out, |host, hands| host.chunk_read(to, chunk, hands));
            }
            Work::Install { token, snapshot, state } => {
                let state: Vec<Entry> = postcard::from_bytes(&state).expect("all parts were staged in order");
                assert_eq!(mark_of(&state), snapshot, "a snapshot carries the mark it was taken at");
                out.installed = Some(state.clone());
                self.machine.applied = state;
                self.tell(out, |host, hands| {
                    host.replaced(snapshot, hands);
                    host.durable(token, hands);
                    host.tell_applied(hands);
                });
            }
        }
    }

    fn apply(&mut self, entry: Entry, hosting: &Hosting<R>, out: &mut Output<R>) {
        self.host.check_turn(&entry);
        let mark = entry.mark;
        self.machine.applied.push(entry);
        if let Some((request, (), turn)) = self.tell(out, |host, hands| host.applied(mark, Ok(()), hands)) {
            let answer = turn.and_then(|()| service::answer(&self.machine.applied, hosting.bugs()));
            out.answers.push((request, answer));
        }
    }

    /// A part of the snapshot `wanted` or, if that is gone, the first part of a snapshot of the current state. The
    /// snapshot at a mark is the list of entries applied up to that mark.
    fn read_chunk(&self, wanted: Option<Mark>, offset: u64, bytes: usize) -> SnapshotChunk {
        let applied = &self.machine.applied;
        let held = |wanted: Mark| applied.iter().position(|entry| entry.mark == wanted);
        let (entries, offset) = match wanted.and_then(held) {
            Some(place) => (&applied[..=place], offset),
            None => (applied.as_slice(), 0),
        };
        let state = postcard::to_stdvec(entries).expect("entries encode into memory");
        host::part(mark_of(entries), &state, offset, bytes)
    }
}
