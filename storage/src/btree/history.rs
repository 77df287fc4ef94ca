//! Old versions of pages, kept while a snapshot may read them.
//!
//! A batch that changes or frees a page saves the old content here if a snapshot still needs it. Contents are shared
//! with the pool, so only pages that change while a snapshot is open cost memory.

use std::collections::{BTreeMap, VecDeque};

use super::page::{Page, PageNo};

#[derive(Default)]
pub(super) struct PageHistory {
    /// The number of open snapshots per batch, oldest first. There are few, and each scan creates one.
    snapshots: VecDeque<(u64, usize)>,
    /// Contents with the batch that replaced them, oldest first.
    pages: BTreeMap<PageNo, VecDeque<(u64, Page)>>,
}

impl PageHistory {
    pub(super) fn pin(&mut self, seq: u64) {
        match self.snapshots.back_mut() {
            Some((last, count)) if *last == seq => *count += 1,
            last => {
                assert!(
                    last.is_none_or(|(last, _)| *last < seq),
                    "a new snapshot must not be older than an open one"
                );
                self.snapshots.push_back((seq, 1));
            }
        }
    }

    pub(super) fn unpin(&mut self, seq: u64) {
        let index = self.snapshots.binary_search_by_key(&seq, |(of, _)| *of);
        let index = index.expect("a snapshot that is being released must be registered as open");
        let (_, count) = &mut self.snapshots[index];
        *count -= 1;
        if *count > 0 {
            return;
        }
        self.snapshots.remove(index);
        match self.snapshots.front() {
            None => self.pages.clear(),
            Some(&(oldest, _)) if index == 0 => self.pages.retain(|_, contents| {
                while contents.front().is_some_and(|(until, _)| *until <= oldest) {
                    contents.pop_front();
                }
                !contents.is_empty()
            }),
            Some(_) => {}
        }
        assert!(
            !self.snapshots.is_empty() || self.pages.is_empty(),
            "old page versions must be dropped with the last snapshot"
        );
    }

    /// Saves the content that batch `until` replaces, if a snapshot needs it.
    pub(super) fn keep(&mut self, no: PageNo, content: &Page, until: u64) {
        let Some(&(newest, _)) = self.snapshots.back() else { return };
        assert!(newest < until, "every open snapshot must be older than the batch being applied");
        let contents = self.pages.entry(no).or_default();
        if contents.back().is_none_or(|(replaced, _)| *replaced <= newest) {
            contents.push_back((until, content.clone()));
        }
        assert!(
            contents.iter().is_sorted_by(|a, b| a.0 < b.0),
            "old page versions must be sorted by sequence number"
        );
    }

    /// The page as it was after batch `seq`, if it changed since.
    pub(super) fn get(&self, no: PageNo, seq: u64) -> Option<&Page> {
        let contents = self.pages.get(&no)?;
        contents.iter().find(|(until, _)| *until > seq).map(|(_, content)| content)
    }
}
