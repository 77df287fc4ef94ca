//! The streams of a sharded store's groups, which share the connection to a peer.
//!
//! A replica that closes its stream must not break those of other groups. So it sends [`Frame::Reset`], and drops the
//! old stream's messages until the peer confirms. Their sender learns of the reset.
//!
//! [`Frame::Reset`]: crate::wire::Frame::Reset

use std::cell::RefCell;
use std::collections::BTreeMap;

use contract::StreamId;

/// The streams that were used since the connection last broke, each with its unconfirmed resets.
#[derive(Default)]
pub(crate) struct StreamTable(RefCell<BTreeMap<StreamId, u32>>);

impl StreamTable {
    /// Notes a message in either direction. Returns whether an incoming one belongs to the present stream.
    pub(crate) fn carry(&self, stream: StreamId) -> bool {
        *self.0.borrow_mut().entry(stream).or_default() == 0
    }

    pub(crate) fn reset(&self, stream: StreamId) {
        *self.0.borrow_mut().entry(stream).or_default() += 1;
    }

    pub(crate) fn confirm(&self, stream: StreamId) {
        self.0.borrow_mut().entry(stream).and_modify(|resets| *resets = resets.saturating_sub(1));
    }

    /// The connection broke. Returns the streams that may have lost messages.
    pub(crate) fn take(&self) -> impl Iterator<Item = StreamId> + use<> {
        self.0.take().into_keys()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_drops_only_its_own_stream_until_each_is_confirmed() {
        let (table, one, two) = (StreamTable::default(), StreamId(1), StreamId(2));
        table.reset(one);
        table.reset(one);
        table.confirm(one);
        assert_eq!([table.carry(one), table.carry(two)], [false, true]);
        table.confirm(one);
        assert!(table.carry(one));
        table.reset(two);
        assert_eq!(Vec::from_iter(table.take()), [one, two]);
        assert!(table.carry(two), "a confirmation cannot arrive on the next connection");
    }
}
