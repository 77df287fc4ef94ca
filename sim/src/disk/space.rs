//! The space that files take. It matters only while a fault limits it.
//!
//! By default a file takes its size, and never gives it back. With [sparse files](crate::WorldSettings::sparse_files), it
//! takes the pages that are written or reserved. Its last page counts by the byte, so a fault can cut any append short.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use super::Disk;
use super::flush::pages_of;
use super::inode::{Inode, PAGE};
use super::tree::SharedInode;

/// Each handle of a file holds a clone of one token.
pub(crate) type OpenToken = Rc<()>;

/// Tracks the removed files that still take space, because they are open (unlink(2)).
#[derive(Debug, Default)]
pub(crate) struct OpenFiles {
    named: BTreeMap<u64, OpenToken>,
    removed: Vec<(SharedInode, OpenToken)>,
}

impl Disk {
    pub(crate) fn open_token(&mut self, file: u64) -> Option<OpenToken> {
        self.has_sparse_files.then(|| Rc::clone(self.open_files.named.entry(file).or_default()))
    }

    /// A file has lost its last name.
    pub(super) fn release_when_closed(&mut self, file: &SharedInode) {
        let token = self.open_files.named.remove(&file.borrow().id).unwrap_or_default();
        self.open_files.removed.push((Rc::clone(file), token));
        self.release_closed_files();
    }

    /// A file without a name may have gained one.
    pub(crate) fn keep_space_of(&mut self, file: &SharedInode) {
        for (_, token) in self.open_files.removed.extract_if(.., |(removed, _)| Rc::ptr_eq(removed, file)) {
            self.open_files.named.insert(file.borrow().id, token);
        }
    }

    /// Turns the whole pages of a range into holes. They must hold zeros.
    pub(crate) fn free_pages(&mut self, file: &mut Inode, bytes: &Range<u64>) {
        let end = (bytes.end as usize / PAGE).min(file.pages.len().max(file.reserved.len()));
        for page in (bytes.start as usize).div_ceil(PAGE)..end {
            let freed = file.space_of(page, file.size);
            self.faults.change_space(|left| left.saturating_add(freed));
            if let Some(page) = file.pages.get_mut(page) {
                page.content = None;
            }
            if let Some(is_reserved) = file.reserved.get_mut(page) {
                *is_reserved = false;
            }
        }
    }

    pub(super) fn release_closed_files(&mut self) {
        for (file, _) in self.open_files.removed.extract_if(.., |(_, token)| Rc::strong_count(token) == 1) {
            self.faults.change_space(|left| left.saturating_add(file.borrow().allocated_bytes()));
        }
    }

    /// The free bytes, if a fault limits them.
    #[inline]
    pub(crate) fn space_left(&mut self) -> Option<u64> {
        self.faults.sum()?;
        self.release_closed_files();
        self.faults.sum()?.space_left
    }

    /// Takes space, if there is enough. `bytes` runs only if there is a limit.
    #[inline]
    fn take_space(&mut self, bytes: impl FnOnce() -> u64) -> bool {
        let Some(left) = self.space_left() else { return true };
        let bytes = bytes();
        if !self.has_sparse_files {
            return self.faults.take_space(bytes);
        }
        if bytes <= left {
            self.faults.change_space(|left| left - bytes);
        }
        bytes <= left
    }

    /// Takes the space for a write. Returns whether it fits.
    #[inline]
    pub(crate) fn take_space_to_write(&mut self, file: &Inode, bytes: &Range<u64>) -> bool {
        let is_sparse = self.has_sparse_files;
        self.take_space(|| file.space_to_write(bytes, is_sparse))
    }

    /// Takes the space for a new size, or gives space back. Returns whether it fits.
    pub(crate) fn take_space_to_resize(&mut self, file: &Inode, size: u64) -> bool {
        if !self.has_sparse_files {
            return self.take_space(|| size.saturating_sub(file.size));
        }
        if size <= file.size {
            self.faults.change_space(|left| left.saturating_add(file.space_beyond(size)));
        }
        true
    }

    /// Gives a range its blocks. Returns whether they fit.
    pub(crate) fn reserve(&mut self, file: &mut Inode, bytes: &Range<u64>) -> bool {
        if !self.take_space_to_write(file, bytes) {
            return false;
        }
        let pages = pages_of(bytes);
        if let Some(log) = &mut file.log {
            log.reserved(&pages);
        }
        file.reserved.resize(file.reserved.len().max(pages.end), false);
        file.reserved[pages].fill(true);
        true
    }

    /// How many of `len` bytes at an offset fit.
    pub(crate) fn fitting_len(&mut self, file: &Inode, offset: u64, len: usize) -> usize {
        let Some(left) = self.space_left() else { return len };
        // A longer write never needs less space, so bisect.
        let mut fitting = 0;
        let mut too_long = len + 1;
        while too_long - fitting > 1 {
            let middle = fitting.midpoint(too_long);
            let bytes = offset..offset.saturating_add(middle as u64);
            if file.space_to_write(&bytes, self.has_sparse_files) <= left {
                fitting = middle;
            } else {
                too_long = middle;
            }
        }
        fitting
    }
}

/// How many bytes of a page lie within a size.
fn bytes_within(page: usize, size: u64) -> u64 {
    size.saturating_sub((page * PAGE) as u64).min(PAGE as u64)
}

impl Inode {
    pub(super) fn has_content(&self, page: usize) -> bool {
        self.pages.get(page).is_some_and(|page| page.content.is_some())
    }

    /// The first offset from this one on whose page has content, or lacks it.
    pub(crate) fn seek(&self, offset: u64, has_content: bool) -> Option<u64> {
        let page = pages_of(&(offset..self.size)).find(|page| self.has_content(*page) == has_content)?;
        Some(offset.max((page * PAGE) as u64))
    }

    pub(super) fn is_reserved(&self, page: usize) -> bool {
        self.reserved.get(page) == Some(&true)
    }

    /// A truncation frees the blocks beyond the new size, unless it grows the file (`ext4_setattr`).
    pub(super) fn end_reservations(&mut self, size: u64) {
        if size <= self.size {
            self.reserved.truncate((size as usize).div_ceil(PAGE));
        }
    }

    /// The space of a page if the file has this size.
    fn space_of(&self, page: usize, size: u64) -> u64 {
        match (self.is_reserved(page), self.has_content(page)) {
            (true, _) => PAGE as u64,
            (false, true) => bytes_within(page, size),
            (false, false) => 0,
        }
    }

    pub(crate) fn allocated_bytes(&self) -> u64 {
        (0..self.pages.len().max(self.reserved.len())).map(|page| self.space_of(page, self.size)).sum()
    }

    /// The space that a cut to this size frees.
    fn space_beyond(&self, size: u64) -> u64 {
        let kept: u64 = pages_of(&(0..size)).map(|page| self.space_of(page, size)).sum();
        self.allocated_bytes() - kept
    }

    fn space_to_write(&self, bytes: &Range<u64>, is_sparse: bool) -> u64 {
        let size = self.size.max(bytes.end);
        if !is_sparse {
            return size - self.size;
        }
        let missing = |page| bytes_within(page, size).saturating_sub(self.space_of(page, self.size));
        pages_of(bytes).map(missing).sum()
    }
}
