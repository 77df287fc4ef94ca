//! Creates files atomically, in a folder that many processes share.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tempfile::{Builder, NamedTempFile};

/// A file that gets its name only when it is whole and durable.
#[derive(Debug)]
pub struct Draft {
    file: NamedTempFile,
    target: PathBuf,
}

/// The folder of the drafts for `target`, and the prefix of their names.
fn folder_and_prefix(target: &Path) -> (PathBuf, String) {
    (target.with_file_name(".drafts"), format!("{}.", target.file_name().unwrap_or_default().display()))
}

impl Draft {
    /// An empty draft of the file `target`.
    ///
    /// # Errors
    /// If the draft cannot be created.
    pub fn of(target: &Path) -> io::Result<Self> {
        let (folder, prefix) = folder_and_prefix(target);
        fs::create_dir_all(&folder)?;
        // `tempfile` makes files readable only by their owner. Use `File::create_new` to get default permissions, so
        // that other users can read the results.
        let file = Builder::new().prefix(&prefix).make_in(folder, |path| File::create_new(path))?;
        Ok(Self { file, target: target.to_owned() })
    }

    pub(super) fn set_permissions(&self, permissions: Permissions) -> io::Result<()> {
        self.file.as_file().set_permissions(permissions)
    }

    /// Syncs and renames the file. Returns `false` if another file has the name; that file stays.
    ///
    /// # Errors
    /// If syncing or renaming fails.
    pub fn publish(self) -> io::Result<bool> {
        let Self { file, target } = self;
        match file.as_file().sync_all().and_then(|()| Ok(file.persist_noclobber(&target)?)) {
            Ok(_) => {}
            Err(_) if target.exists() => return Ok(false),
            Err(error) => return Err(error),
        }
        // The rename is durable only after the parent directory is synced (see fsync(2)).
        #[cfg(unix)]
        File::open(target.with_file_name("."))?.sync_all()?;
        // Remove the temporary files that killed processes left for this target. A running process may lose its file
        // too. That is harmless: its rename fails, and it then finds that the target already exists.
        let (folder, prefix) = folder_and_prefix(&target);
        for draft in fs::read_dir(folder)?.flatten() {
            if draft.file_name().to_string_lossy().starts_with(&prefix) {
                let _ = fs::remove_file(draft.path());
            }
        }
        Ok(true)
    }
}

impl Write for Draft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
