//! The wrong logic of the journal's planted bugs. Bugs that only skip or repeat a call stay in the main path.

use contract::{File, FsError};

/// [`contract::Bug::ShortReadAsEnd`]: takes a short read for the end of the segment.
pub(super) async fn read_with_one_request(file: &impl File) -> Result<Vec<u8>, FsError> {
    let len = usize::try_from(file.len().await?).expect("a segment must be smaller than 4 GiB");
    let (read, mut bytes) = file.read_at(0, vec![0; len]).await;
    bytes.truncate(read?);
    Ok(bytes)
}

/// [`contract::Bug::ReadErrorAsEnd`]: takes the first read error for the end of the segment.
pub(super) async fn read_up_to_error(file: &impl File) -> Result<Vec<u8>, FsError> {
    const REQUEST_BYTES: usize = 512;
    let len = file.len().await?;
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < len {
        match file.read_at(bytes.len() as u64, vec![0; REQUEST_BYTES]).await {
            (Ok(read), buffer) if read > 0 => bytes.extend_from_slice(&buffer[..read]),
            _ => break,
        }
    }
    Ok(bytes)
}
