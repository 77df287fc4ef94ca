//! One server as a value: a [`Host`] with a journal and a service that advance only when the explorer steps them. It
//! takes a [`NodeInput`] and produces a [`NodeOutput`].

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use contract::kv::Ret;
use contract::{
    Bugs, ClientId, Cluster, Command, Effect, Entry, JournalRecord, Mark, NodeId, Profile, Recovered,
    Rejection, Replica, RequestId, Service, SnapshotChunk, Time, Token, View,
};
use host::{Action, Answer, Driver, Host, Work, Write};
use protocols::KvService;

use crate::bounds::NodeRequest;
use crate::network::HashedArc;
use crate::service;

/// What all nodes of an exploration share.
#[derive(Clone, Debug)]
pub(crate) struct NodeConfig<R: Replica> {
    /// Each node's cluster configuration.
    pub(crate) clusters: Vec<Cluster<R::Options>>,
    /// The protocol's profile.
    pub(crate) profile: Profile<R::Timer>,
    /// The requests, numbered from 1.
    pub(crate) requests: Vec<NodeRequest>,
    pub(crate) slow_service: bool,
    pub(crate) chunk_bytes: usize,
}

impl<R: Replica> NodeConfig<R> {
    pub(crate) fn request(&self, request: RequestId) -> &NodeRequest {
        &self.requests[usize::try_from(request.0).expect("a request id should fit a usize") - 1]
    }

    fn bugs(&self) -> Bugs {
        self.clusters[0].bugs
    }
}

/// An input to a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum NodeInput<R: Replica> {
    Message(NodeId, HashedArc<R::Message>),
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
pub(crate) enum PeerOutput<R: Replica> {
    Message(HashedArc<R::Message>),
    /// The connection is closed.
    Close,
}

/// The visible effects of an input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeOutput<R: Replica> {
    /// The outputs to peers, in order.
    pub(crate) sent: Vec<(NodeId, PeerOutput<R>)>,
    pub(crate) answers: Vec<(RequestId, Result<Ret, Rejection>)>,
    /// The entries that the replica committed.
    pub(crate) committed: Vec<Entry>,
    /// The service's state was replaced by this one.
    pub(crate) installed: Option<Vec<Entry>>,
    /// The views before and after each event that changed the view.
    pub(crate) view_changes: Vec<(View, View)>,
    /// Requests that the crash left unanswered.
    pub(crate) forgotten: BTreeSet<RequestId>,
    /// Whether a crash lost a write in flight.
    pub(crate) lost_writes: bool,
    /// Everything that the replica did. A search does not record this.
    pub(crate) events: Option<Vec<ReplicaEvent<R>>>,
}

/// A replica's event, recorded for a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaEvent<R: Replica> {
    Started(View, Vec<R::Record>),
    Stepped(View, Vec<Effect<R>>),
    Durable(Token),
}

impl<R: Replica> NodeOutput<R> {
    fn record(&mut self, event: impl FnOnce() -> ReplicaEvent<R>) {
        if let Some(events) = &mut self.events {
            events.push(event());
        }
    }
}

impl<R: Replica> Default for NodeOutput<R> {
    fn default() -> Self {
        Self {
            sent: Vec::new(),
            answers: Vec::new(),
            committed: Vec::new(),
            installed: None,
            view_changes: Vec::new(),
            forgotten: BTreeSet::new(),
            lost_writes: false,
            events: None,
        }
    }
}

/// A server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Node<R: Replica> {
    host: Host<R, ()>,
    resources: NodeResources<R>,
}

/// The timers, journal and service that the host acts on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NodeResources<R: Replica> {
    timers: BTreeSet<R::Timer>,
    /// The durable writes, oldest first. Each is its own segment, the shortest possible, so that a purge removes as
    /// much as it may.
    journal: VecDeque<Arc<[R::Record]>>,
    writes: VecDeque<Write<R>>,
    /// The service's state.
    applied: Vec<Entry>,
    work: VecDeque<Work>,
}

/// Carries out the host's actions on a node's resources and output.
struct NodeDriver<'a, R: Replica>(&'a mut NodeResources<R>, &'a mut NodeOutput<R>);

