//! Splits outgoing snapshots into chunks and assembles incoming ones.

use contract::{Bytes, Mark, SnapshotChunk};

/// The snapshot that is being received.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct StagedSnapshot {
    snapshot: Mark,
    /// The length of the prefix that the driver has taken.
    spooled: u64,
    bytes: Vec<u8>,
}

impl StagedSnapshot {
    /// Adds a chunk, and offers the staged bytes and their offset to `spool`.
    pub(crate) fn add(&mut self, chunk: &SnapshotChunk, spool: impl FnOnce(u64, &mut Vec<u8>)) {
        if chunk.offset == 0 {
            (self.snapshot, self.spooled) = (chunk.snapshot, 0);
            self.bytes.clear();
        }
        assert_eq!(chunk.snapshot, self.snapshot, "chunks of two snapshots were mixed");
        assert_eq!(chunk.offset, self.spooled + self.bytes.len() as u64, "a snapshot chunk is missing");
        self.bytes.extend_from_slice(&chunk.data);
        spool(self.spooled, &mut self.bytes);
        if self.bytes.is_empty() {
            self.spooled = chunk.offset + chunk.data.len() as u64;
        }
    }

    pub(crate) fn take(&mut self, snapshot: Mark) -> Bytes {
        assert_eq!(snapshot, self.snapshot, "the snapshot to install is not the staged one");
        std::mem::take(&mut self.bytes).into()
    }
}

/// The chunk of a snapshot's `state` that starts at `offset` and has at most `bytes` bytes.
pub fn part(snapshot: Mark, state: &[u8], offset: u64, bytes: usize) -> SnapshotChunk {
    let start = usize::try_from(offset).expect("a snapshot offset fits in usize").min(state.len());
    let end = state.len().min(start + bytes);
    SnapshotChunk { snapshot, offset: start as u64, data: state[start..end].into(), last: end == state.len() }
}

/// The snapshot that is being sent: one at a time, held until a newer one is asked for.
#[derive(Clone, Debug, Default)]
pub struct Outgoing {
    taken: Option<(Mark, Vec<u8>)>,
}

impl Outgoing {
    /// Returns the offset to read from, and whether to take a snapshot of the state at `applied` first. A transfer
    /// continues only while its snapshot is held.
    pub fn plan(&self, wanted: Option<Mark>, offset: u64, applied: Mark) -> (u64, bool) {
        let held = self.taken.as_ref().map(|(snapshot, _)| *snapshot);
        match wanted.is_some() && wanted == held {
            true => (offset, false),
            false => (0, held != Some(applied)),
        }
    }

    /// Holds a snapshot, replacing the previous one.
    pub fn take(&mut self, snapshot: Mark, state: Bytes) {
        self.keep(snapshot, state.to_vec());
    }

    /// Like [`Outgoing::take`], but without a copy.
    pub fn keep(&mut self, snapshot: Mark, state: Vec<u8>) {
        self.taken = Some((snapshot, state));
    }

    /// The chunk that starts at `offset` and has at most `bytes` bytes.
    ///
    /// # Panics
    /// If no snapshot was taken.
    pub fn part(&self, offset: u64, bytes: usize) -> SnapshotChunk {
        let (snapshot, state) =
            self.taken.as_ref().expect("a chunk was requested before any snapshot was taken");
        part(*snapshot, state, offset, bytes)
    }
}
