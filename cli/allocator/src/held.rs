//! Measures the memory that a thread holds, so that its work can be stopped when it uses too much.

/// The bytes in live blocks that this thread allocated. The cost grows with the heap: about ten microseconds for a
/// hundred megabytes. Returns 0 under Miri, which cannot run C.
#[must_use]
pub fn held() -> u64 {
    #[cfg(miri)]
    return 0;
    #[cfg(not(miri))]
    by_area::sum()
}

#[cfg(not(miri))]
mod by_area {
    use std::ffi::c_void;

    use libmimalloc_sys::{mi_heap_area_t, mi_heap_get_default, mi_heap_t, mi_heap_visit_blocks};

    /// Sums mimalloc's per-area counts, so that allocations need no counter of their own.
    #[expect(unsafe_code, reason = "calls a C function; see the SAFETY comment")]
    pub(super) fn sum() -> u64 {
        let mut bytes = 0_u64;
        // SAFETY: a thread may visit its own heap (mimalloc.h, `mi_heap_visit_blocks`), and the default heap belongs to
        // the calling thread. `add` neither allocates nor frees, so the heap does not change during the visit.
        // `bytes` outlives the call, and only `add` accesses it meanwhile.
        unsafe { mi_heap_visit_blocks(mi_heap_get_default(), false, Some(add), (&raw mut bytes).cast()) };
        bytes
    }

    /// Adds one area. Its `used` is a number of blocks (heap.c, `_mi_heap_area_init`).
    #[expect(unsafe_code, reason = "a callback for C; see the SAFETY comment")]
    unsafe extern "C" fn add(
        _: *const mi_heap_t,
        area: *const mi_heap_area_t,
        _: *mut c_void,
        _: usize,
        bytes: *mut c_void,
    ) -> bool {
        // SAFETY: mimalloc keeps `area` valid during this call, and `bytes` points to the `u64` in `sum`.
        unsafe { *bytes.cast::<u64>() += (*area).used as u64 * (*area).full_block_size as u64 };
        true
    }
}

#[cfg(all(test, not(miri)))]
mod tests {
    use super::*;

    #[test]
    fn freed_memory_is_not_counted_as_in_use() {
        let before = held();
        let small: Vec<Box<[u64; 4]>> = (0..10_000).map(|number| Box::new([number; 4])).collect();
        let large = vec![1_u8; 100 << 20];
        let both = held() - before;
        let asked = (10_000 * (32 + 8) + (100 << 20)) as u64;
        assert!(
            both >= asked && both < asked + asked / 50,
            "the allocator reports {both} bytes in use after {asked} bytes were allocated"
        );
        drop(large);
        assert!(held() - before < 1 << 20);
        drop(small);
        assert!(held() - before < 1 << 16);
    }

    #[test]
    fn memory_of_other_threads_is_not_counted() {
        let block = vec![1_u8; 10 << 20];
        let other = std::thread::scope(|scope| {
            scope.spawn(held).join().expect("held() should not panic on a new thread")
        });
        assert!(other < 1 << 20, "a new thread should hold almost no memory, but holds {other} bytes");
        assert!(held() >= block.len() as u64);
    }
}
