//! Transactions on an engine in a folder, without a server.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

use contract::Time;
use storage::BoxedEngine;
use tokio::task::LocalSet;
use transaction::{Database, Environment, LocalBoxFuture, LocalLink, Options};

use crate::disk::Disk;
use crate::error::ServerError;
use crate::store::Store;

/// The engine has a folder of its own, so that nobody takes its versioned keys for those of a plain [`Store`].
const ENGINE_FOLDER: &str = "transactions";
/// The time for one request, or for one read of the whole store.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// A transactional store that is open, and locked against other processes.
pub struct LocalDatabase {
    folder: PathBuf,
    link: LocalLink<BoxedEngine<Disk>>,
}

/// Its clock counts from 1970.
struct WallClock;

impl Environment for WallClock {
    fn now(&self) -> Time {
        Time::ZERO + UNIX_EPOCH.elapsed().unwrap_or_default()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) {
        tokio::task::spawn_local(task);
    }

    fn draw_pause_ms(&self, within: RangeInclusive<u64>) -> u64 {
        fastrand::u64(within)
    }
}

impl LocalDatabase {
    /// Opens or creates the store in `folder`, and runs `work`. Without a name, the engine is the store's own, or `lsm`.
    ///
    /// # Errors
    /// If the folder holds anything else, or if the store is damaged or open. An error of the engine during `work` makes
    /// its transactions time out, and is returned afterwards.
    pub fn run<T>(
        folder: &Path,
        engine: Option<&str>,
        work: impl AsyncFnOnce(&Self) -> T,
    ) -> Result<T, ServerError> {
        let inner = folder.join(ENGINE_FOLDER);
        if !inner.is_dir() && folder.read_dir().is_ok_and(|mut files| files.next().is_some()) {
            let (why, help) =
                ("it holds files, but no database".to_owned(), "give a new folder, or that of a database");
            return Err(ServerError::Foreign { folder: folder.to_owned(), why, help });
        }
        let link = LocalLink::new(Rc::new(WallClock), Store::create(&inner, engine)?.engine);
        let local = Self { folder: folder.to_owned(), link };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let (runtime, tasks) =
            (runtime.expect("a runtime without threads and sockets needs no resource"), LocalSet::new());
        let result = tasks.block_on(&runtime, work(&local));
        // Commits end in the background. The next process would have to resolve their locks.
        runtime.block_on(tasks);
        local.link.failure().map_or(Ok(result), |error| Err(ServerError::storage(&local.folder)(error)))
    }

    /// A client of the store.
    pub fn database(&self) -> Database {
        self.link.database(Options::default())
    }

    /// Whether an error of the engine has stopped the store.
    pub fn has_failed(&self) -> bool {
        self.link.failure().is_some()
    }

    /// Removes every version but the latest. No transaction may be open.
    pub async fn collect_garbage(&self) {
        let database = self.database();
        let collect = async {
            let safepoint = database.timestamp(database.now() + TIMEOUT).await?;
            database.collect_garbage(safepoint, &[], database.now() + TIMEOUT).await?;
            database.finish_collection(safepoint, TIMEOUT).await
        };
        // A local request fails only with the engine, and `run` reports that.
        let _ = collect.await;
    }
}
