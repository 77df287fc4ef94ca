//! Keeps each thread's latest freed blocks, and hands the newest out first.
//!
//! mimalloc reuses a freed block only once its page has no other free one (`local_free` in its `types.h`). By then the block
//! has left the processor's cache. Most blocks of a run live for one event, so a few suffice.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr;

use crate::BACKEND;

/// The sizes of the classes grow by `STEP` up to `SMALL_MAX`, and from there by `LARGE_STEP`.
const STEP: usize = 16;
const SMALL_MAX: usize = 1024;
const LARGE_STEP: usize = 256;
/// A simulated page fits, with its reference counts.
const SIZE_MAX: usize = 4096 + LARGE_STEP;
const SMALL_CLASSES: usize = SMALL_MAX / STEP;
const CLASSES: usize = SMALL_CLASSES + (SIZE_MAX - SMALL_MAX) / LARGE_STEP;
const ALIGN: usize = align_of::<*mut u8>();
/// The most blocks that a thread keeps of one class. All classes together then hold about 5 MiB. With a power of two, the lists
/// would compete for a few sets of the cache.
const KEPT_MAX: usize = 72;

/// The [`BACKEND`], behind a list of freed blocks for each small size.
pub(crate) struct RecyclingAllocator;

/// Unused blocks that the backend has returned for the layout of one class.
///
/// Links within the blocks would make each allocation wait for a block's memory.
struct FreeList<'a> {
    len: &'a Cell<u8>,
    blocks: &'a [Cell<*mut u8>; KEPT_MAX],
}

struct FreeLists {
    /// The lengths lie together, so that they stay in the processor's cache.
    lens: [Cell<u8>; CLASSES],
    blocks: [[Cell<*mut u8>; KEPT_MAX]; CLASSES],
    /// Whether the thread has a [`Cleanup`]. Only then may it keep blocks.
    is_open: Cell<bool>,
}

/// Empties the lists when the thread ends, because a sweep may start a thread for each run.
struct Cleanup;

// An allocator may use thread-local storage (`GlobalAlloc`, "Re-entrance").
thread_local! {
    /// They have no destructor, so that an access needs no check.
    static FREE_LISTS: FreeLists = const {
        let blocks = [const { [const { Cell::new(ptr::null_mut()) }; KEPT_MAX] }; CLASSES];
        FreeLists { lens: [const { Cell::new(0) }; CLASSES], blocks, is_open: Cell::new(false) }
    };
    static CLEANUP: Cleanup = {
        FREE_LISTS.with(|lists| lists.is_open.set(true));
        Cleanup
    };
}

/// The bytes in this thread's lists.
pub(crate) fn kept_bytes() -> usize {
    let bytes = |(index, len): (usize, &Cell<u8>)| usize::from(len.get()) * Class(index).layout().size();
    FREE_LISTS.with(|lists| lists.lens.iter().enumerate().map(bytes).sum())
}

/// A size of small blocks. The backend knows each such block by the [layout](Class::layout) of its class.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Class(usize);

impl Class {
    #[inline]
    fn of(size: usize, align: usize) -> Option<Self> {
        match size.wrapping_sub(1) {
            _ if align > ALIGN => None,
            last @ ..SMALL_MAX => Some(Self(last / STEP)),
            last @ SMALL_MAX..SIZE_MAX => Some(Self::large(last)),
            _ => None,
        }
    }

    /// The class of a larger block, whose last byte has this offset.
    #[cold]
    #[inline]
    fn large(last: usize) -> Self {
        Self(SMALL_CLASSES + (last - SMALL_MAX) / LARGE_STEP)
    }

    #[inline]
    fn layout(self) -> Layout {
        let size = match self.0.checked_sub(SMALL_CLASSES) {
            None => (self.0 + 1) * STEP,
            Some(large) => SMALL_MAX + (large + 1) * LARGE_STEP,
        };
        Layout::from_size_align(size, ALIGN).expect("a class is small, and aligned to a word")
    }
}

impl FreeLists {
    #[inline]
    fn of(&self, class: Class) -> FreeList<'_> {
        FreeList { len: &self.lens[class.0], blocks: &self.blocks[class.0] }
    }
}

impl FreeList<'_> {
    #[inline]
    fn pop(&self) -> Option<*mut u8> {
        let last = self.len.get().wrapping_sub(1);
        let block = self.blocks.get(usize::from(last))?.get();
        self.len.set(last);
        Some(block)
    }

    /// Takes the block, unless the list is full.
    #[inline]
    fn push(&self, block: *mut u8) -> bool {
        let len = self.len.get();
        let Some(place) = self.blocks.get(usize::from(len)) else { return false };
        place.set(block);
        self.len.set(len + 1);
        true
    }
}

impl Drop for Cleanup {
    #[expect(unsafe_code, reason = "the block has its proof")]
    fn drop(&mut self) {
        FREE_LISTS.with(|lists| {
            lists.is_open.set(false);
            for class in (0..CLASSES).map(Class) {
                while let Some(block) = lists.of(class).pop() {
                    // SAFETY: the list owned the block, which has this layout.
                    unsafe { BACKEND.dealloc(block, class.layout()) };
                }
            }
        });
    }
}

#[inline]
fn backend_layout(layout: Layout) -> Layout {
    Class::of(layout.size(), layout.align()).map_or(layout, Class::layout)
}

