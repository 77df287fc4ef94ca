//! One transaction: snapshot reads, buffered writes and a two-phase commit.
//!
//! The first phase locks every written key. The second commits one of them, the *primary*, and with it the transaction
//! (Percolator, section 2.2). A client that meets one of the other locks checks the primary.
//!
//! | Mode | What is different |
//! |---|---|
//! | pessimistic | keys are locked before anything is read; a conflict moves the snapshot, it aborts nothing |
//! | async commit | committed once all keys are locked: the groups choose a timestamp above all reads of the keys |
//! | one-phase commit | keys of one region: locked and committed at once |

use std::collections::BTreeMap;

use contract::{Bytes, Time};
use protocols::percolator::{Mutation, MutationKind, Prewrite, Ret, ShardOp, Timestamp};
use run::plan::CommitMode;
use run::report::Finding;
use run::workload::transactions;

use super::bugs;
use super::database::{Database, RegionAnswers, RequestTimeout};

/// How long work goes on in the background after the client has its answer, in nanoseconds.
const BACKGROUND_TIMEOUT_NS: u64 = 2_000_000_000;

/// Why a transaction did not commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionError {
    /// It took no effect.
    Aborted,
    /// It may have taken effect, or may yet.
    Unknown,
}

/// Before the second phase nothing can have taken effect.
impl From<RequestTimeout> for TransactionError {
    fn from(_: RequestTimeout) -> Self {
        Self::Aborted
    }
}

/// An open transaction.
pub(crate) struct Transaction {
    database: Database,
    start: Timestamp,
    /// The read timestamp. For a pessimistic transaction, this is when it had locked all keys.
    snapshot: Timestamp,
    until: Time,
    /// The values read so far, for repeated reads.
    reads: BTreeMap<Bytes, Option<Bytes>>,
    writes: BTreeMap<Bytes, Bytes>,
    /// The keys that a pessimistic transaction has locked. The first is the primary.
    acquired: Vec<Bytes>,
    /// The number of commit steps after which the client disappears, if it does.
    leaves_after: Option<u32>,
}

impl Transaction {
    /// Begins a transaction. A pessimistic transaction locks the keys that it may write.
    pub(crate) async fn begin(
        database: &Database,
        may_write: &[Bytes],
        leaves_after: Option<u32>,
        until: Time,
    ) -> Result<Self, TransactionError> {
        let start = database.timestamp(until).await?;
        let mut transaction = Self {
            database: database.clone(),
            start,
            snapshot: start,
            until,
            reads: BTreeMap::new(),
            writes: BTreeMap::new(),
            acquired: Vec::new(),
            leaves_after,
        };
        if database.store.layout.mode == CommitMode::Pessimistic && !may_write.is_empty() {
            transaction.acquired = may_write.to_vec();
            if let Err(failed) = transaction.acquire(may_write).await {
                transaction.abandon();
                return Err(failed);
            }
        }
        Ok(transaction)
    }

    async fn acquire(&mut self, keys: &[Bytes]) -> Result<(), TransactionError> {
        let (start, until) = (self.start, self.until);
        let primary = keys[0].clone();
        let ttl = self.ttl();
        let mut left = keys.to_vec();
        while !left.is_empty() {
            let for_update = self.snapshot;
            let primary = primary.clone();
            let op = move |keys| ShardOp::Acquire { keys, primary: primary.clone(), start, for_update, ttl };
            let answers = self.database.ask_regions(&left, op, until).await?;
            left.clear();
            for (keys, answer) in answers {
                match answer {
                    Ret::Values(_) => {}
                    Ret::Locked(lock) => {
                        self.database.wait_for(lock, until).await?;
                        left.extend(keys);
                    }
                    Ret::Conflict { .. } => {
                        self.database.records.borrow_mut().counts.conflicts += 1;
                        self.snapshot = self.snapshot.max(self.database.timestamp(until).await?);
                        left.extend(keys);
                    }
                    Ret::RolledBack => return Err(TransactionError::Aborted),
                    other => unreachable!("unexpected answer to Acquire: {other}"),
                }
            }
        }
        // A conflict may have advanced `self.snapshot` after some keys were locked. Those keys need no new check: their
        // locks kept other transactions from writing them.
        Ok(())
    }

    fn ttl(&self) -> u64 {
        u64::try_from(self.database.store.layout.lock_ttl.as_micros())
            .expect("the lock TTL should fit in 64 bits of microseconds")
    }

