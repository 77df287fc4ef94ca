//! An engine in a folder, without a server. Each call blocks, and each write is durable when it returns.

use std::error::Error;
use std::path::{Path, PathBuf};

use contract::{Batch, Durability, Engine, EngineError, Fs, FsError, Pair, Range, ReadStore};
use storage::any::{NAMES, Tuning};
use storage::verify::{Kind, Sound, verify_on};
use storage::{BoxedEngine, StdFs};

use crate::config::engine_options;
use crate::disk::{Disk, create_folder, poll_to_end};
use crate::error::ServerError;
use crate::identity;

/// The store is the only one of its process. This is the size of PostgreSQL's default `shared_buffers`.
const CACHE_BYTES: usize = 128 << 20;

/// A store that is open, and locked against other processes.
pub struct Store {
    folder: PathBuf,
    pub(crate) engine: BoxedEngine<Disk>,
}

/// Like [`storage::verify::verify`], but on the server's disk, so that a program holds no second copy of the journal.
///
/// # Errors
/// If the store is damaged.
pub fn verify_store(root: &Path, folder: &str, kind: Kind) -> Result<Sound, Box<dyn Error>> {
    poll_to_end(verify_on(&Disk::plain(StdFs::new(root)), folder, kind))
}

impl Store {
    /// Opens the store in `folder`, or creates one there. Without a name, the engine is the store's own, or `lsm`.
    ///
    /// # Errors
    /// If the folder holds another engine's store or anything else, or if the store is damaged or open.
    pub fn create(folder: &Path, engine: Option<&str>) -> Result<Self, ServerError> {
        poll_to_end(create_folder(folder)).map_err(ServerError::storage(folder))?;
        match Self::open(folder, engine)? {
            Some(store) => Ok(store),
            None => Self::open_engine(folder, engine.unwrap_or(NAMES[0].0)),
        }
    }

    /// Like [`Store::create`], but an empty folder stays empty and gives `None`.
    ///
    /// # Errors
    /// Those of [`Store::create`], and if the folder is missing.
    pub fn open(folder: &Path, engine: Option<&str>) -> Result<Option<Self>, ServerError> {
        Self::engine_of(folder, engine)?.map(|engine| Self::open_engine(folder, engine)).transpose()
    }

    /// The engine that opens the store in `folder`, or `None` if there is no store yet. It changes nothing.
    pub(crate) fn engine_of<'a>(
        folder: &Path,
        engine: Option<&'a str>,
    ) -> Result<Option<&'a str>, ServerError> {
        let foreign = |why: &str, help| {
            Err(ServerError::Foreign { folder: folder.to_owned(), why: why.to_owned(), help })
        };
        let names = match poll_to_end(StdFs::new(folder).list("")) {
            Err(FsError::NotFound { .. }) => {
                return foreign("there is no such folder", "`set` creates a store");
            }
            listed => listed.map_err(ServerError::storage(folder))?,
        };
        if names.iter().any(|name| name == identity::NAME) {
            return foreign(
                "it is a server's folder",
                "start `seedbed serve` on it, and give --addr instead",
            );
        }
        let kind_of = |name| engine_options(name).map(|options| options.kind());
        let own = Kind::of(&names).and_then(|kind| {
            NAMES.iter().map(|(name, _)| *name).find(|name| kind_of(name).is_ok_and(|of| of == kind))
        });
        match (own, engine) {
            (Some(own), Some(given)) if kind_of(own)? != kind_of(given)? => {
                let (folder, found, given) = (folder.to_owned(), own.to_owned(), given.to_owned());
                Err(ServerError::Mismatch { folder, what: "engine", found, given })
            }
            (Some(own), given) => Ok(Some(given.unwrap_or(own))),
            // A store's file names begin with a file number. If all numbers are 0, as the lock file's is, no data was
            // ever written, so treat the folder as empty.
            (None, _) if names.iter().all(|name| name.starts_with("0000000000.")) => Ok(None),
            (None, _) => foreign("it holds files, but no store", "give an empty folder, or that of a store"),
        }
    }

    fn open_engine(folder: &Path, engine: &str) -> Result<Self, ServerError> {
        let mut tuning = Tuning::default();
        tuning.cache_bytes = Some(CACHE_BYTES);
        let (disk, options) = (Disk::plain(StdFs::new(folder)), engine_options(engine)?.tuned(&tuning));
        let engine =
            poll_to_end(BoxedEngine::open(&disk, ".", &options)).map_err(ServerError::storage(folder))?;
        Ok(Self { folder: folder.to_owned(), engine })
    }

    fn block_on<T>(&self, work: impl Future<Output = Result<T, EngineError>>) -> Result<T, ServerError> {
        poll_to_end(work).map_err(ServerError::storage(&self.folder))
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ServerError> {
        self.block_on(self.engine.get(key))
    }

    /// Sets a key, or removes it if the value is `None`.
    pub fn set(&self, key: &[u8], value: Option<&[u8]>) -> Result<(), ServerError> {
        let mut batch = Batch::default();
        match value {
            Some(value) => batch.put(key, value),
            None => batch.delete(key),
        }
        self.block_on(async {
            self.engine.write(batch, Durability::Synced).await?;
            while self.engine.maintain().await? {}
            Ok(())
        })
    }

    /// The first `limit` pairs from a key on.
    pub fn scan(&self, from: &[u8], limit: usize) -> Result<Vec<Pair>, ServerError> {
        self.block_on(self.engine.scan(Range { from, ..Range::all() }, limit))
    }
}
