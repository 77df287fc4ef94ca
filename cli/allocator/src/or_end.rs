//! Exits with an error message when memory runs out. The standard library would abort with a backtrace.

use std::alloc::{GlobalAlloc, Layout};
use std::io::Write;

/// An allocator, and the function to call when an allocation fails.
pub(crate) struct OrEnd<A>(pub(crate) A, pub(crate) fn());

impl<A> OrEnd<A> {
    fn checked(&self, block: *mut u8) -> *mut u8 {
        if block.is_null() {
            (self.1)();
        }
        block
    }
}

// SAFETY: each call goes to `A` as it came, so that whoever keeps to the contract of `GlobalAlloc` towards `Self` keeps
// to it towards `A`; and each answer is handed back as `A` gave it, so that `Self` keeps what `A` promises. In between,
// only a null pointer, which is no block, makes a difference. `self.1` does not unwind: see `end`.
#[expect(unsafe_code, reason = "the trait asks for it; the proof stands above")]
unsafe impl<A: GlobalAlloc> GlobalAlloc for OrEnd<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above; the same holds of the other three.
        self.checked(unsafe { self.0.alloc(layout) })
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { self.0.dealloc(block, layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        self.checked(unsafe { self.0.alloc_zeroed(layout) })
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        self.checked(unsafe { self.0.realloc(block, layout, size) })
    }
}

/// Exits with code 3, which means undecided. It does not allocate, and does not panic if stderr is closed.
pub(crate) fn end() {
    let _ = std::io::stderr().write_all(
        b"error: out of memory: the system gives this process no more\n  help: raise its limit (ulimit -v), or give \
          it less to do at once\n",
    );
    std::process::exit(3);
}

#[cfg(test)]
mod tests {
    use std::alloc::System;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    static ENDED: AtomicU32 = AtomicU32::new(0);

    #[test]
    #[expect(unsafe_code, reason = "it is the trait that is tested")]
    fn blocks_are_those_of_the_allocator_below() {
        let allocator = OrEnd(System, || {
            ENDED.fetch_add(1, Ordering::Relaxed);
        });
        let (small, large) = (Layout::new::<[u64; 4]>(), Layout::new::<[u64; 400]>());
        // SAFETY: the layouts are not empty; each block is written and read within its size, moved with the layout
        // that it has, and freed once.
        unsafe {
            let block = allocator.alloc_zeroed(small);
            assert_eq!(block.cast::<[u64; 4]>().read(), [0; 4]);
            block.cast::<u64>().write(7);
            let block = allocator.realloc(block, small, large.size());
            assert_eq!(block.cast::<u64>().read(), 7);
            allocator.dealloc(block, large);
            let block = allocator.alloc(large);
            block.write_bytes(1, large.size());
            allocator.dealloc(block, large);
        }
        assert_eq!(ENDED.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn no_block_is_the_end() {
        static ENDED: AtomicU32 = AtomicU32::new(0);
        let allocator = OrEnd(System, || {
            ENDED.fetch_add(1, Ordering::Relaxed);
        });
        assert!(allocator.checked(std::ptr::null_mut()).is_null());
        assert_eq!(ENDED.load(Ordering::Relaxed), 1);
    }
}