    /// Commits the writes, if there are any.
    pub(crate) async fn commit(mut self) -> Result<(), TransactionError> {
        if self.writes.is_empty() {
            self.abandon();
            return Ok(());
        }
        let mut mutations: BTreeMap<Bytes, MutationKind> = BTreeMap::new();
        if self.database.locks_reads() {
            mutations.extend(self.reads.keys().map(|key| (key.clone(), MutationKind::Lock)));
        }
        let writes = std::mem::take(&mut self.writes);
        // If the transaction holds pessimistic locks, keep the primary key that those locks point to. Other clients
        // look up the transaction's status at that key.
        let primary = self
            .acquired
            .first()
            .or(writes.keys().next())
            .expect("a committing transaction should have a write")
            .clone();
        mutations.extend(writes.into_iter().map(|(key, value)| (key, MutationKind::Put(value))));
        let keys: Vec<Bytes> = mutations.keys().cloned().collect();
        assert!(keys.contains(&primary), "the primary must be among the prewritten keys");
        self.leave_if_due()?;
        let mut mode = self.database.store.layout.mode;
        if mode == CommitMode::OnePhase {
            if let Some(done) = self.commit_one_phase(&mutations, &primary, &keys).await {
                return done;
            }
            mode = CommitMode::AsyncCommit;
        }
        match self.prewrite(mode, &mutations, &primary, &keys).await {
            Ok(least) if mode.shards_choose() => {
                self.commit_in_background(keys, least);
                Ok(())
            }
            Ok(_) => self.commit_primary(primary, keys).await,
            // With async commit, the transaction is committed once all keys are prewritten. The prewrites may all have
            // succeeded despite the timeout, so do not roll back.
            Err(TransactionError::Unknown) if mode.shards_choose() => Err(TransactionError::Unknown),
            Err(_) => {
                self.roll_back_in_background(keys);
                Err(TransactionError::Aborted)
            }
        }
    }

    /// Commits in one phase. Returns `None` if the keys span several regions.
    async fn commit_one_phase(
        &mut self,
        mutations: &BTreeMap<Bytes, MutationKind>,
        primary: &Bytes,
        keys: &[Bytes],
    ) -> Option<Result<(), TransactionError>> {
        let mut prewrite = self.prewrite_of(CommitMode::OnePhase, primary);
        prewrite.mutations =
            mutations.iter().map(|(key, kind)| Mutation { key: key.clone(), kind: kind.clone() }).collect();
        loop {
            let op = ShardOp::Prewrite(prewrite.clone());
            let answer = match self.database.ask_together(keys, op, self.until).await {
                Ok(answer) => answer?,
                Err(RequestTimeout) => return Some(Err(TransactionError::Unknown)),
            };
            return Some(match answer {
                Ret::Prewritten { .. } | Ret::Committed { .. } => self.leave_if_due(),
                Ret::Locked(lock) => match self.database.wait_for(lock, self.until).await {
                    Ok(()) => continue,
                    Err(RequestTimeout) => Err(TransactionError::Unknown),
                },
                Ret::Conflict { .. } => {
                    self.database.records.borrow_mut().counts.conflicts += 1;
                    Err(TransactionError::Aborted)
                }
                Ret::RolledBack => Err(TransactionError::Aborted),
                other => unreachable!("unexpected answer to a one-phase Prewrite: {other}"),
            });
        }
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
        mutations: &BTreeMap<Bytes, MutationKind>,
        primary: &Bytes,
        keys: &[Bytes],
    ) -> Result<Timestamp, TransactionError> {
        let template = self.prewrite_of(mode, primary);
        let others: Vec<Bytes> = keys.iter().filter(|key| *key != primary).cloned().collect();
        let op = |keys: Vec<Bytes>| {
            let mut prewrite = template.clone();
            if mode == CommitMode::AsyncCommit && keys.contains(primary) {
                prewrite.secondaries = Some(others.clone());
            }
            let of = |key: Bytes| Mutation { kind: mutations[&key].clone(), key };
            prewrite.mutations = keys.into_iter().map(of).collect();
            ShardOp::Prewrite(prewrite)
        };
        let mut least = Timestamp::ZERO;
        let mut left = keys.to_vec();
        while !left.is_empty() {
            let answers = self.database.ask_regions(&left, &op, self.until).await;
            let answers: RegionAnswers = answers.map_err(|RequestTimeout| TransactionError::Unknown)?;
            left.clear();
            for (keys, answer) in answers {
                match answer {
                    Ret::Prewritten { min_commit } => least = least.max(min_commit),
                    Ret::Locked(lock) => {
                        let waited = self.database.wait_for(lock, self.until).await;
                        // On a timeout, report `Unknown` rather than `Aborted`: a delayed duplicate of our prewrite
                        // may still succeed once the blocking lock is released.
                        waited.map_err(|RequestTimeout| TransactionError::Unknown)?;
                        left.extend(keys);
                    }
                    Ret::Conflict { .. } => {
                        self.database.records.borrow_mut().counts.conflicts += 1;
                        return Err(TransactionError::Aborted);
                    }
                    Ret::RolledBack => return Err(TransactionError::Aborted),
                    // Another client has already resolved this transaction as committed.
                    Ret::Committed { commit } => least = least.max(commit),
                    other => unreachable!("unexpected answer to Prewrite: {other}"),
                }
            }
        }
        self.leave_if_due()?;
        Ok(least)
    }

