//! The parts of a timeline that only unmodified programs have: the content of messages and files, and clues.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;

use contract::{Bytes, NodeId, StreamId, Time};

/// The memory for the uses of files. The oldest ones make room.
const FILE_BYTES_MAX: usize = 32 << 20;

/// The record from which a story follows a value through unmodified programs.
#[derive(Default)]
#[non_exhaustive]
pub struct GuestRecord {
    /// By the id of their send events.
    pub messages: BTreeMap<u64, GuestMessage>,
    /// By the index of their operations.
    pub operations: BTreeMap<usize, OperationData>,
    /// The latest path of each file by its number, without the first slash.
    pub paths: BTreeMap<(NodeId, u64), Rc<String>>,
    /// Turns a path of a disk into the one that its node sees. Without it, the two are the same.
    pub path_on_node: Option<fn(&str) -> PathBuf>,
    /// The possible causes of the failure.
    pub clues: Vec<Clue>,
    /// The times of the faults that a story tells, even if nothing links them to the failure.
    pub notable_faults: Vec<Time>,
    files: VecDeque<FileUse>,
    file_bytes: usize,
}

/// The keys and values of an operation. A story looks for them in messages and files.
#[derive(Default)]
#[non_exhaustive]
pub struct OperationData {
    /// Its key, if it has one, and then its values.
    pub arguments: Vec<String>,
    /// The values of its answer.
    pub results: Vec<String>,
}

/// The part that a message plays.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GuestMessage {
    /// It comes from the side that has opened this connection.
    Request(StreamId),
    /// It comes from the other side.
    Reply(StreamId),
    /// It closes this connection while a request has no reply.
    Close(StreamId),
    /// It belongs to no connection. Its words may leave out some of this content.
    Datagram(Bytes),
}

/// A write, a sync or a rename.
#[non_exhaustive]
pub struct FileUse {
    /// Its time.
    pub at: Time,
    /// Its node.
    pub node: NodeId,
    /// The file's number, which a rename does not change.
    pub file: u64,
    /// The file's path at that time. A mapped file may have none yet.
    pub path: Option<Rc<String>>,
    /// What the node does.
    pub action: FileAction,
}

/// The kinds of [`FileUse`].
#[non_exhaustive]
pub enum FileAction {
    /// It writes this range of bytes, which holds this text.
    Write(Range<u64>, Box<str>),
    /// It begins to sync this range of bytes.
    Sync(Range<u64>),
    /// Its sync fails.
    FailedSync,
    /// It gives the file this absolute path.
    Rename(Box<str>),
}

/// A possible cause of a failure, such as a lost write or a stalled thread.
#[non_exhaustive]
pub struct Clue {
    /// When it happened.
    pub at: Time,
    /// Where it happened.
    pub node: NodeId,
    /// A sentence without its full stop. Further lines give details.
    pub text: String,
    /// Whether it concerns a value that the failure names.
    pub is_direct: bool,
}

impl Clue {
    /// Creates a clue that is not direct.
    pub fn new(at: Time, node: NodeId, text: String) -> Self {
        Self { at, node, text, is_direct: false }
    }
}

impl FileUse {
    fn bytes(&self) -> usize {
        size_of::<Self>() + if let FileAction::Write(_, text) = &self.action { text.len() } else { 0 }
    }
}

impl GuestRecord {
    /// Records a write or a sync.
    pub fn use_file(&mut self, at: Time, node: NodeId, file: u64, action: FileAction) {
        let used = FileUse { at, node, file, path: self.paths.get(&(node, file)).cloned(), action };
        self.file_bytes += used.bytes();
        self.files.push_back(used);
        while let Some(oldest) = self.files.pop_front_if(|_| self.file_bytes > FILE_BYTES_MAX) {
            self.file_bytes -= oldest.bytes();
        }
    }

    /// The latest writes and syncs, in order.
    pub fn files(&self) -> impl Iterator<Item = &FileUse> + Clone {
        self.files.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_writes_make_room() {
        let mut record = GuestRecord::default();
        for at in 0..40 {
            record.use_file(Time(at), NodeId(1), 1, FileAction::Write(0..1, "x".repeat(1 << 20).into()));
        }
        assert_eq!(Vec::from_iter(record.files().map(|it| it.at.0)), Vec::from_iter(9..40));
    }
}
