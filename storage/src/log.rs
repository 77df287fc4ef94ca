//! The framing of every append-only file: the journal's segments, write-ahead logs, the segments of the
//! log-structured store, the manifest of the LSM and the rollback journal of the B-tree.
//!
//! A log is a header, records without gaps, and then zeros (or the end of the file). All numbers are
//! little-endian.
//!
//! | Offset | Bytes | Header |
//! |---|---|---|
//! | 0 | 8 | magic |
//! | 8 | 4 | version, 1 |
//! | 12 | 4 | previous log's known durable length, or 0 |
//! | 16 | 8 | file number |
//! | 24 | 4 | zero |
//! | 28 | 4 | CRC32C of the above |
//!
//! | Offset | Bytes | Record |
//! |---|---|---|
//! | 0 | 4 | CRC32C of the remaining record |
//! | 4 | 4 | length, including these 16 bytes |
//! | 8 | 4 | `durable`: this file's known durable length when written |
//! | 12 | 4 | tag |
//! | 16 | … | payload |
//!
//! The magic identifies the kind of log, whose owner defines tag and payload. A record's length is never zero.
//!
//! A record's checksum is seeded with the CRC32C of the magic and the 8-byte file number, XOR the low 32 bits of the
//! record's offset. It is therefore valid at one position only: stale bytes of a recycled or misdirected block never
//! pass as a record.
//!
//! **Torn or corrupt?** A bad record is a torn tail if its flush may not have finished, and corruption otherwise.
//! Following Alagappan et al. (FAST'18), each record carries the offset known to be durable. Reading stops at the first
//! bad record. The log is corrupt if a later intact record says that this position was durable. A later intact record
//! alone proves nothing, because any subset of unflushed sectors may survive a power loss. In a sequence of logs, each
//! header confirms the end of the previous log in the same way.
//!
//! The `N.journal` files form such a sequence, numbered by N. So do the `N.wal` files, and the `N.segment` files. The
//! header's field at offset 12 is 0 if the durable length is unknown, or if the log is not part of a sequence.
//!
//! **Limit.** Damage in the last, unconfirmed records looks like a torn write. They are cut off and reported as a torn
//! tail.

use contract::{File, FsError};

use crate::read::read_at;

/// Bytes before the first record.
pub(crate) const HEADER_BYTES: usize = 32;
/// Bytes of a record before its payload.
pub(crate) const RECORD_HEADER_BYTES: usize = 16;
const FORMAT_VERSION: u32 = 1;

/// A log's kind and number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogIdentity {
    pub(crate) magic: [u8; 8],
    pub(crate) number: u64,
}

impl LogIdentity {
    fn salt(self) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c(&self.magic), &self.number.to_le_bytes())
    }

    /// The log's header, where the log before it is durable up to `previous_end`.
    pub(crate) fn header(self, previous_end: u32) -> [u8; HEADER_BYTES] {
        let mut header = [0; HEADER_BYTES];
        header[..8].copy_from_slice(&self.magic);
        header[8..12].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
        header[12..16].copy_from_slice(&previous_end.to_le_bytes());
        header[16..24].copy_from_slice(&self.number.to_le_bytes());
        let checksum = crc32c::crc32c(&header[..28]);
        header[28..].copy_from_slice(&checksum.to_le_bytes());
        header
    }
}

/// What is wrong with a log, and where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogDamage {
    pub(crate) offset: u64,
    pub(crate) what: &'static str,
}

fn checksum(salt: u32, offset: u64, checked: &[u8]) -> u32 {
    crc32c::crc32c_append(salt ^ offset as u32, checked)
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("a 4-byte slice should convert to an array"))
}

/// The write buffer of a log: bytes that are encoded but not yet written.
#[derive(Debug)]
pub(crate) struct LogWriteBuffer {
    salt: u32,
    /// Where in the file `buffer` belongs.
    offset: u64,
    buffer: Vec<u8>,
    /// The buffer of the last write, to be used again.
    spare: Vec<u8>,
    durable: u64,
}

impl LogWriteBuffer {
    /// The tail of a log that has no bytes yet. Its header is the first thing to write.
    pub(crate) fn new(identity: LogIdentity, previous_end: u32) -> Self {
        assert!(
            previous_end == 0 || previous_end as usize >= HEADER_BYTES,
            "the previous log's end offset must be 0 or lie past its header"
        );
        Self {
            salt: identity.salt(),
            offset: 0,
            buffer: identity.header(previous_end).to_vec(),
            spare: Vec::new(),
            durable: 0,
        }
    }

