//! A persistent append-only sequence. Copies share their prefix, so the thousands of states in a search take memory
//! only for their differences.

use std::sync::Arc;

/// An immutable linked list whose clones share their nodes.
#[derive(Debug)]
pub(super) struct SharedList<T>(Option<Arc<ListNode<T>>>);

#[derive(Debug)]
struct ListNode<T> {
    item: T,
    hash: u64,
    len: u32,
    before: SharedList<T>,
}

// Deriving `Clone` would require `T: Clone`.
impl<T> Clone for SharedList<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> Default for SharedList<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> SharedList<T> {
    /// This sequence with one item more, and the hash of the whole.
    pub(super) fn with(&self, item: T, hash: u64) -> Self {
        Self(Some(Arc::new(ListNode { item, hash, len: self.len() + 1, before: self.clone() })))
    }

    pub(super) fn len(&self) -> u32 {
        self.0.as_ref().map_or(0, |link| link.len)
    }

    /// The hash that was given with the last item; 0 if there is none.
    pub(super) fn hash(&self) -> u64 {
        self.0.as_ref().map_or(0, |link| link.hash)
    }

    /// Whether both are the same piece of memory, so that they hold the same items.
    pub(super) fn is_shared_with(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some(own), Some(others)) => Arc::ptr_eq(own, others),
            (None, None) => true,
            _ => false,
        }
    }

    /// The last item, and the sequence without it.
    pub(super) fn last(&self) -> Option<(&T, &Self)> {
        #[cfg(test)]
        super::budgets::count();
        self.0.as_ref().map(|link| (&link.item, &link.before))
    }

    /// The items, the last one first.
    pub(super) fn backwards(&self) -> impl Iterator<Item = &T> + Clone {
        let mut chain = self;
        std::iter::from_fn(move || {
            let (item, before) = chain.last()?;
            chain = before;
            Some(item)
        })
        .take(self.len() as usize)
    }
}

impl<T: PartialEq> SharedList<T> {
    /// Whether the last `count` items of both are the same.
    pub(super) fn has_equal_suffix(&self, other: &Self, count: u32) -> bool {
        let (mut own, mut others) = (self, other);
        for _ in 0..count {
            if own.is_shared_with(others) {
                return true;
            }
            let (Some((a, own_before)), Some((b, others_before))) = (own.last(), others.last()) else {
                return false;
            };
            if a != b {
                return false;
            }
            (own, others) = (own_before, others_before);
        }
        true
    }
}

impl<T> Drop for SharedList<T> {
    /// Drops iteratively, because recursion would overflow the stack on a long chain.
    fn drop(&mut self) {
        let mut next = self.0.take();
        while let Some(link) = next {
            next = Arc::into_inner(link).and_then(|mut link| link.before.0.take());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comparing_or_dropping_a_long_list_does_not_overflow_the_stack() {
        let mut chain = SharedList::default();
        for item in 0..1_000_000 {
            chain = chain.with(item, 0);
        }
        let (a, b) = (chain.with(7, 0), chain.with(7, 0));
        assert!(!a.is_shared_with(&b) && a.has_equal_suffix(&b, 500_000));
        assert!(!a.has_equal_suffix(&chain.with(8, 0), 1));
        assert_eq!(a.backwards().take(3).copied().collect::<Vec<_>>(), [7, 999_999, 999_998]);
    }
}
