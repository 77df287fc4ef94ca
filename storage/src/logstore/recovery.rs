//! Opens a store: loads the merged segment from its hint, then replays the later batches.
//!
//! Only the highest-numbered `N.merged` counts. Every `N.segment` with a higher number is replayed after it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use contract::{EngineError, EngineStats, Fs, OpenMode};
use futures::lock::Mutex;

use super::index::{KeyIndex, ValueLocation};
use super::merged::{HintEntry, SegmentTrailer, TRAILER, hint_name, read_hint};
use super::segment::{Segment, SegmentKind, name};
use super::{FORMAT, LogStore, LogStoreInner, LogStoreOptions, LogStoreState};
use crate::batch::{self, Mutation};
use crate::log::{LogReader, RECORD_HEADER_BYTES, read_whole};
use crate::paths;
use crate::poison::PoisonFlag;
use crate::replay::{BatchReplay, LogLocation, ReplayedBatch};

const SUFFIXES: [&str; 5] = [".segment", ".merged", ".hint", ".merging", ".segment.new"];

/// The numbers of the files in a store's folder.
struct FileNumbers {
    plain: BTreeSet<u64>,
    merged: BTreeSet<u64>,
    hints: BTreeSet<u64>,
    unfinished: BTreeSet<u64>,
    rewritten: BTreeSet<u64>,
}

impl FileNumbers {
    fn of(names: &[String]) -> Self {
        let of = |suffix| names.iter().filter_map(move |name| paths::numbered(name, suffix)).collect();
        let [plain, merged, hints, unfinished, rewritten] = SUFFIXES.map(of);
        Self { plain, merged, hints, unfinished, rewritten }
    }

    fn next(&self) -> u64 {
        let all = [&self.plain, &self.merged, &self.hints, &self.unfinished, &self.rewritten];
        all.iter().filter_map(|numbers| numbers.last()).max().map_or(1, |number| number + 1)
    }
}

/// The index and the segments that recovery has loaded so far.
struct RecoveryState<F: Fs> {
    index: KeyIndex<F>,
    /// The last batch that a merged segment says had been durable.
    durable: u64,
    sealed: Vec<Rc<Segment<F>>>,
    stats: EngineStats,
}

pub(super) async fn open<F: Fs>(
    fs: &F,
    dir: &str,
    options: LogStoreOptions,
) -> Result<LogStore<F>, EngineError> {
    tracing::info!(target: "logstore", dir, "opens");
    let (lock, names) = paths::open_folder(fs, dir, FORMAT.lock_file, options.bugs, |name| {
        SUFFIXES.iter().any(|suffix| paths::numbered(name, suffix).is_some())
    })
    .await?;
    let files = FileNumbers::of(&names);
    // Remove the temporary files that an earlier, interrupted recovery left while it was rewriting segments.
    for &number in &files.rewritten {
        fs.remove(&format!("{dir}/{}", name(number, ".segment.new"))).await?;
    }
    let mut found = RecoveryState {
        index: KeyIndex::default(),
        durable: 0,
        sealed: Vec::new(),
        stats: EngineStats::default(),
    };
    let merged = files.merged.last().copied();
    if let Some(number) = merged {
        found.load_merged(fs, dir, number).await?;
    }
    let mut replay = BatchReplay::new(found.sealed.last().map_or(0, |segment| segment.last_seq()));
    let mut kept = BTreeSet::new();
    for &number in files.plain.range(merged.map_or(0, |number| number + 1)..) {
        if found.load_plain(fs, dir, number, &mut replay).await? {
            kept.insert(number);
        }
    }
    if let Some(merged) = merged {
        replay.check_reaches(found.durable, &SegmentKind::Merged.path(dir, merged).into())?;
    }
    for (path, file) in replay.make_durable(fs, options.bugs).await? {
        let segment = found.sealed.iter().find(|segment| segment.path(dir) == path);
        segment.expect("a rewritten log must belong to a recovered segment").log().set_file(file);
    }
    // The previous process may have died before it synced the directory. Sync it now, so that newer files are durable
    // before the files that they supersede are removed.
    fs.sync_dir(dir).await?;
    remove_orphans(fs, dir, &files, merged, &kept).await?;
    found.stats.bytes_read_from_files += replay.bytes_read();
    let seq = replay.last();
    assert!(
        found.sealed.last().is_none_or(|segment| segment.last_seq() == seq),
        "the newest recovered segment must end with the last batch"
    );
    let active = Segment::new(dir, files.next(), options.segment_bytes);
    if let Some(before) = found.sealed.last().filter(|segment| segment.kind() == SegmentKind::Plain) {
        active.log().follows(before.bytes());
    }
    let state = LogStoreState {
        seq,
        durable: seq,
        index: Rc::new(found.index),
        active: Rc::new(active),
        sealed: found.sealed,
        unsynced: Vec::new(),
        obsolete: Vec::new(),
        merging: false,
    };
    Ok(LogStore(Rc::new(LogStoreInner {
        fs: fs.clone(),
        dir: dir.into(),
        options,
        state: RefCell::new(state),
        poison: PoisonFlag::new(dir),
        torn_tails: replay.into_torn(),
        logging: Mutex::new(()),
        merging: Mutex::new(None),
        stats: Cell::new(found.stats),
        _lock: lock,
    })))
}

