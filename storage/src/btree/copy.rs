//! Copying a store as it was at one moment, page by page.
//!
//! The copy shares nothing, because the data file changes in place. Every page is resealed as part of the copy's first
//! group.

use contract::{EngineError, File, Fs};

use super::BTree;
use super::page::{Page, PageNo};
use super::recovery::StoreBuilder;
use super::search::PageSource;
use super::snapshot::BTreeSnapshot;
use crate::paths::create_dir_durably;

/// Pages that are written with one request.
const PAGES_AT_ONCE: usize = 64;

fn sealed(mut page: Page) -> Page {
    page.forget_group();
    page.seal(1);
    page
}

pub(super) async fn copy<F: Fs>(
    engine: &BTree<F>,
    snapshot: &BTreeSnapshot<F>,
    dir: &str,
) -> Result<(), EngineError> {
    let (fs, header) = (&engine.0.fs, snapshot.header());
    assert!(dir != &*engine.0.dir, "a store cannot be copied into its own folder");
    create_dir_durably(fs, dir).await?;
    let new = StoreBuilder::begin(fs, dir, header).await?;
    let mut bytes = new.file.write(&header.encode(None).into_iter().map(sealed).collect::<Vec<_>>()).await?;
    assert!(header.free() < header.pages(), "a store must have at least one page in use");
    let used: Vec<_> = (0..header.pages()).map(PageNo).filter(|no| header.is_used(*no)).collect();
    for chunk in used.chunks(PAGES_AT_ONCE) {
        let mut pages = Vec::with_capacity(chunk.len());
        for no in chunk.iter().filter(|no| !header.is_fixed(**no)) {
            pages.push(sealed(snapshot.page(*no).await?));
        }
        bytes += new.file.write(&pages).await?;
    }
    engine.count(|stats| stats.bytes_written_to_files += bytes);
    // Flush twice, here and in `finish`: some file systems report a failed flush only on the next flush. The error must
    // not be missed, because the copy has no write-ahead log that could restore lost pages.
    new.file.file.sync_data().await?;
    new.finish(fs, dir, engine.0.options.bugs).await
}
