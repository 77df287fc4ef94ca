//! Detects a folder that lost files. The file `FILES` lists those that must exist; `docs/formats.md` has its format.
//!
//! Recovery cannot tell a lost file from one that was never written: a journal without its newest segment looks like a
//! shorter journal. So the file system under the journal and the engine reports its changes to an [`Inventory`].
//!
//! **Invariant:** a listed file survives every crash. It is listed after its name is durable, and unlisted durably
//! before it is removed.
//!
//! **Invariant:** a file is listed before the flush of its folder returns. So nothing that is acknowledged depends on an
//! unlisted file.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use contract::{File, Fs, FsError, GroupId, OpenMode};
use futures::lock::Mutex;

use crate::shared::JOURNAL_DIR;
use crate::snapshot;

/// The name of the list.
pub const LIST: &str = "FILES";
/// The name of the file that points to the store.
pub const POINTER: &str = "STATE";
const HEADER: &str = "seedbed files 1\n";
/// The list is written anew once this many bytes were appended.
const APPENDED_BYTES_MAX: u64 = 64 << 10;

/// Why a server must not start on a folder.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FolderDamage {
    /// This file or folder is gone.
    #[error("{0} is missing")]
    Missing(String),
    /// This file does not decode.
    #[error("{0} is damaged")]
    Undecodable(&'static str),
}

/// Checks the folder of a server with one group, and returns the listed files.
///
/// `paths` holds the names in the folder and in its subfolders. `list` and `pointer` are the contents of [`LIST`] and
/// [`POINTER`], if they exist.
///
/// # Errors
/// If a part of the folder is lost.
pub fn check(
    paths: &BTreeSet<String>,
    list: Option<&[u8]>,
    pointer: Option<&[u8]>,
) -> Result<BTreeSet<String>, FolderDamage> {
    let listed = list.map_or(Some(BTreeSet::new()), decode).ok_or(FolderDamage::Undecodable(LIST))?;
    match listed.iter().find(|path| !paths.contains(*path)) {
        Some(path) => Err(FolderDamage::Missing(path.clone())),
        None => check_layout(paths, pointer).map(|()| listed),
    }
}

/// Finds the losses that show without a list. A folder of an older version has none.
fn check_layout(paths: &BTreeSet<String>, pointer: Option<&[u8]>) -> Result<(), FolderDamage> {
    let generation = pointer.map_or(Some(0), snapshot::decode_pointer);
    let store = snapshot::directory(GroupId(0), generation.ok_or(FolderDamage::Undecodable(POINTER))?);
    let has_a_store = paths.iter().any(|path| path.starts_with("state-"));
    let oldest_segment = paths.iter().find(|path| parent(path) == JOURNAL_DIR && path.ends_with(".journal"));
    let is_purged = oldest_segment.is_some_and(|path| !path.ends_with("/0000000001.journal"));
    let missing = match paths.contains(&store) {
        // The first store is removed only after the pointer names its successor.
        false if has_a_store && pointer.is_none() => POINTER,
        false if is_purged || pointer.is_some() => &store,
        // The journal's first segment is durable before the first store is created.
        true if oldest_segment.is_none() => JOURNAL_DIR,
        _ => return Ok(()),
    };
    Err(FolderDamage::Missing(missing.to_owned()))
}

