//! Background work: flushing memtables, compacting, and removing unused files.
//!
//! One step runs at a time, under the `maintenance` lock. Concurrent readers and writers see either the old or the new
//! version. A compaction step ends after reading a bounded number of bytes or writing one table. A memtable that has
//! filled up meanwhile is flushed before the next step.

use std::rc::Rc;

use contract::{Bug, EngineError, Fs, Order};

use super::compaction::CompactionChoice;
use super::manifest::{self, Manifest, ManifestEdit};
use super::merge::MergeCursor;
use super::ranges::RangeSet;
use super::source::{BlockReadMode, MergeSource};
use super::table::{self, Table, TableBuilder, WrittenTable};
use super::version::{LEVELS, SortedRun, TableSet, TableSetChange};
use super::wal::Wal;
use super::{Lsm, MemtableWithLog};

/// Bytes of keys and values that one step of a compaction takes in.
const STEP_BYTES: usize = 1 << 20;

/// The state guarded by the maintenance lock.
pub(super) struct MaintenanceState<F: Fs> {
    pub(super) manifest: Manifest<F>,
    /// Logs replaced by a table, kept until a later record confirms that edit. Until then a damaged edit looks torn,
    /// and recovery needs these logs.
    pub(super) replaced_logs: Vec<Rc<Wal<F>>>,
    /// The compaction in progress. It restarts if a step fails or is dropped. The next open removes the tables that it
    /// had written.
    pub(super) compaction: Option<RunningCompaction<F>>,
}

/// A compaction in progress.
pub(super) struct RunningCompaction<F: Fs> {
    choice: CompactionChoice,
    merge: MergeCursor<F>,
    /// The range tombstones that its tables must have.
    ranges: RangeSet,
    /// The table that is being built, and where it begins.
    builder: Option<TableBuilder>,
    begins: Vec<u8>,
    written: Vec<WrittenTable<F>>,
}

impl<F: Fs> Lsm<F> {
    /// One bounded step: a memtable, or else a piece of a compaction.
    pub(super) async fn step(&self) -> Result<(), EngineError> {
        let mut maintenance = self.0.maintenance.lock().await;
        self.0.poison.check()?;
        let (full, choice) = {
            let state = self.0.state.borrow();
            (state.full.first().cloned(), state.choice.clone())
        };
        match (full, choice) {
            (Some(full), _) => self.flush(&mut maintenance, full).await?,
            (None, Some(choice)) => self.compact(&mut maintenance, choice).await?,
            (None, None) => {
                assert!(maintenance.compaction.is_none(), "a compaction is running although none is due")
            }
        }
        self.remove_obsolete().await
    }

    /// Writes out memtables until at most `allowed` wait.
    pub(super) async fn flush_beyond(&self, allowed: usize) -> Result<(), EngineError> {
        let mut maintenance = self.0.maintenance.lock().await;
        loop {
            let full = {
                let state = self.0.state.borrow();
                self.0.poison.check()?;
                if state.full.len() <= allowed {
                    return Ok(());
                }
                state.full[0].clone()
            };
            self.flush(&mut maintenance, full).await?;
        }
    }

    /// Makes the oldest full memtable a table of level 0.
    async fn flush(
        &self,
        maintenance: &mut MaintenanceState<F>,
        oldest: MemtableWithLog<F>,
    ) -> Result<(), EngineError> {
        tracing::debug!(target: "lsm", "flushes a memtable");
        assert!(!oldest.memtable.is_empty(), "an empty memtable must not be flushed");
        let mut builder = self.builder();
        builder.add_memtable(&oldest.memtable);
        let written = self.write_table(builder).await?;
        let tables = self.open_tables(vec![written]).await?;
        assert_eq!(tables.len(), 1, "flushing a memtable must produce one table");
        let added = tables.into_iter().map(|table| (0, table)).collect();
        if self.0.options.bugs.has(Bug::LogRemovedBeforeManifest) {
            self.remove_logs(std::slice::from_ref(&oldest.wal)).await?;
            self.0.fs.sync_dir(&self.0.dir).await?;
        }
        self.install(maintenance, TableSetChange { removed: Vec::new(), added }, Some(&oldest)).await?;
        self.count(|stats| stats.flushes += 1);
        Ok(())
    }

    /// Advances the running compaction by one step, or starts `due`.
    async fn compact(
        &self,
        maintenance: &mut MaintenanceState<F>,
        due: CompactionChoice,
    ) -> Result<(), EngineError> {
        let version = Rc::clone(&self.0.state.borrow().version);
        if due.is_move && maintenance.compaction.is_none() {
            let moved = version.find(&due.runs[0]).into_iter();
            let added = moved.map(|table| (due.output, table)).collect();
            return self.replace_inputs(maintenance, &due, added).await;
        }
        let mut running = match maintenance.compaction.take() {
            Some(running) => running,
            None => RunningCompaction::begin(due, &version, self.0.options.readahead_bytes).await?,
        };
        if !self.merge_piece(&mut running).await? {
            maintenance.compaction = Some(running);
            return Ok(());
        }
        assert!(running.builder.is_none(), "a finished compaction still has an unwritten table");
        let tables = self.open_tables(running.written).await?;
        let added = tables.into_iter().map(|table| (running.choice.output, table)).collect();
        self.replace_inputs(maintenance, &running.choice, added).await
    }

