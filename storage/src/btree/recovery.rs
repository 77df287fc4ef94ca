//! Opening a store: finishing or undoing what a crash interrupted.
//!
//! Recovery makes the files durable before it trusts them. After a process crash they may hold data that the next power
//! loss would drop. If an earlier flush failed, flushing again does not fix that. Recovery leaves one data file,
//! `data`, whose header is that of some complete group.
//!
//! A new store is written as `data.new`, flushed and renamed, so `data` is never half a store.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use contract::{Bug, Bugs, EngineError, EngineStats, File, Fs, OpenMode, TornTail};
use futures::lock::Mutex;

use super::commit::FlushWaiters;
use super::header::{StoreHeader, page_size_in};
use super::history::PageHistory;
use super::load::{DataFile, PendingPageLoads, data_path};
use super::page::{Page, PageNo, SMALLEST};
use super::pool::BufferPool;
use super::rollback::{self, JournalContent, PreviousCommitLocation, RollbackJournal};
use super::vacuum::VacuumCursor;
use super::wal::{self, WalRecord, WalSet};
use super::{BTree, BTreeInner, BTreeOptions, BTreeState, FORMAT, Mode, bugs};
use crate::log::{LogReader, read_whole};
use crate::paths::{self, NEW, numbered};
use crate::poison::PoisonFlag;

/// Pages per request when reading the whole file.
const PAGES_AT_ONCE: u32 = 64;

pub(super) async fn open<F: Fs>(
    fs: &F,
    dir: &str,
    mut options: BTreeOptions,
) -> Result<BTree<F>, EngineError> {
    tracing::info!(target: "btree", dir, "opens");
    let (lock, names) = paths::open_folder(fs, dir, FORMAT.lock_file, options.bugs, |name| {
        let name = name.strip_suffix(NEW).unwrap_or(name);
        name == "data" || name == "journal" || numbered(name, ".wal").is_some()
    })
    .await?;
    let has = |name: &str| names.iter().any(|other| other == name);
    let logs: BTreeSet<u64> = names.iter().filter_map(|name| numbered(name, ".wal")).collect();
    for unfinished in names.iter().filter(|name| name.ends_with(NEW)) {
        fs.remove(&format!("{dir}/{unfinished}")).await?;
    }
    if !has("data") {
        if has("journal") || !logs.is_empty() {
            let file = data_path(dir).into();
            return Err(EngineError::Corrupt { file, offset: 0, what: "data file is missing" });
        }
        let header = StoreHeader::new(options.page_bytes);
        let mut pages = header.encode(None);
        pages.iter_mut().for_each(|page| page.seal(1));
        let new = StoreBuilder::begin(fs, dir, &header).await?;
        new.file.write(&pages).await?;
        new.finish(fs, dir, options.bugs).await?;
    }
    let path = data_path(dir);
    let file = fs.open(&path, OpenMode::Existing).await?;
    let len = file.len().await?;
    let data = DataFile::<F>::new(path, file, len);
    // Some file systems report a failed flush only on the next flush. Flush now, so that such an error fails the open
    // and not the first write.
    data.file.sync_data().await?;
    let torn_tails =
        if logs.is_empty() { Vec::new() } else { replay(fs, dir, &data, &logs, options.bugs).await? };
    if has("journal") {
        roll_back(fs, dir, &data).await?;
    }
    let (header, fixed) = read_header(&data).await?;
    options.page_bytes = header.page_bytes();
    let group = fixed[0].group();
    assert!(group > 0, "commit group numbers start at 1");
    let header = Rc::new(header);
    let state = BTreeState {
        seq: 0,
        durable: 0,
        group,
        grouped: Rc::clone(&header),
        header,
        pool: BufferPool::new(options.pool_bytes, options.page_bytes),
        dirty: BTreeSet::new(),
        originals: (options.mode == Mode::Rollback).then(BTreeMap::new),
        history: PageHistory::default(),
        loads: PendingPageLoads::default(),
        wals: WalSet::default(),
    };
    Ok(BTree(Rc::new(BTreeInner {
        write_stalls: 0.into(),
        fs: fs.clone(),
        dir: dir.into(),
        options,
        data,
        state: RefCell::new(state),
        poison: PoisonFlag::new(dir),
        torn_tails,
        writing: Mutex::new(()),
        committing: Mutex::new(RollbackJournal::new(fixed)),
        flush_waiters: FlushWaiters::default(),
        maintaining: Mutex::new(VacuumCursor::default()),
        stats: Cell::new(EngineStats::default()),
        _lock: lock,
    })))
}