    /// Replaces the header, unless it was already taken for writing.
    pub(crate) fn set_header(&mut self, header: [u8; HEADER_BYTES]) {
        if self.offset == 0 {
            assert!(self.buffer[..8] == header[..8], "a new header must keep the log's magic");
            self.buffer[..HEADER_BYTES].copy_from_slice(&header);
        }
    }

    /// Where the next record will begin.
    pub(crate) fn position(&self) -> u64 {
        self.offset + self.buffer.len() as u64
    }

    /// Bytes that are encoded and not yet taken.
    pub(crate) fn buffered(&self) -> usize {
        self.buffer.len()
    }

    /// The tail of a log that ends at `offset` and gets no more records.
    pub(crate) fn ended(identity: LogIdentity, offset: u64) -> Self {
        assert!(
            offset >= HEADER_BYTES as u64,
            "the previous log's end offset must be 0 or lie past its header"
        );
        Self { offset, buffer: Vec::new(), ..Self::new(identity, 0) }
    }

    /// A slice of the buffered bytes, or `None` if they were already taken.
    pub(crate) fn slice(&self, offset: u64, len: usize) -> Option<&[u8]> {
        let start = usize::try_from(offset.checked_sub(self.offset)?).ok()?;
        self.buffer.get(start..start + len)
    }

    /// Encodes a record; `payload` appends its bytes.
    pub(crate) fn push(&mut self, tag: u32, payload: impl FnOnce(&mut Vec<u8>)) {
        let (start, offset) = (self.buffer.len(), self.position());
        assert!(offset >= HEADER_BYTES as u64, "a record must start after the log's header");
        assert!(self.durable <= offset, "the durable offset must not exceed the end of the log");
        self.buffer.extend_from_slice(&[0; RECORD_HEADER_BYTES]);
        payload(&mut self.buffer);
        assert!(
            self.buffer.len() >= start + RECORD_HEADER_BYTES,
            "the payload callback must not shrink the buffer"
        );
        let record = &mut self.buffer[start..];
        let length = u32::try_from(record.len()).expect("a record must be smaller than 4 GiB");
        let durable = u32::try_from(self.durable).expect("a log must be smaller than 4 GiB");
        record[4..8].copy_from_slice(&length.to_le_bytes());
        record[8..12].copy_from_slice(&durable.to_le_bytes());
        record[12..16].copy_from_slice(&tag.to_le_bytes());
        let sum = checksum(self.salt, offset, &record[4..]);
        record[..4].copy_from_slice(&sum.to_le_bytes());
    }

    /// Takes the buffered bytes, to be written at the returned offset.
    pub(crate) fn take(&mut self) -> (u64, Vec<u8>) {
        let offset = self.offset;
        self.offset = self.position();
        (offset, std::mem::replace(&mut self.buffer, std::mem::take(&mut self.spare)))
    }

    /// Hands back the buffer of a finished write, to be used again.
    pub(crate) fn recycle(&mut self, mut buffer: Vec<u8>) {
        assert!(
            buffer.len() as u64 <= self.offset,
            "a recycled write buffer must not be longer than the log written so far"
        );
        buffer.clear();
        if buffer.capacity() > self.spare.capacity() {
            self.spare = buffer;
        }
    }

    /// Records that a successful flush covered everything below `position`.
    pub(crate) fn set_durable(&mut self, position: u64) {
        assert!(position <= self.offset, "the flushed offset must not exceed the written offset");
        self.durable = self.durable.max(position);
    }
}

/// A record of a log that is read back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogRecord<'a> {
    pub(crate) tag: u32,
    /// How many bytes of the log were known to be durable when this was written.
    pub(crate) durable: u64,
    pub(crate) payload: &'a [u8],
}

/// Reads a log's records in order, up to the first that is not intact.
pub(crate) struct LogReader<'a> {
    bytes: &'a [u8],
    salt: u32,
    at: usize,
    durable: u64,
    ignores_checksums: bool,
}

impl<'a> LogReader<'a> {
    /// A reader of the log's whole content, header included. The header is not looked at: see
    /// [`LogReader::header`].
    pub(crate) fn new(identity: LogIdentity, bytes: &'a [u8]) -> Self {
        Self { bytes, salt: identity.salt(), at: HEADER_BYTES, durable: 0, ignores_checksums: false }
    }

    /// Checks the header and returns its `previous_end`.
    pub(crate) fn header(identity: LogIdentity, bytes: &[u8]) -> Result<u32, LogDamage> {
        let bad = |what| Err(LogDamage { offset: 0, what });
        let Some(header) = bytes.get(..HEADER_BYTES) else { return bad("header is cut short") };
        let previous_end = u32_at(header, 12);
        if header != identity.header(previous_end) {
            return bad("header is not this file's");
        }
        Ok(previous_end)
    }