    async fn replace_inputs(
        &self,
        maintenance: &mut MaintenanceState<F>,
        choice: &CompactionChoice,
        added: Vec<(usize, Rc<Table<F>>)>,
    ) -> Result<(), EngineError> {
        tracing::debug!(target: "lsm", "completes a compaction");
        let removed = choice.inputs().collect();
        self.install(maintenance, TableSetChange { removed, added }, None).await?;
        self.count(|stats| stats.compactions += 1);
        Ok(())
    }

    /// Continues the merge and writes at most one table. Returns `true` when the compaction's output is complete.
    async fn merge_piece(&self, running: &mut RunningCompaction<F>) -> Result<bool, EngineError> {
        let mut taken = 0;
        while let Some((key, value)) = running.merge.current() {
            if running.builder.as_ref().is_some_and(|b| b.size() >= self.0.options.table_bytes) {
                let next = key.to_vec();
                self.finish_output(running, Some(next)).await?;
                return Ok(false);
            }
            if taken >= STEP_BYTES {
                return Ok(false);
            }
            taken += key.len() + value.map_or(0, <[u8]>::len);
            if value.is_some() || running.choice.keep_tombstones {
                running.builder.get_or_insert_with(|| self.builder()).add(key, value);
            }
            running.merge.advance().await?;
        }
        self.finish_output(running, None).await?;
        Ok(true)
    }

    /// Writes the table that was being built, with the range tombstones up to where the next one
    /// begins.
    async fn finish_output(
        &self,
        running: &mut RunningCompaction<F>,
        next: Option<Vec<u8>>,
    ) -> Result<(), EngineError> {
        let ranges = running.ranges.clipped(&running.begins, next.as_deref());
        let mut builder = match running.builder.take() {
            Some(builder) => builder,
            None if ranges.is_empty() => return Ok(()),
            None => self.builder(),
        };
        builder.add_ranges(&ranges);
        running.written.push(self.write_table(builder).await?);
        assert!(
            next.as_ref().is_none_or(|next| running.begins < *next),
            "output tables must be written in key order"
        );
        running.begins = next.unwrap_or_default();
        Ok(())
    }

    pub(super) fn builder(&self) -> TableBuilder {
        let number = self.0.state.borrow_mut().take_file_number();
        TableBuilder::new(number, &self.0.options)
    }

    async fn write_table(&self, builder: TableBuilder) -> Result<WrittenTable<F>, EngineError> {
        let built = builder.finish();
        self.count(|stats| stats.bytes_written_to_files += built.meta.bytes);
        table::write(&self.0.fs, &self.0.dir, built).await
    }

    /// Makes the names of written tables durable and opens them.
    async fn open_tables(&self, written: Vec<WrittenTable<F>>) -> Result<Vec<Rc<Table<F>>>, EngineError> {
        if !written.is_empty() {
            self.0.fs.sync_dir(&self.0.dir).await?;
        }
        let open = |written| Table::open_written(&self.0.dir, written, &self.0.counters).map(Rc::new);
        written.into_iter().map(open).collect()
    }

    /// Makes a change durable, then visible to readers. If the change is a flush, `flushed` is its memtable.
    async fn install(
        &self,
        maintenance: &mut MaintenanceState<F>,
        change: TableSetChange<F>,
        flushed: Option<&MemtableWithLog<F>>,
    ) -> Result<(), EngineError> {
        let (version, edit) = self.prepare(&change, flushed);
        let manifest = &mut maintenance.manifest;
        let before = manifest.bytes();
        // Recovery can mistake a damaged last edit for a torn write, and then needs the write-ahead logs that the edit
        // replaced. Once this edit is appended, the previous edit is no longer last, so its replaced logs can be
        // deleted.
        let mut unneeded = std::mem::take(&mut maintenance.replaced_logs);
        let mut replaced = flushed.map(|flushed| Rc::clone(&flushed.wal));
        // With the planted bug `LogRemovedBeforeManifest`, `flush` has already removed the log.
        replaced.take_if(|_| self.0.options.bugs.has(Bug::LogRemovedBeforeManifest));
        if manifest.is_full(&edit) {
            self.0.poison.guard(self.replace_manifest(manifest, &version, edit)).await?;
            self.count(|stats| stats.bytes_written_to_files += manifest.bytes());
            // The edit is part of the new manifest's first record, which recovery never drops as a torn tail. The
            // flushed memtable's log can therefore be deleted at once.
            unneeded.extend(replaced);
        } else {
            self.0.poison.guard(manifest.append(&edit)).await?;
            self.count(|stats| stats.bytes_written_to_files += manifest.bytes() - before);
            maintenance.replaced_logs.extend(replaced);
        }
        if self.0.options.bugs.has(Bug::LogRemovedUnvouched) {
            unneeded.append(&mut maintenance.replaced_logs);
        }
        self.publish(version, &change, flushed);
        self.remove_logs(&unneeded).await
    }

