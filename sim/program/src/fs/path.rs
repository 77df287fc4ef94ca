//! Path resolution, and errors that name a path.

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::{Component, Path};
use std::rc::Rc;

use contract::{Fs as _, FsError, OpenMode};
use sim::{SimFile, SimFs};

use crate::machine::Node;

/// The longest name in bytes: Linux's `NAME_MAX`.
const NAME_BYTES_MAX: usize = 255;

/// A path on the disk of a machine.
#[derive(Clone)]
pub(super) struct DiskPath {
    pub(super) fs: SimFs,
    /// In the form that [`contract::Fs`] uses: the root is the empty string.
    pub(super) path: Rc<str>,
    /// With Linux's behaviour: the path ended in a slash, so it cannot name a file (path_resolution(7)).
    needs_directory: bool,
}

/// The file or directory at a path.
pub(super) enum PathTarget {
    File(SimFile),
    Directory,
}

/// Converts to a `std` error of the matching kind.
pub(super) fn io_error(error: &FsError) -> io::Error {
    let kind = match error {
        FsError::NotFound { .. } => ErrorKind::NotFound,
        FsError::NoSpace { .. } => ErrorKind::StorageFull,
        FsError::Io { .. } => uncategorized_kind(),
    };
    io::Error::new(kind, error.to_string())
}

/// The error kind of EIO and EBADF. `std` uses it for every uncategorised code, and gives it no stable name.
pub(crate) fn uncategorized_kind() -> ErrorKind {
    io::Error::from_raw_os_error(i32::MAX).kind()
}

fn refused(path: &str, kind: ErrorKind, why: impl Display) -> io::Error {
    io::Error::new(kind, format!("{}: {why}", if path.is_empty() { "/" } else { path }))
}

/// Normalises a path, relative to the root.
fn resolve(path: &Path) -> io::Result<String> {
    let refuse = |kind, why: &str| Err(io::Error::new(kind, format!("{}: {why}", path.display())));
    if path.as_os_str().is_empty() {
        return refuse(ErrorKind::NotFound, "an empty path leads nowhere; the directory of a program is `.`");
    }
    let Some(text) = path.to_str() else {
        return refuse(ErrorKind::InvalidInput, "the simulated disk has only names in UTF-8");
    };
    if text.contains('\0') {
        return refuse(ErrorKind::InvalidInput, "a name cannot have a NUL byte");
    }
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.extend(name.to_str()),
            Component::ParentDir if names.pop().is_none() => {
                return refuse(ErrorKind::InvalidInput, "this leads out of the root of the simulated disk");
            }
            Component::ParentDir | Component::CurDir | Component::RootDir => {}
            Component::Prefix(_) => {
                return refuse(ErrorKind::InvalidInput, "the simulated disk has no drives");
            }
        }
    }
    Ok(names.join("/"))
}

