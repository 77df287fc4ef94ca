//! Reads batches back from a sequence of logs.
//!
//! Logs are written and flushed in order, and batches are numbered consecutively across them. So a crash loses only a
//! suffix, and reading stops at the first missing number. If a later log continues after a torn tail, an earlier
//! recovery cut that tail and nothing is lost. If anything after a gap was durable, the gap was durable too, which
//! means corruption.

use std::rc::Rc;

use contract::{Bug, Bugs, EngineError, Fs, OpenMode, TornTail};

use crate::batch::{self, Mutations};
use crate::log::{LogIdentity, LogReader, RECORD_HEADER_BYTES, read_whole};
use crate::paths;

/// A batch, and where it was found.
pub(crate) struct ReplayedBatch {
    pub(crate) seq: u64,
    pub(crate) batch: Mutations,
    /// Where in the log each value begins.
    pub(crate) values: Vec<u64>,
}

/// A log to be read.
pub(crate) struct LogLocation {
    pub(crate) identity: LogIdentity,
    pub(crate) path: Rc<str>,
}

/// The result of reading one log.
pub(crate) struct LogReadResult<F: Fs> {
    pub(crate) file: F::File,
    /// Where its last accepted batch ends, if it has one.
    pub(crate) end: Option<u64>,
}

/// The end of a log that was read.
struct LogEnd {
    path: Rc<str>,
    offset: u64,
    torn: Option<TornTail>,
}

/// Reads the batches after batch `last`, up to the first that is missing.
pub(crate) struct BatchReplay {
    last: u64,
    /// The end of the previous log.
    before: Option<LogEnd>,
    /// Where the first batch is missing.
    gap: Option<TornTail>,
    /// Where each log was cut, from the gap on.
    torn: Vec<TornTail>,
    /// The logs with accepted batches that are not confirmed durable to their end, with their bytes.
    unconfirmed: Vec<(Rc<str>, Vec<u8>)>,
    bytes_read: u64,
}

fn corrupt(flaw: &TornTail) -> EngineError {
    EngineError::Corrupt { file: Rc::clone(&flaw.file), offset: flaw.offset, what: flaw.what }
}

impl BatchReplay {
    pub(crate) fn new(last: u64) -> Self {
        Self { last, before: None, gap: None, torn: Vec::new(), unconfirmed: Vec::new(), bytes_read: 0 }
    }

    /// The last batch so far.
    pub(crate) fn last(&self) -> u64 {
        self.last
    }

    pub(crate) fn bytes_read(&self) -> u64 {
        self.bytes_read
    }

    /// The torn tails of the logs read.
    pub(crate) fn into_torn(self) -> Vec<TornTail> {
        self.torn
    }

    /// `file` says that batch `seq` had been durable: if the logs end before it, something is damaged.
    pub(crate) fn check_reaches(&self, seq: u64, file: &Rc<str>) -> Result<(), EngineError> {
        if self.last >= seq {
            return Ok(());
        }
        let (file, offset) = self.before.as_ref().map_or((file, 0), |end| (&end.path, end.offset));
        let missing =
            || TornTail { file: Rc::clone(file), offset, what: "batches behind this one are missing" };
        Err(corrupt(&self.gap.clone().unwrap_or_else(missing)))
    }

    /// Makes the accepted batches durable, since they may be only in the page cache. Returns the rewritten files with
    /// their paths.
    pub(crate) async fn make_durable<F: Fs>(
        &self,
        fs: &F,
        bugs: Bugs,
    ) -> Result<Vec<(Rc<str>, F::File)>, EngineError> {
        let mut files = Vec::new();
        if bugs.has(Bug::RecoveryNotDurable) {
            return Ok(files);
        }
        for (path, bytes) in &self.unconfirmed {
            files.push((Rc::clone(path), paths::rewrite(fs, path, bytes).await?));
        }
        Ok(files)
    }

