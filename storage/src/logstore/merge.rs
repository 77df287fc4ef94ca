//! Merges the live values of all sealed segments into one segment, in steps.
//!
//! A step copies the values of a run of keys, in key order, and points the index to the copies. A value overwritten
//! meanwhile is stale in the copy too. The overwriting batch is in a later segment, which is made durable before the
//! merged segment gets its final name.

use std::rc::Rc;

use contract::{Bug, Durability, EngineError, Fs, FsError};

use super::LogStore;
use super::index::{ValueLocation, read_together};
use super::merged::{self, SegmentTrailer, TRAILER, encode_entry, hint_identity, hint_name};
use super::segment::{Segment, SegmentKind};
use crate::batch::Mutation;
use crate::log_file::LogFile;

/// Keys that one step looks at, at most.
const STEP_KEYS: usize = 4096;

/// A merge in progress.
pub(super) struct RunningMerge<F: Fs> {
    output: Rc<Segment<F>>,
    hint: LogFile<F>,
    trailer: SegmentTrailer,
    /// All keys up to this one are done.
    done_to: Option<Vec<u8>>,
}

/// The entries that one step copies, and whether any remain.
struct MergeChunk<F: Fs> {
    entries: Vec<(Vec<u8>, ValueLocation<F>)>,
    last_key: Option<Vec<u8>>,
}

impl<F: Fs> LogStore<F> {
    /// One bounded step of a merge that is in progress or due.
    pub(super) async fn merge_step(&self) -> Result<(), EngineError> {
        let mut merging = self.0.merging.lock().await;
        self.0.poison.check()?;
        if merging.is_none() {
            *merging = self.begin_merge();
        }
        let Some(running) = &mut *merging else { return self.remove_obsolete().await };
        let chunk = self.next_chunk(running);
        let Some(last_key) = chunk.last_key else {
            self.0.poison.guard(self.complete(running)).await?;
            *merging = None;
            return self.remove_obsolete().await;
        };
        // A failed read leaves the store usable, and this merge step can be retried. The reads below therefore run
        // outside `poison.guard`, which would stop the store on any error.
        self.write_out_sealed().await?;
        let locations: Vec<_> = chunk.entries.iter().map(|(_, location)| location).collect();
        let values = read_together(&locations, &self.0.dir).await?;
        let read: usize = values.iter().map(Vec::len).sum();
        self.count(|stats| stats.bytes_read_from_files += read as u64);
        self.0.poison.guard(self.copy(running, chunk.entries, values)).await?;
        assert!(running.done_to.as_ref() < Some(&last_key), "a merge must advance in key order");
        running.done_to = Some(last_key);
        Ok(())
    }

    /// Writes the buffers of sealed segments to their files.
    async fn write_out_sealed(&self) -> Result<(), EngineError> {
        let in_files = |segment: &Rc<Segment<F>>| segment.log().is_written(segment.bytes());
        if self.0.state.borrow().unsynced.iter().all(in_files) {
            return Ok(());
        }
        let _logging = self.0.logging.lock().await;
        let (_, segments) = self.unsynced()?;
        self.0.poison.guard(self.write_out(&segments, Durability::Lazy)).await
    }

    fn begin_merge(&self) -> Option<RunningMerge<F>> {
        let mut state = self.0.state.borrow_mut();
        if !state.merge_is_due(&self.0.options) {
            return None;
        }
        let newest = state.sealed.last().expect("a merge is only due when a sealed segment exists");
        assert_eq!(
            newest.kind(),
            SegmentKind::Plain,
            "the newest input of a merge must be an unmerged segment"
        );
        let (number, last_seq) = (newest.number(), newest.last_seq());
        assert!(
            !state.merging && last_seq > 0,
            "a merge needs at least one batch and no other running merge"
        );
        state.merging = true;
        Some(RunningMerge {
            output: Rc::new(Segment::merging(&self.0.dir, number, last_seq, self.0.options.segment_bytes)),
            hint: LogFile::new(hint_identity(number), &self.0.dir, &hint_name(number))
                .with_extent(self.0.options.segment_bytes),
            trailer: SegmentTrailer { last_seq, ..SegmentTrailer::default() },
            done_to: None,
        })
    }

    fn next_chunk(&self, running: &RunningMerge<F>) -> MergeChunk<F> {
        let state = self.0.state.borrow();
        let mut chunk = MergeChunk { entries: Vec::new(), last_key: None };
        let mut bytes = 0;
        for (key, location) in state.index.after(running.done_to.as_deref()).take(STEP_KEYS) {
            assert!(
                !Rc::ptr_eq(location.segment(), &running.output),
                "a key that the merge has not reached yet already points into the merge's output"
            );
            chunk.last_key = Some(key.to_vec());
            if location.segment().number() <= running.output.number() {
                bytes += key.len() + location.len();
                chunk.entries.push((key.to_vec(), location.clone()));
            }
            if bytes >= self.0.options.step_bytes {
                break;
            }
        }
        chunk
    }

