//! The output of a merge: a merged segment and its hint.
//!
//! A merged segment is a log with magic `SBlogmg2`. It holds batches of values only, in key order, then a trailer
//! record. It gets its final name only once it is complete.
//!
//! | Trailer | Bytes | Content |
//! |---|---|---|
//! | last batch | 8 | last sequence number merged |
//! | entries | 8 | value count |
//! | hint checksum | 4 | CRC32C of all hint entries |
//! | durable | 8 | last batch durable at completion |
//!
//! Every batch has the same sequence number: the highest one in the files that were merged.
//!
//! The trailer's tag is `0xffffffff`. A merge drops values that later batches have replaced, so it depends on those
//! batches. A missing batch up to `durable` is therefore corruption, not a torn tail.
//!
//! A hint is a log with magic `SBloghin`. Its entries must match the trailer's count and checksum. Otherwise the hint
//! is ignored and the segment is read.
//!
//! | Hint tag | Payload (bytes) |
//! |---|---|
//! | entry count | per entry: key (string), value's offset (varint), length (varint) and CRC32C (4) |
//! | `0xffffffff`, last | trailer record's offset (8) |
//!
//! Offsets refer to the merged segment. A *string* is a varint length, then that many bytes.

use contract::{EngineError, Fs, FsError, OpenMode};

use super::LogStore;
use super::segment::{OffsetAndChecksum, Segment, SegmentKind, name};
use crate::encoding::{Decoder, put_bytes, put_varint};
use crate::log::{LogIdentity, LogReader, RECORD_HEADER_BYTES, read_whole};
use crate::read::read_at;

/// The tag of a trailer, and of the end of a hint.
pub(super) const TRAILER: u32 = u32::MAX;
const TRAILER_BYTES: usize = 28;

pub(super) fn hint_identity(number: u64) -> LogIdentity {
    LogIdentity { magic: *b"SBloghin", number }
}

pub(super) fn hint_name(number: u64) -> String {
    name(number, ".hint")
}

/// The last record of a merged segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SegmentTrailer {
    pub(super) last_seq: u64,
    pub(super) entries: u64,
    pub(super) hint_checksum: u32,
    pub(super) durable: u64,
}

impl SegmentTrailer {
    pub(super) fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.last_seq.to_le_bytes());
        buffer.extend_from_slice(&self.entries.to_le_bytes());
        buffer.extend_from_slice(&self.hint_checksum.to_le_bytes());
        buffer.extend_from_slice(&self.durable.to_le_bytes());
        assert!(self.last_seq > 0, "a merged segment must cover at least one batch");
        assert!(self.durable >= self.last_seq, "all merged batches must be durable");
    }

    pub(super) fn decode(payload: &[u8]) -> Option<Self> {
        let mut input = Decoder::new(payload, 0);
        let (last_seq, entries, hint_checksum) = (input.u64()?, input.u64()?, input.u32()?);
        let trailer = Self { last_seq, entries, hint_checksum, durable: input.u64()? };
        input.is_empty().then_some(trailer)
    }
}

/// A value of a merged segment.
pub(super) struct HintEntry {
    pub(super) key: Vec<u8>,
    pub(super) written: OffsetAndChecksum,
    pub(super) len: usize,
}

pub(super) fn encode_entry(buffer: &mut Vec<u8>, key: &[u8], (at, checksum): OffsetAndChecksum, len: usize) {
    assert!(at as usize >= RECORD_HEADER_BYTES, "a value's offset must lie after a record header");
    put_bytes(buffer, key);
    put_varint(buffer, at);
    put_varint(buffer, len as u64);
    buffer.extend_from_slice(&checksum.to_le_bytes());
}

fn decode_entries(count: u32, payload: &[u8], entries: &mut Vec<HintEntry>) -> Option<()> {
    let mut input = Decoder::new(payload, 0);
    for _ in 0..count {
        let key = input.bytes()?.to_vec();
        let (at, len) = (input.varint()?, input.length()?);
        entries.push(HintEntry { key, written: (at, input.u32()?), len });
    }
    input.is_empty().then_some(())
}

impl<F: Fs> LogStore<F> {
    /// Checks that recovery would accept a merged segment's hint, if there is one.
    pub(super) async fn verify_hint(&self, segment: &Segment<F>) -> Result<(), EngineError> {
        let (fs, dir) = (&self.0.fs, &self.0.dir);
        let hint = format!("{dir}/{}", hint_name(segment.number()));
        if !fs.exists(&hint).await? {
            return Ok(());
        }
        let merged =
            segment.log().file_up_to(segment.bytes()).expect("a merged segment must be fully written");
        match read_hint(fs, dir, segment.number(), &merged).await? {
            Some(_) => Ok(()),
            None => {
                let what = "hint is not whole, or not of its segment";
                Err(EngineError::Corrupt { file: hint.into(), offset: 0, what })
            }
        }
    }
}

/// Reads a merged segment's entries from its hint, and returns them with the segment's trailer and end. Returns `None`
/// if the hint is incomplete or belongs to another segment.
pub(super) async fn read_hint<F: Fs>(
    fs: &F,
    dir: &str,
    number: u64,
    merged: &F::File,
) -> Result<Option<(Vec<HintEntry>, SegmentTrailer, u64)>, FsError> {
    let file = match fs.open(&format!("{dir}/{}", hint_name(number)), OpenMode::Existing).await {
        Err(FsError::NotFound { .. }) => return Ok(None),
        file => file?,
    };
    let bytes = read_whole(&file).await?;
    let Some((entries, checksum, trailer_at)) = parse_hint(number, &bytes) else { return Ok(None) };
    let record = read_at(merged, trailer_at, RECORD_HEADER_BYTES + TRAILER_BYTES).await?;
    let end = trailer_at.saturating_add(record.len() as u64);
    if record.len() != RECORD_HEADER_BYTES + TRAILER_BYTES {
        return Ok(None);
    }
    let trailer = LogReader::single(SegmentKind::Merged.identity(number), trailer_at, &record)
        .filter(|record| record.tag == TRAILER)
        .and_then(|record| SegmentTrailer::decode(record.payload));
    let bound = |trailer: &SegmentTrailer| {
        trailer.hint_checksum == checksum && trailer.entries == entries.len() as u64
    };
    Ok(trailer.filter(bound).map(|trailer| (entries, trailer, end)))
}

fn parse_hint(number: u64, bytes: &[u8]) -> Option<(Vec<HintEntry>, u32, u64)> {
    LogReader::header(hint_identity(number), bytes).ok()?;
    let (mut entries, mut checksum) = (Vec::new(), 0);
    for record in LogReader::new(hint_identity(number), bytes) {
        if record.tag == TRAILER {
            return Some((entries, checksum, Decoder::new(record.payload, 0).u64()?));
        }
        checksum = crc32c::crc32c_append(checksum, record.payload);
        decode_entries(record.tag, record.payload, &mut entries)?;
    }
    None
}
