//! The file system of the tests: a simulated disk or a folder of the real machine, which may break its promises.
//! Engines are compiled for this one alone.

use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use contract::{DirLock, File, Fs, FsError, OpenMode};
use sim::{SimFs, World};
use storage::StdFs;

use crate::harness::NODE;

/// How a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IoFailureKind {
    /// With EIO. Every second such write stores the first half of its data.
    Io,
    /// With ENOSPC, if it needs space.
    Full,
}

/// Which calls fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FailureWindow {
    /// The first one, counted from 1.
    pub(crate) from: u64,
    /// How many from there on.
    pub(crate) calls: u64,
    pub(crate) failure: IoFailureKind,
}

/// The faults of a file system, and its call counter.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    /// Syncs of files return at once and do nothing.
    pub(crate) ignores_file_syncs: Cell<bool>,
    /// Syncs of directories return at once and do nothing.
    pub(crate) ignores_dir_syncs: Cell<bool>,
    /// The number of file syncs that still succeed. All later ones fail.
    pub(crate) file_syncs_left: Cell<Option<u32>>,
    /// How often a completed read yields before it returns its bytes.
    pub(crate) read_yields: Cell<u32>,
    /// How many calls there were.
    pub(crate) calls: Cell<u64>,
    pub(crate) failing: Cell<Option<FailureWindow>>,
    /// The action of the first call that failed.
    pub(crate) failed: Cell<Option<&'static str>>,
}

impl Faults {
    /// Counts a call; whether it fails.
    fn call(&self, action: &'static str, needs_space: bool) -> Result<(), FsError> {
        self.calls.set(self.calls.get() + 1);
        let Some(FailureWindow { from, calls, failure }) = self.failing.get() else { return Ok(()) };
        let hit = self.calls.get() >= from && self.calls.get() - from < calls;
        if !hit || failure == IoFailureKind::Full && !needs_space {
            return Ok(());
        }
        self.failed.set(self.failed.get().or(Some(action)));
        Err(match failure {
            IoFailureKind::Io => FsError::Io { path: "faulty".into(), action, cause: "EIO".into() },
            IoFailureKind::Full => FsError::NoSpace { path: "faulty".into() },
        })
    }
}

/// The simulated or real implementation of a file system or file.
#[derive(Clone)]
pub(crate) enum SimOrRealBackend<S, F> {
    Simulated(S),
    Folder(F),
}

/// Forwards a method call to the simulated or the real backend.
macro_rules! forward {
    ($backend:expr, $name:ident($($argument:expr),*)) => {
        match &$backend {
            SimOrRealBackend::Simulated(inner) => inner.$name($($argument),*).await,
            SimOrRealBackend::Folder(inner) => inner.$name($($argument),*).await,
        }
    };
}

/// A file system, or one of its files, with [`Faults`].
#[derive(Clone)]
pub(crate) struct FaultInjector<P> {
    backend: P,
    pub(crate) faults: Rc<Faults>,
}

/// The file system that the tests open stores on.
pub(crate) type Disk = FaultInjector<SimOrRealBackend<SimFs, StdFs>>;

type DiskFile = FaultInjector<SimOrRealBackend<<SimFs as Fs>::File, <StdFs as Fs>::File>>;

impl Disk {
    /// A folder of the real machine. Nothing is wrong with it yet.
    pub(crate) fn folder(fs: StdFs) -> Self {
        Self { backend: SimOrRealBackend::Folder(fs), faults: Rc::default() }
    }
}

/// The disk of the only node. Nothing is wrong with it yet.
pub(crate) fn disk(world: &World<()>) -> Disk {
    FaultInjector { backend: SimOrRealBackend::Simulated(world.fs(NODE)), faults: Rc::default() }
}