    async fn copy(
        &self,
        running: &mut RunningMerge<F>,
        entries: Vec<(Vec<u8>, ValueLocation<F>)>,
        values: Vec<Vec<u8>>,
    ) -> Result<(), EngineError> {
        if entries.is_empty() {
            return Ok(());
        }
        let mutation =
            |((key, _), value): (&(Vec<u8>, _), Vec<u8>)| Mutation::Key((key.clone(), Some(value)));
        let batch: Vec<_> = entries.iter().zip(values).map(mutation).collect();
        let written = running.output.push(running.trailer.last_seq, &batch);
        let mut hint = Vec::new();
        for ((key, location), written) in entries.iter().zip(&written) {
            assert_eq!(location.checksum(), written.1, "a copied value must keep its checksum");
            encode_entry(&mut hint, key, *written, location.len());
        }
        running.trailer.entries += entries.len() as u64;
        running.trailer.hint_checksum = crc32c::crc32c_append(running.trailer.hint_checksum, &hint);
        assert_eq!(entries.len(), written.len(), "every copied value must have an offset");
        let count = u32::try_from(entries.len()).expect("a merge step's entry count must fit into 32 bits");
        running.hint.push(count, |buffer| buffer.extend_from_slice(&hint));
        self.write_merged(running).await?;
        let mut state = self.0.state.borrow_mut();
        let index = Rc::make_mut(&mut state.index);
        for ((key, copied), written) in entries.into_iter().zip(written) {
            let current = index.get(&key);
            let stays = |location: &ValueLocation<F>| {
                Rc::ptr_eq(location.segment(), copied.segment()) && location.at() == copied.at()
            };
            // A writer may have overwritten or deleted the key during the copy. That newer change must win.
            if current.as_ref().is_some_and(stays) {
                index.put(key, ValueLocation::new(&running.output, written, copied.len()));
            }
        }
        Ok(())
    }

    async fn write_merged(&self, running: &RunningMerge<F>) -> Result<(), EngineError> {
        let fs = &self.0.fs;
        let bytes = running.output.log().write_out(fs).await? + running.hint.write_out(fs).await?;
        self.count(|stats| stats.bytes_written_to_files += bytes);
        Ok(())
    }

    /// Gives the merged segment its final name, which makes its inputs obsolete.
    async fn complete(&self, running: &mut RunningMerge<F>) -> Result<(), EngineError> {
        tracing::debug!(target: "logstore", "completes a merge");
        let (fs, dir, number) = (&self.0.fs, &self.0.dir, running.output.number());
        // The merge dropped values that later batches overwrote. Make those batches durable before the input segments
        // are removed, or a crash could lose both the old and the new value.
        let seq = self.0.state.borrow().seq;
        if !self.0.options.bugs.has(Bug::MergeOutlivesBatch) {
            self.sync_up_to(seq).await?;
        }
        running.trailer.durable = seq;
        let trailer_at = running.output.log().push(TRAILER, |buffer| running.trailer.encode(buffer));
        running.hint.push(TRAILER, |buffer| buffer.extend_from_slice(&trailer_at.to_le_bytes()));
        self.write_merged(running).await?;
        assert!(trailer_at < running.output.bytes(), "the trailer must start inside the merged segment");
        running.hint.sync(fs).await?;
        running.output.log().sync(fs).await?;
        fs.rename(running.output.log().path(), &running.output.path(dir)).await?;
        if !self.0.options.bugs.has(Bug::RenameNotSynced) {
            fs.sync_dir(dir).await?;
        }
        let mut state = self.0.state.borrow_mut();
        let (inputs, newer): (Vec<_>, Vec<_>) =
            state.sealed.drain(..).partition(|segment| segment.number() <= number);
        assert!(!inputs.is_empty(), "a merge must replace at least one segment");
        assert!(
            inputs.iter().all(|segment| segment.live() == 0),
            "an input segment still has live values after the merge"
        );
        state.obsolete.extend(inputs);
        state.sealed.push(Rc::clone(&running.output));
        state.sealed.extend(newer);
        assert!(
            state.sealed.is_sorted_by_key(|segment| segment.number()),
            "sealed segments must be sorted by number"
        );
        state.merging = false;
        drop(state);
        self.count(|stats| stats.compactions += 1);
        Ok(())
    }

    /// Removes the files of obsolete segments that have no readers.
    async fn remove_obsolete(&self) -> Result<(), EngineError> {
        loop {
            let segment = {
                let mut state = self.0.state.borrow_mut();
                let unread = state.obsolete.iter().position(|segment| Rc::strong_count(segment) == 1);
                let Some(index) = unread else { return Ok(()) };
                state.obsolete.remove(index)
            };
            let (fs, dir) = (&self.0.fs, &self.0.dir);
            fs.remove(&segment.path(dir)).await?;
            if segment.kind() == SegmentKind::Merged {
                match fs.remove(&format!("{dir}/{}", merged::hint_name(segment.number()))).await {
                    Err(FsError::NotFound { .. }) => {}
                    removed => removed?,
                }
            }
        }
    }
}