fn decode(list: &[u8]) -> Option<BTreeSet<String>> {
    let mut listed = BTreeSet::new();
    for line in str::from_utf8(list).ok()?.strip_prefix(HEADER)?.split_inclusive('\n') {
        // A crash may cut the last append short, or leave zeros in it. Nothing depends on that append yet.
        let Some(line) = line.strip_suffix('\n').filter(|line| !line.is_empty() && !line.contains('\0'))
        else {
            continue;
        };
        match line.split_at_checked(1)? {
            ("+", path) => listed.insert(path.to_owned()),
            ("-", path) => listed.remove(path),
            _ => return None,
        };
    }
    Some(listed)
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// Replaces a file in the root of `fs`, atomically and durably.
///
/// # Errors
/// If the file system fails.
pub async fn replace_file<F: Fs>(fs: &F, name: &str, content: Vec<u8>) -> Result<F::File, FsError> {
    let new = format!("{name}.new");
    let file = fs.open(&new, OpenMode::Truncate).await?;
    file.write_at(0, content).await.0?;
    file.sync_data().await?;
    fs.rename(&new, name).await?;
    fs.sync_dir("").await?;
    Ok(file)
}

/// Keeps [`LIST`] up to date while a server runs. Each method names the file operation that must call it.
pub struct Inventory<F: Fs> {
    fs: F,
    /// The files whose names may not be durable yet, each with the value of `opens` when it appeared.
    pending: RefCell<Vec<(String, u64)>>,
    opens: Cell<u64>,
    /// A replaced store may still create files while its folder is removed. They must not be listed.
    removed_dirs: RefCell<BTreeSet<String>>,
    list: Mutex<FileList<F>>,
}

struct FileList<F: Fs> {
    paths: BTreeSet<String>,
    /// `None` until the first write, and after a failed one. The whole list is then written anew.
    file: Option<F::File>,
    end: u64,
    rewrite_at: u64,
}

impl<F: Fs> Inventory<F> {
    /// Writes the list that [`check`] returned. Calls on `fs` must not lead back to this inventory.
    ///
    /// # Errors
    /// If the file system fails. The same holds for the other methods.
    pub async fn create(fs: F, paths: BTreeSet<String>) -> Result<Self, FsError> {
        let mut list = FileList { paths, file: None, end: 0, rewrite_at: 0 };
        list.save(&fs, String::new()).await?;
        let (pending, opens, removed_dirs) = Default::default();
        Ok(Self { fs, pending, opens, removed_dirs, list: Mutex::new(list) })
    }

    /// Call this after a file was opened, or got a new name.
    pub fn opened(&self, path: &str) {
        let is_temporary = [".new", ".next", ".merging"].iter().any(|suffix| path.ends_with(suffix));
        let mut pending = self.pending.borrow_mut();
        if !is_temporary && !pending.iter().any(|(other, _)| other == path) {
            pending.push((path.to_owned(), self.opens.replace(self.opens.get() + 1)));
        }
    }

    /// Call this after a folder was created.
    pub fn created_dir(&self, dir: &str) {
        self.removed_dirs.borrow_mut().remove(dir);
    }

    /// Call this instead of [`Fs::sync_dir`].
    pub async fn sync_dir(&self, dir: &str) -> Result<(), FsError> {
        // The flush may miss a file that appears while it runs.
        let covered = self.opens.get();
        self.fs.sync_dir(dir).await?;
        let (mut list, mut lines) = (self.list.lock().await, String::new());
        let is_removed = self.removed_dirs.borrow().contains(dir);
        self.pending.borrow_mut().retain(|(path, opened)| {
            let is_durable = *opened < covered && parent(path) == dir;
            if is_durable && !is_removed && list.paths.insert(path.clone()) {
                lines += &format!("+{path}\n");
            }
            !is_durable
        });
        list.save(&self.fs, lines).await
    }

    /// Call this after recovery. It lists the files that were found, even if no engine flushes their folder.
    pub async fn list_opened(&self) -> Result<(), FsError> {
        let mut dirs = BTreeSet::new();
        for (path, _) in &*self.pending.borrow() {
            dirs.insert(parent(path).to_owned());
        }
        for dir in &dirs {
            self.sync_dir(dir).await?;
        }
        Ok(())
    }

    /// Call this before a file is removed or renamed.
    pub async fn unlist(&self, path: &str) -> Result<(), FsError> {
        let (mut list, mut lines) = (self.list.lock().await, String::new());
        let is_gone = |other: &str| other == path || parent(other) == path;
        self.pending.borrow_mut().retain(|(other, _)| !is_gone(other));
        for other in list.paths.iter().filter(|other| is_gone(other)) {
            lines += &format!("-{other}\n");
        }
        for line in lines.lines() {
            list.paths.remove(&line[1..]);
        }
        list.save(&self.fs, lines).await
    }

    /// Call this before a folder is removed.
    pub async fn unlist_dir(&self, dir: &str) -> Result<(), FsError> {
        self.removed_dirs.borrow_mut().insert(dir.to_owned());
        self.unlist(dir).await
    }
}

impl<F: Fs> FileList<F> {
    /// Makes `paths` durable. `lines` are its latest changes.
    async fn save(&mut self, fs: &F, lines: String) -> Result<(), FsError> {
        self.file = Some(match self.file.take() {
            Some(file) if lines.is_empty() => file,
            Some(file) if self.end < self.rewrite_at => {
                let offset = self.end;
                self.end += lines.len() as u64;
                file.write_at(offset, lines.into_bytes()).await.0?;
                file.sync_data().await?;
                file
            }
            _ => {
                let text = self.paths.iter().fold(HEADER.to_owned(), |text, path| text + "+" + path + "\n");
                self.end = text.len() as u64;
                self.rewrite_at = self.end + APPENDED_BYTES_MAX;
                replace_file(fs, LIST, text.into_bytes()).await?
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missing(paths: &str, list: Option<&str>, generation: Option<u64>) -> Option<String> {
        let paths = paths.split_whitespace().map(str::to_owned).collect();
        let pointer = generation.map(snapshot::encode_pointer);
        check(&paths, list.map(str::as_bytes), pointer.as_deref()).err().map(|damage| damage.to_string())
    }

    #[test]
    fn torn_append_is_ignored_and_other_damage_is_not() {
        let list = |lines: &str| missing("a", Some(&format!("{HEADER}{lines}")), None);
        assert_eq!(list("+a\n+b\n-b\n\0\0c\n+d"), None);
        assert_eq!(list("+a\n+b\n-b").as_deref(), Some("b is missing"));
        assert_eq!(list("*a\n").as_deref(), Some("FILES is damaged"));
        assert_eq!(missing("a", Some(""), None).as_deref(), Some("FILES is damaged"));
    }

    #[test]
    fn layout_shows_losses_in_a_folder_without_a_list() {
        for (paths, generation, lost) in [
            ("", None, None),
            ("journal/0000000001.journal", None, None),
            ("journal/0000000001.journal state-0 state-1", None, None),
            ("journal/0000000001.journal state-1", None, Some("STATE")),
            ("journal/0000000001.journal state-1", Some(2), Some("state-2")),
            ("journal/0000000002.journal", None, Some("state-0")),
            ("journal/0000000000.journal.new state-0", None, Some("journal")),
        ] {
            assert_eq!(
                missing(paths, None, generation),
                lost.map(|it| format!("{it} is missing")),
                "{paths}"
            );
        }
    }
}
