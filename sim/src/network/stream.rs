//! Connections: FIFO channels over links that lose and reorder.
//!
//! A connection joins two endpoints in both directions. Its epoch grows with each new connection on the same stream.
//! Each side tracks its current epoch. A segment of an older epoch gets a reset, and one of a newer epoch ends the
//! current connection. Two sides that open at the same time share one connection.
//!
//! Segments are numbered, and early ones wait for the gap to fill. After three early segments, the sender resends the
//! missing one at once if it was lost (fast retransmit).
//!
//! *Not modelled:* windows, congestion control, keep-alive. So a side that only listens never notices that its peer
//! lost power. Acknowledgements are no packets: they take no time, and only a blocked link loses them.

use std::collections::BTreeMap;

use contract::StreamId;

use crate::slab::SlabTicket;

#[derive(Debug, Default)]
pub(crate) struct ConnectionSide {
    /// This side's current connection; 0: none.
    pub(crate) epoch: u32,
    /// The newest epoch that this side used, or that an earlier incarnation may have used.
    seen: u32,
    /// The newest epoch whose end must be reported to the process. `reported` is the newest reported.
    ended: u32,
    reported: u32,
    /// The newest epoch that ended because a segment did not get across.
    timed_out: u32,
    pub(crate) sent: u64,
    received: u64,
    /// How many of the sent segments the peer has acknowledged.
    pub(crate) acknowledged: u64,
    /// How many acknowledgements have arrived, with the duplicate ones.
    pub(crate) answers: u64,
    early: BTreeMap<u64, SlabTicket>,
    /// Lost segments that await retransmission.
    lost: BTreeMap<u64, SlabTicket>,
}

/// How many early segments trigger a fast retransmit (RFC 5681).
const DUPLICATE_ACKS: usize = 3;

#[derive(Debug, Default)]
struct Connection {
    /// Of the newest connection.
    epoch: u32,
    /// The endpoint with the lower index first.
    sides: [ConnectionSide; 2],
}

/// One direction of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StreamDirection {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) stream: StreamId,
}

impl StreamDirection {
    /// The opposite direction of the same stream.
    pub(crate) fn back(self) -> Self {
        Self { from: self.to, to: self.from, stream: self.stream }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Connections {
    /// By the endpoints, the lower index first, and the stream.
    by_pair: BTreeMap<(u32, u32, StreamId), Connection>,
}

/// How a receiver treats a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SegmentAction {
    /// Deliver it, then the early segment that follows it, if any.
    Next(Option<SlabTicket>),
    /// It waits for those before it.
    Early,
    /// Its connection has ended.
    Stale,
    /// The older connection of this epoch must end first.
    Supersedes(u32),
}

impl Connections {
    /// The newest epoch, the sending side and the receiving side.
    fn sides(&mut self, direction: StreamDirection) -> (&mut u32, &mut ConnectionSide, &mut ConnectionSide) {
        let StreamDirection { from, to, stream } = direction;
        let connection = self.by_pair.entry((from.min(to), from.max(to), stream)).or_default();
        let [low, high] = &mut connection.sides;
        let (own, peer) = if from < to { (low, high) } else { (high, low) };
        (&mut connection.epoch, own, peer)
    }

    /// The next segment's epoch and number, and whether it opens a connection. `None` if the connection has ended and
    /// the process has not been notified yet.
    pub(crate) fn send(&mut self, direction: StreamDirection) -> Option<(u32, u64, bool)> {
        let (newest, own, peer) = self.sides(direction);
        if own.has_unreported_end() {
            return None;
        }
        let opens = own.epoch == 0;
        if opens {
            // Simultaneous open: if the peer has just opened a connection that this side has not seen yet, use that
            // connection instead of opening a second one.
            let joins = own.seen < *newest && peer.epoch == *newest;
            *newest += u32::from(!joins);
            own.open(*newest);
        }
        own.sent += 1;
        Some((own.epoch, own.sent, opens))
    }

    /// Whether an epoch is still the side's current connection.
    pub(crate) fn is_current(&mut self, direction: StreamDirection, epoch: u32) -> bool {
        self.sides(direction).1.epoch == epoch
    }

    /// A segment arrives.
    pub(crate) fn receive(
        &mut self,
        direction: StreamDirection,
        (epoch, number): (u32, u64),
        ticket: SlabTicket,
        can_answer: bool,
    ) -> SegmentAction {
        let (_, own, sender) = self.sides(direction.back());
        if own.epoch != epoch {
            if epoch <= own.seen {
                return SegmentAction::Stale;
            }
            if own.epoch != 0 {
                return SegmentAction::Supersedes(own.epoch);
            }
            own.open(epoch);
        }
        assert!(number > own.received, "segment {number} of epoch {epoch} arrived twice");
        let is_answered = can_answer && sender.epoch == epoch;
        sender.answers += u64::from(is_answered);
        if number > own.received + 1 {
            own.early.insert(number, ticket);
            return SegmentAction::Early;
        }
        own.received = number;
        if is_answered {
            sender.acknowledged = number;
        }
        SegmentAction::Next(own.early.get(&(number + 1)).copied())
    }

