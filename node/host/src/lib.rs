//! A server's logic around one replica, without I/O. It orders writes, messages and answers.
//!
//! A [`Host`] is a plain value. It receives events and passes actions to a [`Driver`], which owns the network, the
//! clock, the journal and the service. The disk-backed server, the explorer and the protocols' test scripts are
//! drivers. None adds rules of its own.
//!
//! A driver performs each [`Action`] immediately, except [`Action::Write`] and [`Action::Work`]. The journal and the
//! service each process those in order. The driver reports completion through the methods that [`Write`] and [`Work`]
//! name. After a crash it calls [`Host::recover`] with the state on its disk.
#![doc = include_str!("example.md")]

mod action;
mod bugs;
pub mod small;
mod snapshot;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::Hash;

use contract::{
    Answers, Bugs, Bytes, Cluster, Command, Control, Effect, Effects, Entry, Index, LogShape, Mark, NodeId,
    Profile, Recovered, Rejection, Replica, RequestId, SnapshotChunk, Token, View,
};

pub use crate::action::{Action, Answer, Driver, Work, Write};
use crate::snapshot::StagedSnapshot;
pub use crate::snapshot::{Outgoing, part};

/// A replica and its bookkeeping. `W` is the driver's data about a caller that waits for an answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Host<R: Replica, W> {
    replica: R,
    log: LogShape,
    answers: Answers,
    bugs: Bugs,
    /// The replica's view after its last event.
    view: View,
    fx: Effects<R>,
    /// Writes and installations in flight, sorted by token. Each has the messages and answers that wait for it.
    pending: VecDeque<(Token, Vec<OutputAwaitingFlush<R::Message>>)>,
    waiting: BTreeMap<RequestId, W>,
    proposals: BTreeMap<Index, (Mark, RequestId)>,
    /// Reads that wait for an index to be applied.
    reads: BTreeSet<(Index, RequestId)>,
    /// The last entry that the service has applied.
    applied: Mark,
    /// The last entry that the service has applied durably.
    durable: Mark,
    /// The replica is told of no durable entry after this one.
    hold: Option<Mark>,
    staged: StagedSnapshot,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum OutputAwaitingFlush<M> {
    Message(NodeId, M),
    Answer(RequestId, Bytes),
}

impl<R: Replica, W> Host<R, W> {
    /// Creates a host from the state recovered from disk. Call [`Host::start`] next.
    pub fn recover(cluster: &Cluster<R::Options>, found: Recovered<R::Record>) -> Self {
        let (applied, mut fx) = (found.applied, Effects::default());
        let replica = R::start(cluster, found, &mut fx);
        let Profile { log, answers, .. } = R::profile(&cluster.options);
        Self {
            log,
            answers,
            bugs: cluster.bugs,
            view: replica.view(),
            replica,
            fx,
            pending: VecDeque::new(),
            waiting: BTreeMap::new(),
            proposals: BTreeMap::new(),
            reads: BTreeSet::new(),
            applied,
            durable: applied,
            hold: None,
            staged: StagedSnapshot::default(),
        }
    }

    /// Carries out the effects that the replica issued when it started.
    pub fn start(&mut self, driver: &mut impl Driver<R, W>) {
        self.handle_event(driver, |_, _| ());
    }

    /// Delivers a message from a peer.
    pub fn message(&mut self, from: NodeId, message: R::Message, driver: &mut impl Driver<R, W>) {
        self.handle_event(driver, |replica, fx| replica.on_message(from, message, fx));
    }

    /// The stream to a peer broke.
    pub fn disconnected(&mut self, peer: NodeId, driver: &mut impl Driver<R, W>) {
        self.forget_held(peer);
        self.handle_event(driver, |replica, fx| replica.on_disconnect(peer, fx));
    }

    /// A timer fired.
    pub fn timer(&mut self, timer: R::Timer, driver: &mut impl Driver<R, W>) {
        self.handle_event(driver, |replica, fx| replica.on_timer(timer, fx));
    }