/// A store being written under a temporary name.
pub(super) struct StoreBuilder<F: Fs> {
    pub(super) file: DataFile<F>,
}

impl<F: Fs> StoreBuilder<F> {
    pub(super) async fn begin(fs: &F, dir: &str, header: &StoreHeader) -> Result<Self, EngineError> {
        let path = format!("{dir}/data.new");
        let file = fs.create_temporary(&path).await?;
        let len = u64::from(header.pages()) * header.page_bytes() as u64;
        file.allocate(len).await?;
        Ok(Self { file: DataFile::new(path, file, len) })
    }

    /// Flushes the file and renames it to `data`.
    pub(super) async fn finish(self, fs: &F, dir: &str, bugs: Bugs) -> Result<(), EngineError> {
        self.file.file.sync_data().await?;
        fs.rename(&self.file.path, &data_path(dir)).await?;
        if !bugs.has(Bug::RenameNotSynced) {
            fs.sync_dir(dir).await?;
        }
        Ok(())
    }
}

/// Reads a page's bytes; fewer at the end of the file.
async fn read_at<F: Fs>(data: &DataFile<F>, offset: u64, len: usize) -> Result<Vec<u8>, EngineError> {
    Ok(crate::read::read_at(&data.file, offset, len).await?)
}

/// The meta page, or what is wrong with it.
async fn read_meta<F: Fs>(data: &DataFile<F>) -> Result<Result<Page, &'static str>, EngineError> {
    let Some(page_bytes) = page_size_in(&read_at(data, 0, SMALLEST).await?) else {
        return Ok(Err("not the meta page of a store"));
    };
    let bytes = read_at(data, 0, page_bytes).await?;
    if bytes.len() < page_bytes {
        return Ok(Err("file ends within the meta page"));
    }
    Ok(Page::check(&bytes, PageNo(0)))
}

/// The header, and the pages it is in, the meta page first.
async fn read_header<F: Fs>(data: &DataFile<F>) -> Result<(StoreHeader, Vec<Page>), EngineError> {
    let meta = read_meta(data).await?.map_err(|what| data.corrupt(PageNo(0), SMALLEST, what))?;
    let corrupt = |no, what| data.corrupt(no, meta.size(), what);
    let begun = StoreHeader::begin(&meta);
    let mut header = begun.ok_or_else(|| corrupt(PageNo(0), "not the meta page of a store"))?;
    let mut pages = vec![meta.clone()];
    for no in header.parts() {
        let bytes = read_at(data, u64::from(no.0) * meta.size() as u64, meta.size()).await?;
        if bytes.len() < meta.size() {
            return Err(corrupt(no, "file ends within the page"));
        }
        let page = Page::check(&bytes, no).map_err(|what| corrupt(no, what))?;
        if page.group() > meta.group() {
            return Err(corrupt(no, "the page belongs to a write that never committed"));
        }
        header.add(&page).map_err(|what| corrupt(no, what))?;
        pages.push(page);
    }
    header.finish().map_err(|what| corrupt(PageNo(0), what))?;
    Ok((header, pages))
}

