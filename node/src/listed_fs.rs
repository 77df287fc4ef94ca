//! The file system under a server's journal and engines. It keeps the [list](crate::inventory) of their files.
//!
//! **Invariant:** a listed file survives every crash. It is listed after its name is durable, and unlisted durably
//! before it is removed.
//!
//! **Invariant:** a file is listed before the flush of its folder returns. So nothing that is acknowledged depends on an
//! unlisted file.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use contract::{Bugs, DirLock, File, Fs, FsError, OpenMode};
use futures::future::LocalBoxFuture;
use futures::lock::Mutex;

use crate::inventory::{self, FolderDamage, LIST, POINTER, is_subfolder, parent, replace_file};

/// A file system that may keep a list of its files.
#[derive(Clone)]
pub struct ListedFs<F> {
    fs: F,
    inventory: Option<Rc<Inventory<F>>>,
}

struct Inventory<F> {
    fs: F,
    bugs: Bugs,
    /// The content of [`LIST`], or `None` before the folder is checked. It is locked while the file is written.
    listed: Mutex<Option<BTreeSet<String>>>,
    /// A write of the list failed, so the file may differ from `listed`.
    is_file_stale: Cell<bool>,
    /// The files whose names may not be durable yet, each with the value of `opens` when it appeared.
    pending: RefCell<Vec<(String, u64)>>,
    opens: Cell<u64>,
    /// A replaced store may still create files while its folder is removed. They must not be listed.
    removed_dirs: RefCell<BTreeSet<String>>,
}

impl<F: Fs> ListedFs<F> {
    /// Keeps no list, and passes every call on.
    pub fn plain(fs: F) -> Self {
        Self { fs, inventory: None }
    }

    /// Checks the folder when a server locks it, and keeps the list from then on. The lock fails if a file is lost.
    pub fn checked_on_lock(fs: F, bugs: Bugs) -> Self {
        let (listed, is_file_stale, pending, opens, removed_dirs) = Default::default();
        let inventory =
            Inventory { fs: fs.clone(), bugs, listed, is_file_stale, pending, opens, removed_dirs };
        Self { fs, inventory: Some(Rc::new(inventory)) }
    }

    /// Writes and keeps the list of a folder that has passed [`inventory::check`].
    ///
    /// # Errors
    /// If the file system fails.
    pub async fn checked(fs: F, listed: BTreeSet<String>) -> Result<Self, FsError> {
        replace_file(&fs, LIST, inventory::encode(&listed)).await?;
        let this = Self::checked_on_lock(fs, Bugs::NONE);
        *this.inventory.as_ref().expect("the list was just turned on").listed.lock().await = Some(listed);
        Ok(this)
    }

    /// Runs a step of the inventory, if there is one. The box keeps the engines' futures small.
    async fn with_inventory<'a>(
        &'a self,
        step: impl FnOnce(&'a Inventory<F>) -> Step<'a>,
    ) -> Result<(), FsError> {
        let Some(inventory) = &self.inventory else { return Ok(()) };
        step(inventory).await
    }
}

type Step<'a> = LocalBoxFuture<'a, Result<(), FsError>>;

impl<F: Fs> Fs for ListedFs<F> {
    type File = F::File;

    async fn open(&self, path: &str, mode: OpenMode) -> Result<F::File, FsError> {
        let file = self.fs.open(path, mode).await?;
        self.with_inventory(|inventory| Box::pin(inventory.opened(path, mode))).await?;
        Ok(file)
    }

    async fn exists(&self, path: &str) -> Result<bool, FsError> {
        self.fs.exists(path).await
    }

    async fn create_dir(&self, path: &str) -> Result<(), FsError> {
        self.fs.create_dir(path).await?;
        if let Some(inventory) = &self.inventory {
            inventory.removed_dirs.borrow_mut().remove(path);
        }
        Ok(())
    }

    async fn remove_dir(&self, path: &str) -> Result<(), FsError> {
        if let Some(inventory) = &self.inventory {
            inventory.removed_dirs.borrow_mut().insert(path.to_owned());
        }
        self.with_inventory(|inventory| Box::pin(inventory.unlist(path))).await?;
        self.fs.remove_dir(path).await
    }

    async fn rename(&self, from: &str, to: &str) -> Result<(), FsError> {
        self.with_inventory(|inventory| Box::pin(inventory.unlist(from))).await?;
        self.fs.rename(from, to).await?;
        self.inventory.iter().for_each(|inventory| _ = inventory.appeared(to));
        Ok(())
    }

    async fn link(&self, from: &str, to: &str) -> Result<(), FsError> {
        self.fs.link(from, to).await?;
        self.inventory.iter().for_each(|inventory| _ = inventory.appeared(to));
        Ok(())
    }

    async fn remove(&self, path: &str) -> Result<(), FsError> {
        self.with_inventory(|inventory| Box::pin(inventory.unlist(path))).await?;
        self.fs.remove(path).await
    }

    async fn list(&self, dir: &str) -> Result<Vec<String>, FsError> {
        self.fs.list(dir).await
    }