    /// Whether the service answers reads. Otherwise a read is proposed like any other operation.
    pub fn serves_reads(&self) -> bool {
        self.answers == Answers::Service
    }

    /// Proposes a client's command.
    pub fn propose(
        &mut self,
        request: RequestId,
        asked: W,
        command: Command,
        driver: &mut impl Driver<R, W>,
    ) {
        self.await_answer(request, asked);
        self.handle_event(driver, |replica, fx| replica.propose(request, command, fx));
    }

    /// Submits a client's read, which the service will answer.
    pub fn read(&mut self, request: RequestId, asked: W, driver: &mut impl Driver<R, W>) {
        self.await_answer(request, asked);
        self.handle_event(driver, |replica, fx| replica.read(request, fx));
    }

    /// Submits an operator's request.
    pub fn control(
        &mut self,
        request: RequestId,
        asked: W,
        control: Control,
        driver: &mut impl Driver<R, W>,
    ) {
        self.await_answer(request, asked);
        self.handle_event(driver, |replica, fx| replica.control(request, control, fx));
    }

    fn await_answer(&mut self, request: RequestId, asked: W) {
        let before = self.waiting.insert(request, asked);
        assert!(before.is_none(), "duplicate request id {request}");
    }

    /// A write or an installation is durable. Releases the messages and answers that waited for it, and notifies the
    /// replica.
    pub fn durable(&mut self, token: Token, driver: &mut impl Driver<R, W>) {
        let Some((_, outputs)) = self.pending_write(Some(token)).and_then(|at| self.pending.remove(at))
        else {
            panic!("write {token} was reported durable twice, or was never started")
        };
        for held in outputs {
            match held {
                OutputAwaitingFlush::Message(to, message) => driver.act(Action::Send { to, message }),
                OutputAwaitingFlush::Answer(request, answer) => {
                    self.answer(request, Answer::Reply(answer), driver)
                }
            }
        }
        self.handle_event(driver, |replica, fx| replica.on_durable(token, fx));
    }

    /// A journal write failed. The journal accepts no more writes until the next start.
    pub fn failed(&mut self, token: Token, driver: &mut impl Driver<R, W>) {
        self.handle_event(driver, |replica, fx| replica.on_failed(token, fx));
    }

    /// The service is about to apply an entry.
    ///
    /// # Panics
    /// If the entry is out of order.
    pub fn check_turn(&self, entry: &Entry) {
        assert_eq!(
            entry.mark.index,
            self.applied.index.next(),
            "entries must be applied in order, each once"
        );
        let falls = self.log == LogShape::Chain && entry.mark.epoch < self.applied.epoch;
        assert!(!falls, "epochs must not decrease along the log");
    }

    /// The service has applied the entry at `mark`, with the result `answer`. Returns the waiting caller, if any, and
    /// its answer.
    pub fn applied<A>(
        &mut self,
        mark: Mark,
        answer: Result<A, Rejection>,
        driver: &mut impl Driver<R, W>,
    ) -> Option<(RequestId, W, Result<A, Rejection>)> {
        self.applied = mark;
        let asked = self.proposals.remove(&mark.index).map(|(proposed, request)| {
            // If another leader's entry took this index, the request's outcome is unknown until the client retries.
            let answer = if proposed == mark { answer } else { Err(Rejection::Lost) };
            (request, self.answered(request), answer)
        });
        self.release_reads(driver);
        asked
    }

    /// Reports the service's applied and durable positions to the replica.
    pub fn tell_applied(&mut self, driver: &mut impl Driver<R, W>) {
        // The replica compacts its log up to `durable`, so report only a position that survives a power loss.
        let durable = bugs::durable_mark(self.bugs, self.durable, self.applied);
        let durable = self.hold.filter(|hold| hold.index < durable.index).unwrap_or(durable);
        let applied = self.applied.index;
        self.handle_event(driver, |replica, fx| replica.on_applied(applied, durable, fx));
    }