/// Undoes the group that was in flight, if any.
async fn roll_back<F: Fs>(fs: &F, dir: &str, data: &DataFile<F>) -> Result<(), EngineError> {
    let path = rollback::path(dir);
    let journal = fs.open(&path, OpenMode::Existing).await?;
    let corrupt = |offset, what| EngineError::Corrupt { file: path.as_str().into(), offset, what };
    let bytes = read_whole(&journal).await?;
    let meta = read_meta(data).await?;
    match (rollback::read(&bytes).map_err(|(offset, what)| corrupt(offset, what))?, meta) {
        (JournalContent::Nothing, _) => {}
        // The journal is incomplete. That is harmless if a crash interrupted the journal write, because the data file
        // is then untouched. Uncommitted pages in the data file prove that the journal was once complete, so report
        // corruption if there are any.
        (JournalContent::Torn, Ok(meta)) => refuse_later_groups(data, &meta).await?,
        (JournalContent::Torn, Err(what)) => return Err(data.corrupt(PageNo(0), SMALLEST, what)),
        // The journal's commit has reached the meta page, but the commit's last flush may have failed. Write the
        // commit's pages again to make them durable.
        (JournalContent::Pages(group, before, _), Ok(meta)) if meta.group() == group => {
            commit_again(fs, &path, data, &before).await?;
        }
        // The data file holds a newer commit than the journaled one, so the journal is stale.
        (JournalContent::Pages(group, ..), Ok(meta)) if meta.group() > group => {}
        // The journaled commit did not finish, so restore the old pages from the journal.
        (JournalContent::Pages(group, before, group_before), meta) => {
            let is_lost = |meta: &Page| {
                group_before == PreviousCommitLocation::InJournal && meta.group() < before[0].group()
            };
            let fits = meta.map_or(true, |meta| meta == before[0] || is_lost(&meta));
            if before[0].group() + 1 != group || !fits {
                return Err(corrupt(0, "journal is of another time than the data file"));
            }
            paths::rewrite(fs, &path, &bytes).await?;
            data.write(&before).await?;
            data.sync_twice().await?;
        }
    }
    fs.remove(&path).await?;
    fs.sync_dir(dir).await?;
    Ok(())
}

/// Rewrites the last group when its journal was not invalidated. Its flushes may have failed, leaving it only in the
/// page cache. It becomes the next group, protected by a new journal that holds all its pages. `before` holds the pages
/// that the group replaced.
async fn commit_again<F: Fs>(
    fs: &F,
    journal: &str,
    data: &DataFile<F>,
    before: &[Page],
) -> Result<(), EngineError> {
    let (header, fixed) = read_header(data).await?;
    let (group, page_bytes) = (fixed[0].group(), header.page_bytes());
    let earlier = header_before(before, &fixed).map_err(|what| EngineError::Corrupt {
        file: journal.into(),
        offset: 0,
        what,
    })?;
    let replaced: BTreeSet<PageNo> = before.iter().map(Page::no).collect();
    let mut pages = Vec::new();
    for no in (0..header.pages()).map(PageNo).filter(|no| header.is_used(*no)) {
        if !replaced.contains(&no) && earlier.is_used(no) {
            continue;
        }
        let bytes = read_at(data, u64::from(no.0) * page_bytes as u64, page_bytes).await?;
        let page =
            if bytes.len() < page_bytes { Err("file ends within the page") } else { Page::check(&bytes, no) };
        let page = page.map_err(|what| data.corrupt(no, page_bytes, what))?;
        if page.group() != group {
            return Err(data.corrupt(no, page_bytes, "page is of an earlier group than its journal says"));
        }
        pages.push(page);
    }
    assert!(pages.is_sorted_by(|a, b| a.no() < b.no()), "pages must be read in ascending order");
    paths::rewrite(
        fs,
        journal,
        &rollback::encode(group + 1, pages.iter(), PreviousCommitLocation::InJournal),
    )
    .await?;
    pages.iter_mut().for_each(|page| page.seal(group + 1));
    let (meta, others) = pages.split_first().expect("every commit group must contain the meta page");
    data.write(others).await?;
    data.sync_twice().await?;
    data.write(std::slice::from_ref(meta)).await?;
    data.sync_twice().await
}

/// The header before a group. `before` holds the pages it replaced, and `fixed` the current fixed pages.
fn header_before(before: &[Page], fixed: &[Page]) -> Result<StoreHeader, &'static str> {
    let mut header = StoreHeader::begin(&before[0]).ok_or("not the meta page of a store")?;
    for no in header.parts() {
        let is_it = |page: &&Page| page.no() == no;
        let page = before.iter().find(is_it).or_else(|| fixed.iter().find(is_it));
        header.add(page.ok_or("a page of a fixed place is missing")?)?;
    }
    header.finish()?;
    Ok(header)
}

