//! Checkpoints: a second store with the current content. Sealed segments never change, so they are hard-linked. The
//! active segment is copied.

use contract::{EngineError, File, Fs, FsError, OpenMode};

use super::LogStore;
use super::merged::hint_name;
use super::segment::SegmentKind;
use crate::log::HEADER_BYTES;
use crate::paths;
use crate::read::read_at;

impl<F: Fs> LogStore<F> {
    pub(super) async fn checkpoint_into(&self, dir: &str) -> Result<(), EngineError> {
        let fs = &self.0.fs;
        let (seq, sealed, active, end) = {
            let state = self.0.state.borrow();
            (state.seq, state.sealed.clone(), state.active.clone(), state.active.bytes())
        };
        assert!(dir != &*self.0.dir, "a checkpoint needs its own folder");
        assert!(
            sealed.iter().all(|segment| segment.number() < active.number()),
            "the active segment must have the highest number"
        );
        // Flush the segments first. The checkpoint hard-links their files, so the files must not change afterwards.
        self.sync_up_to(seq).await?;
        paths::create_dir_durably(fs, dir).await?;
        for segment in &sealed {
            paths::link_or_copy(fs, &segment.path(&self.0.dir), &segment.path(dir)).await?;
            if segment.kind() == SegmentKind::Merged {
                let hint = hint_name(segment.number());
                let (from, to) = (format!("{}/{hint}", self.0.dir), format!("{dir}/{hint}"));
                match paths::link_or_copy(fs, &from, &to).await {
                    // The segment has no hint file. The checkpoint works without one: hint files only speed up
                    // recovery.
                    Err(FsError::NotFound { .. }) => {}
                    linked => linked?,
                }
            }
        }
        if end > HEADER_BYTES as u64 {
            let source = active.log().file_up_to(end).expect("the flushed active segment must have a file");
            let bytes = read_at(&source, 0, end as usize).await?;
            assert_eq!(
                bytes.len() as u64,
                end,
                "the active segment's file is shorter than its flushed length"
            );
            let copy = fs.open(&active.path(dir), OpenMode::Truncate).await?;
            copy.write_at(0, bytes).await.0?;
            copy.sync_data().await?;
            self.count(|stats| stats.bytes_written_to_files += end);
        }
        fs.sync_dir(dir).await?;
        Ok(())
    }
}