    /// Keeps the log after an applied entry, for a peer that receives the snapshot at that entry. `None` ends the hold,
    /// and so does an installation.
    pub fn hold_log(&mut self, after: Option<Mark>, driver: &mut impl Driver<R, W>) {
        self.hold = after;
        self.handle_event(driver, |replica, fx| replica.on_hold(after.map(|mark| mark.index), fx));
    }

    /// Asks the replica to need no old segment of the journal.
    pub fn release_journal(&mut self, driver: &mut impl Driver<R, W>) {
        self.handle_event(driver, |replica, fx| replica.release_journal(fx));
    }

    /// The service's state is durable up to a mark.
    pub fn flushed(&mut self, up_to: Mark, driver: &mut impl Driver<R, W>) {
        // Compare the indices alone, because epochs may fall along a log of slots.
        self.durable = std::cmp::max_by_key(self.durable, up_to, |mark| mark.index);
        self.tell_applied(driver);
    }

    /// Completes a read and returns its waiting caller.
    pub fn answered(&mut self, request: RequestId) -> W {
        self.waiting.remove(&request).expect("the request is unknown or was already answered")
    }

    /// A chunk of a snapshot was read for a peer.
    pub fn chunk_read(&mut self, to: NodeId, chunk: SnapshotChunk, driver: &mut impl Driver<R, W>) {
        self.handle_event(driver, |replica, fx| replica.on_chunk(to, chunk, fx));
    }

    /// A snapshot replaced the service's state.
    pub fn replaced(&mut self, snapshot: Mark, driver: &mut impl Driver<R, W>) {
        assert!(snapshot.index > self.applied.index, "an installed snapshot must be past the applied index");
        (self.applied, self.durable, self.hold) = (snapshot, snapshot, None);
        // Fail the pending proposals that the snapshot covers. A snapshot holds no replies, so their outcomes are
        // unknown.
        let later = self.proposals.split_off(&snapshot.index.next());
        for (_, request) in std::mem::replace(&mut self.proposals, later).into_values() {
            self.answer(request, Answer::Refused(Rejection::Lost), driver);
        }
        self.release_reads(driver);
    }

    fn release_reads(&mut self, driver: &mut impl Driver<R, W>) {
        while let Some((index, request)) = self.reads.first().copied()
            && index <= self.applied.index
        {
            self.reads.pop_first();
            driver.act(Action::Work(Work::Query(request)));
        }
    }

    /// Passes one event to the replica and carries out its effects.
    fn handle_event(&mut self, driver: &mut impl Driver<R, W>, event: impl FnOnce(&mut R, &mut Effects<R>)) {
        event(&mut self.replica, &mut self.fx);
        self.end_event(driver);
    }

    /// It is not generic over the event, so all events share its code.
    #[inline(never)]
    fn end_event(&mut self, driver: &mut impl Driver<R, W>) {
        let after = self.replica.view();
        driver.stepped(&self.view, &after, self.fx.list());
        driver.inspect(&self.replica, &after, self.fx.list());
        self.view = after;
        if self.fx.list().is_empty() {
            return;
        }
        let mut fx = std::mem::take(&mut self.fx);
        for effect in fx.drain() {
            self.carry_out(effect, driver);
        }
        // Put the effect buffer back for reuse. `take` left an empty placeholder that owns no memory, so forgetting the
        // placeholder leaks nothing and saves a destructor call.
        std::mem::forget(std::mem::replace(&mut self.fx, fx));
    }

