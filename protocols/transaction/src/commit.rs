//! The commit of a transaction.
//!
//! The first phase locks every written key. The second commits one of them, the *primary*, and with it the transaction
//! (Percolator, section 2.2). A client that meets one of the other locks checks the primary.
//!
//! | Mode | What is different |
//! |---|---|
//! | pessimistic | keys are locked before anything is read; a conflict moves the snapshot, it aborts nothing |
//! | async commit | committed once all keys are locked: the groups choose a timestamp above all reads of the keys |
//! | one-phase commit | keys of one region: locked and committed at once |
//!
//! Absent keys cannot be locked. So a serializable transaction validates its scanned spans between the phases, once it
//! has its commit timestamp (as in CockroachDB's read refresh: Taft and others, SIGMOD 2020, §3.4).

use std::collections::BTreeMap;
use std::time::Duration;

use contract::{BoxedFuture, Bytes, boxed};
use futures::future::join_all;
use protocols::percolator::{Mutation, MutationKind, Prewrite, Ret, ShardOp, Timestamp};

use crate::environment::Event;
use crate::error::{Error, RequestTimeout};
use crate::options::CommitMode;
use crate::transaction::Transaction;
use crate::{bugs, scan, waves};

/// How long one wave may take in the background, after the client has its answer.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(2);
/// The most keys of an async or one-phase commit. The primary's lock lists them all.
const ASYNC_KEYS_MAX: usize = 256;
/// How much longer the locks of a slow transaction may live. It bounds the wait for a client that has died.
const TTL_FACTOR_MAX: u32 = 10;
/// How many spans are validated at once.
const WAVE_SPANS_MAX: usize = 64;

type Mutations = BTreeMap<Bytes, MutationKind>;

fn bytes_of(key: &Bytes, kind: &MutationKind) -> usize {
    match kind {
        MutationKind::Put(value) => key.len() + value.len(),
        MutationKind::Delete | MutationKind::Lock => key.len(),
    }
}

