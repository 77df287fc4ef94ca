//! Counts the blocks, and exits with an error message when memory runs out. The standard library would abort with a backtrace.

use std::alloc::{GlobalAlloc, Layout};
use std::io::Write;

use crate::held::count;

/// An allocator, and the function to call when an allocation fails.
pub(crate) struct CheckedAllocator<A>(pub(crate) A, pub(crate) fn());

impl<A> CheckedAllocator<A> {
    fn checked(&self, block: *mut u8) -> *mut u8 {
        if block.is_null() {
            (self.1)();
        }
        block
    }
}

// SAFETY: every method forwards its arguments to `A` and returns `A`'s result unchanged, so `A`'s guarantees carry
// over. The failure handler runs only when `A` returns null. The handler does not unwind: it exits the process.
#[expect(unsafe_code, reason = "GlobalAlloc is an unsafe trait; see the SAFETY comment")]
unsafe impl<A: GlobalAlloc> GlobalAlloc for CheckedAllocator<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        // SAFETY: in all four methods, the caller's guarantees are exactly those that `A` requires.
        self.checked(unsafe { self.0.alloc(layout) })
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(0, layout.size());
        unsafe { self.0.dealloc(block, layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        self.checked(unsafe { self.0.alloc_zeroed(layout) })
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size, layout.size());
        self.checked(unsafe { self.0.realloc(block, layout, size) })
    }
}

/// Exits with code 3, which means undecided. It does not allocate, and does not panic if stderr is closed.
pub(crate) fn exit() {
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

    static FAILURES: AtomicU32 = AtomicU32::new(0);

    #[test]
    #[expect(unsafe_code, reason = "the test calls the unsafe methods of GlobalAlloc")]
    fn successful_allocations_skip_the_failure_handler() {
        let allocator = CheckedAllocator(System, || {
            FAILURES.fetch_add(1, Ordering::Relaxed);
        });
        let (small, large) = (Layout::new::<[u64; 4]>(), Layout::new::<[u64; 400]>());
        // SAFETY: no layout is empty, and every access is in bounds. Each block is resized and freed with its
        // current layout, and freed once.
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
        assert_eq!(FAILURES.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn failed_allocation_calls_the_failure_handler() {
        static FAILURES: AtomicU32 = AtomicU32::new(0);
        let allocator = CheckedAllocator(System, || {
            FAILURES.fetch_add(1, Ordering::Relaxed);
        });
        assert!(allocator.checked(std::ptr::null_mut()).is_null());
        assert_eq!(FAILURES.load(Ordering::Relaxed), 1);
    }
}
