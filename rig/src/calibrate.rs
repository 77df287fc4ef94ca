//! Measures this machine's disk and loopback, in the ways in which a server uses them.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::client::Connection;
use crate::load::VALUE_BYTES;

/// The quantiles at which a distribution is kept. The simulator takes twelve.
pub const QUANTILES: [f64; 12] = [0.0, 0.1, 0.3, 0.5, 0.7, 0.8, 0.9, 0.95, 0.98, 0.99, 0.999, 1.0];
/// The size of a journal segment.
const FILE_BYTES: usize = 1 << 20;

/// A delay at each of the [`QUANTILES`].
#[derive(Clone, Copy, Debug)]
pub struct Delays(pub [Duration; QUANTILES.len()]);

impl Delays {
    fn of(mut samples: Vec<Duration>) -> Self {
        samples.sort_unstable();
        Self(QUANTILES.map(|share| samples[(share * (samples.len() - 1) as f64) as usize]))
    }

    /// The median of several measurements at each quantile.
    ///
    /// # Panics
    /// If there is none.
    pub fn median(all: &[Self]) -> Self {
        Self(std::array::from_fn(|place| {
            Self::of(all.iter().map(|delays| delays.0[place]).collect()).at(0.5)
        }))
    }

    /// The delay at one of the [`QUANTILES`].
    pub fn at(&self, quantile: f64) -> Duration {
        self.0[QUANTILES.iter().position(|kept| *kept == quantile).expect("the quantile is kept")]
    }
}

/// What is flushed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flush {
    /// A small record, in space that was written before.
    Data,
    /// A small record that makes its file grow.
    Metadata,
}

/// Times a write and its flush on another thread. `writers` do so at the same moments, as replicas on one disk do.
pub async fn flushes(folder: &Path, flush: Flush, writers: u16, time: Duration) -> io::Result<Delays> {
    let mut files = Vec::new();
    for writer in 0..writers {
        let mut file = File::create(folder.join(format!("flush-{writer}")))?;
        if flush == Flush::Data {
            // In the pieces of a journal's, because they decide the size of the page cache's folios.
            (0..FILE_BYTES >> 16).try_for_each(|_| file.write_all(&[0; 1 << 16]))?;
            file.sync_all()?;
            file.rewind()?;
        }
        files.push(file);
    }
    let once = async |mut file: File| {
        let began = Instant::now();
        if flush == Flush::Data && file.stream_position()? as usize + VALUE_BYTES > FILE_BYTES {
            file.rewind()?;
        }
        file.write_all(&[1; VALUE_BYTES])?;
        let file = spawn_blocking(move || file.sync_data().map(|()| file)).await??;
        io::Result::Ok((file, began.elapsed()))
    };
    let (end, mut samples) = (Instant::now() + time, Vec::new());
    while samples.is_empty() || Instant::now() < end {
        let took: Vec<_>;
        (files, took) = try_join_all(files.into_iter().map(&once)).await?.into_iter().unzip();
        samples.extend(took);
    }
    Ok(Delays::of(samples))
}

/// Times pings to a server, one at a time.
pub async fn round_trips(server: SocketAddr, time: Duration) -> io::Result<Delays> {
    let mut connection = Connection::open(server, Duration::from_secs(10)).await?;
    let (end, mut samples) = (Instant::now() + time, Vec::new());
    while samples.is_empty() || Instant::now() < end {
        let began = Instant::now();
        connection.call(&[b"PING"]).await?;
        samples.push(began.elapsed());
    }
    Ok(Delays::of(samples))
}
