//! Measures a disk, in the ways in which a server uses it.

use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::path::Path;
use std::time::Duration;

use cpu_time::{ProcessTime, ThreadTime};
use futures::future::try_join_all;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::load::VALUE_BYTES;
use crate::sample::Sample;

/// The size of a journal segment.
pub const FILE_BYTES: usize = 1 << 20;

/// What is flushed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flush {
    /// A small record, in space that was written before.
    Data,
    /// A small record that makes its file grow.
    Metadata,
    /// [`FILE_BYTES`] that make their file grow.
    Bulk,
}

/// Writes zeros in pieces of the size that a journal uses, because that size decides the size of the page cache's folios.
fn fill(file: &mut File) -> io::Result<()> {
    (0..FILE_BYTES >> 16).try_for_each(|_| file.write_all(&[0; 1 << 16]))
}

/// Writes and flushes for `time`, and at least once. All `writers` flush simultaneously, as replicas on one disk do.
///
/// A latency is the time in which the flush waited, and used no CPU.
pub async fn flushes(folder: &Path, flush: Flush, writers: u16, time: Duration) -> io::Result<Sample> {
    let paths = Vec::from_iter((0..writers).map(|writer| folder.join(format!("flush-{writer}"))));
    let mut files = paths.iter().map(File::create).collect::<io::Result<Vec<_>>>()?;
    for file in files.iter_mut().filter(|_| flush == Flush::Data) {
        fill(file)?;
        file.sync_all()?;
        file.rewind()?;
    }
    let once = async |mut file: File| {
        if flush == Flush::Data && file.stream_position()? as usize + VALUE_BYTES > FILE_BYTES {
            file.rewind()?;
        }
        if flush == Flush::Bulk { fill(&mut file) } else { file.write_all(&[1; VALUE_BYTES]) }?;
        spawn_blocking(move || {
            let (began, cpu) = (Instant::now(), ThreadTime::try_now()?);
            file.sync_data()?;
            let cpu = cpu.try_elapsed()?;
            io::Result::Ok((file, began.elapsed().saturating_sub(cpu)))
        })
        .await?
    };
    let (began, cpu, mut sample) = (Instant::now(), ProcessTime::try_now()?, Sample::default());
    while sample.time.is_zero() || sample.time < time {
        let took: Vec<_>;
        (files, took) = try_join_all(files.into_iter().map(&once)).await?.into_iter().unzip();
        took.into_iter().for_each(|took| sample.record(took));
        sample.time = began.elapsed();
    }
    drop(files);
    paths.iter().try_for_each(fs::remove_file)?;
    sample.cpu = cpu.try_elapsed()?;
    // Force a file system commit now. Otherwise freeing the deleted files would slow down the next measurement.
    File::create(&paths[0])?.sync_all()?;
    Ok(sample)
}
