//! The list of the store's files, as a log of edits.
//!
//! A manifest is named `N.manifest`, with N in ten digits. It is a log (see the crate's `log` module) with magic
//! `SBlsmmf2`. Every record is an edit with tag 0, and the first holds the whole state. The file `CURRENT` names the
//! active manifest. It is replaced by a rename, so exactly one manifest is active at any moment.
//!
//! A new manifest replaces one that has grown too long. Recovery also starts a new one, so nothing is written after a
//! possibly torn tail.
//!
//! All numbers in an edit are varints. A *string* is a varint length, then that many bytes.
//!
//! | Edit | Content |
//! |---|---|
//! | log floor | lower-numbered write-ahead logs are obsolete |
//! | flushed | last sequence number in tables |
//! | next file | exceeds every file number |
//! | removed | count, then table numbers |
//! | added | count, then per table: level, number, size, tombstones, first key (string), exclusive end (string) |
//!
//! | Offset | Bytes | `CURRENT` |
//! |---|---|---|
//! | 0 | 8 | magic `SBlsmcur` |
//! | 8 | 8 | active manifest's number |
//! | 16 | 4 | CRC32C of the above |
//!
//! Fixed-width numbers are little-endian.

use std::rc::Rc;

use contract::{Bug, Bugs, EngineError, File, Fs, FsError, OpenMode, TornTail};

use super::table::TableMeta;
use crate::encoding::{Decoder, put_bytes, put_varint};
use crate::log::{LogDamage, LogIdentity, LogReader, LogWriteBuffer, RECORD_HEADER_BYTES, read_whole};
use crate::read::read_at;

/// A fresh manifest begins once this many bytes are used, or four times its first record.
const CAPACITY_BYTES: u64 = 8 << 10;
pub(super) const CURRENT_MAGIC: &[u8; 8] = b"SBlsmcur";

/// A change of the list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ManifestEdit {
    pub(super) log_floor: u64,
    pub(super) flushed: u64,
    pub(super) next_file: u64,
    pub(super) removed: Vec<u64>,
    pub(super) added: Vec<(usize, TableMeta)>,
}

impl ManifestEdit {
    fn encode(&self, buffer: &mut Vec<u8>) {
        for number in [self.log_floor, self.flushed, self.next_file, self.removed.len() as u64] {
            put_varint(buffer, number);
        }
        for number in &self.removed {
            put_varint(buffer, *number);
        }
        put_varint(buffer, self.added.len() as u64);
        for (level, meta) in &self.added {
            assert!(meta.number < self.next_file, "a table's number must be below the next file number");
            for number in [*level as u64, meta.number, meta.bytes, meta.tombstones] {
                put_varint(buffer, number);
            }
            put_bytes(buffer, &meta.smallest);
            put_bytes(buffer, &meta.end);
        }
    }

    pub(super) fn decode(payload: &[u8]) -> Option<Self> {
        let input = &mut Decoder::new(payload, 0);
        let (log_floor, flushed, next_file) = (input.varint()?, input.varint()?, input.varint()?);
        let mut edit = Self { log_floor, flushed, next_file, ..Self::default() };
        for _ in 0..input.varint()? {
            edit.removed.push(input.varint()?);
        }
        for _ in 0..input.varint()? {
            let (level, number, bytes) = (input.length()?, input.varint()?, input.varint()?);
            let tombstones = input.varint()?;
            let (smallest, end) = (input.bytes()?.to_vec(), input.bytes()?.to_vec());
            edit.added.push((level, TableMeta { number, bytes, tombstones, smallest, end }));
        }
        input.is_empty().then_some(edit)
    }

    /// Applies an edit to `self`, which holds a whole state.
    fn apply(&mut self, edit: Self) {
        assert!(self.flushed <= edit.flushed, "the flushed sequence number must not decrease");
        assert!(self.log_floor <= edit.log_floor, "the oldest needed log number must not decrease");
        self.log_floor = edit.log_floor;
        self.flushed = edit.flushed;
        assert!(self.next_file <= edit.next_file, "file numbers must increase");
        self.next_file = edit.next_file;
        let before = self.added.len();
        self.added.retain(|(_, meta)| !edit.removed.contains(&meta.number));
        assert_eq!(before - self.added.len(), edit.removed.len(), "every removed table must exist");
        self.added.extend(edit.added);
    }
}

