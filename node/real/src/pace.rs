//! Pauses in long computations, for the other tasks.
//!
//! An engine whose data is cached never waits. A long queue of entries, a compaction or a snapshot would then delay
//! heartbeats, and large answers would pile up unsent.

use std::cell::Cell;
use std::rc::Rc;

/// The work between two pauses, in bytes.
const TURN_BYTES: usize = 256 << 10;
/// The fixed cost, in bytes, of an entry, a read or a key-value pair of a snapshot.
pub(crate) const ITEM_BYTES: usize = 512;

/// The work since the last pause. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct WorkPacer(Rc<Cell<usize>>);

impl WorkPacer {
    /// Counts work, and yields to sockets and timers after each [`TURN_BYTES`].
    pub(crate) async fn spend(&self, bytes: usize) {
        self.0.update(|spent| spent + bytes);
        if self.0.get() > TURN_BYTES {
            self.0.set(0);
            tokio::task::yield_now().await;
        }
    }
}