/// Fails if a used page is newer than the meta page. A torn-looking journal is then damaged, not incomplete.
async fn refuse_later_groups<F: Fs>(data: &DataFile<F>, meta: &Page) -> Result<(), EngineError> {
    let (header, _) = read_header(data).await?;
    let page_bytes = header.page_bytes();
    for first in (0..header.pages()).step_by(PAGES_AT_ONCE as usize) {
        let bytes =
            read_at(data, u64::from(first) * page_bytes as u64, PAGES_AT_ONCE as usize * page_bytes).await?;
        for (no, page) in (first..header.pages()).map(PageNo).zip(bytes.chunks_exact(page_bytes)) {
            let group = u64::from_le_bytes(
                page[8..16].try_into().expect("an 8-byte slice should convert to an array"),
            );
            if header.is_used(no) && group > meta.group() {
                return Err(data.corrupt(
                    no,
                    page_bytes,
                    "page is of a later group than the store, and its journal is not whole",
                ));
            }
        }
    }
    Ok(())
}

/// The state of reading the write-ahead logs during recovery.
struct WalReplay {
    /// The last group.
    last: u64,
    /// The last content of each page.
    images: BTreeMap<PageNo, Page>,
    /// Where the previous log's intact records end.
    before: Option<LogPosition>,
    /// The first bad record in any log. It may have been a mark.
    flaw: Option<LogPosition>,
    /// Where the first group is missing.
    gap: Option<LogPosition>,
    /// Where each log was cut, after the last accepted group.
    torn: Vec<LogPosition>,
    /// The logs not confirmed durable up to their last group, with their bytes.
    unconfirmed: Vec<(u64, Vec<u8>)>,
}

#[derive(Clone, Copy)]
struct LogPosition {
    log: u64,
    offset: u64,
    what: &'static str,
}

impl LogPosition {
    fn corrupt(self, dir: &str) -> EngineError {
        wal::corrupt(dir, self.log, self.offset, self.what)
    }
}

/// Copies the logs' intact groups into the data file. Returns the torn tails.
async fn replay<F: Fs>(
    fs: &F,
    dir: &str,
    data: &DataFile<F>,
    logs: &BTreeSet<u64>,
    bugs: Bugs,
) -> Result<Vec<TornTail>, EngineError> {
    let oldest = *logs.first().expect("replay needs at least one log");
    let meta = read_meta(data).await?;
    // A log is named after its first commit, so replay normally starts at commit `oldest`. But a crash may have lost an
    // earlier log file. If the data file needs earlier commits, expect those first, so that replay notices the gap.
    let before = oldest.saturating_sub(1);
    let before = meta.as_ref().map_or(before, |meta| before.min(meta.group()));
    let mut replay = WalReplay::new(before);
    for &number in logs {
        let file = fs.open(&wal::path(dir, number), OpenMode::Existing).await?;
        let bytes = read_whole(&file).await?;
        replay.read(dir, number, &bytes)?;
    }
    let WalReplay { last, images, flaw, gap, torn, unconfirmed, .. } = replay;
    let missing = |what| match gap.or(flaw) {
        Some(LogPosition { log, offset, .. }) => wal::corrupt(dir, log, offset, what),
        None => wal::corrupt(dir, oldest, 0, what),
    };
    match meta {
        Ok(meta) if meta.group() > last => {
            return Err(missing("the data file has groups that the logs have lost"));
        }
        Err(what) if images.is_empty() => return Err(data.corrupt(PageNo(0), SMALLEST, what)),
        _ => {}
    }
    if !bugs.has(Bug::RecoveryNotDurable) {
        // These logs may be only in the page cache. Make them durable before overwriting the data file: after another
        // crash, recovery needs them to repair torn pages.
        for (number, bytes) in unconfirmed {
            paths::rewrite(fs, &wal::path(dir, number), &bytes).await?;
        }
    }
    let mut images: Vec<Page> = images.into_values().collect();
    if let Some(header) = images.first().and_then(StoreHeader::begin) {
        images.retain(|page| page.no().0 < header.pages());
        if bugs.has(Bug::TornPageBelieved) {
            bugs::skip_pages_that_look_copied(data, &mut images).await?;
        }
        tracing::info!(target: "btree", pages = images.len(), "restores pages from its log");
        data.write(&images).await?;
        data.sync_twice().await?;
        data.trim(header.pages(), header.page_bytes()).await?;
    }
    // Remove the logs oldest first, and make each removal durable. Otherwise a crash could keep an old log but lose its
    // successor, and recovery would see a gap.
    for number in logs {
        fs.remove(&wal::path(dir, *number)).await?;
        fs.sync_dir(dir).await?;
    }
    let torn_tail =
        |LogPosition { log, offset, what }| TornTail { file: wal::path(dir, log).into(), offset, what };
    Ok(torn.into_iter().map(torn_tail).collect())
}

