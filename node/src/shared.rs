//! The journal that a server's groups share. Their concurrent writes are flushed together.
//!
//! **Invariant:** a segment is removed only when no group that wrote to it still needs it. An idle group would thus pin
//! all later segments. So a group that pins [`PINNED_SEGMENTS_MAX`] is asked to release them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use contract::{DirLock, Fs, FsError};
use futures::lock::Mutex;
use storage::journal::{Journal, JournalEntry, JournalError, JournalOptions, JournalStats, SegmentId};

use crate::apply::ApplyJob;
use crate::queue::Queue;

const PINNED_SEGMENTS_MAX: u64 = 16;

/// The tag of one replica's records.
type StreamTag = u32;

/// The folder of a server's journal. Its other files belong to engines and snapshots.
pub const JOURNAL_DIR: &str = "journal";

/// A handle on the journal. Clones share the same journal.
pub(crate) struct SharedJournal<F: Fs>(Rc<JournalState<F>>);

impl<F: Fs> Clone for SharedJournal<F> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

struct JournalState<F: Fs> {
    /// The lock on the server's folder, held since the first group started.
    folder: Mutex<Option<DirLock>>,
    opened: Mutex<Option<Result<OpenJournal<F>, JournalError>>>,
    needed: RefCell<RetainedSegments>,
    /// The apply queues of the groups that can be asked to release segments.
    subscribers: RefCell<BTreeMap<StreamTag, Rc<Queue<ApplyJob>>>>,
    /// The active segment at the latest write.
    active: Cell<SegmentId>,
    /// Kept for the server, which reads its counters and seals it.
    journal: RefCell<Option<Journal<F>>>,
}

/// Per group: the first segment that it needs.
#[derive(Debug, Default)]
struct RetainedSegments(BTreeMap<StreamTag, SegmentId>);

impl RetainedSegments {
    /// A group is about to write, so it may need the active segment and all later ones.
    #[inline]
    fn writes(&mut self, group: StreamTag, active: SegmentId) {
        self.0.entry(group).or_insert(active);
    }

    /// Records that a group needs nothing before `segment`. Returns the first segment that any group needs.
    fn release_before(&mut self, group: StreamTag, segment: SegmentId) -> SegmentId {
        let before = self.0.insert(group, segment);
        assert!(
            before.is_some_and(|before| before <= segment),
            "a group must write to the journal before it purges, and its first needed segment must not decrease"
        );
        *self
            .0
            .values()
            .min()
            .expect("at least one group must have a retained segment, since one was just inserted")
    }
}

struct OpenJournal<F: Fs> {
    journal: Journal<F>,
    /// The recovered entries that their groups have not yet fetched.
    found: BTreeMap<StreamTag, Vec<JournalEntry>>,
}

impl<F: Fs> SharedJournal<F> {
    pub(crate) fn new() -> Self {
        Self(Rc::new(JournalState {
            folder: Mutex::new(None),
            opened: Mutex::new(None),
            needed: RefCell::default(),
            subscribers: RefCell::default(),
            active: Cell::new(SegmentId(0)),
            journal: RefCell::default(),
        }))
    }

    /// Locks the server's folder against other servers. The journal's lock would come too late, because a group removes
    /// unused files before it opens the journal.
    pub(crate) async fn enter(&self, fs: &F) -> Result<(), FsError> {
        let mut folder = self.0.folder.lock().await;
        if folder.is_none() {
            *folder = Some(fs.lock("", "LOCK").await?);
        }
        Ok(())
    }

    /// Returns the journal and a group's recovered entries.
    pub(crate) async fn open(
        &self,
        fs: &F,
        options: JournalOptions,
        group: StreamTag,
    ) -> Result<(Journal<F>, Vec<JournalEntry>), JournalError> {
        let take =
            |open: &mut OpenJournal<F>| (open.journal.clone(), open.found.remove(&group).unwrap_or_default());
        self.with_open(fs, options, take).await
    }

