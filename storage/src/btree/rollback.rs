//! The rollback journal: the old content of the pages that a group overwrites.
//!
//! The file `journal` is a log (see the crate's `log` module) with magic `SBbtjrnl`, numbered like its group. It has
//! one record, whose tag is the page count. The payload is the old pages, meta page first, zero-padded to a sector
//! boundary. Every group reuses the file, and zeroes its first sector once committed.
//!
//! Pages that were free before the group are omitted, since their content does not matter. Pages that the group freed
//! and reused are included.
//!
//! When recovery rewrites the last group under the next number, it adds a mark: a record with tag 0, zero-padded to a
//! sector boundary. A crash may then lose the whole previous group from the data file, meta page included. So the meta
//! page may belong to any earlier group, and the journal restores the lost group.
//!
//! To recover:
//!
//! - If the journal's first sector is all zeros, ignore the journal.
//! - If the journal is intact, check the meta page in `data`. If that page is torn, or its group number is lower than
//!   the journal's, copy the old images back into `data`. Otherwise the commit finished, so do not undo it.
//! - If the journal is incomplete, ignore it, but report corruption if any used page in `data` is newer than the meta
//!   page.
//!
//! The meta page in `data` may be intact, but older than the meta page saved in the journal. If the journal ends with a
//! mark, this state is expected, so restore the lost pages from the journal. Without a mark, report the same state as
//! corruption.

use std::collections::BTreeMap;
use std::rc::Rc;

use contract::{Bug, EngineError, File, Fs, OpenMode};

use super::BTree;
use super::commit::CommitGroup;
use super::header::page_size_in;
use super::page::{Page, PageNo};
use crate::log::{LogIdentity, LogReader, LogWriteBuffer, RECORD_HEADER_BYTES};

/// The tag of a mark: a record of no pages.
const MARK: u32 = 0;

/// The largest unit that is written atomically under power loss.
pub(super) const SECTOR: usize = 512;

pub(super) fn path(dir: &str) -> String {
    format!("{dir}/journal")
}

pub(super) fn identity(group: u64) -> LogIdentity {
    LogIdentity { magic: *b"SBbtjrnl", number: group }
}

/// The journal of a store that is open.
pub(super) struct RollbackJournal<F: Fs> {
    /// `None` until the first group.
    file: Option<F::File>,
    reserved: u64,
    /// The fixed pages as stored in the data file.
    fixed: BTreeMap<PageNo, Page>,
}

/// Appends zeros so that a record that begins at `position` ends with a sector.
pub(super) fn fill_sector(position: u64, payload_from: usize, buffer: &mut Vec<u8>) {
    let payload = buffer.len() - payload_from;
    let end = position as usize + RECORD_HEADER_BYTES + payload;
    let filled = end.next_multiple_of(SECTOR);
    assert!(filled - end < SECTOR, "padding must be shorter than a sector");
    buffer.resize(buffer.len() + filled - end, 0);
}

impl<F: Fs> RollbackJournal<F> {
    /// `fixed` holds the fixed pages as stored in the data file.
    pub(super) fn new(fixed: Vec<Page>) -> Self {
        Self { file: None, reserved: 0, fixed: fixed.into_iter().map(|page| (page.no(), page)).collect() }
    }
}

impl<F: Fs> BTree<F> {
    /// Writes a group into the data file, so that a crash leaves all of it or nothing.
    pub(super) async fn commit_in_place(
        &self,
        rollback: &mut RollbackJournal<F>,
        mut group: CommitGroup,
    ) -> Result<(), EngineError> {
        let mut originals = std::mem::take(&mut group.originals);
        let fixed = group.pages.iter().filter_map(|page| rollback.fixed.get_key_value(&page.no()));
        originals.extend(fixed.map(|(no, page)| (*no, page.clone())));
        let journal = self.write_journal(rollback, group.number, &originals).await?;
        if !self.0.options.bugs.has(Bug::RollbackJournalNotSynced) {
            journal.sync_data().await?;
        }

        let data = &self.0.data;
        let (meta, others) =
            group.pages.split_first().expect("every commit group must contain the meta page");
        assert_eq!(meta.no(), PageNo(0), "a commit group must start with the meta page");
        assert!(
            others.iter().chain([meta]).all(|page| page.group() == group.number),
            "every page must carry its commit group's number"
        );
        let mut written = data.write(others).await?;
        data.file.sync_data().await?;
        written += data.write(std::slice::from_ref(meta)).await?;
        data.file.sync_data().await?;
        self.count(|stats| stats.bytes_written_to_files += written);

        // Invalidate the journal by zeroing its first sector. No flush is needed: the commit is already durable, and
        // recovery recognises a stale journal.
        journal.write_at(0, vec![0; SECTOR]).await.0?;
        self.count(|stats| stats.bytes_written_to_files += SECTOR as u64);
        let header = Rc::clone(&self.0.state.borrow().grouped);
        for page in group.pages.into_iter().filter(|page| header.is_fixed(page.no())) {
            rollback.fixed.insert(page.no(), page);
        }
        data.trim(group.store_pages, header.page_bytes()).await
    }