impl WalReplay {
    /// `last`: the last group that is in the data file for certain.
    fn new(last: u64) -> Self {
        let (images, torn, unconfirmed) = (BTreeMap::new(), Vec::new(), Vec::new());
        Self { last, images, before: None, flaw: None, gap: None, torn, unconfirmed }
    }

    /// Takes a log's groups, up to the first that is missing.
    fn read(&mut self, dir: &str, number: u64, bytes: &[u8]) -> Result<(), EngineError> {
        let identity = wal::identity(number);
        let (mut reader, previous_end) = match LogReader::header(identity, bytes) {
            Ok(before) => (LogReader::new(identity, bytes), u64::from(before)),
            Err(_) => (LogReader::headless(identity, bytes), 0),
        };
        if previous_end > 0 {
            self.check_before(dir, previous_end)?;
        }
        let (mut end, mut cut) = (0, None);
        loop {
            let offset = reader.position();
            let Some(record) = reader.next() else { break };
            let corrupt = |what| wal::corrupt(dir, number, offset, what);
            let recorded =
                wal::decode(record.tag, record.payload).ok_or_else(|| corrupt("group is malformed"))?;
            if let WalRecord::Group(group, pages) = recorded {
                if group <= self.last {
                    return Err(corrupt("groups are out of order"));
                }
                if group != self.last + 1 && self.gap.is_none() {
                    let here =
                        LogPosition { log: number, offset, what: "groups before this one are missing" };
                    self.gap = Some(self.flaw.unwrap_or(here));
                }
                if self.gap.is_none() {
                    self.images.extend(pages.into_iter().map(|page| (page.no(), page)));
                    self.last = group;
                    end = reader.position();
                    // This commit's number directly follows the previous one's, so no commit is missing. Any unreadable
                    // record between the two held no data, so do not report it as a torn tail.
                    self.torn.clear();
                } else {
                    let what = "groups before this one are missing";
                    cut.get_or_insert(LogPosition { log: number, offset, what });
                }
            }
            if let Some(gap) = self.gap.filter(|_| record.durable > 0 || previous_end > 0) {
                // Logs are flushed in order, and data after the gap is known to have been flushed. The missing records
                // were therefore durable too: this is corruption, not a torn tail.
                return Err(gap.corrupt(dir));
            }
        }
        let torn = reader.end().map_err(|flaw| wal::corrupt(dir, number, flaw.offset, flaw.what))?;
        if let Some(flaw) = torn {
            let here = LogPosition { log: number, offset: flaw.offset, what: flaw.what };
            self.flaw.get_or_insert(here);
            cut.get_or_insert(here);
        }
        self.torn.extend(cut);
        if previous_end > 0 || reader.durable() > 0 {
            self.unconfirmed.clear();
        }
        let what = torn.map_or("groups are missing at the log's end", |flaw| flaw.what);
        self.before = Some(LogPosition { log: number, offset: reader.position(), what });
        if end > reader.durable() {
            self.unconfirmed.push((number, reader.used().to_vec()));
        }
        Ok(())
    }

    /// Checks a header's claim that the previous log was durable up to `durable`, and all earlier logs entirely.
    fn check_before(&self, dir: &str, durable: u64) -> Result<(), EngineError> {
        match (self.before, self.gap) {
            (Some(end), _) if end.offset < durable => Err(end.corrupt(dir)),
            (_, Some(gap)) => Err(gap.corrupt(dir)),
            _ => Ok(()),
        }
    }
}