    async fn sync_dir(&self, dir: &str) -> Result<(), FsError> {
        match &self.inventory {
            Some(inventory) => (Box::pin(inventory.sync_dir(dir)) as Step<'_>).await,
            None => self.fs.sync_dir(dir).await,
        }
    }

    async fn lock(&self, dir: &str, file: &str) -> Result<DirLock, FsError> {
        let lock = self.fs.lock(dir, file).await?;
        self.with_inventory(|inventory| Box::pin(inventory.check_once())).await?;
        Ok(lock)
    }
}

impl<F: Fs> Inventory<F> {
    async fn check_once(&self) -> Result<(), FsError> {
        let mut listed = self.listed.lock().await;
        if listed.is_some() {
            return Ok(());
        }
        let mut paths = BTreeSet::new();
        for name in self.fs.list("").await? {
            if is_subfolder(&name) {
                paths.extend(self.fs.list(&name).await?.into_iter().map(|file| format!("{name}/{file}")));
            }
            paths.insert(name);
        }
        let (list, pointer) = (self.read(LIST).await?, self.read(POINTER).await?);
        let checked = match list {
            // The first start writes the list before any subfolder.
            None if paths.iter().any(|path| is_subfolder(path)) => {
                Err(FolderDamage::Missing(LIST.to_owned()))
            }
            _ => inventory::check(&paths, list.as_deref(), pointer.as_deref(), self.bugs),
        };
        let checked = checked.map_err(|damage| match damage {
            FolderDamage::Missing(path) => FsError::NotFound { path: path.into() },
            FolderDamage::Undecodable(path) => {
                FsError::Io { path: path.into(), action: "read", cause: "it does not decode".into() }
            }
        })?;
        // After a kill, the list that was read may not be durable yet.
        replace_file(&self.fs, LIST, inventory::encode(&checked)).await?;
        *listed = Some(checked);
        Ok(())
    }

    async fn read(&self, name: &str) -> Result<Option<Vec<u8>>, FsError> {
        match self.fs.open(name, OpenMode::Existing).await {
            Ok(file) => storage::read_at(&file, 0, file.len().await? as usize).await.map(Some),
            Err(FsError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Notes a name that the next flush of its folder must list. Returns whether it is new to `pending`.
    fn appeared(&self, path: &str) -> bool {
        let is_temporary = [".new", ".next", ".merging"].iter().any(|suffix| path.ends_with(suffix));
        let mut pending = self.pending.borrow_mut();
        let is_new = !is_temporary && !pending.iter().any(|(other, _)| other == path);
        if is_new {
            pending.push((path.to_owned(), self.opens.replace(self.opens.get() + 1)));
        }
        is_new
    }

    async fn opened(&self, path: &str, mode: OpenMode) -> Result<(), FsError> {
        // Waiting for the lock would let a flush of the folder pass before the name is noted.
        let is_listed =
            |listed: &Option<BTreeSet<String>>| listed.as_ref().is_some_and(|it| it.contains(path));
        if self.listed.try_lock().is_some_and(|listed| is_listed(&listed)) || !self.appeared(path) {
            return Ok(());
        }
        // A crash or an older version left this file unlisted. Recovery will use it without flushing its folder.
        if mode == OpenMode::Existing && !is_listed(&*self.listed.lock().await) {
            self.sync_dir(parent(path)).await?;
        }
        Ok(())
    }

    async fn sync_dir(&self, dir: &str) -> Result<(), FsError> {
        // The flush may miss a file that appears while it runs.
        let covered = self.opens.get();
        self.fs.sync_dir(dir).await?;
        let is_durable = |(path, opened): &(String, u64)| *opened < covered && parent(path) == dir;
        self.change(&|listed| {
            if !self.removed_dirs.borrow().contains(dir) {
                listed
                    .extend(self.pending.borrow().iter().filter(|it| is_durable(it)).map(|it| it.0.clone()));
            }
        })
        .await?;
        self.pending.borrow_mut().retain(|it| !is_durable(it));
        Ok(())
    }

    /// Drops a file, or all files of a folder.
    async fn unlist(&self, path: &str) -> Result<(), FsError> {
        let is_gone = |other: &str| other == path || parent(other) == path;
        self.change(&|listed| {
            self.pending.borrow_mut().retain(|(other, _)| !is_gone(other));
            listed.retain(|other| !is_gone(other));
        })
        .await
    }

    /// Changes the list durably. After a failure the file holds the old list or the new one, and both are true.
    async fn change(&self, change: &dyn Fn(&mut BTreeSet<String>)) -> Result<(), FsError> {
        let mut listed = self.listed.lock().await;
        let listed = listed.as_mut().expect("a server must lock its folder before it changes a file");
        let mut changed = listed.clone();
        change(&mut changed);
        if changed != *listed || self.is_file_stale.get() {
            self.is_file_stale.set(true);
            replace_file(&self.fs, LIST, inventory::encode(&changed)).await?;
            self.is_file_stale.set(false);
            *listed = changed;
        }
        Ok(())
    }
}
