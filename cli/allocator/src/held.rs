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
    #[expect(unsafe_code, reason = "the heap is a C library's; the proof stands below")]
    pub(super) fn sum() -> u64 {
        let mut bytes = 0_u64;
        // SAFETY: a heap may be visited by the thread that it belongs to (mimalloc.h, `mi_heap_visit_blocks`), and the default one
        // belongs to whoever asks for it. `add` neither allocates nor frees, which would change the heap under the visit, and gets
        // back the pointer to `bytes`, which outlives the call and which nothing else uses meanwhile.
        unsafe { mi_heap_visit_blocks(mi_heap_get_default(), false, Some(add), (&raw mut bytes).cast()) };
        bytes
    }

    /// Adds one area. Its `used` is a number of blocks (heap.c, `_mi_heap_area_init`).
    #[expect(unsafe_code, reason = "C calls it; the proof stands below")]
    unsafe extern "C" fn add(
        _: *const mi_heap_t,
        area: *const mi_heap_area_t,
        _: *mut c_void,
        _: usize,
        bytes: *mut c_void,
    ) -> bool {
        // SAFETY: `area` is valid for the length of this call, and `bytes` is what `sum` gave.
        unsafe { *bytes.cast::<u64>() += (*area).used as u64 * (*area).full_block_size as u64 };
        true
    }
}

#[cfg(all(test, not(miri)))]
mod tests {
    use super::*;

    #[test]
    fn what_is_held_is_what_was_asked_for_and_not_given_back() {
        let before = held();
        let small: Vec<Box<[u64; 4]>> = (0..10_000).map(|number| Box::new([number; 4])).collect();
        let large = vec![1_u8; 100 << 20];
        let both = held() - before;
        let asked = (10_000 * (32 + 8) + (100 << 20)) as u64;
        assert!(both >= asked && both < asked + asked / 50, "{both} of {asked}");
        drop(large);
        assert!(held() - before < 1 << 20);
        drop(small);
        assert!(held() - before < 1 << 16);
    }

    #[test]
    fn each_thread_is_counted_alone() {
        let block = vec![1_u8; 10 << 20];
        let there = std::thread::scope(|scope| scope.spawn(held).join().expect("it does not panic"));
        assert!(there < 1 << 20, "{there}");
        assert!(held() >= block.len() as u64);
    }
}
