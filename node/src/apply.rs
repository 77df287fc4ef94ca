//! The apply task and the chore task. The first applies committed entries in order, serves reads and handles snapshots.
//! The second flushes and compacts the engine concurrently.

use std::rc::Rc;

use contract::{
    Batch, Durability, Engine, Entry, Env, Mark, Packet, Payload, Replica, Request, RequestId, Service,
    Standing, WireSize,
};
use host::Work;

use crate::group::{Group, PacketOf, RunningGroupState, WaitingCaller};
use crate::server::PresumedLeaders;
use crate::setup::HostError;
use crate::snapshot::{self, Sender};

/// The memory that a replica needs for an entry of its log, beyond the entry's bytes.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// A job for the apply task. Jobs run in order.
pub(crate) enum ApplyJob {
    Work(Work),
    Report(Rc<PresumedLeaders>),
    /// A piece of an incoming snapshot.
    Spool {
        snapshot: Mark,
        offset: u64,
        bytes: Vec<u8>,
    },
    /// The journal began a segment, and this group keeps old ones from being deleted.
    ReleaseJournal,
    /// The scheduler is to learn the size of the state.
    CountBytes,
}

impl<R, S, E, V> Group<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    pub(crate) async fn apply_loop(&self, mut service: S) {
        let (mut sender, mut spool) = (Sender::default(), None);
        while let Some(job) = self.inner.tasks.pop().await {
            let done = match job {
                ApplyJob::CountBytes => self.count_bytes(service.families()).await,
                ApplyJob::Report(leaders) => self.report(&service, &leaders).await,
                ApplyJob::Work(Work::Apply(entries)) => self.apply(&mut service, &mut sender, entries).await,
                ApplyJob::Work(Work::Query(request)) => self.query(&service, request).await,
                ApplyJob::Work(Work::ReadChunk { to, snapshot, offset }) => {
                    self.read_chunk(&mut sender, service.families(), to, snapshot, offset).await
                }
                ApplyJob::Work(Work::Install { token, snapshot, state }) => {
                    sender = Sender::default();
                    self.install(token, snapshot, spool.take(), &state).await
                }
                ApplyJob::Spool { snapshot, offset, bytes } => {
                    self.spool(&mut spool, snapshot, offset, bytes).await
                }
                ApplyJob::ReleaseJournal => {
                    // An idle group's own log never grows, so the segments that it pins count against a hold.
                    self.log_grew(&mut sender, self.inner.setup.options.journal.segment_bytes as usize);
                    self.inner.release_wanted.set(true);
                    self.flush();
                    Ok(())
                }
            };
            if let Err(error) = done {
                return self.fail(error);
            }
        }
    }

    /// The engine and the applied mark; the apply task alone changes either.
    pub(crate) fn store(&self) -> Option<(E, Mark)> {
        self.inner.core.borrow().as_ref().map(|core| (core.store.clone(), core.host.marks().0))
    }

    async fn apply(
        &self,
        service: &mut S,
        sender: &mut Sender<E::Snapshot>,
        entries: Vec<Entry>,
    ) -> Result<(), HostError> {
        let Some((store, _)) = self.store() else { return Ok(()) };
        for entry in &entries {
            self.with_host(|host, _| host.check_turn(entry));
            let mut batch = Batch { changes: Vec::with_capacity(4) };
            let answer = service.apply(entry, &store, &mut batch).await?;
            self.inner.setup.observer.writes(self.inner.seat.server(), entry.mark.index, &batch);
            snapshot::put_applied_mark(&mut batch, entry.mark);
            if self.inner.seat.is_placed {
                self.note_for_scheduler(entry, &mut batch);
            }
            let bytes = entry.wire_size() + batch.bytes() + answer.as_ref().map_or(0, WireSize::wire_size);
            store.write(batch, Durability::Lazy).await?;
            self.inner.setup.observer.applied(self.inner.seat.server(), entry);
            self.applied(entry.mark, answer);
            if let Payload::Membership(members) = &entry.payload {
                self.membership_applied(entry.mark.index, members);
            }
            self.log_grew(sender, entry.wire_size() + ENTRY_OVERHEAD_BYTES);
            self.inner.setup.env.computed(bytes).await;
        }
        self.inner.setup.observer.engine_changed(self.inner.seat.server(), &|| store.figure());
        self.after_applying();
        Ok(())
    }

    /// Reports the service's progress to the replica, and wakes the chore task if it has work.
    pub(crate) fn after_applying(&self) {
        let chores = match self.inner.core.borrow().as_ref() {
            Some(core) => self.is_flush_due(core) || core.store.needs_maintenance(),
            None => return,
        };
        self.with_host(|host, driver| host.tell_applied(driver));
        if chores {
            self.inner.chores.push(());
        }
    }

    fn is_flush_due(&self, core: &RunningGroupState<R, S, E>) -> bool {
        let (applied, durable) = core.host.marks();
        applied.index.0 - durable.index.0 >= self.inner.setup.options.flush_every
    }

    async fn query(&self, service: &S, request: RequestId) -> Result<(), HostError> {
        let (store, applied, asked) = {
            let mut core = self.inner.core.borrow_mut();
            let Some(core) = core.as_mut() else { return Ok(()) };
            (core.store.clone(), core.host.marks().0.index, core.host.answered(request))
        };
        let WaitingCaller::Client { from, seq, read: Some(op) } = asked else {
            panic!("only a client's read request may be run as a query");
        };
        self.inner.setup.observer.queried(self.inner.seat.server(), from, seq, applied);
        let answer = service.query(&op, &store).await?;
        let bytes = op.wire_size() + answer.wire_size();
        self.inner.respond(from, seq, Ok(answer));
        self.inner.setup.env.computed(bytes).await;
        Ok(())
    }

    /// Sends the service's reports to the groups whose leader this server knows. The next report makes up for a lost
    /// one.
    async fn report(&self, service: &S, leaders: &PresumedLeaders) -> Result<(), HostError> {
        let setup = &self.inner.setup;
        let (store, standing) = {
            let core = self.inner.core.borrow();
            let Some(core) = core.as_ref() else { return Ok(()) };
            let standing = Standing {
                server: self.inner.seat.server(),
                view: core.host.view(),
                membership: core.host.replica().membership().clone(),
            };
            (core.store.clone(), standing)
        };
        for (group, op) in service.report(&standing, &store).await? {
            if let Some(leader) = leaders[group.0 as usize] {
                let request = Request::of_server(op);
                setup.env.send(leader.into(), Packet::Request { group, request });
            }
        }
        Ok(())
    }

    /// Starts a flush of the engine, however few entries were applied.
    pub(crate) fn flush(&self) {
        self.inner.flush_wanted.set(true);
        self.inner.chores.push(());
    }

    pub(crate) async fn chore_loop(&self) {
        while self.inner.chores.pop().await.is_some() {
            while self.inner.chores.try_pop().is_some() {}
            if let Err(error) = self.do_chores().await {
                return self.fail(error);
            }
        }
    }

    async fn do_chores(&self) -> Result<(), HostError> {
        let (store, generation, to_flush) = match self.inner.core.borrow().as_ref() {
            Some(core) => {
                let (applied, _) = core.host.marks();
                let is_due = self.inner.flush_wanted.take() || self.is_flush_due(core);
                (core.store.clone(), core.generation, is_due.then_some(applied))
            }
            None => return Ok(()),
        };
        let work = async {
            if let Some(applied) = to_flush {
                store.sync().await?;
                self.with_host(|host, driver| host.flushed(applied, driver));
                if self.inner.release_wanted.take() {
                    self.with_host(|host, driver| host.release_journal(driver));
                }
            }
            while store.maintain().await? {}
            self.inner.setup.observer.engine_changed(self.inner.seat.server(), &|| store.figure());
            Ok(())
        };
        match work.await {
            // A snapshot was installed meanwhile, which replaced this store and deleted its files. The error is
            // expected, so ignore it.
            Err(_) if self.generation() != Some(generation) => Ok(()),
            done => done,
        }
    }

    pub(crate) fn generation(&self) -> Option<u64> {
        self.inner.core.borrow().as_ref().map(|core| core.generation)
    }
}
