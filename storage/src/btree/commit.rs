//! Group commit. A group holds the pages changed since the previous group, and is taken between two batches.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use contract::{Durability, EngineError, Fs};
use futures::lock::MutexGuard;

use super::page::{Page, PageNo};
use super::rollback::RollbackJournal;
use super::{BTree, Mode};

/// Pages that become durable together.
pub(super) struct CommitGroup {
    pub(super) number: u64,
    /// In ascending order; the first is the meta page.
    pub(super) pages: Vec<Page>,
    /// In mode `Rollback`, the data file's current content of the pages that were in use.
    pub(super) originals: BTreeMap<PageNo, Page>,
    /// The store's page count after this group.
    pub(super) store_pages: u32,
}

/// Wakes all waiters at once when a flush ends. If they woke one by one, the first would write again and start its own
/// flush before the second ran.
#[derive(Default)]
pub(super) struct FlushWaiters(RefCell<Vec<Waker>>);

impl FlushWaiters {
    /// Waits until the next flush ends.
    pub(super) async fn wait(&self) {
        let mut waited = false;
        poll_fn(|cx| {
            if std::mem::replace(&mut waited, true) {
                return Poll::Ready(());
            }
            self.0.borrow_mut().push(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }

    fn wake_all(&self) {
        self.0.take().into_iter().for_each(Waker::wake);
    }
}

/// The exclusive right to write groups. Dropping it wakes the waiters.
pub(super) struct CommitGuard<'a, F: Fs> {
    rollback: MutexGuard<'a, RollbackJournal<F>>,
    flush_waiters: &'a FlushWaiters,
}

impl<F: Fs> Drop for CommitGuard<'_, F> {
    fn drop(&mut self) {
        self.flush_waiters.wake_all();
    }
}

impl<F: Fs> BTree<F> {
    pub(super) async fn committing(&self) -> CommitGuard<'_, F> {
        CommitGuard { rollback: self.0.committing.lock().await, flush_waiters: &self.0.flush_waiters }
    }

    pub(super) fn try_committing(&self) -> Option<CommitGuard<'_, F>> {
        Some(CommitGuard { rollback: self.0.committing.try_lock()?, flush_waiters: &self.0.flush_waiters })
    }

    /// Writes the changed pages as a group, and flushes if `durability` requires it. Mode `Rollback` always flushes.
    pub(super) async fn commit(
        &self,
        committing: &mut CommitGuard<'_, F>,
        durability: Durability,
    ) -> Result<(), EngineError> {
        let (seq, group) = {
            // Take the write lock, so that no half-applied batch ends up in the commit group.
            let _writing = self.0.writing.lock().await;
            self.take_group()?
        };
        self.0
            .poison
            .guard(async {
                let numbers: Vec<PageNo> =
                    group.iter().flat_map(|group| &group.pages).map(Page::no).collect();
                if group.is_some() {
                    self.count(|stats| stats.flushes += 1);
                }
                match self.0.options.mode {
                    Mode::Rollback => {
                        if let Some(group) = group {
                            self.commit_in_place(&mut committing.rollback, group).await?;
                        }
                    }
                    Mode::Wal => {
                        if let Some(group) = group {
                            self.append(group).await?;
                        }
                        if durability == Durability::Synced {
                            self.sync_logs().await?;
                        }
                    }
                }
                let state = &mut *self.0.state.borrow_mut();
                numbers.into_iter().for_each(|no| state.pool.written(no));
                if durability == Durability::Synced || self.0.options.mode == Mode::Rollback {
                    state.durable = state.durable.max(seq);
                }
                assert!(
                    state.durable <= state.seq,
                    "the durable sequence number must not exceed the last applied one"
                );
                Ok(())
            })
            .await
    }

    /// Returns the last batch's number and the pages changed since the previous group.
    fn take_group(&self) -> Result<(u64, Option<CommitGroup>), EngineError> {
        let state = &mut *self.0.state.borrow_mut();
        self.0.poison.check()?;
        if state.dirty.is_empty() && Rc::ptr_eq(&state.header, &state.grouped) {
            return Ok((state.seq, None));
        }
        state.group += 1;
        let number = state.group;
        let mut pages = state.header.encode(Some(&state.grouped));
        pages.iter_mut().for_each(|page| page.seal(number));
        pages.extend(std::mem::take(&mut state.dirty).into_iter().map(|no| state.pool.take_for(number, no)));
        pages.sort_unstable_by_key(Page::no);
        assert!(pages.is_sorted_by(|a, b| a.no() < b.no()), "a commit group must not contain a page twice");
        assert_eq!(pages[0].no(), PageNo(0), "every commit group must contain the meta page");
        let originals = state.originals.as_mut().map(std::mem::take).unwrap_or_default();
        state.grouped = Rc::clone(&state.header);
        let store_pages = state.header.pages();
        assert!(
            pages.iter().all(|page| page.group() == number),
            "every page must carry its commit group's number"
        );
        assert!(
            pages.last().is_some_and(|page| page.no().0 < store_pages),
            "a commit group has a page beyond the end of the store"
        );
        Ok((state.seq, Some(CommitGroup { number, pages, originals, store_pages })))
    }
}
