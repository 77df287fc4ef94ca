//! Counts the memory that a thread holds, so that its work can be stopped when it uses too much.

use std::cell::Cell;

thread_local! {
    static HELD: Cell<u64> = const { Cell::new(0) };
}

/// The bytes that this thread has allocated, less those that it has freed. The count stops at 0 if the thread frees the
/// blocks of others.
#[must_use]
pub fn held() -> u64 {
    HELD.get().saturating_sub(crate::recycling::kept_bytes() as u64)
}

#[inline]
pub(crate) fn count(allocated: usize, freed: usize) {
    HELD.set(HELD.get().wrapping_add(allocated as u64).saturating_sub(freed as u64));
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
