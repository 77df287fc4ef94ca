//! Reads a whole store in a folder of this machine, whichever engine wrote it.

use std::error::Error;
use std::path::Path;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use contract::{Engine, Fs, TornTail};

pub use crate::any::Kind;
pub use crate::std_fs::consistent_copy::copy;
pub use crate::std_fs::lock_file::holder;
use crate::{BoxedEngine, Journal, JournalOptions, StdFs};

impl Kind {
    /// The display name.
    pub fn name(self) -> &'static str {
        self.format().name
    }

    /// Detects the kind from a folder's file names.
    pub fn of(names: &[String]) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| names.iter().any(|name| (kind.format().is_marker)(name)))
    }
}

/// A store in which nothing is damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sound {
    /// The torn tails of its logs.
    pub torn: Vec<TornTail>,
    /// How many records a journal holds.
    pub records: Option<usize>,
}

/// Opens the store in `folder` under `root` and reads all of it. Opening runs recovery, which changes files. To keep
/// the original unchanged, verify a [`copy`].
///
/// # Errors
/// If the store is damaged.
// `#[inline]` defers code generation to the caller, so programs that never call this function do not compile the
// journal for `StdFs`.
#[inline]
pub fn verify(root: &Path, folder: &str, kind: Kind) -> Result<Sound, Box<dyn Error>> {
    ready(verify_on(&StdFs::new(root), folder, kind))
}

/// Like [`verify`], on any file system. A program that already runs a journal on `F` compiles no second copy of it.
///
/// # Errors
/// If the store is damaged.
pub async fn verify_on<F: Fs>(fs: &F, folder: &str, kind: Kind) -> Result<Sound, Box<dyn Error>> {
    let Some(options) = kind.default_options() else {
        let (_, recovery) = Journal::open(fs.clone(), folder, JournalOptions::default()).await?;
        return Ok(Sound {
            torn: recovery.torn.into_iter().collect(),
            records: Some(recovery.entries.len()),
        });
    };
    let store = BoxedEngine::open(fs, folder, &options).await?;
    store.verify().await?;
    Ok(Sound { torn: store.torn_tails().to_vec(), records: None })
}

/// Runs a future to completion. Real file operations are always ready.
fn ready<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    let mut context = Context::from_waker(Waker::noop());
    loop {
        if let Poll::Ready(done) = future.as_mut().poll(&mut context) {
            return done;
        }
    }
}
