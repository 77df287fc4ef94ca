//! Detects a journal that lost its end after a kill or a crash.
//!
//! Such a journal looks like a shorter one, so other parts of the folder must tell how far it reached. An engine that is
//! ahead of it tells nothing: a leader may apply an entry before its own flush of that entry ends.

use std::fs;
use std::path::Path;

use contract::TornTail;
use node::JOURNAL_DIR;

use crate::error::ServerError;
use crate::folder;

/// What a [survey](storage::Journal::survey) of the journal found.
pub(crate) struct JournalEnd {
    /// The high 32 bits are the segment of the last record, and the low ones its end.
    pub(crate) position: u64,
    pub(crate) torn: Option<TornTail>,
}

/// The bytes before a record's payload (`docs/reference/formats.md`, Logs). So many zeros end a log.
const RECORD_HEADER_BYTES: u64 = 16;

fn segment_path(position: u64) -> String {
    format!("{JOURNAL_DIR}/{:010}.journal", position >> 32)
}

impl JournalEnd {
    /// Checks that the journal reaches a position at which it was durable.
    pub(crate) fn check_reaches(&self, root: &Path, durable: u64) -> Result<(), ServerError> {
        if self.position >= durable {
            return Ok(());
        }
        Err(ServerError::LostRecords {
            folder: root.to_owned(),
            path: segment_path(durable),
            evidence: "this node had flushed more",
        })
    }

    /// Checks that the segment of the last record is not cut. Its size is durable before its first record is written.
    /// `recovered` is the position at the latest start, whose recovery has dropped the zeros of earlier segments.
    pub(crate) fn check_size(
        &self,
        root: &Path,
        segment_bytes: u64,
        recovered: u64,
    ) -> Result<(), ServerError> {
        if self.position >> 32 <= recovered >> 32 {
            return Ok(());
        }
        let path = segment_path(self.position);
        // If zeros follow the last record, a cut has removed only zeros.
        let end = match &self.torn {
            Some(torn) if *torn.file == path => u64::MAX,
            _ => (self.position & u64::from(u32::MAX)) + RECORD_HEADER_BYTES,
        };
        let metadata = fs::metadata(root.join(&path));
        let bytes = metadata.map_err(|error| folder::io_failure(root, &path, "read", &error))?.len();
        if bytes >= segment_bytes.min(end) {
            return Ok(());
        }
        Err(ServerError::LostRecords {
            folder: root.to_owned(),
            path,
            evidence: "it is shorter than its allocated size",
        })
    }
}