impl DiskPath {
    /// Resolves a path on the caller's machine.
    pub(super) fn of(path: impl AsRef<Path>) -> io::Result<Self> {
        let node = Node::current();
        let is_linux = node.0.env.behaves_as_linux();
        let needs_directory = is_linux && path.as_ref().as_os_str().as_encoded_bytes().ends_with(b"/");
        let path = resolve(path.as_ref())?;
        if is_linux && path.split('/').any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(refused(&path, ErrorKind::InvalidFilename, "a name has at most 255 bytes"));
        }
        let Some(fs) = node.0.fs.clone() else {
            return Err(refused(
                &path,
                ErrorKind::Unsupported,
                format!("{node} has no disk, for it is a client"),
            ));
        };
        Ok(Self { fs, path: path.into(), needs_directory })
    }

    /// The parent directory. The root is its own parent.
    pub(super) fn parent(&self) -> Self {
        let path = self.path.rsplit_once('/').map_or("", |(above, _)| above);
        Self { fs: self.fs.clone(), path: path.into(), needs_directory: false }
    }

    pub(super) fn refuse(&self, kind: ErrorKind, why: impl Display) -> io::Error {
        refused(&self.path, kind, why)
    }

    async fn lookup_path(&self, path: &str) -> io::Result<Option<PathTarget>> {
        match self.fs.open(path, OpenMode::Existing).await {
            Ok(file) => Ok(Some(PathTarget::File(file))),
            Err(FsError::NotFound { .. }) => {
                let exists = self.fs.exists(path).await.map_err(|error| io_error(&error))?;
                Ok(exists.then_some(PathTarget::Directory))
            }
            Err(error) => Err(io_error(&error)),
        }
    }

    /// The file or directory at this path, if any. Fails if a parent component is a file.
    pub(super) async fn lookup(&self) -> io::Result<Option<PathTarget>> {
        let found = self.lookup_path(&self.path).await?;
        if self.needs_directory && matches!(found, Some(PathTarget::File(_))) {
            return Err(self.refuse(ErrorKind::NotADirectory, "this is a file, but the path ends in a slash"));
        }
        if found.is_none() {
            for (end, _) in self.path.rmatch_indices('/') {
                match self.lookup_path(&self.path[..end]).await? {
                    Some(PathTarget::Directory) => break,
                    Some(PathTarget::File(_)) => {
                        let why = format!("{} is a file, not a directory", &self.path[..end]);
                        return Err(self.refuse(ErrorKind::NotADirectory, why));
                    }
                    None => {}
                }
            }
        }
        Ok(found)
    }

    /// The file or directory at this path. Fails if there is none.
    pub(super) async fn lookup_existing(&self) -> io::Result<PathTarget> {
        self.lookup().await?.ok_or_else(|| self.refuse(ErrorKind::NotFound, "not found"))
    }

    /// Refuses a name that is taken.
    pub(super) async fn check_free(&self) -> io::Result<()> {
        match self.lookup().await? {
            Some(_) => Err(self.refuse(ErrorKind::AlreadyExists, "the name is taken")),
            None => Ok(()),
        }
    }

    /// Fails unless the path is a directory other than the root.
    pub(super) async fn check_removable(&self) -> io::Result<()> {
        match self.lookup_existing().await? {
            PathTarget::File(_) => Err(self.refuse(ErrorKind::NotADirectory, "this is a file")),
            PathTarget::Directory if self.path.is_empty() => {
                Err(self.refuse(ErrorKind::ResourceBusy, "the root of a disk stays"))
            }
            PathTarget::Directory => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_normalised_relative_to_the_root() {
        for (path, names) in [
            ("/a/b", "a/b"),
            ("a/b/", "a/b"),
            ("./a//x/../b", "a/b"),
            ("a/..", ""),
            ("/", ""),
            (".", ""),
            ("...", "..."),
        ] {
            assert_eq!(
                resolve(Path::new(path)).expect("a valid path should resolve"),
                names,
                "wrong result for `{path}`"
            );
        }
        for path in ["..", "/..", "a/../../a", "a\0"] {
            assert_eq!(
                resolve(Path::new(path)).expect_err("an invalid path should be refused").kind(),
                ErrorKind::InvalidInput,
                "wrong error for `{path}`"
            );
        }
        assert_eq!(
            resolve(Path::new("")).expect_err("an empty path should be refused").kind(),
            ErrorKind::NotFound
        );
    }

    #[cfg(unix)]
    #[test]
    fn non_utf8_paths_are_rejected_and_device_errors_map_to_eio() {
        use std::ffi::OsStr;
        use std::os::unix::ffi::OsStrExt as _;

        let error = resolve(Path::new(OsStr::from_bytes(b"a\xff")))
            .expect_err("a path that is not UTF-8 should be refused");
        assert_eq!(error.kind(), ErrorKind::InvalidInput);
        let eio = 5;
        assert_eq!(uncategorized_kind(), io::Error::from_raw_os_error(eio).kind());
    }
}