    /// The record that fills `bytes`, which were read at `offset`.
    pub(crate) fn single(identity: LogIdentity, offset: u64, bytes: &'a [u8]) -> Option<LogRecord<'a>> {
        if bytes.len() < RECORD_HEADER_BYTES || u32_at(bytes, 4) as usize != bytes.len() {
            return None;
        }
        let ours = checksum(identity.salt(), offset, &bytes[4..]) == u32_at(bytes, 0);
        ours.then(|| LogRecord {
            tag: u32_at(bytes, 12),
            durable: u64::from(u32_at(bytes, 8)),
            payload: &bytes[RECORD_HEADER_BYTES..],
        })
    }

    /// A reader of a log whose header is bad: it has no records, only an end.
    pub(crate) fn headless(identity: LogIdentity, bytes: &'a [u8]) -> Self {
        Self { bytes, salt: identity.salt(), at: 0, durable: 0, ignores_checksums: false }
    }

    /// Planted: [`contract::Bug::ChecksumIgnored`]. A record whose last byte was written counts as
    /// whole: writes are taken to reach the disk from front to back.
    pub(crate) fn ignoring_checksums(self) -> Self {
        Self { ignores_checksums: true, ..self }
    }

    fn record_at(&self, at: usize) -> Result<LogRecord<'a>, &'static str> {
        let rest = self.bytes.get(at..).unwrap_or_default();
        if rest.len() < RECORD_HEADER_BYTES {
            return Err("record header is cut short");
        }
        let length = u32_at(rest, 4) as usize;
        if length < RECORD_HEADER_BYTES || length > rest.len() {
            return Err("record length is impossible");
        }
        let record = &rest[..length];
        let intact = checksum(self.salt, at as u64, &record[4..]) == u32_at(record, 0);
        if !(intact || self.ignores_checksums && record[length - 1] != 0) {
            return Err("record checksum does not match");
        }
        let durable = u64::from(u32_at(record, 8));
        Ok(LogRecord { tag: u32_at(record, 12), durable, payload: &record[RECORD_HEADER_BYTES..] })
    }

    /// Whether an intact record begins anywhere in `bytes`. Used when the header is bad.
    pub(crate) fn any_record(identity: LogIdentity, bytes: &'a [u8]) -> bool {
        let reader = Self::new(identity, bytes);
        let used = bytes.len() - trailing_zeros(bytes);
        (HEADER_BYTES..used).any(|at| reader.record_at(at).is_ok())
    }

    /// Where the next record begins, or after the last one: where the log ends.
    pub(crate) fn position(&self) -> u64 {
        self.at as u64
    }

    /// The log's bytes, including any torn tail, without the trailing zeros.
    pub(crate) fn used(&self) -> &'a [u8] {
        &self.bytes[..self.at.max(self.bytes.len() - trailing_zeros(self.bytes))]
    }

    /// The highest durable offset in the records read so far, or 0.
    pub(crate) fn durable(&self) -> u64 {
        self.durable
    }

    /// Classifies the bytes after the intact records: `Ok(None)` for zeros, `Ok(Some)` for a torn tail, and `Err` if a
    /// later record proves that they were durable.
    pub(crate) fn end(&self) -> Result<Option<LogDamage>, LogDamage> {
        let rest = self.bytes.get(self.at..).unwrap_or_default();
        let used = rest.len() - trailing_zeros(rest);
        assert!(
            used == 0 || rest[used - 1] != 0,
            "after trailing zeros are trimmed, the log's last byte must not be zero"
        );
        if used == 0 {
            return Ok(None);
        }
        let strict = Self { ignores_checksums: false, ..*self };
        let what = strict
            .record_at(self.at)
            .expect_err("LogReader::end must only be called after all intact records were read");
        let flaw = LogDamage { offset: self.at as u64, what };
        assert!(
            self.ignores_checksums || self.durable <= self.at as u64,
            "a record's durable offset lies beyond the end of the log's intact records"
        );
        // Each record stores how many bytes of the log were durable when the record was written. If a later intact
        // record says that the bad record was durable, the damage is corruption and not a torn tail.
        let was_durable = (self.at + 1..self.at + used).any(|at| {
            let claim = self.bytes.get(at + 8..at + 12).map_or(0, |field| u32_at(field, 0));
            claim as usize > self.at && claim as usize <= at && strict.record_at(at).is_ok()
        });
        if was_durable { Err(flaw) } else { Ok(Some(flaw)) }
    }
}

impl<'a> Iterator for LogReader<'a> {
    type Item = LogRecord<'a>;

