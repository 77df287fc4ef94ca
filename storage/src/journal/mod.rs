//! The journal: the durable records of a server's replicas, in order, on one disk.
//!
//! It is a segmented write-ahead log with group commit (DeWitt et al., 1984). Many streams (replica groups) append to
//! it. One waiting caller leads, as in RocksDB, and commits all waiting records with one write and one flush.
//!
//! - Records reach the disk in call order, whichever caller leads.
//! - Creating a segment preallocates it and makes its size and name durable. So a commit is one write and one data-only
//!   flush.
//! - After a failed write or flush, nothing more is acknowledged. The device's content is then unknown, and a retried
//!   flush may falsely succeed (Rebello et al., ATC'20).
//! - Recovery makes records durable before it returns them. A process crash may leave them only in the page cache, and
//!   after a failed flush no later flush writes them. So recovery rewrites the last segment unless a later record
//!   confirms it. It then starts a new segment, so nothing is written after a possibly torn tail.
//! - [`Journal::seal`] starts an empty segment, whose header confirms the last records. Damage in them is then
//!   corruption, and no longer looks like a torn tail.
//!
//! # Format
//!
//! A journal is a folder of segments named `N.journal`, with N in ten digits. A segment is a log (see the crate's `log`
//! module) with magic `SBjournl`. The tag is the stream, and the payload is the caller's. Each header records where the
//! previous segment ends. So a torn tail can be cut without changing any byte of its segment. Segments are numbered
//! consecutively and purged oldest first.
//!
//! Each open starts a segment. Its number is the journal's epoch, and enters every record's checksum. Records never
//! change: a later record's payload revokes a stream's suffix.

mod bugs;
mod commit;
mod recovery;

use std::cell::{Cell, RefCell};
use std::fmt;
use std::ops::AddAssign;
use std::rc::Rc;
use std::task::Waker;

use contract::{Bugs, DirLock, Fs, FsError, TornTail};
use futures::lock::Mutex;
use serde::{Deserialize, Serialize};

use crate::format::{LogFormat, StoreFormat};
use crate::log::{HEADER_BYTES, LogIdentity};
use crate::paths;
use commit::{ActiveSegment, AppendCompletion, AppendRequest};
use recovery::Access;

/// The files of a journal.
pub(crate) const FORMAT: StoreFormat = StoreFormat {
    name: "journal",
    lock_file: "0000000000.journal.new",
    is_marker: |name| name.ends_with(".journal"),
    logs: &[LogFormat {
        name: "segment of a journal",
        identity: |number| SegmentId(number).identity(),
        describe: |stream, payload| Some(format!("stream {stream}, {} bytes", payload.len())),
    }],
    dump_other: |_, _| None,
};

/// A segment of a journal, numbered from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SegmentId(pub u64);

impl SegmentId {
    /// The segment after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    fn identity(self) -> LogIdentity {
        LogIdentity { magic: *b"SBjournl", number: self.0 }
    }

    /// The [position](Journal::position) of an offset in this segment.
    fn position(self, offset: u64) -> u64 {
        (self.0 << 32) | offset
    }

    fn path(self, dir: &str) -> String {
        format!("{dir}/{:010}.journal", self.0)
    }
}

impl fmt::Display for SegmentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

/// How a journal is tuned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalOptions {
    /// The size of a segment in bytes. A group of records that is larger gets a larger segment.
    pub segment_bytes: u64,
    /// The planted bugs.
    pub bugs: Bugs,
}

impl Default for JournalOptions {
    fn default() -> Self {
        Self { segment_bytes: 1 << 20, bugs: Bugs::NONE }
    }
}