    fn carry_out(&mut self, effect: Effect<R>, driver: &mut impl Driver<R, W>) {
        match effect {
            Effect::Send { to, message, after } => match self.pending_write(after) {
                // Hold the message until the write that it depends on is durable.
                Some(at) if !bugs::sends_before_write(self.bugs) => {
                    self.pending[at].1.push(OutputAwaitingFlush::Message(to, message));
                }
                _ => driver.act(Action::Send { to, message }),
            },
            Effect::Disconnect { peer } => {
                self.forget_held(peer);
                driver.act(Action::Disconnect { peer });
            }
            Effect::Persist { token, records } => {
                self.begin_write(token);
                driver.act(Action::Write(Write::Records { token, records }));
            }
            Effect::Purge { below } => driver.act(Action::Write(Write::Purge { below })),
            Effect::SetTimer { timer, within } => driver.act(Action::SetTimer { timer, within }),
            Effect::CancelTimer(timer) => driver.act(Action::CancelTimer(timer)),
            Effect::Commit(entries) => driver.act(Action::Work(Work::Apply(entries))),
            Effect::Proposed { request, mark } => {
                // A new proposal at the same index means that the earlier entry was truncated from this log.
                if let Some((_, displaced)) = self.proposals.insert(mark.index, (mark, request)) {
                    self.answer(displaced, Answer::Refused(Rejection::Lost), driver);
                }
            }
            Effect::Reply { request, answer, after } => match self.pending_write(after) {
                Some(at) => self.pending[at].1.push(OutputAwaitingFlush::Answer(request, answer)),
                None => self.answer(request, Answer::Reply(answer), driver),
            },
            Effect::Controlled { request } => self.answer(request, Answer::Done, driver),
            Effect::ReadAt { request, index } if index <= self.applied.index => {
                driver.act(Action::Work(Work::Query(request)));
            }
            Effect::ReadAt { request, index } => {
                self.reads.insert((index, request));
            }
            Effect::Reject { request, reason } => self.answer(request, Answer::Refused(reason), driver),
            Effect::ReadChunk { to, snapshot, offset } => {
                driver.act(Action::Work(Work::ReadChunk { to, snapshot, offset }));
            }
            Effect::Stage(chunk) => {
                self.staged.add(&chunk, |offset, bytes| driver.spool(chunk.snapshot, offset, bytes))
            }
            Effect::Install { token, snapshot } => {
                self.begin_write(token);
                let state = self.staged.take(snapshot);
                driver.act(Action::Work(Work::Install { token, snapshot, state }));
            }
        }
    }

    fn begin_write(&mut self, token: Token) {
        if let Err(at) = self.pending.binary_search_by_key(&token, |(token, _)| *token) {
            self.pending.insert(at, (token, Vec::new()));
        }
    }

    /// The position of a write in `pending`.
    fn pending_write(&self, token: Option<Token>) -> Option<usize> {
        self.pending.binary_search_by_key(&token?, |(token, _)| *token).ok()
    }

    /// Drops the messages held for a peer, because their stream is gone.
    fn forget_held(&mut self, peer: NodeId) {
        for (_, held) in &mut self.pending {
            held.retain(|held| !matches!(held, OutputAwaitingFlush::Message(to, _) if *to == peer));
        }
    }

    fn answer(&mut self, request: RequestId, answer: Answer, driver: &mut impl Driver<R, W>) {
        let asked = self.answered(request);
        driver.act(Action::Answer { request, asked, answer });
    }

    /// Restarts token numbering after the pending tokens, so that completed writes do not distinguish hosts. Call it
    /// between inputs.
    pub fn renumber(&mut self) {
        self.fx = Effects::after(self.pending.back().map(|(token, _)| *token).unwrap_or_default());
    }

    /// The replica's view after its last event.
    pub fn view(&self) -> View {
        self.view
    }

    /// The replica.
    pub fn replica(&self) -> &R {
        &self.replica
    }

    /// The callers that wait for an answer.
    pub fn waiting(&self) -> &BTreeMap<RequestId, W> {
        &self.waiting
    }

    /// The last entry that the service has applied, and the last that it has applied durably.
    pub fn marks(&self) -> (Mark, Mark) {
        (self.applied, self.durable)
    }
}

/// The number of journal segments that a purge removes: the oldest ones whose highest entry is below `below`. The
/// newest segment always stays, because it holds the state that was rewritten before the purge.
pub fn outlived(highest: impl ExactSizeIterator<Item = Index>, below: Index) -> usize {
    let but_newest = highest.len().saturating_sub(1);
    highest.take(but_newest).take_while(|highest| *highest < below).count()
}
