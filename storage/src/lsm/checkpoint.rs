//! Checkpoints: a second store with the current content, sharing this store's tables.
//!
//! Tables never change, so they are hard-linked. The memtables become one more table, and a new manifest lists them
//! all. No log is copied. `CURRENT` is written last, so an incomplete checkpoint does not open.

use contract::{EngineError, Fs, Order};

use super::manifest::{Manifest, ManifestEdit};
use super::merge::MergeCursor;
use super::source::MergeSource;
use super::table::{self, TableBuilder};
use super::{Lsm, LsmSnapshot};
use crate::paths;

impl<F: Fs> Lsm<F> {
    pub(super) async fn checkpoint_into(&self, dir: &str) -> Result<(), EngineError> {
        let fs = &self.0.fs;
        // Hold a snapshot, so that no compaction deletes a table file before it is hard-linked into the checkpoint.
        let snapshot = self.snapshot_now();
        let mut builder = self.builder();
        let (flushed, number, next_file) = {
            let mut state = self.0.state.borrow_mut();
            let number = state.take_file_number();
            (state.seq, number, state.next_file)
        };
        assert!(
            number < next_file && dir != &*self.0.dir,
            "a checkpoint must be written to a separate folder and use an unused file number"
        );
        paths::create_dir_durably(fs, dir).await?;
        let mut edit = ManifestEdit { log_floor: number, flushed, next_file, ..ManifestEdit::default() };
        for (level, table) in snapshot.version().tables() {
            let number = table.meta.number;
            paths::link_or_copy(fs, &table::path(&self.0.dir, number), &table::path(dir, number)).await?;
            edit.added.push((level, table.meta.clone()));
        }
        add_memory(&mut builder, &snapshot).await?;
        if !builder.is_empty() {
            edit.added.push((0, table::write(fs, dir, builder.finish()).await?.meta));
        }
        assert!(
            edit.added.iter().all(|(_, meta)| meta.number < number),
            "the manifest's number must exceed every table's number"
        );
        // Creating the manifest syncs the folder, which makes the tables' names durable too.
        Manifest::create(fs, dir, number, &edit, self.0.options.bugs).await?;
        Ok(())
    }
}

/// Adds a snapshot's memtables, including the tombstones that hide keys in older tables.
async fn add_memory<F: Fs>(builder: &mut TableBuilder, snapshot: &LsmSnapshot<F>) -> Result<(), EngineError> {
    let memory = snapshot.memory().iter();
    let sources = memory.map(|view| MergeSource::memory(view.clone(), Order::Ascending)).collect();
    let mut merge: MergeCursor<F> = MergeCursor::new(sources, b"", Order::Ascending).await?;
    builder.add_ranges(&merge.ranges());
    while let Some((key, value)) = merge.current() {
        builder.add(key, value);
        merge.advance().await?;
    }
    Ok(())
}