/// An error of the journal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JournalError {
    /// The file system failed. This was the first failure of the journal, or one that changed
    /// nothing in it.
    #[error(transparent)]
    Fs(#[from] FsError),
    /// Durable data is missing or damaged.
    #[error("{file}: corrupt at byte {offset}: {what}")]
    Corrupt {
        /// The segment's file.
        file: Rc<str>,
        /// The byte offset in the file.
        offset: u64,
        /// What is wrong there.
        what: &'static str,
    },
    /// The journal stopped at an earlier failure and acknowledges nothing more.
    #[error("the journal has stopped: {cause}")]
    Stopped {
        /// That failure.
        cause: FsError,
    },
    /// The caller that led a commit was dropped in the middle of it, so the journal stopped.
    #[error("the journal has stopped: a commit was abandoned")]
    Abandoned,
}

impl JournalError {
    /// Whether the data read differs from the data written.
    pub fn is_corruption(&self) -> bool {
        matches!(self, Self::Corrupt { .. })
    }

    /// Whether the journal was not opened because it is open already. Nothing in it was touched.
    pub fn is_locked(&self) -> bool {
        matches!(self, Self::Fs(error) if error.is_locked())
    }
}

/// A record as it was appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalEntry {
    /// The stream it belongs to.
    pub stream: u32,
    /// The caller's bytes.
    pub payload: Vec<u8>,
    /// The segment that holds it.
    pub segment: SegmentId,
}

/// What a journal held when it was opened. All of it is durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JournalRecovery {
    /// The records, in the order of their appends.
    pub entries: Vec<JournalEntry>,
    /// The torn tail that was cut off after them.
    pub torn: Option<TornTail>,
}

/// What a journal has done since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalStats {
    /// Calls of [`Journal::append`] that were committed.
    pub appends: u64,
    /// Records in them.
    pub records: u64,
    /// Flushes of segments. `appends / flushes` is the mean size of a group.
    pub flushes: u64,
    /// Bytes written, framing and headers included.
    pub bytes: u64,
    /// The most appends that one flush committed.
    pub largest_group: u64,
    /// Segments created.
    pub segments: u64,
}

impl AddAssign for JournalStats {
    fn add_assign(&mut self, other: Self) {
        let Self { appends, records, flushes, bytes, largest_group, segments } = other;
        self.appends += appends;
        self.records += records;
        self.flushes += flushes;
        self.bytes += bytes;
        self.largest_group = self.largest_group.max(largest_group);
        self.segments += segments;
    }
}

/// A journal. A clone is another handle on the same one.
pub struct Journal<F: Fs>(Rc<JournalInner<F>>);

impl<F: Fs> Clone for Journal<F> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

struct JournalInner<F: Fs> {
    fs: F,
    dir: Rc<str>,
    options: JournalOptions,
    state: RefCell<JournalState<F>>,
    stats: Cell<JournalStats>,
    /// The oldest existing segment. Locked during a purge.
    oldest: Mutex<SegmentId>,
    /// Prevents a second open of the journal.
    _lock: DirLock,
}

struct JournalState<F: Fs> {
    active: ActiveSegment<F>,
    /// The next group's requests, in call order.
    requests: Vec<AppendRequest>,
    slots: Vec<Rc<AppendCompletion>>,
    /// Whether a caller leads a commit now.
    has_leader: bool,
    /// Callers that wait for a commit to end.
    waiting: Vec<Waker>,
    stopped: Option<JournalError>,
    /// See [`Journal::position`].
    position: u64,
}