    async fn write_journal(
        &self,
        rollback: &mut RollbackJournal<F>,
        group: u64,
        originals: &BTreeMap<PageNo, Page>,
    ) -> Result<F::File, EngineError> {
        let content = encode(group, originals.values(), PreviousCommitLocation::InDataFile);
        let end = content.len() as u64;
        let (file, is_new) = match &rollback.file {
            Some(file) => (file.clone(), false),
            None => (self.0.fs.open(&path(&self.0.dir), OpenMode::Truncate).await?, true),
        };
        if end > rollback.reserved {
            rollback.reserved = end.next_multiple_of(64 * self.0.options.page_bytes as u64);
            file.allocate(rollback.reserved).await?;
        }
        file.write_at(0, content).await.0?;
        self.count(|stats| stats.bytes_written_to_files += end);
        if is_new {
            // The journal file is new. Sync the directory before the data file is modified, so that a crash cannot lose
            // the journal file. The caller flushes the journal's content.
            self.0.fs.sync_dir(&self.0.dir).await?;
            rollback.file = Some(file.clone());
        }
        Ok(file)
    }
}

/// The state of the group that precedes the journal's group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PreviousCommitLocation {
    /// The data file has it.
    InDataFile,
    /// The journal has all of its pages: the data file may lose any of them.
    InJournal,
}

/// Encodes a group's journal: the old content of the pages it overwrites, in ascending order.
pub(super) fn encode<'a>(
    group: u64,
    before: impl ExactSizeIterator<Item = &'a Page> + Clone,
    group_before: PreviousCommitLocation,
) -> Vec<u8> {
    assert!(
        before.clone().all(|page| (1..group).contains(&page.group())),
        "pages saved in the rollback journal must come from earlier commit groups"
    );
    assert_eq!(
        before.clone().next().map(Page::no),
        Some(PageNo(0)),
        "the rollback journal must start with the meta page"
    );
    let mut tail = LogWriteBuffer::new(identity(group), 0);
    let position = tail.position();
    let count = u32::try_from(before.len()).expect("the page count must fit into 32 bits");
    tail.push(count, |buffer| {
        let from = buffer.len();
        before.clone().for_each(|page| buffer.extend_from_slice(page.bytes()));
        fill_sector(position, from, buffer);
    });
    if group_before == PreviousCommitLocation::InJournal {
        assert!(
            before.clone().all(|page| page.group() + 1 == group),
            "every page that recovery writes again must belong to the previous commit group"
        );
        let position = tail.position();
        tail.push(MARK, |buffer| fill_sector(position, buffer.len(), buffer));
    }
    let (offset, content) = tail.take();
    assert_eq!(
        (offset, content.len() % SECTOR),
        (0, 0),
        "the rollback journal must start at offset 0 and fill whole sectors"
    );
    content
}

/// The content of a journal found by recovery.
pub(super) enum JournalContent {
    /// The journal is empty or invalidated.
    Nothing,
    /// The pages before a group.
    Pages(u64, Vec<Page>, PreviousCommitLocation),
    /// Some bytes but no intact record: the journal is incomplete or damaged.
    Torn,
}

/// Reads a journal.
pub(super) fn read(bytes: &[u8]) -> Result<JournalContent, (u64, &'static str)> {
    let head = &bytes[..bytes.len().min(SECTOR)];
    if head.iter().all(|byte| *byte == 0) {
        return Ok(JournalContent::Nothing);
    }
    let number = bytes.get(16..24).map_or(0, |field| {
        u64::from_le_bytes(field.try_into().expect("an 8-byte slice should convert to an array"))
    });
    if LogReader::header(identity(number), bytes).is_err() {
        return Ok(JournalContent::Torn);
    }
    let mut reader = LogReader::new(identity(number), bytes);
    let offset = reader.position();
    let Some(record) = reader.next() else { return Ok(JournalContent::Torn) };
    let pages = decode(record.tag, record.payload).ok_or((offset, "journal is malformed"))?;
    let is_marked = reader.next().is_some_and(|record| record.tag == MARK);
    Ok(JournalContent::Pages(
        number,
        pages,
        if is_marked { PreviousCommitLocation::InJournal } else { PreviousCommitLocation::InDataFile },
    ))
}

/// The pages in a record's payload.
pub(super) fn decode(count: u32, payload: &[u8]) -> Option<Vec<Page>> {
    let page_bytes = page_size_in(payload)?;
    let images = payload.get(..(count as usize).checked_mul(page_bytes)?)?;
    let page = |image: &[u8]| {
        let no = PageNo(u32::from_le_bytes(
            image[4..8].try_into().expect("a 4-byte slice should convert to an array"),
        ));
        Page::check(image, no).ok()
    };
    let pages: Vec<Page> = images.chunks(page_bytes).map(page).collect::<Option<_>>()?;
    let ascending = pages.is_sorted_by(|a, b| a.no() < b.no());
    let begins_with_meta = pages.first().is_some_and(|page| page.no() == PageNo(0));
    (ascending && begins_with_meta).then_some(pages)
}
