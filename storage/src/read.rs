//! Handles short reads.

use contract::{File, FsError};

/// Reads `len` bytes at `offset`, or fewer if the file ends. A file may return a short read, as `read(2)` may, so only
/// an empty read means end of file.
///
/// # Errors
/// If the file system fails.
pub async fn read_at(file: &impl File, offset: u64, len: usize) -> Result<Vec<u8>, FsError> {
    let (read, mut bytes) = file.read_at(offset, vec![0; len]).await;
    let mut done = read?;
    while done < len {
        let (read, more) = file.read_at(offset + done as u64, vec![0; len - done]).await;
        let read = read?;
        assert!(read <= len - done, "a read reported more bytes than its buffer holds");
        if read == 0 {
            break;
        }
        bytes[done..done + read].copy_from_slice(&more[..read]);
        done += read;
    }
    bytes.truncate(done);
    Ok(bytes)
}