impl<F: Fs> Journal<F> {
    /// Opens the journal in folder `dir` of `fs`, creating it if it is missing, and reads what it
    /// holds. It is locked ([`Fs::lock`]) until its last handle is dropped.
    ///
    /// # Errors
    /// A [lock error](JournalError::is_locked) if it is already open. [`JournalError::Corrupt`] if durable data is
    /// damaged. A torn tail is not an error.
    pub async fn open(
        fs: F,
        dir: &str,
        options: JournalOptions,
    ) -> Result<(Self, JournalRecovery), JournalError> {
        assert!(u32::try_from(options.segment_bytes).is_ok(), "a segment must be smaller than 4 GiB");
        assert!(
            options.segment_bytes >= HEADER_BYTES as u64,
            "a segment must be large enough for its header"
        );
        paths::create_dir_durably(&fs, dir).await?;
        let (lock, names) = paths::lock(&fs, dir, FORMAT.lock_file, options.bugs).await?;
        let found = recovery::recover(&fs, dir, &names, options.bugs, Access::Repair).await?;
        assert!(found.oldest <= found.next, "the new segment must not be older than the oldest one");
        let active = ActiveSegment::create(
            &fs,
            dir,
            found.next,
            options.segment_bytes,
            found.previous_end,
            Bugs::NONE,
        )
        .await?;
        let stats = JournalStats { segments: 1, ..JournalStats::default() };
        let journal = Self(Rc::new(JournalInner {
            fs,
            dir: dir.into(),
            options,
            state: RefCell::new(JournalState {
                active,
                requests: Vec::new(),
                slots: Vec::new(),
                has_leader: false,
                waiting: Vec::new(),
                stopped: None,
                position: 0,
            }),
            stats: Cell::new(stats),
            oldest: Mutex::new(found.oldest),
            _lock: lock,
        }));
        Ok((journal, found.recovery))
    }

    /// Reads a journal that is not open, and changes nothing. Returns the [position](Self::position) after its last
    /// record, and the torn tail that [`Journal::open`] will cut.
    ///
    /// # Errors
    /// [`JournalError::Corrupt`] if durable data is damaged.
    pub async fn survey(fs: &F, dir: &str, bugs: Bugs) -> Result<(u64, Option<TornTail>), JournalError> {
        let names = match fs.list(dir).await {
            Err(FsError::NotFound { .. }) => Vec::new(),
            names => names?,
        };
        let found = recovery::recover(fs, dir, &names, bugs, Access::ReadOnly).await?;
        Ok((found.position, found.recovery.torn))
    }

    /// Where the last record ends that this open has made durable, or 0. The high 32 bits are its segment, and the low
    /// ones its offset. No crash moves the end of the journal below it.
    pub fn position(&self) -> u64 {
        self.0.state.borrow().position
    }

    /// Appends records to a stream. Resolves to their segment once they, and all earlier records, are durable.
    ///
    /// Records are ordered by *call*, not by first poll. Nothing is written unless a waiting caller polls. If the
    /// leader's future is dropped during its commit, the journal stops.
    pub fn append(
        &self,
        stream: u32,
        payloads: Vec<Vec<u8>>,
    ) -> impl Future<Output = Result<SegmentId, JournalError>> + use<F> {
        let slot = self.enqueue(stream, payloads);
        let journal = self.clone();
        async move { journal.committed(slot).await }
    }

    /// Removes the segments below `below`, never the active one; durable when it returns.
    ///
    /// # Errors
    /// If the file system fails. The journal still appends, and a later purge tries again.
    pub async fn purge(&self, below: SegmentId) -> Result<(), JournalError> {
        let mut oldest = self.0.oldest.lock().await;
        assert!(*oldest <= self.active_segment(), "the active segment must never be purged");
        while *oldest < below.min(self.active_segment()) {
            // Make each removal durable before the next, so that an interrupted purge never leaves
            // a gap between segments.
            match self.0.fs.remove(&oldest.path(&self.0.dir)).await {
                Ok(()) | Err(FsError::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
            self.0.fs.sync_dir(&self.0.dir).await?;
            *oldest = oldest.next();
        }
        Ok(())
    }

    /// The first segment, or `None` during a purge.
    pub fn oldest_segment(&self) -> Option<SegmentId> {
        self.0.oldest.try_lock().map(|oldest| *oldest)
    }

    /// The segment that appends go to now.
    pub fn active_segment(&self) -> SegmentId {
        self.0.state.borrow().active.id
    }

    /// The counters since the journal was opened.
    pub fn stats(&self) -> JournalStats {
        self.0.stats.get()
    }
}