/// The slow paths. Inlined, they would make the fast paths save registers. Each has the contract of its namesake in
/// [`GlobalAlloc`].
#[expect(unsafe_code, reason = "each block has its proof")]
impl RecyclingAllocator {
    #[cold]
    #[inline(never)]
    unsafe fn alloc_in_backend(layout: Layout) -> *mut u8 {
        // This fails once the thread has cleaned up. Its lists then stay empty.
        let _ = CLEANUP.try_with(|_| ());
        // SAFETY: neither the caller's layout nor that of a class is empty.
        unsafe { BACKEND.alloc(backend_layout(layout)) }
    }

    #[cold]
    #[inline(never)]
    unsafe fn dealloc_in_backend(block: *mut u8, layout: Layout) {
        // SAFETY: the backend returned the block for this layout.
        unsafe { BACKEND.dealloc(block, backend_layout(layout)) }
    }
}

// SAFETY: a layout without a class passes to the backend unchanged. A layout with one gets a block of the class's layout,
// which is at least as large and as aligned. The class depends on the layout alone, and callers free a block with the layout
// that they have asked for. So the backend sees each block with one layout. A block is either in one list or handed out.
// Nothing unwinds: the lists are never destroyed, and the layouts of all classes are valid.
#[expect(unsafe_code, reason = "GlobalAlloc is an unsafe trait; see the SAFETY comment")]
unsafe impl GlobalAlloc for RecyclingAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let class = Class::of(layout.size(), layout.align());
        let kept = class.and_then(|class| FREE_LISTS.with(|lists| lists.of(class).pop()));
        // SAFETY: the caller has the same contract.
        kept.unwrap_or_else(|| unsafe { Self::alloc_in_backend(layout) })
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: neither the caller's layout nor that of a class is empty.
        unsafe { BACKEND.alloc_zeroed(backend_layout(layout)) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // The caller gives the block up, and it came with the layout of this class.
        let keep = |class: Class| FREE_LISTS.with(|lists| lists.is_open.get() && lists.of(class).push(block));
        if !Class::of(layout.size(), layout.align()).is_some_and(keep) {
            // SAFETY: the caller has the same contract.
            unsafe { Self::dealloc_in_backend(block, layout) }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        match (Class::of(layout.size(), layout.align()), Class::of(size, layout.align())) {
            // SAFETY: the backend returned the block for this layout.
            (None, None) => unsafe { BACKEND.realloc(block, layout, size) },
            (old, new) if old == new => block,
            // SAFETY: the caller guarantees that the new layout is valid. Both blocks have the copied length, and they are
            // distinct because both are allocated.
            _ => unsafe {
                let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                if !moved.is_null() {
                    moved.copy_from_nonoverlapping(block, size.min(layout.size()));
                    self.dealloc(block, layout);
                }
                moved
            },
        }
    }
}

/// The tests use this allocator through the standard types, because it is the global one.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_freed_block_of_a_class_is_reused_first() {
        let (older, newer) = (Vec::<u8>::with_capacity(900), Vec::<u8>::with_capacity(901));
        let addresses = [newer.as_ptr().addr(), older.as_ptr().addr()];
        drop((older, newer));
        let reused = [Vec::<u8>::with_capacity(912), Vec::with_capacity(897)];
        assert_eq!(reused.each_ref().map(|block| block.as_ptr().addr()), addresses);
    }

    #[test]
    fn blocks_keep_their_content_while_they_grow_and_shrink_through_all_classes() {
        let sizes = 1..=SIZE_MAX + 2 * STEP;
        let mut vectors = [Vec::new(), Vec::new(), Vec::new()];
        for size in sizes.clone().chain(sizes.rev()) {
            for (fill, vector) in (1_u8..).zip(&mut vectors) {
                vector.reserve_exact(size.saturating_sub(vector.len()));
                vector.resize(size, fill);
                vector.shrink_to_fit();
            }
            assert!((1..).zip(&vectors).all(|(fill, vector)| *vector == vec![fill; size]), "{size} bytes");
            assert!(vec![0_u8; size].iter().all(|byte| *byte == 0), "{size} zeroed bytes");
        }
    }

    #[test]
    fn each_size_fits_its_class() {
        assert!(
            (1..=SIZE_MAX).all(|size| Class::of(size, 1).is_some_and(|class| class.layout().size() >= size))
        );
    }

    /// The address would prove nothing: mimalloc happens to align most blocks to their size.
    #[test]
    fn layout_with_a_larger_alignment_than_a_word_has_no_class() {
        assert!(Class::of(64, ALIGN).is_some());
        assert!(Class::of(64, 2 * ALIGN).is_none());
    }

    #[test]
    fn thread_keeps_no_block_after_its_cleanup() {
        let free = || drop(std::hint::black_box(Box::new([1_u8; 800])));
        let kept = std::thread::scope(|scope| {
            let thread = scope.spawn(|| {
                free();
                let before = kept_bytes();
                drop(Cleanup);
                free();
                (before >= 800, kept_bytes())
            });
            thread.join().expect("the thread should not panic")
        });
        assert_eq!(kept, (true, 0));
    }

    #[test]
    fn thread_keeps_a_bounded_number_of_blocks() {
        drop(Vec::from_iter((0..10 * KEPT_MAX).map(|_| std::hint::black_box(Box::new([1_u8; 800])))));
        assert_eq!(FREE_LISTS.with(|lists| usize::from(lists.lens[800 / STEP - 1].get())), KEPT_MAX);
    }
}