impl Transaction {
    /// Commits the writes, if there are any. Only [`Error::Unknown`] leaves the outcome open.
    pub fn commit(mut self) -> BoxedFuture<'static, Result<(), Error>> {
        boxed(|| async move {
            let Some(first_write) = self.writes.keys().next() else {
                self.rollback();
                return Ok(());
            };
            // If the transaction holds pessimistic locks, keep the primary key that those locks point to. Other clients
            // look up the transaction's status at that key.
            let primary = self.acquired.first().unwrap_or(first_write).clone();
            std::mem::take(&mut self.read_ahead).add_reads_to(&mut self.reads);
            let mutations = self.take_mutations();
            let keys: Vec<Bytes> = mutations.keys().cloned().collect();
            self.spans = scan::merged(std::mem::take(&mut self.spans));
            self.leave_if_due()?;
            let mut mode = self.mode_for(&mutations);
            if mode == CommitMode::OnePhase {
                if let Some(done) = self.commit_one_phase(&mutations, &primary, &keys).await {
                    return done;
                }
                mode = CommitMode::AsyncCommit;
            }
            match self.prewrite(mode, &mutations, &primary, &keys).await {
                Ok(least) if mode.shards_choose() => {
                    self.database.has_lost_locks.set(false);
                    self.commit_in_background(keys, least);
                    Ok(())
                }
                Ok(_) => self.commit_primary(primary, keys).await,
                // With async commit, the transaction is committed once all keys are prewritten. The prewrites may all have
                // succeeded despite the timeout, and a delayed duplicate may yet. So do not roll back.
                Err(Error::Timeout) if mode.shards_choose() => Err(Error::Unknown),
                Err(failed) => self.abort(keys, failed),
            }
        })
    }

    fn take_mutations(&mut self) -> Mutations {
        let read = self.reads.keys().filter(|_| self.database.locks_reads());
        let mut mutations: Mutations =
            read.chain(&self.acquired).map(|key| (key.clone(), MutationKind::Lock)).collect();
        let kind = |value: Option<Bytes>| value.map_or(MutationKind::Delete, MutationKind::Put);
        mutations.extend(std::mem::take(&mut self.writes).into_iter().map(|(key, value)| (key, kind(value))));
        mutations
    }

    /// The database's mode, or two phases where the groups cannot choose the timestamp.
    fn mode_for(&self, mutations: &Mutations) -> CommitMode {
        let mode = self.database.options.mode;
        // The primary's request names each key once more.
        let bytes = || mutations.iter().map(|(key, kind)| key.len() + bytes_of(key, kind)).sum::<usize>();
        let is_small = mutations.len() <= ASYNC_KEYS_MAX.min(self.database.batch_keys())
            && bytes() <= waves::REQUEST_BYTES_MAX;
        // Validation needs the commit timestamp before the commit point.
        if mode.shards_choose() && !(is_small && self.spans.is_empty()) {
            CommitMode::Optimistic
        } else {
            mode
        }
    }

    /// Commits in one phase. Returns `None` if the keys span several regions.
    async fn commit_one_phase(
        &mut self,
        mutations: &Mutations,
        primary: &Bytes,
        keys: &[Bytes],
    ) -> Option<Result<(), Error>> {
        let mut prewrite = self.prewrite_of(CommitMode::OnePhase, primary);
        prewrite.mutations =
            mutations.iter().map(|(key, kind)| Mutation { key: key.clone(), kind: kind.clone() }).collect();
        loop {
            let op = ShardOp::Prewrite(prewrite.clone());
            let answer = match self.database.ask_together(keys, op, self.until).await {
                Ok(answer) => answer?,
                Err(RequestTimeout) => return Some(Err(Error::Unknown)),
            };
            return Some(match answer {
                Ret::Prewritten { .. } | Ret::Committed { .. } => {
                    self.leave_if_due().map_err(|_| Error::Unknown)
                }
                Ret::Locked(lock) => match self.database.wait_for(lock, self.until).await {
                    Ok(()) => continue,
                    Err(RequestTimeout) => Err(Error::Unknown),
                },
                Ret::Conflict { .. } => {
                    self.database.env.observe(Event::Conflict);
                    Err(Error::Conflict)
                }
                Ret::RolledBack => Err(Error::Conflict),
                other => unreachable!("unexpected answer to a one-phase Prewrite: {other}"),
            });
        }
    }

    /// The life of a new lock, in microseconds.
    ///
    /// After a client has lost its locks, it grows with the transaction's age. Otherwise the clients of an overloaded store
    /// would keep rolling each other back. Age alone proves no overload: it may come from an outage, and the locks of a
    /// client that dies would then hold up the recovery.
    pub(crate) fn ttl(&self) -> u64 {
        let least = self.database.options.lock_ttl;
        let is_slow = self.database.has_lost_locks.get();
        let age = if is_slow { self.database.now().since(self.began) } else { Duration::ZERO };
        let ttl = age.clamp(least, least.saturating_mul(TTL_FACTOR_MAX));
        u64::try_from(ttl.as_micros()).unwrap_or(u64::MAX)
    }

    fn prewrite_of(&self, mode: CommitMode, primary: &Bytes) -> Prewrite {
        Prewrite {
            mutations: Vec::new(),
            primary: primary.clone(),
            start: self.start,
            ttl: self.ttl(),
            for_update: (mode == CommitMode::Pessimistic).then_some(self.snapshot),
            secondaries: None,
            shards_choose: mode.shards_choose(),
            one_phase: mode == CommitMode::OnePhase,
        }
    }

    /// Runs the first phase. Returns the earliest possible commit timestamp.
    async fn prewrite(
        &mut self,
        mode: CommitMode,
        mutations: &Mutations,
        primary: &Bytes,
        keys: &[Bytes],
    ) -> Result<Timestamp, Error> {
        let template = self.prewrite_of(mode, primary);
        let op = |batch: Vec<Bytes>| {
            let mut prewrite = template.clone();
            if mode == CommitMode::AsyncCommit && batch.contains(primary) {
                prewrite.secondaries = Some(keys.iter().filter(|key| *key != primary).cloned().collect());
            }
            let of = |key: Bytes| Mutation { kind: mutations[&key].clone(), key };
            prewrite.mutations = batch.into_iter().map(of).collect();
            ShardOp::Prewrite(prewrite)
        };
        let bytes = |key: &Bytes| bytes_of(key, &mutations[key]);
        let mut least = Timestamp::ZERO;
        for (number, mut wave) in self.database.primary_first(primary, keys, bytes).into_iter().enumerate() {
            if number > 0 {
                self.heartbeat(primary).await?;
            }
            while !wave.is_empty() {
                let mut left = Vec::new();
                for (keys, answer) in self.database.ask_wave(&wave, &op, self.until).await? {
                    match answer {
                        Ret::Prewritten { min_commit } => least = least.max(min_commit),
                        Ret::Locked(lock) => {
                            self.database.wait_for(lock, self.until).await?;
                            left.extend(keys);
                        }
                        Ret::Conflict { .. } => {
                            self.database.env.observe(Event::Conflict);
                            return Err(Error::Conflict);
                        }
                        Ret::RolledBack => return Err(self.database.loss_of_locks()),
                        // Another client has already resolved this transaction as committed.
                        Ret::Committed { commit } => least = least.max(commit),
                        other => unreachable!("unexpected answer to Prewrite: {other}"),
                    }
                }
                wave = self.database.divide(left, bytes).concat();
            }
        }
        self.leave_if_due()?;
        Ok(least)
    }

    /// Extends the life of the primary's lock, so that others do not take a long commit for a dead client.
    pub(crate) async fn heartbeat(&self, primary: &Bytes) -> Result<(), Error> {
        let op = ShardOp::Heartbeat { primary: primary.clone(), start: self.start, ttl: self.ttl() };
        match self.database.ask(primary, op, self.until).await? {
            Ret::Done => Ok(()),
            // The lock had expired, and another client rolled it back.
            Ret::NotFound => Err(self.database.loss_of_locks()),
            other => unreachable!("unexpected answer to Heartbeat: {other}"),
        }
    }

    /// Checks that the scanned spans are unchanged at the commit timestamp.
    async fn validate(&self, primary: &Bytes, commit: Timestamp) -> Result<(), Error> {
        let times = (self.start, self.snapshot, commit);
        for (number, spans) in self.spans.chunks(WAVE_SPANS_MAX).enumerate() {
            if number > 0 {
                self.heartbeat(primary).await?;
            }
            let checks = spans.iter().map(|span| self.database.validate(span, times, self.until));
            join_all(checks).await.into_iter().collect::<Result<(), Error>>()?;
        }
        Ok(())
    }

    /// The second phase.
    async fn commit_primary(mut self, primary: Bytes, keys: Vec<Bytes>) -> Result<(), Error> {
        let (start, until, planted) = (self.start, self.until, self.database.options.bugs);
        let Ok(timestamp) = self.database.timestamp(until).await else {
            return self.abort(keys, Error::Timeout);
        };
        let mut commit = bugs::commit_timestamp(planted, start, timestamp);
        let others: Vec<Bytes> = keys.iter().filter(|key| **key != primary).cloned().collect();
        if bugs::commits_secondaries_first(planted) {
            self.commit_in_background(others.clone(), commit);
        }
        loop {
            // Validation holds for one commit timestamp, so a later one needs it again.
            if let Err(failed) = self.validate(&primary, commit).await {
                return self.abort(keys, failed);
            }
            let op = ShardOp::Commit { keys: vec![primary.clone()], start, commit };
            match self.database.ask(&primary, op, until).await {
                Ok(Ret::Done) => break,
                Ok(Ret::TooLow { min_commit }) => {
                    commit = self.database.timestamp(until).await.map_err(|RequestTimeout| Error::Unknown)?;
                    assert!(commit >= min_commit, "a fresh timestamp must be at least the lock's min_commit");
                }
                Ok(Ret::RolledBack) => return self.abort(keys, self.database.loss_of_locks()),
                Ok(Ret::NotFound) => {
                    self.database.env.observe(Event::PrimaryForgotten { primary, start });
                    return Err(Error::Unknown);
                }
                Ok(other) => unreachable!("unexpected answer to Commit: {other}"),
                Err(RequestTimeout) => return Err(Error::Unknown),
            }
        }
        self.database.has_lost_locks.set(false);
        // The primary is committed, so the transaction succeeds even if the client disappears here.
        if self.leave_if_due().is_ok() {
            self.commit_in_background(others, commit);
        }
        Ok(())
    }

    fn commit_in_background(&self, keys: Vec<Bytes>, commit: Timestamp) {
        let start = self.start;
        self.in_background(keys, move |keys| ShardOp::Commit { keys, start, commit });
    }

    /// Rolls back in the background, unless the client has disappeared.
    fn abort(&self, keys: Vec<Bytes>, cause: Error) -> Result<(), Error> {
        let start = self.start;
        if self.leaves_after != Some(0) {
            self.in_background(keys, move |keys| ShardOp::Rollback { keys, start });
        }
        Err(cause)
    }

    /// Releases locks in the background, as a best effort.
    pub(crate) fn in_background(&self, keys: Vec<Bytes>, op: impl Fn(Vec<Bytes>) -> ShardOp + 'static) {
        let database = self.database.clone();
        let mut until = database.now() + BACKGROUND_TIMEOUT;
        self.database.spawn(async move {
            for wave in database.divide(keys, |key| key.len()) {
                // Give up after a timeout: other clients resolve the remaining locks.
                if database.ask_wave(&wave, &op, until).await.is_err() {
                    break;
                }
                until = database.now() + BACKGROUND_TIMEOUT;
            }
        });
    }

    /// Counts a commit step, and fails as on a timeout if the client is due to disappear here.
    fn leave_if_due(&mut self) -> Result<(), RequestTimeout> {
        self.leaves_after = self.leaves_after.map(|steps| steps.saturating_sub(1));
        if self.leaves_after == Some(0) { Err(RequestTimeout) } else { Ok(()) }
    }
}
