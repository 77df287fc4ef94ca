//! The list of built-in bugs.
//!
//! The list is closed, because programs may match on [`Bug`] exhaustively. A new bug comes from [`Bug::declare`].

use super::DeclaredBug;

macro_rules! bugs {
    ($($(#[doc = $doc:literal])+ $bug:ident $name:literal in $first:literal $(, $other:literal)*: $effect:literal;)+) => {
        /// A bug that can be planted with `--bug`: a documented bug of real systems, or a [declared](Bug::declare) one.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Bug {
            $($(#[doc = $doc])+ $bug,)+
            /// A bug from [`Bug::declare`].
            Declared(DeclaredBug),
        }

        impl Bug {
            /// Each built-in bug with its name on the command line, where it lives and what it breaks. [`Bug::all`]
            /// includes the declared bugs.
            pub const ALL: &'static [(Self, &'static str, &'static str)] =
                &[$((Self::$bug, $name, concat!($first, $(", ", $other,)* ": ", $effect)),)+];

            /// The components whose code has it, such as `raft` or `journal`. A declared bug names none.
            pub fn components(self) -> &'static [&'static str] {
                match self {
                    $(Self::$bug => &[$first $(, $other)*],)+
                    Self::Declared(_) => &[],
                }
            }

            /// A number that no other bug has. A built-in bug has its index in [`Bug::ALL`], and declared bugs follow.
            pub(super) fn index(self) -> usize {
                enum BuiltInBugIndex {
                    $($bug,)+
                }
                match self {
                    $(Self::$bug => BuiltInBugIndex::$bug as usize,)+
                    Self::Declared(declared) => Self::ALL.len() + declared.slot(),
                }
            }
        }
    };
}

bugs! {
    /// The journal reports a write as durable before it is flushed.
    AckBeforeFsync "ack-before-fsync" in "journal":
        "a write counts as durable before its flush; breaks durability at a power loss";
    /// A Raft server answers a vote request before its vote is durable (Raft, Fig. 2).
    VoteNotDurable "vote-not-durable" in "raft":
        "a vote is sent before it is durable; breaks election safety at a power loss";
    /// A Raft leader serves a linearizable read without hearing from a quorum (d-engine #381).
    ReadWithoutQuorum "read-without-quorum" in "raft", "multi-paxos":
        "a leader reads without a quorum; breaks linearizability under a partition";
    /// A reordered AppendEntries truncates entries that already match (RaftOS #26).
    StaleAppendTruncates "stale-append-truncates" in "raft":
        "a late append truncates matching entries; breaks durability under reordering";
    /// A Raft candidate counts a vote from an earlier term (Xraft #33).
    StaleVoteCounts "stale-vote-counts" in "raft":
        "a vote from any term is counted; breaks election safety when a vote arrives late";
    /// A Raft leader commits an entry of an old term by counting replicas (Raft, Fig. 8; PySyncObj #169).
    OldTermCommitted "old-term-committed" in "raft":
        "entries of old terms are committed by counting; breaks leader completeness under churn";
    /// A Raft leader takes the match index from the latest acknowledgement, not the highest (RaftOS #25).
    MatchedGoesBack "matched-goes-back" in "raft":
        "a late acknowledgement lowers the match index; breaks monotonicity under reordering";
    /// A Raft leader sends an append, not a snapshot, to a follower that needs the last compacted entry (WRaft #118).
    SnapshotBoundaryMissed "snapshot-boundary-missed" in "raft":
        "an empty append replaces a snapshot; breaks liveness for a follower at the compaction boundary";
    /// A Raft follower adopts the term of the snapshot that it installs (WRaft #118).
    SnapshotLowersTerm "snapshot-lowers-term" in "raft":
        "installing an older snapshot lowers the term; breaks the monotonicity of terms";
    /// A Raft follower acknowledges its whole log when an append covers only part of it (CCF #6001).
    AckBeyondAppend "ack-beyond-append" in "raft":
        "a divergent tail is acknowledged; breaks durability when leaders change";
    /// A Raft leader changes the membership before it has committed anything (raft-dev, 2015).
    ChangeBeforeOwnCommit "change-before-own-commit" in "raft":
        "two leaders each change one voter; breaks leader completeness under churn";
    /// Only the Raft leader that entered a joint membership leaves it (etcd #12136).
    AutoLeaveLost "auto-leave-lost" in "raft":
        "a joint membership stays when its leader fails; breaks liveness of membership changes";
    /// A new Raft leader serves reads before it has committed anything (etcd #7331).
    ReadBeforeOwnCommit "read-before-own-commit" in "raft":
        "a new leader reads at an old commit index; breaks linearizability after elections";
    /// A Raft leader's lease lasts as long as its followers withhold their votes, with no margin for clock drift (TiKV
    /// #964).
    LeaseIgnoresDrift "lease-ignores-drift" in "raft":
        "a lease has no margin for clock drift; breaks linearizability";
    /// A Raft leader reads when one voter less than a majority has answered (openraft d60f1e85).
    ReadQuorumTooSmall "read-quorum-too-small" in "raft":
        "a read quorum is one short of a majority; breaks linearizability under partitions";
    /// A Raft leader takes the median of its voters' match indices without sorting them (openraft #1802).
    QuorumOfUnsorted "quorum-of-unsorted" in "raft":
        "the commit index is the middle of the unsorted match indices; breaks durability";
    /// A Raft leader sends no snapshot to a follower whose possible matching entries are all purged (openraft #1828).
    PurgedLogNoSnapshot "purged-log-no-snapshot" in "raft":
        "a leader probes for ever at the start of a purged log; breaks liveness for lagging followers";
    /// A Raft follower commits entries while it installs a snapshot (openraft eed681d5).
    InstallRacesApply "install-races-apply" in "raft":
        "entries are applied while a snapshot is installed; breaks state-machine safety";
    /// A Raft follower acknowledges entries before they are durable (RaftFsync).
    AckBeforeDurable "ack-before-durable" in "raft":
        "an append is acknowledged before it is synced; breaks durability at a power loss";
    /// A service applies a duplicate command again (Raft, §8).
    CommandAppliedTwice "command-applied-twice" in "kv":
        "a duplicate command takes effect twice; breaks linearizability under retries";
    /// A service drops a write whose leader's clock is behind that of an earlier write's leader
    /// (Cassandra's last write wins).
    LastWriteWinsByClock "last-write-wins-by-clock" in "kv":
        "a write with an older time stamp is dropped; breaks linearizability when clocks disagree";
    /// The journal acknowledges an append whose write failed.
    WriteErrorIgnored "write-error-ignored" in "journal":
        "a write that failed is acknowledged; breaks durability on a failing or full disk";
    /// The journal retries a failed flush and trusts the result (PostgreSQL's fsyncgate, 2018).
    SyncRetriedAfterFailure "sync-retried-after-failure" in "journal":
        "a failed flush is retried and trusted; breaks durability at a power loss";
    /// A recovering journal treats a short read as the end of the file.
    ShortReadAsEnd "short-read-as-end" in "journal":
        "a short read ends the log; breaks durability at a restart";
    /// A recovering journal treats a read error as the end of the log.
    ReadErrorAsEnd "read-error-as-end" in "journal":
        "an unreadable sector ends the log; breaks durability at a restart";
    /// A recovering journal accepts any record whose last byte is present, ignoring its checksum.
    ChecksumIgnored "checksum-ignored" in "journal":
        "record checksums are ignored; breaks log matching when sectors are corrupted";
    /// A recovering journal treats damage in durable records as a torn tail and truncates there (Alagappan et al.,
    /// FAST'18).
    CorruptInteriorCut "corrupt-interior-cut" in "journal":
        "damage inside the log is cut off as a torn tail; breaks durability at a restart";
    /// An ABD server returns a value before a majority holds it (Attiya, Bar-Noy and Dolev, 1995: without the second
    /// round a register is regular, not atomic).
    ReadWithoutWriteBack "read-without-write-back" in "abd":
        "a read skips its write-back; breaks linearizability when a write reaches only a minority";
    /// An ABD server says that it holds a copy before the copy and its tag are durable (Guerraoui and
    /// Levy, 2004).
    TagNotDurable "tag-not-durable" in "abd":
        "a copy is acknowledged before it is durable; breaks linearizability at a power loss";
    /// A Paxos acceptor does not persist its promises, and restarts without them (Michael and others, DISC 2017:
    /// diskless recovery).
    PromiseForgotten "promise-forgotten" in "paxos", "multi-paxos":
        "an acceptor forgets its promises at a restart; breaks agreement";
    /// A Paxos proposer keeps its ballot counter only in memory, and reuses ballots after a restart (folklore).
    ///
    /// Simulation finds this bug in Multi-Paxos. In single-decree Paxos it missed the bug in 1 300 seeds of four
    /// scenarios, because three things must coincide. The proposer must crash after another acceptor has accepted its
    /// value and before its own acceptor has. It must then be the first to be asked for another value of the same key.
    /// Finally it must gather a quorum without the acceptor that accepted. `seedbed explore` finds the bug in 19
    /// actions, and the golden script `paxos/ballot_reused_bug` shows it.
    BallotReused "ballot-reused" in "paxos", "multi-paxos":
        "ballots are reused after a restart; breaks agreement";
    /// A Paxos proposer adopts any value that was accepted, not the one of the highest ballot (Lamport,
    /// *Paxos Made Simple*, 2001: P2c).
    AnyAcceptedAdopted "any-accepted-adopted" in "paxos", "multi-paxos":
        "a proposer adopts any accepted value, not the highest ballot's; breaks agreement";
    /// A VR replica recovers from the first log it receives, not from the log of the latest view that a quorum reports
    /// (Liskov and Cowling, 2012, §4.3; Michael and others, DISC 2017).
    RecoveryFromAnyView "recovery-from-any-view" in "vr":
        "a replica recovers without a quorum or the latest view; breaks durability at a crash";
    /// A VR replica counts view-change messages whose senders have since lost their memory (the published protocol;
    /// Michael and others, DISC 2017).
    DeadVotesCounted "dead-votes-counted" in "vr":
        "a view change counts messages sent before a crash; breaks durability";
    /// A VR replica that learns of a later view truncates acknowledged entries before it has their replacements (Liskov
    /// and Cowling, 2012, §5.2).
    StateTransferTruncates "state-transfer-truncates" in "vr":
        "a lagging replica drops entries that it acknowledged; breaks durability";
    /// A ZAB follower acknowledges its leader's history before it is durable (ZOOKEEPER-4646, 3911).
    NewLeaderAckedEarly "new-leader-acked-early" in "zab":
        "a leader's history is acknowledged before it is durable; breaks durability at a power loss";
    /// A ZAB follower writes `currentEpoch` before it writes its leader's history (ZOOKEEPER-4643).
    EpochBeforeHistory "epoch-before-history" in "zab":
        "currentEpoch is written before the history; breaks durability at a crash between the writes";
    /// A ZAB follower acknowledges a DIFF but keeps it only in memory until its leader starts serving (ZOOKEEPER-4785).
    DiffNotLogged "diff-not-logged" in "zab":
        "a DIFF is acknowledged but not logged; breaks durability if the leader then fails";
    /// A ZAB server votes by its state in memory, ignoring entries that are logged but not yet delivered
    /// (ZOOKEEPER-2845).
    ElectionByDeliveredState "election-by-delivered-state" in "zab":
        "an election compares delivered state, not logs; breaks agreement";
    /// ZAB servers treat the longer history as the more recent one, ignoring epochs.
    ElectionIgnoresEpoch "election-ignores-epoch" in "zab":
        "the longer history wins, not the one of the later epoch; breaks agreement";
    /// A ZAB server follows a leader of an older epoch than it has accepted.
    LowerEpochAccepted "lower-epoch-accepted" in "zab":
        "a leader of an older epoch is followed; breaks epoch uniqueness";
    /// A ZAB leader sends proposals only to followers that have acknowledged its history, not to those still
    /// synchronising.
    ProposalsToSyncedOnly "proposals-to-synced-only" in "zab":
        "a synchronising follower misses proposals; breaks primary order";
    /// A Paxos leader's Phase 2 quorum is one acceptor too small, so the quorums of the two phases need not intersect
    /// (openraft d60f1e85; Flexible Paxos, §3).
    PhaseQuorumsDisjoint "phase-quorums-disjoint" in "multi-paxos":
        "a quorum of Phase 2 is one too small; breaks agreement under a partition";
    /// A Paxos learner treats a missing slot as a no-op and applies later slots.
    HoleSkipped "hole-skipped" in "multi-paxos":
        "a missing slot is treated as a no-op; breaks agreement under loss";
    /// A Paxos proposer counts an acceptor that has not yet reported all its accepted values.
    PhaseOneUnfinished "phase-one-unfinished" in "multi-paxos":
        "a proposer counts an incomplete promise; breaks agreement under churn";
    /// A Paxos acceptor compares a proposal with what it accepted in the slot, not with its promise.
    AcceptBelowPromise "accept-below-promise" in "multi-paxos":
        "an acceptor accepts below its promise; breaks agreement under churn";
    /// A Paxos leader counts its lease from the answers, not from when it asked (Gray and Cheriton, *Leases*,
    /// SOSP'89, §2: a lease is shortened by the time that its grant took).
    LeaseFromAnswer "lease-from-answer" in "multi-paxos":
        "a lease is counted from its grant; breaks linearizability when links are slow";
    /// An engine renames a file and does not sync its folder (PostgreSQL's recycled log segments).
    RenameNotSynced "rename-not-synced" in "engines":
        "a file's new name is not made durable; breaks durability at a power loss";
    /// A B-tree trusts a torn page. It verifies no checksum, and recovery does not copy a page whose header already
    /// belongs to its group.
    TornPageBelieved "torn-page-believed" in "btree":
        "a torn page is accepted as intact; breaks data integrity at a power loss";
    /// A B-tree overwrites pages before its rollback journal is flushed.
    RollbackJournalNotSynced "rollback-journal-not-synced" in "btree-rollback":
        "pages are overwritten before the journal is flushed; breaks data integrity at a power loss";
    /// An LSM's compaction drops a tombstone although a deeper level holds the key (LevelDB #184).
    TombstoneDroppedEarly "tombstone-dropped-early" in "lsm":
        "a compaction drops a tombstone too early; a deleted key comes back";
    /// An LSM removes a memtable's log before the manifest that names its table is durable (RocksDB #4990: files are
    /// deleted although the manifest's sync failed).
    LogRemovedBeforeManifest "log-removed-before-manifest" in "lsm":
        "a log is removed before the manifest names its table; breaks durability at a power loss";
    /// An LSM removes a memtable's log while only the manifest's last record names its table. One flipped bit then
    /// loses both the record and the data.
    LogRemovedUnvouched "log-removed-unvouched" in "lsm":
        "a log is removed while only one record names its table; breaks durability at a flipped bit";
    /// A log-structured store's merge drops a value although the batch that replaced it may be lost.
    MergeOutlivesBatch "merge-outlives-batch" in "log":
        "a merge drops values that an unflushed batch replaced; breaks data integrity at a power loss";
    /// A recovering engine assumes that data read from the page cache is on the disk (Rebello et al., ATC'20).
    RecoveryNotDurable "recovery-not-durable" in "engines":
        "recovered data is not flushed; breaks durability when a power loss follows a crash";
    /// A B-tree reuses a page that a snapshot still reads.
    SnapshotPageLost "snapshot-page-lost" in "btree":
        "a page that a snapshot reads is overwritten; breaks snapshot reads";
    /// A Percolator data group leaves no record of a rollback, so that a late prewrite is accepted (TiKV #921).
    LatePrewriteAccepted "late-prewrite-accepted" in "percolator":
        "a rollback leaves no record; breaks atomicity when a prewrite comes late";
    /// A Percolator data group collapses a protected rollback record (TiKV #7364).
    RollbackCollapsed "rollback-collapsed" in "percolator":
        "a protected rollback is collapsed; breaks atomicity when a prewrite comes late";
    /// A timestamp oracle persists its counter only occasionally, so the counter goes backwards at a restart (PD
    /// #4885).
    TimestampFallsBack "timestamp-falls-back" in "percolator":
        "the oracle's counter goes backwards at a restart; breaks snapshot isolation";
    /// A Percolator data group aborts a transaction whose lock has not expired (Percolator, §2.2).
    LockTtlIgnored "lock-ttl-ignored" in "percolator":
        "a transaction is aborted before its lock expires; breaks liveness under contention";
    /// A Percolator reader does not wait for a lock from before its timestamp (Percolator, Fig. 6).
    ReadSkipsLock "read-skips-lock" in "percolator":
        "a reader does not wait for a lock; breaks snapshot reads";
    /// A data group does not look at the version of the region that a request names (TiKV's region epochs).
    EpochNotChecked "epoch-not-checked" in "percolator":
        "any shard serves any key; breaks snapshot isolation when regions move";
    /// A data group keeps serving a span that it has frozen (MIT 6.5840's shardkv).
    OldOwnerWrites "old-owner-writes" in "percolator":
        "a frozen region is still served; breaks durability when regions move";
    /// A data group keeps read timestamps only in memory. After a restart or a leader change it chooses commit
    /// timestamps below them (TiKV's `max_ts` on a change of leaders).
    MaxTsNotReplicated "max-ts-not-replicated" in "percolator":
        "after a restart a commit timestamp is below an earlier read's; breaks snapshot reads";
    /// Percolator's garbage collector sets the safepoint to the current time, not to the start of the oldest running
    /// transaction (TiKV's GC against a transaction that outlives `gc_life_time`).
    SafepointOfNow "safepoint-of-now" in "percolator":
        "garbage collection drops versions that a transaction still reads; breaks snapshot reads";
    /// Percolator's garbage collector drops the outcome of a transaction that still has locks elsewhere (the order of
    /// TiKV's GC: locks are resolved first).
    CollectedBeforeResolved "collected-before-resolved" in "percolator":
        "a primary is garbage-collected while a secondary is locked; breaks atomicity of commits";
    /// A Percolator data group answers that a transaction has committed although its lock is gone (Percolator, Fig. 6:
    /// a commit aborts then).
    CommitWithoutLock "commit-without-lock" in "percolator":
        "an aborted transaction is reported as committed; breaks durability";
    /// A Percolator data group does not look for newer commits when it prewrites (Percolator, Fig. 6).
    ConflictIgnored "conflict-ignored" in "percolator":
        "a prewrite misses a newer commit; breaks snapshot isolation by a lost update";
    /// A client of transactions commits other keys before the primary is committed (Percolator, section 2.2).
    SecondaryBeforePrimary "secondary-before-primary" in "transactions":
        "other keys are committed before the primary; breaks atomicity";
    /// A transaction client derives its commit timestamp from its start timestamp (Percolator, §2.2).
    CommitBelowRead "commit-below-read" in "transactions":
        "a commit timestamp is below those of earlier reads; breaks snapshots";
    /// A scheduler accepts a group's report on a region that has since moved or changed (TinyKV 3C: stale region
    /// heartbeats).
    StaleHeartbeatBelieved "stale-heartbeat-believed" in "percolator":
        "a stale region report is accepted; breaks the balance of regions";
    /// A scheduler rebalances groups that already have a move in progress (TinyKV 3C; TiKV's PD: one operator for a
    /// region at a time).
    BalanceIgnoresMoves "balance-ignores-moves" in "percolator":
        "a region leaves a group with a move in progress; breaks liveness: that move never ends";
    /// A Raft leader sends each append and each heartbeat twice (MIT 6.5840: agreement and idling have a limit on
    /// messages and bytes).
    EverythingSentTwice "everything-sent-twice" in "raft":
        "a leader sends everything twice; breaks nothing but budgets of messages and bytes";
    /// A Raft server keeps the entries that its service's state includes (MIT 6.5840: a log of bounded size).
    LogNeverCompacted "log-never-compacted" in "raft":
        "the log is never compacted; breaks the bound on log size, and no snapshot is ever sent";
    /// A Raft follower that hears from its leader neither resets its election timer nor refuses votes to others (MIT
    /// 6.824's guide to students: livelocks).
    LeaderNotHeard "leader-not-heard" in "raft":
        "followers depose a leader that they still hear from; breaks the stability of leaders";
    /// A Raft server waits 16 election timeouts before it campaigns (MIT 6.5840: a new leader is due within five
    /// seconds).
    ElectionTooPatient "election-too-patient" in "raft":
        "elections start late; breaks availability when a leader is lost";
    /// A Raft leader sends entries to only as many followers as a quorum needs (the *thrifty* mode of EPaxos, Moraru
    /// and others, SOSP'13, without its fallback).
    SlowFollowersForgotten "slow-followers-forgotten" in "raft":
        "entries go to a bare quorum only; breaks catch-up of the other followers";
    /// A Raft leader that transfers leadership does not tell the target to campaign (Raft, dissertation §3.10).
    HeirNotTold "heir-not-told" in "raft":
        "the target of a transfer is not told to campaign; breaks leadership transfer";
    /// A Raft leader stays in the joint membership that it proposed (Raft, §6).
    JointNeverLeft "joint-never-left" in "raft":
        "a joint membership is never left; breaks liveness of membership changes";
    /// A scheduler treats every region as already moving (TinyKV 3C: a scheduler that finds nothing to move).
    MoveNeverBegins "move-never-begins" in "percolator":
        "the scheduler never moves a region; breaks the balance of regions";
    /// A transaction client assumes that one group holds all regions until it is corrected (MIT 6.5840's shardkv: the
    /// configuration is queried, not guessed).
    MapGuessed "map-guessed" in "transactions":
        "a client guesses which group holds a region; breaks nothing but request routing";
    /// A client of serializable transactions does not lock what it reads (write skew: Berenson and others, SIGMOD'95,
    /// §4.2).
    ReadsNotLocked "reads-not-locked" in "transactions":
        "a read is not locked; breaks serializability by write skew";
    /// A client of snapshot transactions locks the keys it reads, so the anomalies that snapshot isolation allows never
    /// occur (Berenson and others, SIGMOD'95, §4.2: readers do not block writers).
    ReadsAlwaysLocked "reads-always-locked" in "transactions":
        "a snapshot's reads are locked; breaks nothing, but hides write skew";
    /// A scheduler rejects a second report of the same region version (TinyKV 3C: only an older report is stale).
    HeartbeatMustBeNewer "heartbeat-must-be-newer" in "percolator":
        "a second report of a region counts as stale; breaks the balance of regions that grow";
    /// One half of a split region keeps the old version (TinyKV 3B: both halves get a new one).
    SplitKeepsVersion "split-keeps-version" in "percolator":
        "half of a split region keeps the old version; breaks liveness: its shard expects another";
    /// A group goes on reporting regions that it has given away (TiKV's stale peers).
    GivenAwayReported "given-away-reported" in "percolator":
        "a group reports regions that it no longer holds; breaks single ownership of regions";
    /// A scheduler measures a group by its largest region (TinyKV 3C: the sum of the regions counts).
    BalanceByLargest "balance-by-largest" in "percolator":
        "a group is measured by its largest region only; breaks the balance of regions";
    /// A scheduler moves a region although that does not narrow the gap between the groups (TinyKV 3C: they must differ
    /// by more than twice its size).
    BalanceOvershoots "balance-overshoots" in "percolator":
        "a move only reverses the imbalance; breaks liveness: regions move back and forth";
    /// A scheduler never requests a leadership transfer (TiKV's PD: `balance-leader-scheduler`).
    LeadersNotBalanced "leaders-not-balanced" in "percolator":
        "one server may lead most groups; breaks the balance of leaders";
    /// A scheduler requests leadership transfers to servers that are down (TiKV's PD: a disconnected store is not a
    /// target).
    HandoverToDead "handover-to-dead" in "percolator":
        "leadership is transferred to a server that is down; breaks availability: writes stall";
    /// A scheduler counts a requested leadership transfer only once it is reported (TiKV's PD: operators in progress
    /// count).
    HandoverNotNoted "handover-not-noted" in "percolator":
        "all leaders are sent to the same server at once; breaks the balance of leaders";
    /// A scheduler accepts reports from a deposed leader (TiKV's PD: a heartbeat of an older term is stale).
    OldLeaderBelieved "old-leader-believed" in "percolator":
        "a deposed leader's report is accepted; breaks the balance of leaders";
    /// A Percolator data group commits a key and does not remove its lock (Percolator, Fig. 6).
    CommitKeepsLock "commit-keeps-lock" in "percolator":
        "a committed key stays locked; breaks liveness of its readers";
    /// A Percolator reader looks for commits from before its timestamp, and not for one at it (Percolator, Fig. 6).
    CommitAtReadMissed "commit-at-read-missed" in "percolator":
        "a read misses a commit with the same timestamp; breaks snapshot reads";
    /// A Percolator reader returns the latest commit, whatever its timestamp. That is read committed, not a snapshot
    /// (Berenson and others, SIGMOD '95).
    NewestRead "newest-read" in "percolator":
        "a read sees commits from after its timestamp; breaks snapshot reads";
    /// A Percolator data group returns an empty value for a missing key (TinyKV 4B: `NotFound`).
    AbsentReadsEmpty "absent-reads-empty" in "percolator":
        "a missing key reads as empty; breaks reads";
    /// A Percolator data group writes the commit record at the start timestamp (Percolator, Fig. 6: at the commit
    /// timestamp).
    RecordAtStart "record-at-start" in "percolator":
        "a commit is visible from its start timestamp; breaks snapshot reads";
    /// Percolator readers skip deletion records.
    DeletionPassedOver "deletion-passed-over" in "percolator":
        "a deletion does not hide older versions; a deleted key comes back";
    /// A data group looks up the region of a request's first key even if the request has no keys.
    EmptyRequestRefused "empty-request-refused" in "percolator":
        "every shard refuses a request without keys; breaks liveness: it is retried for ever";
    /// A Percolator data group reads a time to live in microseconds as nanoseconds (TinyKV 4C: the physical part of a
    /// timestamp, and its unit).
    TtlInWrongUnit "ttl-in-wrong-unit" in "percolator":
        "a lock expires a thousand times too early; breaks liveness under contention";
    /// A Percolator prewrite checks only for locks newer than its start timestamp (Percolator, Fig. 6: for locks at any
    /// timestamp).
    OlderLockOverwritten "older-lock-overwritten" in "percolator":
        "a prewrite overwrites an earlier transaction's lock; breaks atomicity";
    /// A Percolator data group treats any commit as a conflict, however old (TinyKV 4B: `MostRecentWrite` without a
    /// check of its timestamp).
    AnyCommitConflicts "any-commit-conflicts" in "percolator":
        "a transaction conflicts with commits from before its start; breaks liveness of writes";
    /// A Percolator data group tracks the latest commit per data group, not per key (Percolator, Fig. 6: each key has
    /// its own writes).
    ConflictsByShard "conflicts-by-shard" in "percolator":
        "a commit to any key conflicts with a write to another; breaks liveness of writes";
    /// A Percolator data group treats the second mutation of a key in one request as a duplicate of the first.
    FirstMutationCounts "first-mutation-counts" in "percolator":
        "only the first mutation of a key in a request takes effect; breaks writes";
    /// A Percolator data group locks only the primary (Percolator, section 2.2: every key is locked).
    SecondaryNotLocked "secondary-not-locked" in "percolator":
        "secondary keys are not locked; breaks atomicity";
    /// A Percolator data group refuses a second commit of a key, in the same request or a later one (Percolator, Fig.
    /// 6, which has no retries: the lock is gone).
    RepeatedCommitRefused "repeated-commit-refused" in "percolator":
        "a repeated commit is refused as unknown; breaks the outcome reported to the client";
    /// A Percolator data group that finds no lock of a transaction does not look for its commit.
    CommitNotLookedFor "commit-not-looked-for" in "percolator":
        "a committed transaction whose lock is gone counts as aborted; breaks atomicity";
    /// A Percolator data group applies one transaction's outcome to the locks of any transaction.
    ResolveTakesAnyLock "resolve-takes-any-lock" in "percolator":
        "resolving a transaction also resolves the locks of others; breaks atomicity";
    /// A Percolator data group scans from its first key, ignoring the scan's start key.
    ScanStartIgnored "scan-start-ignored" in "percolator":
        "a scan returns keys before its start key; breaks scans";
    /// A Percolator data group stops a scan only after exceeding the limit.
    ScanLimitExceeded "scan-limit-exceeded" in "percolator":
        "a scan returns one pair too many; breaks scans";
    /// A compare-and-set ignores the expected value (MIT 6.5840's kvsrv: a put with the wrong version is refused).
    ExpectedNotCompared "expected-not-compared" in "kv":
        "a compare-and-set ignores the expected value; breaks linearizability under contention";
    /// A compare-and-set that expects a missing key is refused (SQL, where `NULL = NULL` is unknown, not true).
    AbsentNeverExpected "absent-never-expected" in "kv":
        "a compare-and-set that expects a missing key is refused; breaks linearizability";
    /// A session keeps its client's last command beside the answer (MIT 6.5840's kvsrv: little memory for each
    /// client).
    SessionKeepsCommand "session-keeps-command" in "kv":
        "a session keeps its client's last command; breaks nothing but the memory bound per client";
    /// A client releases a lock by deleting it, and retries if it gets no answer, even if another client holds the lock
    /// by then (Redis's distributed locks: a client removes a lock only if it still has the value that this client
    /// wrote).
    LockDeletedBlindly "lock-deleted-blindly" in "lock":
        "a release deletes the lock, whoever holds it; breaks mutual exclusion when answers are lost";
    /// A host sends a message without waiting for the write that must be durable first.
    MessageBeforeWrite "message-before-write" in "peers":
        "a message is sent before the write it depends on is durable; breaks durability at a power loss";
    /// A host reports applied entries as durable, so the replica trims them from the log.
    AppliedTakenForDurable "applied-taken-for-durable" in "services":
        "entries applied only in memory are trimmed from the log; breaks durability at a power loss";
    /// A store that is open can be opened again (RocksDB #1780: a second attempt to open it took the lock away).
    StoreNotLocked "store-not-locked" in "engines":
        "a store can be opened twice; breaks durability when both write";
    /// A group never deletes the data of a region that it gave away (MIT 6.5840's shardkv: keeping such data fails the
    /// deletion test).
    GivenAwayKept "given-away-kept" in "percolator":
        "a group keeps the data of a region that moved away; breaks the clean-up after moves";
    /// A snapshot lacks the last pair of the state, which is a client's session in the key-value service (Raft
    /// dissertation §6.3: sessions are part of the replicated state).
    SnapshotIncomplete "snapshot-incomplete" in "services":
        "a snapshot lacks its last pair; breaks the equality of replicas";
    /// A Raft replica starts a new term when its pre-vote times out (dissertation §9.6: only a majority allows that).
    PreVoteTimesOutToVote "pre-vote-times-out-to-vote" in "raft":
        "a failed pre-vote starts a term all the same; breaks stability";
    /// A Raft leader does not count itself when it checks its quorum (dissertation §6.2).
    QuorumCheckWithoutSelf "quorum-check-without-self" in "raft":
        "a leader steps down although it has a bare majority; breaks stability";
    /// A server that lost its journal, or a segment of it, starts with the rest (Alagappan and others, FAST'18: a node
    /// that rejoins with a shorter log can form a majority with a lagging node).
    LostJournalIgnored "lost-journal-ignored" in "journal":
        "a server starts although it lost segments; breaks durability when another server lags";
    /// A server without the file `STATE` takes its first store for the current one, and deletes the others (Seedbed
    /// 0.2.0).
    LostPointerIgnored "lost-pointer-ignored" in "services":
        "a server that lost the pointer to its store deletes the store; breaks recovery";
    /// A serializable transaction locks only the keys that a scan returned (phantoms: Eswaran and others, CACM 1976;
    /// Berenson and others, SIGMOD'95, P3).
    RangeNotValidated "range-not-validated" in "transactions":
        "a scanned range is not validated; breaks serializability by a phantom";
    /// The sender of a large snapshot trims its log as usual, so under load the follower needs one snapshot after
    /// another (Seedbed 0.2.0).
    LogTrimmedDuringSnapshot "log-trimmed-during-snapshot" in "services":
        "the log is trimmed past a snapshot in transit; breaks the catch-up of a follower under load";
    /// A move removes the old voter before the new one votes (CockroachDB #25392).
    RemovedBeforeAdded "removed-before-added" in "placement":
        "a move removes a voter before it adds one; breaks the survival of one lost server";
    /// A server obeys a delayed roster, and so creates a deleted replica again (TiKV #10533).
    StaleOrdersBelieved "stale-orders-believed" in "placement":
        "a server obeys outdated orders; breaks the promises of a replica that it deletes and creates again";
    /// A replica that returns to a server gets the id of the deleted one (TiKV #1262).
    ReplicaIdReused "replica-id-reused" in "placement":
        "a new replica takes the id of a deleted one; breaks that replica's promises";
    /// The files of a removed replica stay on its server (TiKV #10352).
    RemovedReplicaKept "removed-replica-kept" in "placement":
        "a removed replica keeps its files; breaks the clean-up after moves";
    /// The scheduler takes a learner that is still catching up for an abandoned one (CockroachDB #81119).
    NewLearnerRemoved "new-learner-removed" in "placement":
        "a learner is removed while it catches up; breaks the repair of its group";
    /// A transaction commits with a table's schema from before an index build (Rae and others, VLDB 2013, §3: at most two
    /// versions may be in use).
    StaleSchemaCommits "stale-schema-commits" in "sql":
        "a transaction commits with an outdated schema; breaks an index that was built meanwhile";
    /// A backfill adds the entry of a row that was just deleted, because no tombstone stops it (CockroachDB #64014, where
    /// garbage collection had removed the tombstone).
    IndexEntryOutlivesRow "index-entry-outlives-row" in "sql":
        "a backfill adds the entry of a deleted row; breaks the index";
    /// The check of a unique index reads outside the transaction, and misses its new rows (compare MonetDB #378).
    UniqueCheckedOutside "unique-checked-outside" in "sql":
        "uniqueness is checked outside the transaction; breaks the constraint";
    /// A serializable transaction locks only the rows that met its predicate (Eswaran and others, CACM 1976).
    FilteredPhantom "filtered-phantom" in "sql":
        "only the rows that pass a filter are validated; breaks serializability by a phantom";
    /// A condition moves to the regions, and nothing applies it to the transaction's own rows (compare TiDB #7695, where
    /// the stored rows lost it).
    FilterLostInPushDown "filter-lost-in-push-down" in "sql":
        "a pushed-down filter skips the transaction's own rows; breaks the query's result";
    /// A Raft leader counts an acknowledgement of an earlier term (compare NATS #7955 and raft-rs #571).
    OldAckCounts "old-ack-counts" in "raft":
        "an acknowledgement from any term is counted; breaks durability when it arrives late";
    /// A VR replica accepts an answer to a recovery from before its latest crash (TigerBeetle #828).
    RecoveryNonceIgnored "recovery-nonce-ignored" in "vr":
        "an answer to an earlier recovery is accepted; breaks durability when it arrives late";
    /// A Raft follower takes the compacted entries of a late append for new ones (RedisLabs/raft #49).
    CompactedAppendRepeated "compacted-append-repeated" in "raft":
        "compacted entries are appended again; breaks the log when an append outlives a compaction";
    /// A Raft follower installs a snapshot that is older than its state (openraft #543).
    OldSnapshotInstalled "old-snapshot-installed" in "raft":
        "an outdated snapshot is installed; breaks state-machine safety when it arrives late";
    /// A Raft leader counts learners in the quorum that confirms it (compare hashicorp/raft #308).
    LearnerConfirmsRead "learner-confirms-read" in "raft":
        "a learner's answer confirms a read; breaks linearizability under a partition";
    /// A Raft leader confirms a read by answers to earlier heartbeats (etcd #20418).
    OldEchoConfirmsRead "old-echo-confirms-read" in "raft":
        "an answer from before a read confirms it; breaks linearizability when answers are late";
    /// A Raft leader keeps its lease after it has appointed a successor (openraft #1748).
    LeaseOutlivesTransfer "lease-outlives-transfer" in "raft":
        "a lease survives a leadership transfer; breaks linearizability";
    /// A ZAB leader answers `sync` without hearing from a quorum (ZOOKEEPER-1675).
    SyncWithoutQuorum "sync-without-quorum" in "zab":
        "a leader reads without a quorum; breaks linearizability under a partition";
    /// A Raft replica purges the journal's only record of its term and vote (compare etcd #1826).
    PurgeLosesVote "purge-loses-vote" in "raft":
        "the term and vote are purged with an old segment; breaks election safety at a restart";
    /// A journal starts its next segment and does not sync the folder (etcd #6368).
    SegmentNameNotSynced "segment-name-not-synced" in "journal":
        "a further segment's name is not made durable; breaks durability at a power loss";
    /// A B-tree loses a key when it merges two leaves (redb #153).
    MergeDropsKey "merge-drops-key" in "btree":
        "a merge of two leaves drops a key; breaks durability when the data shrinks";
    /// A snapshot claims the commit index, although fewer entries are applied (riteraft #22, etcd #8091).
    SnapshotAheadOfState "snapshot-ahead-of-state" in "services":
        "a snapshot claims entries that it lacks; breaks the equality of replicas when applying lags";
    /// A Raft leader counts its own entry before it is durable (etcd #14370).
    OwnWriteCounted "own-write-counted" in "raft":
        "a leader counts its unsynced entries; breaks durability at a power loss";
    /// A Raft follower keeps the membership of an entry that it has truncated (Camunda #57393).
    TruncatedMembershipStays "truncated-membership-stays" in "raft":
        "a truncated membership stays in force; breaks the intersection of quorums";
    /// A Raft follower takes a new entry for durable, because the entry that it replaced was (RabbitMQ's Ra #637).
    OverwrittenStaysDurable "overwritten-stays-durable" in "raft":
        "a truncation does not lower the durable index; breaks durability at a power loss";
    /// A Raft follower answers a heartbeat at once, and so acknowledges writes in flight (C5 #263).
    HeartbeatAckedEarly "heartbeat-acked-early" in "raft":
        "a heartbeat's answer covers unsynced entries; breaks durability at a power loss";
    /// A Raft leader counts an entry as smaller when it commits than when it was proposed (etcd #10199).
    UncommittedBytesLeak "uncommitted-bytes-leak" in "raft":
        "the count of uncommitted bytes leaks; breaks liveness of writes";
    /// A Raft leader waits for its successor without a limit (openraft #1747).
    TransferNeverAborted "transfer-never-aborted" in "raft":
        "a failed leadership transfer never ends; breaks liveness of writes";
    /// A Raft leader never goes back in a snapshot, even for a follower that restarted (LogCabin #174).
    SnapshotOffsetKept "snapshot-offset-kept" in "raft":
        "a snapshot's transfer cannot start again; breaks the catch-up of a follower";
    /// A server never deletes the old segments of its journal (etcd #12841).
    SegmentsNeverPurged "segments-never-purged" in "journal":
        "old segments are never deleted; breaks nothing but the bound on disk space";
    /// A MapReduce coordinator keeps the output of every attempt at a map task (Dean and Ghemawat, OSDI 2004, §3.3).
    MapOutputCountedTwice "map-output-counted-twice" in "mapreduce":
        "both attempts at a repeated map task count; breaks the job's output when a worker is slow";
    /// A foreign key is checked only against the snapshot (Bailis and others, "Feral Concurrency Control", SIGMOD 2015).
    ParentNotWatched "parent-not-watched" in "sql":
        "a new child does not notice the deletion of its parent; breaks the foreign key by an orphan";
}

impl Bug {
    /// The bugs that the storage crate's suites find. A replay or another test shows each of the others.
    pub const OF_ENGINES: [Self; 10] = [
        Self::RenameNotSynced,
        Self::TornPageBelieved,
        Self::RollbackJournalNotSynced,
        Self::TombstoneDroppedEarly,
        Self::LogRemovedBeforeManifest,
        Self::LogRemovedUnvouched,
        Self::MergeOutlivesBatch,
        Self::RecoveryNotDurable,
        Self::SnapshotPageLost,
        Self::StoreNotLocked,
    ];
}