    /// The second phase.
    async fn commit_primary(mut self, primary: Bytes, keys: Vec<Bytes>) -> Result<(), TransactionError> {
        let (start, until) = (self.start, self.until);
        let Ok(timestamp) = self.database.timestamp(until).await else {
            self.roll_back_in_background(keys);
            return Err(TransactionError::Aborted);
        };
        let mut commit = bugs::commit_timestamp(self.database.bugs, start, timestamp);
        let others: Vec<Bytes> = keys.iter().filter(|key| **key != primary).cloned().collect();
        if bugs::commits_secondaries_first(self.database.bugs) {
            self.commit_in_background(others.clone(), commit);
        }
        loop {
            let op = ShardOp::Commit { keys: vec![primary.clone()], start, commit };
            match self.database.ask(&primary, op, until).await {
                Ok(Ret::Done) => break,
                Ok(Ret::TooLow { min_commit }) => {
                    let next = self.database.timestamp(until).await;
                    commit = next.map_err(|RequestTimeout| TransactionError::Unknown)?;
                    assert!(commit >= min_commit, "a fresh timestamp must be at least the lock's min_commit");
                }
                Ok(Ret::RolledBack) => {
                    self.roll_back_in_background(keys);
                    return Err(TransactionError::Aborted);
                }
                Ok(Ret::NotFound) => {
                    let message = format!(
                        "{primary} holds no trace of the transaction of {start}, which had locked it"
                    );
                    let finding = Finding::of_run("primary-forgotten", message, Vec::new());
                    self.database.records.borrow_mut().report_finding(finding);
                    return Err(TransactionError::Unknown);
                }
                Ok(other) => unreachable!("unexpected answer to Commit: {other}"),
                Err(RequestTimeout) => return Err(TransactionError::Unknown),
            }
        }
        // The primary is committed, so the transaction succeeds even if the client disappears here.
        if self.leave_if_due().is_ok() {
            self.commit_in_background(others, commit);
        }
        Ok(())
    }

    /// Commits keys in the background, as a best effort.
    fn commit_in_background(&self, keys: Vec<Bytes>, commit: Timestamp) {
        let (database, start) = (self.database.clone(), self.start);
        let until = Time(database.link.now().0 + BACKGROUND_TIMEOUT_NS);
        self.database.link.spawn(async move {
            let op = |keys| ShardOp::Commit { keys, start, commit };
            // Ignore a timeout: other clients resolve the remaining locks.
            let _ = database.ask_regions(&keys, op, until).await;
        });
    }

    /// Rolls back in the background, as a best effort.
    fn roll_back_in_background(&self, keys: Vec<Bytes>) {
        let (database, start) = (self.database.clone(), self.start);
        let until = Time(database.link.now().0 + BACKGROUND_TIMEOUT_NS);
        if self.leaves_after == Some(0) {
            return;
        }
        self.database.link.spawn(async move {
            let op = |keys| ShardOp::Rollback { keys, start };
            let _ = database.ask_regions(&keys, op, until).await;
        });
    }

    /// Releases pessimistic locks in the background.
    fn abandon(&self) {
        if self.acquired.is_empty() {
            return;
        }
        let (database, start, for_update) = (self.database.clone(), self.start, Timestamp::MAX);
        let until = Time(database.link.now().0 + BACKGROUND_TIMEOUT_NS);
        let keys = self.acquired.clone();
        self.database.link.spawn(async move {
            let op = |keys| ShardOp::Abandon { keys, start, for_update };
            let _ = database.ask_regions(&keys, op, until).await;
        });
    }

    /// Counts a commit step, and fails if the client is due to disappear here.
    fn leave_if_due(&mut self) -> Result<(), TransactionError> {
        match &mut self.leaves_after {
            None => Ok(()),
            Some(0) => Err(TransactionError::Unknown),
            Some(steps) => {
                *steps -= 1;
                if *steps == 0 { Err(TransactionError::Unknown) } else { Ok(()) }
            }
        }
    }
}

impl transactions::Transaction for Transaction {
    type Error = TransactionError;

    /// Reads a key from the transaction's own writes, or else from its snapshot.
    async fn get(&mut self, key: &Bytes) -> Result<Option<Bytes>, TransactionError> {
        if let Some(value) = self.writes.get(key) {
            return Ok(Some(value.clone()));
        }
        if let Some(value) = self.reads.get(key) {
            return Ok(value.clone());
        }
        let value = self.database.get(key, self.snapshot, self.until).await?;
        self.reads.insert(key.clone(), value.clone());
        Ok(value)
    }

    /// All pairs of its snapshot.
    async fn scan(&mut self) -> Result<Vec<(Bytes, Bytes)>, TransactionError> {
        assert!(self.writes.is_empty(), "scanning after a buffered write is not supported");
        Ok(self.database.scan(self.snapshot, self.until).await?)
    }

    /// Writes a key once the transaction commits.
    fn put(&mut self, key: Bytes, value: Bytes) {
        self.writes.insert(key, value);
    }
}