    /// Publishes a durable change to readers.
    fn publish(
        &self,
        version: TableSet<F>,
        change: &TableSetChange<F>,
        flushed: Option<&MemtableWithLog<F>>,
    ) {
        let state = &mut *self.0.state.borrow_mut();
        let removed = state.version.find(&change.removed);
        let moved = |table: &Rc<Table<F>>| change.added.iter().any(|(_, added)| Rc::ptr_eq(added, table));
        state.obsolete.extend(removed.into_iter().filter(|table| !moved(table)));
        if let Some(flushed) = flushed {
            let oldest = state.full.remove(0);
            assert!(Rc::ptr_eq(&oldest.wal, &flushed.wal), "memtables must be flushed oldest first");
            assert!(
                state.flushed < oldest.memtable.last_seq(),
                "a flushed memtable must hold newer batches than the tables"
            );
            state.flushed = oldest.memtable.last_seq();
            state.durable = state.durable.max(state.flushed);
        }
        assert!(
            state.flushed <= state.seq,
            "the flushed sequence number must not exceed the last applied one"
        );
        state.choice = version.due_compaction(&self.0.options);
        state.version = Rc::new(version);
    }

    async fn remove_logs(&self, logs: &[Rc<Wal<F>>]) -> Result<(), EngineError> {
        // Take the logging lock, so that no write to a log is in flight while its file is removed.
        let _logging = self.0.logging.lock().await;
        for log in logs.iter().filter(|log| log.has_file()) {
            self.0.fs.remove(log.path()).await?;
        }
        Ok(())
    }

    /// The version after a change, and the edit that leads to it.
    fn prepare(
        &self,
        change: &TableSetChange<F>,
        flushed: Option<&MemtableWithLog<F>>,
    ) -> (TableSet<F>, ManifestEdit) {
        let state = self.0.state.borrow();
        let mut kept = state.full.iter().chain([&state.active]).skip(usize::from(flushed.is_some()));
        let edit = ManifestEdit {
            log_floor: kept.next().expect("the active memtable must remain after a flush").wal.number(),
            flushed: flushed.map_or(state.flushed, |full| full.memtable.last_seq()),
            next_file: state.next_file,
            removed: change.removed.clone(),
            added: change.added.iter().map(|(level, table)| (*level, table.meta.clone())).collect(),
        };
        assert!(edit.flushed >= state.flushed, "the flushed sequence number must not decrease");
        (state.version.with(change), edit)
    }

    async fn replace_manifest(
        &self,
        manifest: &mut Manifest<F>,
        version: &TableSet<F>,
        edit: ManifestEdit,
    ) -> Result<(), EngineError> {
        let (fs, dir) = (&self.0.fs, &self.0.dir);
        let number = self.0.state.borrow_mut().take_file_number();
        let added = version.tables().map(|(level, table)| (level, table.meta.clone())).collect();
        let state = ManifestEdit { next_file: number + 1, removed: Vec::new(), added, ..edit };
        let fresh = Manifest::create(fs, dir, number, &state, self.0.options.bugs).await?;
        let old = std::mem::replace(manifest, fresh);
        assert!(old.number < number, "file numbers must increase");
        fs.remove(&manifest::path(dir, old.number)).await?;
        Ok(())
    }

    /// Removes the files of obsolete tables that have no readers.
    async fn remove_obsolete(&self) -> Result<(), EngineError> {
        loop {
            let table = {
                let mut state = self.0.state.borrow_mut();
                let unread = state.obsolete.iter().position(|table| Rc::strong_count(table) == 1);
                let Some(index) = unread else { return Ok(()) };
                state.obsolete.remove(index)
            };
            self.0.fs.remove(&table::path(&self.0.dir, table.meta.number)).await?;
        }
    }
}

impl<F: Fs> RunningCompaction<F> {
    async fn begin(
        choice: CompactionChoice,
        version: &TableSet<F>,
        readahead_bytes: usize,
    ) -> Result<Self, EngineError> {
        assert!(
            0 < choice.output && choice.output < LEVELS,
            "a compaction's output level must exist and must not be level 0"
        );
        let ahead = BlockReadMode::Ahead(readahead_bytes);
        let run = |run: &Vec<u64>| Rc::new(SortedRun::new(version.find(run)));
        let source = |numbers| MergeSource::tables(run(numbers), ahead.clone(), Order::Ascending);
        let sources = choice.runs.iter().map(source).collect();
        let merge = MergeCursor::new(sources, b"", Order::Ascending).await?;
        let ranges = if choice.keep_tombstones { merge.ranges() } else { RangeSet::default() };
        Ok(Self { choice, merge, ranges, builder: None, begins: Vec::new(), written: Vec::new() })
    }
}