pub(super) fn identity(number: u64) -> LogIdentity {
    LogIdentity { magic: *b"SBlsmmf2", number }
}

pub(super) fn path(dir: &str, number: u64) -> String {
    format!("{dir}/{number:010}.manifest")
}

fn current_path(dir: &str) -> String {
    format!("{dir}/CURRENT")
}

/// The active manifest, open for edits.
pub(super) struct Manifest<F: Fs> {
    pub(super) number: u64,
    file: F::File,
    tail: LogWriteBuffer,
    capacity: u64,
    /// All records up to here are durable.
    end: u64,
}

impl<F: Fs> Manifest<F> {
    /// Writes a new manifest and points `CURRENT` to it.
    pub(super) async fn create(
        fs: &F,
        dir: &str,
        number: u64,
        state: &ManifestEdit,
        bugs: Bugs,
    ) -> Result<Self, EngineError> {
        assert!(state.removed.is_empty(), "a manifest's first edit must not remove tables");
        assert!(number < state.next_file, "the manifest's number must be below the next file number");
        let file = fs.open(&path(dir, number), OpenMode::Truncate).await?;
        let mut tail = LogWriteBuffer::new(identity(number), 0);
        tail.push(0, |buffer| state.encode(buffer));
        let capacity = CAPACITY_BYTES.max(tail.position() * 4);
        file.allocate(capacity).await?;
        let mut manifest = Self { number, file, tail, capacity, end: 0 };
        manifest.write_out().await?;
        // The manifest's name must be durable before `CURRENT` points to it.
        fs.sync_dir(dir).await?;
        switch_current(fs, dir, number, bugs).await?;
        Ok(manifest)
    }

    /// Whether the edit might not fit, so that a new manifest must replace this one.
    pub(super) fn is_full(&self, edit: &ManifestEdit) -> bool {
        // Overestimate the edit's size: a varint takes at most ten bytes.
        let keys: usize = edit.added.iter().map(|(_, m)| m.smallest.len() + m.end.len() + 60).sum();
        let size = RECORD_HEADER_BYTES + 50 + edit.removed.len() * 10 + keys;
        self.tail.position() + size as u64 > self.capacity
    }

    /// Appends an edit and flushes it.
    pub(super) async fn append(&mut self, edit: &ManifestEdit) -> Result<(), EngineError> {
        self.tail.push(0, |buffer| edit.encode(buffer));
        assert!(
            self.tail.position() <= self.capacity,
            "the edit overflows the manifest; check is_full first"
        );
        self.write_out().await
    }

    async fn write_out(&mut self) -> Result<(), EngineError> {
        let (offset, buffer) = self.tail.take();
        let (written, buffer) = self.file.write_at(offset, buffer).await;
        written?;
        self.file.sync_data().await?;
        self.tail.recycle(buffer);
        assert!(self.end < self.tail.position(), "a write must extend the manifest");
        self.end = self.tail.position();
        self.tail.set_durable(self.end);
        Ok(())
    }

    /// Rereads the manifest and checks that it lists exactly `tables`, with their levels. Returns the bytes
    /// read.
    pub(super) async fn verify(
        &self,
        fs: &F,
        dir: &str,
        mut tables: Vec<(usize, u64)>,
    ) -> Result<u64, EngineError> {
        let current: Rc<str> = current_path(dir).into();
        let named = parse_current(&read_whole(&fs.open(&current, OpenMode::Existing).await?).await?);
        if named != Some(self.number) {
            return Err(EngineError::Corrupt { file: current, offset: 0, what: "names another manifest" });
        }
        let bytes = read_at(&self.file, 0, self.end as usize).await?;
        let path: Rc<str> = path(dir, self.number).into();
        let (state, end, _) = parse(&path, self.number, &bytes)?;
        let corrupt = |what| Err(EngineError::Corrupt { file: Rc::clone(&path), offset: end, what });
        if end != self.end {
            return corrupt("an edit is missing");
        }
        let mut named: Vec<_> = state.added.iter().map(|(level, meta)| (*level, meta.number)).collect();
        named.sort();
        tables.sort();
        if named != tables { corrupt("edits lead to other tables") } else { Ok(end) }
    }