    /// The sending side. If the link `is_open` both ways, it has made up for the acknowledgements that were lost.
    pub(crate) fn sender(&mut self, direction: StreamDirection, is_open: bool) -> &ConnectionSide {
        let (_, own, peer) = self.sides(direction);
        if is_open && own.epoch > 0 && own.epoch == peer.epoch {
            own.acknowledged = peer.received;
        }
        own
    }

    /// The number of a side's latest segment that has arrived, if the acknowledgement has not.
    pub(crate) fn unacknowledged_arrival(&mut self, direction: StreamDirection, epoch: u32) -> Option<u64> {
        let (_, own, peer) = self.sides(direction);
        (own.epoch == epoch && own.acknowledged < peer.received).then_some(peer.received)
    }

    /// A side's segment was lost.
    pub(crate) fn lose(&mut self, direction: StreamDirection, number: u64, ticket: SlabTicket) {
        self.sides(direction).1.lost.insert(number, ticket);
    }

    /// A side stops resending. Its connection must end next.
    pub(crate) fn give_up(&mut self, direction: StreamDirection) {
        let side = self.sides(direction).1;
        side.timed_out = side.epoch;
    }

    /// Whether the side gave up the connection that ended last.
    pub(crate) fn has_given_up(&mut self, direction: StreamDirection) -> bool {
        let side = self.sides(direction).1;
        side.ended > 0 && side.timed_out == side.ended
    }

    /// A side sends a lost segment again.
    pub(crate) fn resend(&mut self, direction: StreamDirection, number: u64) {
        self.sides(direction).1.lost.remove(&number);
    }

    /// The lost segment that is due for a fast retransmit, if any.
    pub(crate) fn missing(&mut self, direction: StreamDirection) -> Option<SlabTicket> {
        let (_, receiver, sender) = self.sides(direction.back());
        let is_gap_reported = receiver.early.len() >= DUPLICATE_ACKS && receiver.epoch == sender.epoch;
        is_gap_reported.then(|| sender.lost.remove(&(receiver.received + 1))).flatten()
    }

    /// Removes a segment from the out-of-order buffer.
    pub(crate) fn no_longer_early(&mut self, direction: StreamDirection, number: u64) {
        self.sides(direction.back()).1.early.remove(&number);
    }

    /// The connection that a process wants to close. If it has already ended unreported, this cancels the report and
    /// returns `None`, which leaves any newer connection open.
    pub(crate) fn begin_close(&mut self, direction: StreamDirection) -> Option<u32> {
        let side = self.sides(direction).1;
        if side.has_unreported_end() {
            side.reported = side.ended;
            return None;
        }
        Some(side.epoch).filter(|epoch| *epoch > 0)
    }

    /// Ends a connection, to be reported to the process later. Returns its early segments, or `None` if it was not
    /// current.
    pub(crate) fn end(&mut self, direction: StreamDirection, epoch: u32) -> Option<Vec<SlabTicket>> {
        let early_segments = self.close(direction, epoch)?;
        self.sides(direction).1.ended = epoch;
        Some(early_segments)
    }

    /// Marks an end as reported. Returns whether this is the first report.
    pub(crate) fn mark_reported(&mut self, direction: StreamDirection, epoch: u32) -> bool {
        let side = self.sides(direction).1;
        let is_first_report = epoch > side.reported;
        side.reported = epoch.max(side.reported);
        is_first_report
    }

    /// Closes one side. Returns its early segments, or `None` if the connection was not current.
    pub(crate) fn close(&mut self, direction: StreamDirection, epoch: u32) -> Option<Vec<SlabTicket>> {
        let side = self.sides(direction).1;
        (side.epoch == epoch && epoch > 0).then(|| side.close())
    }

    /// Closes a crashed endpoint's connections. Returns their directions and epochs, and their early segments.
    pub(crate) fn crash(&mut self, endpoint: u32) -> (Vec<(StreamDirection, u32)>, Vec<SlabTicket>) {
        let (mut peers, mut early_segments) = (Vec::new(), Vec::new());
        for ((low, high, stream), connection) in &mut self.by_pair {
            let (side, peer) = match endpoint {
                _ if endpoint == *low => (0, *high),
                _ if endpoint == *high => (1, *low),
                _ => continue,
            };
            let side = &mut connection.sides[side];
            if side.epoch > 0 {
                peers.push((StreamDirection { from: endpoint, to: peer, stream: *stream }, side.epoch));
            }
            early_segments.extend(side.close());
            (side.seen, side.reported) = (connection.epoch, side.ended);
        }
        (peers, early_segments)
    }
}

impl ConnectionSide {
    fn open(&mut self, epoch: u32) {
        assert!(
            epoch > self.seen,
            "a new connection's epoch {epoch} must exceed the last used epoch {}",
            self.seen
        );
        (self.epoch, self.seen, self.sent, self.received) = (epoch, epoch, 0, 0);
        self.acknowledged = 0;
    }

    /// Whether a connection ended and the software does not know yet.
    fn has_unreported_end(&self) -> bool {
        self.ended > self.reported
    }

    fn close(&mut self) -> Vec<SlabTicket> {
        self.epoch = 0;
        self.lost.clear();
        std::mem::take(&mut self.early).into_values().collect()
    }
}