impl<R: Replica> Driver<R, ()> for NodeDriver<'_, R> {
    fn act(&mut self, action: Action<R, ()>) {
        let Self(resources, out) = self;
        match action {
            Action::Send { to, message } => out.sent.push((to, PeerOutput::Message(HashedArc::new(message)))),
            Action::Disconnect { peer } => out.sent.push((peer, PeerOutput::Close)),
            Action::SetTimer { timer, .. } => drop(resources.timers.insert(timer)),
            Action::CancelTimer(timer) => drop(resources.timers.remove(&timer)),
            Action::Write(write) => resources.writes.push_back(write),
            Action::Work(work) => {
                if let Work::Apply(entries) = &work {
                    out.committed.extend(entries.iter().cloned());
                }
                resources.work.push_back(work);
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
        self.1.record(|| ReplicaEvent::Stepped(*after, effects.to_vec()));
        if before != after {
            self.1.view_changes.push((*before, *after));
        }
    }
}

fn mark_of(state: &[Entry]) -> Mark {
    state.last().map_or(Mark::ZERO, |entry| entry.mark)
}

impl<R: Replica> Node<R> {
    /// Starts on an empty disk.
    pub(crate) fn begin(config: &NodeConfig<R>, me: NodeId, out: &mut NodeOutput<R>) -> Self {
        Self::start(config, me, VecDeque::new(), Vec::new(), out)
    }

    fn start(
        config: &NodeConfig<R>,
        me: NodeId,
        journal: VecDeque<Arc<[R::Record]>>,
        applied: Vec<Entry>,
        out: &mut NodeOutput<R>,
    ) -> Self {
        let records = journal.iter().flat_map(|write| write.iter().cloned()).collect();
        let found = Recovered { records, applied: mark_of(&applied) };
        let (timers, writes, work) = Default::default();
        let mut node = Self {
            host: Host::recover(&config.clusters[me.slot()], found),
            resources: NodeResources { timers, journal, writes, applied, work },
        };
        out.record(|| ReplicaEvent::Started(node.view(), node.records().cloned().collect()));
        node.with_host(out, |host, driver| host.start(driver));
        node.settle(config, out);
        node
    }

    pub(crate) fn view(&self) -> View {
        self.host.view()
    }

    pub(crate) fn timers(&self) -> impl Iterator<Item = R::Timer> + '_ {
        self.resources.timers.iter().copied()
    }

    pub(crate) fn is_writing(&self) -> bool {
        !self.resources.writes.is_empty()
    }

    pub(crate) fn is_working(&self) -> bool {
        !self.resources.work.is_empty()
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
        let in_flight = self.resources.writes.iter().filter_map(|write| match write {
            Write::Records { records, .. } => Some(records.as_slice()),
            Write::Purge { .. } => None,
        });
        self.resources.journal.iter().map(|records| &**records).chain(in_flight).flatten()
    }

    fn with_host<T>(
        &mut self,
        out: &mut NodeOutput<R>,
        event: impl FnOnce(&mut Host<R, ()>, &mut NodeDriver<'_, R>) -> T,
    ) -> T {
        event(&mut self.host, &mut NodeDriver(&mut self.resources, out))
    }

    /// Applies an input.
    pub(crate) fn handle(
        self,
        input: &NodeInput<R>,
        me: NodeId,
        config: &NodeConfig<R>,
        out: &mut NodeOutput<R>,
    ) -> Self {
        let mut node = self;
        match input {
            NodeInput::Restart => return node.restart(config, me, out),
            NodeInput::Message(from, message) => {
                let message = R::Message::clone(&message.value);
                node.with_host(out, |host, driver| host.message(*from, message, driver));
            }
            NodeInput::Disconnect(peer) => {
                node.with_host(out, |host, driver| host.disconnected(*peer, driver))
            }
            NodeInput::Timer(timer) => {
                assert!(node.resources.timers.remove(timer), "the timer {timer:?} fired but is not armed");
                node.with_host(out, |host, driver| host.timer(*timer, driver));
            }
            NodeInput::Written => node.complete_write(out),
            NodeInput::Worked => node.complete_work(config, out),
            NodeInput::Flushed => {
                let (applied, _) = node.host.marks();
                node.with_host(out, |host, driver| host.flushed(applied, driver));
            }
            NodeInput::Request(request) => node.request(*request, config, out),
        }
        node.settle(config, out);
        node
    }

    fn restart(self, config: &NodeConfig<R>, me: NodeId, out: &mut NodeOutput<R>) -> Self {
        out.lost_writes = self.is_writing();
        out.forgotten = self.host.waiting().keys().copied().collect();
        let (_, durable) = self.host.marks();
        let NodeResources { journal, mut applied, .. } = self.resources;
        applied.truncate(usize::try_from(durable.index.0).expect("a log index should fit a usize"));
        Self::start(config, me, journal, applied, out)
    }

    fn request(&mut self, request: RequestId, config: &NodeConfig<R>, out: &mut NodeOutput<R>) {
        let op = match config.request(request) {
            NodeRequest::Client(op) => op.clone(),
            NodeRequest::Operator(control) => {
                let control = control.clone();
                return self.with_host(out, |host, driver| host.control(request, (), control, driver));
            }
        };
        if op.is_read() && self.host.serves_reads() {
            return self.with_host(out, |host, driver| host.read(request, (), driver));
        }
        let client = ClientId(u16::try_from(request.0).expect("a request id should fit a client id"));
        let data = KvService::encode(&contract::Request { client, seq: 1, op });
        let command = Command { proposed_at: Time::ZERO, data };
        self.with_host(out, |host, driver| host.propose(request, (), command, driver));
    }

    /// Completes the service's jobs immediately, unless the service is slow.
    fn settle(&mut self, config: &NodeConfig<R>, out: &mut NodeOutput<R>) {
        while !config.slow_service && self.is_working() {
            self.complete_work(config, out);
        }
        // Each disk write gets a sequence number. Reset that counter as far as pending writes allow, so that the number
        // of completed writes does not make otherwise equal states differ.
        self.host.renumber();
    }

    fn complete_write(&mut self, out: &mut NodeOutput<R>) {
        let journal = &mut self.resources.journal;
        match self.resources.writes.pop_front().expect("NodeInput::Written requires a pending write") {
            Write::Records { token, records } => {
                journal.push_back(records.into());
                out.record(|| ReplicaEvent::Durable(token));
                self.with_host(out, |host, driver| host.durable(token, driver));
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

    fn complete_work(&mut self, config: &NodeConfig<R>, out: &mut NodeOutput<R>) {
        match self.resources.work.pop_front().expect("complete_work was called with an empty work queue") {
            Work::Apply(entries) => {
                for entry in entries {
                    self.apply(entry, config, out);
                }
                self.with_host(out, |host, driver| host.tell_applied(driver));
            }
            Work::Query(request) => {
                let NodeRequest::Client(op) = config.request(request) else {
                    panic!("{request} is an operator request, but was run as a client's read query");
                };
                self.host.answered(request);
                out.answers.push((request, Ok(service::query(op, &self.resources.applied, config.bugs()))));
            }
            Work::ReadChunk { to, snapshot, offset } => {
                let chunk = self.read_chunk(snapshot, offset, config.chunk_bytes);
                self.with_host(out, |host, driver| host.chunk_read(to, chunk, driver));
            }
            Work::Install { token, snapshot, state } => {
                let state: Vec<Entry> = postcard::from_bytes(&state)
                    .expect("the staged snapshot chunks should decode to a list of entries");
                assert_eq!(
                    mark_of(&state),
                    snapshot,
                    "a snapshot's last entry must have the index and epoch in the snapshot's metadata"
                );
                out.installed = Some(state.clone());
                self.resources.applied = state;
                self.with_host(out, |host, driver| {
                    host.replaced(snapshot, driver);
                    host.durable(token, driver);
                    host.tell_applied(driver);
                });
            }
        }
    }

    fn apply(&mut self, entry: Entry, config: &NodeConfig<R>, out: &mut NodeOutput<R>) {
        self.host.check_turn(&entry);
        let mark = entry.mark;
        self.resources.applied.push(entry);
        if let Some((request, (), turn)) =
            self.with_host(out, |host, driver| host.applied(mark, Ok(()), driver))
        {
            let answer = turn.and_then(|()| service::answer(&self.resources.applied, config.bugs()));
            out.answers.push((request, answer));
        }
    }

    /// A part of the snapshot `wanted` or, if that is gone, the first part of a snapshot of the current state. The
    /// snapshot at a mark is the list of entries applied up to that mark.
    fn read_chunk(&self, wanted: Option<Mark>, offset: u64, bytes: usize) -> SnapshotChunk {
        let applied = &self.resources.applied;
        let held = |wanted: Mark| applied.iter().position(|entry| entry.mark == wanted);
        let (entries, offset) = match wanted.and_then(held) {
            Some(index) => (&applied[..=index], offset),
            None => (applied.as_slice(), 0),
        };
        let state = postcard::to_stdvec(entries).expect("encoding entries into a Vec cannot fail");
        host::part(mark_of(entries), &state, offset, bytes)
    }
}
