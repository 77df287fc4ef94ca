//! The buffer pool: all dirty pages, and as many clean ones as fit.
//!
//! Eviction uses the clock algorithm: the hand skips pages used since its last pass. A dirty page stays until a group
//! has written it, so a batch larger than the pool grows the pool until then.
//!
//! A batch changes copies of pages. Later copies reuse the memory of replaced pages.

use std::cell::Cell;

use super::page::{Page, PageNo};

/// Whether a frame's page may be evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameState {
    /// It matches the file and may be evicted.
    Clean,
    /// It was changed since a group last took it.
    Dirty,
    /// A group took it and has not finished writing it.
    Writing,
}

struct BufferFrame {
    no: PageNo,
    page: Page,
    frame_state: FrameState,
    used: Cell<bool>,
}

pub(super) struct BufferPool {
    frames: Vec<BufferFrame>,
    /// The frame of each page, plus one; 0 if it has none. Four bytes per page of the file.
    table: Vec<u32>,
    /// The low bits of the group that last wrote each page, or 0 if none has since the store was opened. Four more bytes
    /// per page.
    groups: Vec<u32>,
    hand: usize,
    capacity: usize,
    /// Frames that are not clean.
    pinned: usize,
    /// Unused page buffers, kept for reuse.
    spares: Vec<Page>,
}

/// The minimum capacity: a path through a tree, plus the pages that a split needs.
pub(super) const FRAMES_MIN: usize = 16;

impl BufferPool {
    pub(super) fn new(bytes: usize, page_bytes: usize) -> Self {
        let capacity = (bytes / page_bytes).max(FRAMES_MIN);
        Self {
            frames: Vec::new(),
            table: Vec::new(),
            groups: Vec::new(),
            hand: 0,
            capacity,
            pinned: 0,
            spares: Vec::new(),
        }
    }

    /// An unshared copy of a page.
    pub(super) fn copy_of(&mut self, page: &Page) -> Page {
        let mut copy = page.clone();
        match self.spares.pop() {
            Some(spare) => {
                copy = spare;
                copy.bytes_mut().copy_from_slice(page.bytes());
            }
            // `copy` still shares its buffer with `page`. Calling `bytes_mut` gives it a buffer of its own.
            None => {
                copy.bytes_mut();
            }
        }
        copy
    }

    /// Keeps a page's buffer for reuse, unless it is shared.
    pub(super) fn recycle(&mut self, page: Page) {
        if page.is_unshared() && self.spares.len() < self.capacity / 16 {
            self.spares.push(page);
        }
    }

    pub(super) fn capacity(&self) -> usize {
        self.capacity
    }

    fn frame_of(&self, no: PageNo) -> Option<usize> {
        let frame = self.table.get(no.index()).map_or(0, |frame| *frame as usize).checked_sub(1)?;
        assert_eq!(self.frames[frame].no, no, "the page table points to another page's frame");
        Some(frame)
    }

    pub(super) fn get(&self, no: PageNo) -> Option<&Page> {
        let frame = &self.frames[self.frame_of(no)?];
        frame.used.set(true);
        Some(&frame.page)
    }

    /// Like `get`, but the look does not count as a use.
    pub(super) fn peek(&self, no: PageNo) -> Option<&Page> {
        Some(&self.frames[self.frame_of(no)?].page)
    }

    pub(super) fn state_of(&self, no: PageNo) -> Option<FrameState> {
        Some(self.frames[self.frame_of(no)?].frame_state)
    }

    fn set_state(&mut self, frame: usize, frame_state: FrameState) {
        let before = std::mem::replace(&mut self.frames[frame].frame_state, frame_state);
        self.pinned = self.pinned + usize::from(frame_state != FrameState::Clean)
            - usize::from(before != FrameState::Clean);
        assert!(self.pinned <= self.frames.len(), "more frames are pinned than exist");
    }

    /// Inserts a page or replaces its content.
    pub(super) fn insert(&mut self, no: PageNo, page: Page, frame_state: FrameState) {
        assert_eq!(page.no(), no, "a page must be cached under its own number");
        if let Some(frame) = self.frame_of(no) {
            self.frames[frame].page = page;
            self.frames[frame].used.set(true);
            self.set_state(frame, frame_state);
            return;
        }
        while self.frames.len() >= self.capacity && self.evict() {}
        if self.table.len() <= no.index() {
            self.table.resize(no.index() + 1, 0);
        }
        self.frames.push(BufferFrame { no, page, frame_state: FrameState::Clean, used: Cell::new(true) });
        self.table[no.index()] =
            u32::try_from(self.frames.len()).expect("the frame count must fit into 32 bits");
        self.set_state(self.frames.len() - 1, frame_state);
    }

    /// Evicts one clean page. Returns `false` if there is none.
    fn evict(&mut self) -> bool {
        if self.pinned == self.frames.len() {
            return false;
        }
        loop {
            self.hand = if self.hand + 1 < self.frames.len() { self.hand + 1 } else { 0 };
            let frame = &self.frames[self.hand];
            if frame.frame_state == FrameState::Clean && !frame.used.replace(false) {
                self.take_out(self.hand);
                return true;
            }
        }
    }

    fn take_out(&mut self, frame: usize) {
        self.set_state(frame, FrameState::Clean);
        let gone = self.frames.swap_remove(frame);
        self.table[gone.no.index()] = 0;
        if let Some(moved) = self.frames.get(frame) {
            self.table[moved.no.index()] = frame as u32 + 1;
        }
    }

    /// Drops a freed page, whatever its state.
    pub(super) fn remove(&mut self, no: PageNo) {
        self.groups.get_mut(no.index()).into_iter().for_each(|group| *group = 0);
        if let Some(frame) = self.frame_of(no) {
            self.take_out(frame);
        }
    }

    /// Seals a dirty page for a group, and pins it until the group is written.
    pub(super) fn take_for(&mut self, group: u64, no: PageNo) -> Page {
        let frame = self.frame_of(no).expect("a dirty page must be in the buffer pool");
        assert_eq!(
            self.frames[frame].frame_state,
            FrameState::Dirty,
            "only dirty pages may join a commit group"
        );
        self.frames[frame].page.seal(group);
        self.groups.resize(self.groups.len().max(no.index() + 1), 0);
        self.groups[no.index()] = group as u32;
        self.set_state(frame, FrameState::Writing);
        self.frames[frame].page.clone()
    }

    /// Whether a page from the disk is not the one that was last written. A lost write leaves such a page, with a valid
    /// checksum (Krioukov and others, *Parity Lost and Parity Regained*, FAST'08).
    pub(super) fn is_outdated(&self, page: &Page) -> bool {
        self.groups.get(page.no().index()).is_some_and(|group| ![0, page.group() as u32].contains(group))
    }

    /// A group has written a page. It may have been changed or freed in the meantime.
    pub(super) fn written(&mut self, no: PageNo) {
        if let Some(frame) =
            self.frame_of(no).filter(|frame| self.frames[*frame].frame_state == FrameState::Writing)
        {
            self.set_state(frame, FrameState::Clean);
        }
    }
}