impl<F: Fs> RecoveryState<F> {
    async fn load_merged(&mut self, fs: &F, dir: &str, number: u64) -> Result<(), EngineError> {
        let file = fs.open(&SegmentKind::Merged.path(dir, number), OpenMode::Existing).await?;
        let (entries, trailer, end) = match read_hint(fs, dir, number, &file).await? {
            Some(found) => found,
            None => self.read_merged(dir, number, &file).await?,
        };
        let segment = Rc::new(Segment::sealed(dir, SegmentKind::Merged, number, file, end));
        segment.set_last_seq(trailer.last_seq);
        self.durable = trailer.durable;
        for HintEntry { key, written, len } in entries {
            self.index.put(key, ValueLocation::new(&segment, written, len));
        }
        assert!(self.sealed.is_empty(), "the merged segment must be loaded first");
        self.sealed.push(segment);
        Ok(())
    }

    /// Reads the entries from the segment itself, without a hint. The segment was complete when it was renamed, so
    /// anything missing is damage.
    async fn read_merged(
        &mut self,
        dir: &str,
        number: u64,
        file: &F::File,
    ) -> Result<(Vec<HintEntry>, SegmentTrailer, u64), EngineError> {
        let path: Rc<str> = SegmentKind::Merged.path(dir, number).into();
        let corrupt = |offset, what| EngineError::Corrupt { file: Rc::clone(&path), offset, what };
        let bytes = read_whole(file).await?;
        self.stats.bytes_read_from_files += bytes.len() as u64;
        let identity = SegmentKind::Merged.identity(number);
        LogReader::header(identity, &bytes).map_err(|flaw| corrupt(flaw.offset, flaw.what))?;
        let mut reader = LogReader::new(identity, &bytes);
        let mut entries = Vec::new();
        loop {
            let offset = reader.position();
            let record = reader.next().ok_or_else(|| corrupt(offset, "merged segment is not whole"))?;
            if record.tag == TRAILER {
                let trailer = SegmentTrailer::decode(record.payload)
                    .filter(|trailer| trailer.entries == entries.len() as u64)
                    .ok_or_else(|| corrupt(offset, "trailer is not this segment's"))?;
                return Ok((entries, trailer, reader.position()));
            }
            let mut values = Vec::new();
            let payload_at = offset + RECORD_HEADER_BYTES as u64;
            let decoded = batch::decode(record.tag, record.payload, |at| values.push(payload_at + at as u64));
            let (_, batch) = decoded.ok_or_else(|| corrupt(offset, "batch is malformed"))?;
            for (mutation, at) in batch.into_iter().zip(values) {
                let Mutation::Key((key, Some(value))) = mutation else {
                    return Err(corrupt(offset, "merged segment deletes something"));
                };
                let written = (at, crc32c::crc32c(&value));
                entries.push(HintEntry { key, written, len: value.len() });
            }
        }
    }

    /// Reads the next segment. Returns whether any of its batches was accepted.
    async fn load_plain(
        &mut self,
        fs: &F,
        dir: &str,
        number: u64,
        replay: &mut BatchReplay,
    ) -> Result<bool, EngineError> {
        let path: Rc<str> = SegmentKind::Plain.path(dir, number).into();
        let log = LogLocation { identity: SegmentKind::Plain.identity(number), path: Rc::clone(&path) };
        let mut batches = Vec::new();
        let read = replay.read(fs, &log, |found| batches.push(found)).await?;
        let Some(end) = read.end else {
            assert!(
                batches.is_empty(),
                "a log that yielded batches must also report the offset where they end"
            );
            return Ok(false);
        };
        let file = read.file;
        let segment = Rc::new(Segment::sealed(dir, SegmentKind::Plain, number, file, end));
        for ReplayedBatch { seq, batch, values } in batches {
            segment.set_last_seq(seq);
            let checksums = batch.iter().filter_map(Mutation::value).map(|value| crc32c::crc32c(value));
            let written = values.into_iter().zip(checksums).collect();
            self.index.apply(&segment, batch, written);
        }
        let before = self.sealed.last().map_or(0, |segment| segment.last_seq());
        assert!(before < segment.last_seq(), "sequence numbers must increase from segment to segment");
        self.sealed.push(segment);
        Ok(true)
    }
}

/// Removes unneeded files before any write. A discarded batch must never be read after a new batch has reused its
/// number.
async fn remove_orphans<F: Fs>(
    fs: &F,
    dir: &str,
    files: &FileNumbers,
    merged: Option<u64>,
    kept: &BTreeSet<u64>,
) -> Result<(), EngineError> {
    let merged: BTreeSet<u64> = merged.into_iter().collect();
    let mut orphans = Vec::new();
    orphans.extend(files.plain.difference(kept).map(|number| name(*number, SegmentKind::Plain.suffix())));
    orphans
        .extend(files.merged.difference(&merged).map(|number| name(*number, SegmentKind::Merged.suffix())));
    orphans.extend(files.hints.difference(&merged).map(|number| hint_name(*number)));
    orphans.extend(files.unfinished.iter().map(|number| name(*number, ".merging")));
    for name in &orphans {
        fs.remove(&format!("{dir}/{name}")).await?;
    }
    fs.sync_dir(dir).await?;
    Ok(())
}
