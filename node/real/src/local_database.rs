//! Transactions on an engine in a folder, without a server.
//!
//! The database refuses to start if its files no longer match their seal. A crash leaves no seal. The database then
//! discards a torn write at the end of a log, with a warning.

use std::ops::RangeInclusive;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

use contract::{Engine, Fs, Time, TornTail};
use storage::{BoxedEngine, StdFs};
use tokio::task::LocalSet;
use transaction::{Database, Environment, LocalBoxFuture, LocalLink, Options};

use crate::disk::{Disk, create_folder, poll_to_end};
use crate::error::ServerError;
use crate::store::Store;
use crate::{identity, seal};

/// The engine has a folder of its own, so that nobody takes its versioned keys for those of a plain [`Store`].
const ENGINE_FOLDER: &str = "transactions";
/// The time for one request, or for one read of the whole store.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// A transactional store that is open, and locked against other processes.
pub struct LocalDatabase {
    link: LocalLink<BoxedEngine<Disk>>,
    torn_tails: Vec<TornTail>,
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
        if !Self::is_in(folder) && folder.read_dir().is_ok_and(|mut files| files.next().is_some()) {
            let (why, help) =
                ("it holds files, but no database".to_owned(), "give a new folder, or that of a database");
            return Err(ServerError::Foreign { folder: folder.to_owned(), why, help });
        }
        // The subfolder comes first, so that an interrupted creation leaves no folder that looks foreign.
        poll_to_end(create_folder(&inner)).map_err(ServerError::storage(folder))?;
        let _lock =
            poll_to_end(StdFs::new(folder).lock("", identity::LOCK)).map_err(ServerError::storage(folder))?;
        seal::check(folder)?;
        // A wrong engine's name must not cost the seal.
        Store::engine_of(&inner, engine)?;
        seal::remove(folder)?;
        let engine = Store::create(&inner, engine)?.engine;
        let torn_tails = engine.torn_tails().to_vec();
        let local = Self { link: LocalLink::new(Rc::new(WallClock), engine), torn_tails };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let (runtime, tasks) =
            (runtime.expect("a runtime without threads and sockets needs no resource"), LocalSet::new());
        let result = tasks.block_on(&runtime, work(&local));
        // Commits end in the background. The next process would have to resolve their locks.
        runtime.block_on(tasks);
        if let Some(error) = local.link.failure() {
            return Err(ServerError::storage(folder)(error));
        }
        seal::write(folder, |name| name == ENGINE_FOLDER).map(|()| result)
    }

    /// Whether a folder holds such a store.
    pub fn is_in(folder: &Path) -> bool {
        folder.join(ENGINE_FOLDER).is_dir()
    }

    /// The ends of logs that recovery has cut off. Only a crash should leave one.
    pub fn torn_tails(&self) -> &[TornTail] {
        &self.torn_tails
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
