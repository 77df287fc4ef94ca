//! Recovers a journal's folder after a crash.

use std::rc::Rc;

use contract::{Bug, Bugs, File, Fs, FsError, OpenMode, TornTail};

use super::{JournalEntry, JournalError, JournalRecovery, SegmentId, bugs};
use crate::log::{LogDamage, LogReader, read_whole};
use crate::paths;

/// The recovered records, and where to continue.
pub(super) struct RecoveryResult {
    pub(super) recovery: JournalRecovery,
    /// The oldest segment that exists, or `next` if none does.
    pub(super) oldest: SegmentId,
    /// The segment to begin.
    pub(super) next: SegmentId,
    /// Where the segment before `next` ends.
    pub(super) previous_end: u32,
    /// The position after the last record, or 0.
    pub(super) position: u64,
}

/// Whether recovery may change files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Repair,
    ReadOnly,
}

/// Where the intact records of the last segment read end, and any flaw there.
struct SegmentEnd {
    file: Rc<str>,
    id: SegmentId,
    offset: u64,
    torn: Option<LogDamage>,
}

fn corrupt(file: &Rc<str>, flaw: LogDamage) -> JournalError {
    JournalError::Corrupt { file: Rc::clone(file), offset: flaw.offset, what: flaw.what }
}

/// Reads all segments among `names`. With [`Access::Repair`] it makes their content durable.
pub(super) async fn recover<F: Fs>(
    fs: &F,
    dir: &str,
    names: &[String],
    bugs: Bugs,
    access: Access,
) -> Result<RecoveryResult, JournalError> {
    if access == Access::Repair {
        tracing::info!(target: "journal", "recovers");
        for unfinished in names.iter().filter(|name| paths::numbered(name, ".journal.new").is_some()) {
            fs.remove(&format!("{dir}/{unfinished}")).await?;
        }
    }
    let segments: Vec<_> =
        names.iter().filter_map(|name| Some(SegmentId(paths::numbered(name, ".journal")?))).collect();
    assert!(segments.is_sorted(), "zero-padded segment names must be listed in numeric order");
    let (mut recovery, mut position) = (JournalRecovery::default(), 0);
    let mut end: Option<SegmentEnd> = None;
    for (index, &id) in segments.iter().enumerate() {
        let path: Rc<str> = id.path(dir).into();
        let file = fs.open(&path, OpenMode::Existing).await?;
        let bytes = read_segment(&file, bugs).await?;
        let last = index + 1 == segments.len();
        match LogReader::header(id.identity(), &bytes) {
            Ok(previous_end) => {
                if let Some(previous) = &end {
                    check_seal(previous, id, previous_end)?;
                }
            }
            // Records are only written after the segment's header is durable. If the last segment has a bad header and
            // no records, a crash interrupted its creation. Any other bad header is corruption.
            Err(_) if last && !LogReader::any_record(id.identity(), &bytes) => break,
            Err(flaw) => return Err(corrupt(&path, flaw)),
        }
        let mut reader = LogReader::new(id.identity(), &bytes);
        if bugs.has(Bug::ChecksumIgnored) {
            reader = reader.ignoring_checksums();
        }
        recovery.entries.extend(reader.by_ref().map(|record| JournalEntry {
            stream: record.tag,
            payload: record.payload.to_vec(),
            segment: id,
        }));
        let torn = match reader.end() {
            Err(flaw) if bugs.has(Bug::CorruptInteriorCut) => Some(flaw),
            end => end.map_err(|flaw| corrupt(&path, flaw))?,
        };
        if recovery.entries.last().is_some_and(|entry| entry.segment == id) {
            position = id.position(reader.position());
        }
        if access == Access::Repair && last && reader.position() > reader.durable() {
            // The end of the last segment is not known to be durable, and may exist only in the page cache. Rewrite the
            // segment to make it durable. Earlier segments were flushed before this one was created.
            paths::rewrite(fs, &path, reader.used()).await?;
        }
        end = Some(SegmentEnd { file: path, id, offset: reader.position(), torn });
    }
    assert!(
        recovery.entries.is_sorted_by_key(|entry| entry.segment),
        "recovered records must be in segment order"
    );
    let oldest = segments.first().copied().unwrap_or(SegmentId(1));
    let Some(end) = end else {
        return Ok(RecoveryResult { recovery, oldest, next: oldest, previous_end: 0, position });
    };
    recovery.torn = end.torn.map(|flaw| TornTail { file: end.file, offset: flaw.offset, what: flaw.what });
    let previous_end = u32::try_from(end.offset).expect("a segment must be smaller than 4 GiB");
    Ok(RecoveryResult { recovery, oldest, next: end.id.next(), previous_end, position })
}

/// Reads a whole segment, unless a planted bug cuts the read short.
async fn read_segment(file: &impl File, bugs: Bugs) -> Result<Vec<u8>, FsError> {
    if bugs.has(Bug::ShortReadAsEnd) {
        return bugs::read_with_one_request(file).await;
    }
    match read_whole(file).await {
        Err(_) if bugs.has(Bug::ReadErrorAsEnd) => bugs::read_up_to_error(file).await,
        read => read,
    }
}

/// The end of a segment must be where its successor's header says.
fn check_seal(previous: &SegmentEnd, id: SegmentId, sealed_at: u32) -> Result<(), JournalError> {
    let what = if previous.id.next() != id {
        "the next segment is missing"
    } else if previous.offset < u64::from(sealed_at) {
        previous.torn.map_or("records are missing at the segment's end", |flaw| flaw.what)
    } else if previous.offset > u64::from(sealed_at) {
        "records stand behind the segment's end"
    } else {
        return Ok(());
    };
    Err(corrupt(&previous.file, LogDamage { offset: previous.offset, what }))
}