    fn next(&mut self) -> Option<LogRecord<'a>> {
        let record = self.record_at(self.at).ok()?;
        self.at += RECORD_HEADER_BYTES + record.payload.len();
        self.durable = self.durable.max(record.durable);
        assert!(self.at <= self.bytes.len(), "an intact record must end inside its file");
        Some(record)
    }
}

fn trailing_zeros(bytes: &[u8]) -> usize {
    let mut rest = bytes;
    for zeros in [&[0; 4096][..], &[0; 512], &[0; 64], &[0; 8], &[0]] {
        while let Some(shorter) = rest.strip_suffix(zeros) {
            rest = shorter;
        }
    }
    bytes.len() - rest.len()
}

/// A file's whole content.
pub(crate) async fn read_whole(file: &impl File) -> Result<Vec<u8>, FsError> {
    let len = usize::try_from(file.len().await?).expect("a log's length must fit into usize");
    let bytes = read_at(file, 0, len).await?;
    assert!(bytes.len() <= len, "a read returned more bytes than requested");
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDENTITY: LogIdentity = LogIdentity { magic: *b"test log", number: 7 };

    /// Three records; all before the third is known to be durable when it is written.
    fn sample() -> (Vec<u8>, Vec<usize>) {
        let mut tail = LogWriteBuffer::new(IDENTITY, 0);
        let mut starts = Vec::new();
        let mut bytes = Vec::new();
        for (tag, payload) in [(1, &b"one"[..]), (2, b""), (3, b"three")] {
            starts.push(tail.position() as usize);
            tail.push(tag, |buffer| buffer.extend_from_slice(payload));
            let (offset, buffer) = tail.take();
            assert_eq!(offset as usize, bytes.len());
            bytes.extend_from_slice(&buffer);
            tail.recycle(buffer);
            tail.set_durable(tail.position());
        }
        bytes.resize(bytes.len() + 100, 0);
        (bytes, starts)
    }

    fn tags(bytes: &[u8]) -> (Vec<u32>, Result<Option<LogDamage>, LogDamage>) {
        let mut reader = LogReader::new(IDENTITY, bytes);
        let tags = reader.by_ref().map(|record| record.tag).collect();
        (tags, reader.end())
    }

    #[test]
    fn reader_returns_the_written_records() {
        let (bytes, starts) = sample();
        assert_eq!(LogReader::header(IDENTITY, &bytes), Ok(0));
        let mut reader = LogReader::new(IDENTITY, &bytes);
        let third = reader.by_ref().last().expect("the sample log should have records");
        assert_eq!(third, LogRecord { tag: 3, durable: starts[2] as u64, payload: b"three" });
        assert_eq!(reader.end(), Ok(None));
    }

    /// After any bit flip, the reader returns a prefix of the records and reports the flaw.
    #[test]
    fn any_bit_flip_is_detected_by_the_reader() {
        let (bytes, starts) = sample();
        for bit in HEADER_BYTES * 8..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let hit = starts
                .iter()
                .rposition(|start| *start <= bit / 8)
                .expect("the flipped bit should lie after the header");
            let (tags, end) = tags(&flipped);
            let data_end = starts[2] + RECORD_HEADER_BYTES + 5;
            if bit / 8 >= data_end {
                assert_eq!(
                    (tags.len(), end.is_ok_and(|e| e.is_some())),
                    (3, true),
                    "flipping bit {bit}, after the last record, should be reported as a torn tail"
                );
                continue;
            }
            assert_eq!(tags.len(), hit, "reading should stop at the record with flipped bit {bit}");
            // The third record shows that the first two were durable, so damage to them is an error. Damage to the
            // third record looks like a torn tail.
            assert_eq!(
                end.is_err(),
                hit < 2,
                "flipping bit {bit} should be an error only in the first two records, got {end:?}"
            );
        }
    }

    #[test]
    fn record_copied_to_another_log_or_offset_is_invalid() {
        let (bytes, starts) = sample();
        let other = LogIdentity { number: 8, ..IDENTITY };
        assert_eq!(LogReader::new(other, &bytes).count(), 0);
        assert!(LogReader::header(other, &bytes).is_err());
        let mut moved = bytes.clone();
        moved.copy_within(starts[1]..starts[2], starts[0]);
        assert_eq!(tags(&moved).0, [] as [u32; 0]);
    }

    #[test]
    fn losing_a_record_known_to_be_durable_is_reported_as_corruption() {
        let (mut bytes, starts) = sample();
        bytes[starts[1]..starts[2]].fill(0);
        let (tags, end) = tags(&bytes);
        assert_eq!(tags, [1]);
        assert_eq!(end.map_err(|flaw| flaw.offset), Err(starts[1] as u64));
    }
}