    /// Bytes written to it.
    pub(super) fn bytes(&self) -> u64 {
        self.tail.position()
    }
}

async fn switch_current<F: Fs>(fs: &F, dir: &str, number: u64, bugs: Bugs) -> Result<(), EngineError> {
    let next = format!("{dir}/CURRENT.next");
    let mut content = CURRENT_MAGIC.to_vec();
    content.extend_from_slice(&number.to_le_bytes());
    let checksum = crc32c::crc32c(&content);
    content.extend_from_slice(&checksum.to_le_bytes());
    let file = fs.create_temporary(&next).await?;
    file.write_at(0, content).await.0?;
    file.sync_data().await?;
    fs.rename(&next, &current_path(dir)).await?;
    if !bugs.has(Bug::RenameNotSynced) {
        fs.sync_dir(dir).await?;
    }
    Ok(())
}

/// Reads the active manifest's state and any torn tail. Returns `None` if the store was never created.
pub(super) async fn read<F: Fs>(
    fs: &F,
    dir: &str,
) -> Result<Option<(ManifestEdit, Option<TornTail>)>, EngineError> {
    let current: Rc<str> = current_path(dir).into();
    let file = match fs.open(&current, OpenMode::Existing).await {
        Ok(file) => file,
        Err(FsError::NotFound { .. }) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let content = read_whole(&file).await?;
    let number = parse_current(&content).ok_or(EngineError::Corrupt {
        file: current,
        offset: 0,
        what: "names no manifest",
    })?;
    let path: Rc<str> = path(dir, number).into();
    let corrupt = |offset, what| EngineError::Corrupt { file: Rc::clone(&path), offset, what };
    let file = match fs.open(&path, OpenMode::Existing).await {
        Ok(file) => file,
        Err(FsError::NotFound { .. }) => return Err(corrupt(0, "manifest is missing")),
        Err(error) => return Err(error.into()),
    };
    let bytes = read_whole(&file).await?;
    let (state, _, torn) = parse(&path, number, &bytes)?;
    let torn = torn.map(|flaw| TornTail { file: Rc::clone(&path), offset: flaw.offset, what: flaw.what });
    Ok(Some((state, torn)))
}

/// Replays a manifest's edits. Returns the state, the offset where they end, and any torn tail.
fn parse(
    path: &Rc<str>,
    number: u64,
    bytes: &[u8],
) -> Result<(ManifestEdit, u64, Option<LogDamage>), EngineError> {
    let corrupt = |offset, what| EngineError::Corrupt { file: Rc::clone(path), offset, what };
    LogReader::header(identity(number), bytes).map_err(|flaw| corrupt(flaw.offset, flaw.what))?;
    let mut reader = LogReader::new(identity(number), bytes);
    let mut state: Option<ManifestEdit> = None;
    loop {
        let offset = reader.position();
        let Some(record) = reader.next() else { break };
        let edit =
            ManifestEdit::decode(record.payload).ok_or_else(|| corrupt(offset, "edit is malformed"))?;
        match &mut state {
            Some(state) => state.apply(edit),
            None => state = Some(edit),
        }
    }
    // It is safe to drop a torn last edit: the files that it would have replaced still exist, and the tables that it
    // would have added are removed as orphans.
    let torn = reader.end().map_err(|flaw| corrupt(flaw.offset, flaw.what))?;
    let state = state.ok_or_else(|| corrupt(reader.position(), "manifest has no state"))?;
    Ok((state, reader.position(), torn))
}

pub(super) fn parse_current(content: &[u8]) -> Option<u64> {
    let checked = content.get(..16)?;
    let checksum = Decoder::new(content, 16).u32()?;
    let ours = checked.starts_with(CURRENT_MAGIC) && crc32c::crc32c(checked) == checksum;
    if ours { Decoder::new(content, 8).u64() } else { None }
}