    /// Gives up the records of all other replicas, which were deleted.
    pub(crate) async fn keep_only(
        &self,
        fs: &F,
        options: JournalOptions,
        kept: &[StreamTag],
    ) -> Result<(), JournalError> {
        self.with_open(fs, options, |open| open.found.retain(|stream, _| kept.contains(stream))).await?;
        self.0.needed.borrow_mut().0.retain(|stream, _| kept.contains(stream));
        self.0.subscribers.borrow_mut().retain(|stream, _| kept.contains(stream));
        Ok(())
    }

    /// The first caller opens the journal.
    async fn with_open<T>(
        &self,
        fs: &F,
        options: JournalOptions,
        act: impl FnOnce(&mut OpenJournal<F>) -> T,
    ) -> Result<T, JournalError> {
        let mut opened = self.0.opened.lock().await;
        if opened.is_none() {
            *opened = Some(Self::read(fs, options).await);
            if let Some(Ok(OpenJournal { journal, found })) = &*opened {
                let first = |entries: &Vec<JournalEntry>| entries[0].segment;
                let needed = found.iter().map(|(group, entries)| (*group, first(entries)));
                *self.0.needed.borrow_mut() = RetainedSegments(needed.collect());
                *self.0.journal.borrow_mut() = Some(journal.clone());
            }
        }
        let opened = opened.as_mut().expect("an attempt to open the journal must have been made by now");
        opened.as_mut().map(act).map_err(|error| error.clone())
    }

    async fn read(fs: &F, options: JournalOptions) -> Result<OpenJournal<F>, JournalError> {
        let (journal, recovery) = Journal::open(fs.clone(), JOURNAL_DIR, options).await?;
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for entry in recovery.entries {
            found.entry(entry.stream).or_default().push(entry);
        }
        Ok(OpenJournal { journal, found })
    }

    /// A group is about to write, so it may need the active segment and all later ones.
    pub(crate) fn writes(&self, group: StreamTag, active: SegmentId) {
        let needed = &mut *self.0.needed.borrow_mut();
        needed.writes(group, active);
        if self.0.active.replace(active) == active {
            return;
        }
        for (group, jobs) in &*self.0.subscribers.borrow() {
            if needed.0.get(group).is_some_and(|first| first.0 + PINNED_SEGMENTS_MAX <= active.0) {
                jobs.push(ApplyJob::ReleaseJournal);
            }
        }
    }

    /// From now on, a group is told when it pins too many segments.
    pub(crate) fn subscribe(&self, group: StreamTag, jobs: Rc<Queue<ApplyJob>>) {
        self.0.subscribers.borrow_mut().insert(group, jobs);
    }

    /// Records that a group needs nothing before `segment`. Returns the first segment that any group needs.
    pub(crate) fn needs_from(&self, group: StreamTag, segment: SegmentId) -> SegmentId {
        self.0.needed.borrow_mut().release_before(group, segment)
    }

    /// The journal, once it is open.
    pub(crate) fn get(&self) -> Option<Journal<F>> {
        self.0.journal.borrow().clone()
    }

    pub(crate) fn stats(&self) -> JournalStats {
        self.0.journal.borrow().as_ref().map_or_else(JournalStats::default, Journal::stats)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_segment_is_kept_while_any_replica_group_needs_it() {
        let mut needed = RetainedSegments::default();
        let (one, two) = (0, 1);
        needed.writes(one, SegmentId(1));
        needed.writes(two, SegmentId(2));
        needed.writes(one, SegmentId(3));
        assert_eq!(
            needed.release_before(one, SegmentId(5)),
            SegmentId(2),
            "the second group still needs segment 2"
        );
        assert_eq!(needed.release_before(two, SegmentId(7)), SegmentId(5));
        assert_eq!(needed.release_before(two, SegmentId(7)), SegmentId(5));
    }

    #[test]
    #[should_panic(expected = "its first needed segment must not decrease")]
    fn requesting_an_already_released_journal_segment_panics() {
        let mut needed = RetainedSegments::default();
        needed.writes(0, SegmentId(5));
        needed.release_before(0, SegmentId(4));
    }
}
