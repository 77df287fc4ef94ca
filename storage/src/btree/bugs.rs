//! The wrong logic of the B-tree's planted bugs. Bugs that only skip a call stay in the main path.

use contract::{Bug, Bugs, EngineError, Fs};

use super::load::DataFile;
use super::page::Page;
use crate::read::read_at;

/// [`contract::Bug::TornPageBelieved`]: does not restore a page whose header in the data file carries the logged
/// group's number. The rest of that page may be torn.
pub(super) async fn skip_pages_that_look_copied<F: Fs>(
    data: &DataFile<F>,
    images: &mut Vec<Page>,
) -> Result<(), EngineError> {
    for i in (0..images.len()).rev() {
        let offset = u64::from(images[i].no().0) * images[i].size() as u64;
        if read_at(&data.file, offset + 8, 8).await? == images[i].group().to_le_bytes() {
            images.remove(i);
        }
    }
    Ok(())
}

/// [`Bug::MergeDropsKey`]: the cells of two leaves are gathered one short.
pub(super) fn drop_last_cell(bugs: Bugs, cells: &mut Vec<&[u8]>) {
    if cells.len() > 1 && bugs.has(Bug::MergeDropsKey) {
        cells.pop();
    }
}