async fn yield_once() {
    let mut yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

fn used_up(left: &Cell<Option<u32>>) -> bool {
    let before = left.get();
    left.set(before.map(|n| n.saturating_sub(1)));
    before == Some(0)
}

impl Fs for Disk {
    type File = DiskFile;

    async fn open(&self, path: &str, mode: OpenMode) -> Result<Self::File, FsError> {
        self.faults.call("open", mode != OpenMode::Existing)?;
        let backend = match &self.backend {
            SimOrRealBackend::Simulated(fs) => SimOrRealBackend::Simulated(fs.open(path, mode).await?),
            SimOrRealBackend::Folder(fs) => SimOrRealBackend::Folder(fs.open(path, mode).await?),
        };
        Ok(FaultInjector { backend, faults: Rc::clone(&self.faults) })
    }

    async fn exists(&self, path: &str) -> Result<bool, FsError> {
        self.faults.call("look up", false)?;
        forward!(self.backend, exists(path))
    }

    async fn create_dir(&self, path: &str) -> Result<(), FsError> {
        self.faults.call("create", true)?;
        forward!(self.backend, create_dir(path))
    }

    async fn remove_dir(&self, path: &str) -> Result<(), FsError> {
        self.faults.call("remove", false)?;
        forward!(self.backend, remove_dir(path))
    }

    async fn rename(&self, from: &str, to: &str) -> Result<(), FsError> {
        self.faults.call("rename", true)?;
        forward!(self.backend, rename(from, to))
    }

    async fn link(&self, from: &str, to: &str) -> Result<(), FsError> {
        self.faults.call("link", true)?;
        forward!(self.backend, link(from, to))
    }

    async fn remove(&self, path: &str) -> Result<(), FsError> {
        self.faults.call("remove", false)?;
        forward!(self.backend, remove(path))
    }

    async fn list(&self, dir: &str) -> Result<Vec<String>, FsError> {
        self.faults.call("list", false)?;
        forward!(self.backend, list(dir))
    }

    async fn sync_dir(&self, dir: &str) -> Result<(), FsError> {
        self.faults.call("sync", true)?;
        if self.faults.ignores_dir_syncs.get() { Ok(()) } else { forward!(self.backend, sync_dir(dir)) }
    }

    async fn lock(&self, dir: &str, file: &str) -> Result<DirLock, FsError> {
        self.faults.call("lock", false)?;
        forward!(self.backend, lock(dir, file))
    }
}

impl File for DiskFile {
    async fn read_at(&self, offset: u64, buf: Vec<u8>) -> (Result<usize, FsError>, Vec<u8>) {
        if let Err(error) = self.faults.call("read", false) {
            return (Err(error), buf);
        }
        let yields = self.faults.read_yields.get();
        let read = forward!(self.backend, read_at(offset, buf));
        for _ in 0..yields {
            yield_once().await;
        }
        read
    }

    async fn write_at(&self, offset: u64, buf: Vec<u8>) -> (Result<(), FsError>, Vec<u8>) {
        if let Err(error) = self.faults.call("write", true) {
            if self.faults.calls.get().is_multiple_of(2) {
                let _ = forward!(self.backend, write_at(offset, buf[..buf.len() / 2].to_vec()));
            }
            return (Err(error), buf);
        }
        forward!(self.backend, write_at(offset, buf))
    }

    async fn sync_data(&self) -> Result<(), FsError> {
        self.faults.call("sync", true)?;
        if used_up(&self.faults.file_syncs_left) {
            return Err(FsError::Io { path: "faulty".into(), action: "sync", cause: "EIO".into() });
        }
        if self.faults.ignores_file_syncs.get() { Ok(()) } else { forward!(self.backend, sync_data()) }
    }

    async fn allocate(&self, len: u64) -> Result<(), FsError> {
        self.faults.call("allocate", true)?;
        forward!(self.backend, allocate(len))
    }

    async fn set_len(&self, len: u64) -> Result<(), FsError> {
        self.faults.call("resize", false)?;
        forward!(self.backend, set_len(len))
    }

    async fn len(&self) -> Result<u64, FsError> {
        self.faults.call("measure", false)?;
        forward!(self.backend, len())
    }
}