    /// Reads the next log.
    pub(crate) async fn read<F: Fs>(
        &mut self,
        fs: &F,
        log: &LogLocation,
        mut apply: impl FnMut(ReplayedBatch),
    ) -> Result<LogReadResult<F>, EngineError> {
        let file = fs.open(&log.path, OpenMode::Existing).await?;
        let bytes = read_whole(&file).await?;
        self.bytes_read += bytes.len() as u64;
        let at = |offset, what| TornTail { file: Rc::clone(&log.path), offset, what };
        let (mut reader, previous_end) = match LogReader::header(log.identity, &bytes) {
            Ok(before) => (LogReader::new(log.identity, &bytes), u64::from(before)),
            Err(_) => (LogReader::headless(log.identity, &bytes), 0),
        };
        if previous_end > 0 {
            self.check_before(previous_end)?;
        }
        let (mut end, mut cut) = (None, None);
        loop {
            let offset = reader.position();
            let Some(record) = reader.next() else { break };
            let mut values = Vec::new();
            let payload_at = offset + RECORD_HEADER_BYTES as u64;
            let decoded = batch::decode(record.tag, record.payload, |at| values.push(payload_at + at as u64));
            let (seq, batch) = decoded.ok_or_else(|| corrupt(&at(offset, "batch is malformed")))?;
            if seq <= self.last {
                return Err(corrupt(&at(offset, "batches are out of order")));
            }
            if seq == self.last + 1 {
                assert!(
                    end.is_none() || self.gap.is_none(),
                    "a log's intact records must have consecutive sequence numbers"
                );
                (self.gap, self.last) = (None, seq);
                self.torn.clear();
                end = Some(reader.position());
                apply(ReplayedBatch { seq, batch, values });
                continue;
            }
            let here = at(offset, "batches before this one are missing");
            let gap = self.gap.get_or_insert_with(|| here.clone());
            // Logs are flushed in order, and data after the gap is known to have been flushed. The missing batches were
            // therefore durable too: this is corruption, not a torn tail.
            if record.durable > 0 || previous_end > 0 {
                return Err(corrupt(gap));
            }
            cut.get_or_insert(here);
        }
        let offset = reader.position();
        let torn = reader.end().map_err(|flaw| corrupt(&at(flaw.offset, flaw.what)))?;
        let torn = torn.map(|flaw| at(flaw.offset, flaw.what));
        if let Some(flaw) = &torn {
            self.gap.get_or_insert_with(|| flaw.clone());
            cut.get_or_insert_with(|| flaw.clone());
        }
        self.torn.extend(cut);
        assert!(
            self.torn.is_empty() || self.gap.is_some(),
            "if replay found a torn tail, it must also have recorded where batches are missing"
        );
        if previous_end > 0 || reader.durable() > 0 {
            self.unconfirmed.clear();
        }
        if end.is_some_and(|end| end > reader.durable()) {
            self.unconfirmed.push((Rc::clone(&log.path), reader.used().to_vec()));
        }
        self.before = Some(LogEnd { path: Rc::clone(&log.path), offset, torn });
        Ok(LogReadResult { file, end })
    }

    /// Checks a header's claim that the previous log was durable up to `durable`, and all earlier logs entirely.
    fn check_before(&mut self, durable: u64) -> Result<(), EngineError> {
        let Some(before) = &self.before else { return Ok(()) };
        if before.offset < durable {
            let what = before.torn.as_ref().map_or("records are missing at the log's end", |torn| torn.what);
            return Err(corrupt(&TornTail { file: Rc::clone(&before.path), offset: before.offset, what }));
        }
        // The previous log may end in a torn record that an earlier recovery already discarded. Any other gap is
        // corruption.
        match &self.gap {
            Some(gap) if before.torn.as_ref() != Some(gap) => Err(corrupt(gap)),
            _ => {
                self.gap = None;
                self.torn.clear();
                Ok(())
            }
        }
    }
}
