//! Answers repeatedly whether a fixed set of operations precedes another operation.

use contract::OpId;

use crate::parts::Operation;

/// When the last two operations of a set returned, as event positions counted from 1.
#[derive(Clone, Copy, Default)]
pub(super) struct LatestReturnTimes {
    last: (u64, Option<OpId>),
    second: u64,
}

impl LatestReturnTimes {
    pub(super) fn of<'o, 'h: 'o, O: 'h, R: 'h>(
        operations: impl Iterator<Item = &'o Operation<'h, O, R>>,
    ) -> Self {
        let mut this = Self::default();
        for operation in operations {
            let end = u64::from(operation.end) + 1;
            if end > this.last.0 {
                this.second = this.last.0;
                this.last = (end, Some(operation.id));
            } else {
                this.second = this.second.max(end);
            }
        }
        this
    }

    /// Whether all but `other` itself had returned when `other` was invoked.
    pub(super) fn precedes<O, R>(&self, other: &Operation<'_, O, R>) -> bool {
        let end = if self.last.1 == Some(other.id) { self.second } else { self.last.0 };
        end <= u64::from(other.call)
    }
}
