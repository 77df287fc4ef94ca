//! Checks a server's folder before anything in it changes.
//!
//! A node does not start if its folder lacks an essential file, has changed since a clean stop, or has a damaged or
//! truncated journal (write-ahead log). Nor does it start if its engine has lost entries that the journal has dropped.
//! It names the cause. There are three exceptions:
//!
//! - Without the file `PEERS`, the node starts with a warning, but has forgotten how far its peers' journals had
//!   advanced.
//! - Damage inside a table or page stops the node only at the first read of that data.
//! - After a crash, damage in the last write looks like a torn write, so the node discards it.
//!
//! If a peer notices that a node's folder is new or an older copy, the peer refuses that node. The refused node stops
//! voting, answers requests with the error `REFUSED`, and shows `refused` in `INFO`. It saves the reason in a file,
//! also named `REFUSED`, and cannot restart while that file exists.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use contract::{Bugs, FsError};
use node::inventory::{self, FolderDamage, LIST, POINTER, is_subfolder};

use crate::error::ServerError;
use crate::identity::{self, NodeIdentity};
use crate::{peer_stamps, seal};

/// The file with the reason for which a peer refused this folder.
pub(crate) const REFUSED: &str = "REFUSED";

pub(crate) fn io_failure(root: &Path, path: &str, action: &'static str, error: &io::Error) -> ServerError {
    let (path, cause) = (path.into(), error.to_string().into());
    ServerError::storage(root)(FsError::Io { path, action, cause })
}

/// The content of a file, if it exists. Unlike [`storage::StdFs`], this needs no permission to write.
pub(crate) fn read(root: &Path, name: &str) -> Result<Option<Vec<u8>>, ServerError> {
    match fs::read(root.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| io_failure(root, name, "read", &error)),
    }
}

/// The names in a subfolder, or in the folder itself if `dir` is empty. A missing folder has none.
pub(crate) fn names(root: &Path, dir: &str) -> Result<Vec<String>, ServerError> {
    let failed = |error| io_failure(root, dir, "read", &error);
    let mut names = Vec::new();
    let entries = match fs::read_dir(root.join(dir)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(names),
        entries => entries.map_err(failed)?,
    };
    for entry in entries {
        names.extend(entry.map_err(failed)?.file_name().into_string());
    }
    Ok(names)
}

/// Checks that the folder lost nothing, and that no peer refused it. Returns the listed files.
pub(crate) fn check(root: &Path, needs_list: bool, bugs: Bugs) -> Result<BTreeSet<String>, ServerError> {
    if let Some(why) = read(root, REFUSED)? {
        let why = String::from_utf8_lossy(&why).trim_end().to_owned();
        return Err(ServerError::Refused { folder: root.to_owned(), why });
    }
    let (list, pointer, mut paths) = (read(root, LIST)?, read(root, POINTER)?, BTreeSet::new());
    for name in names(root, "")? {
        if is_subfolder(&name) {
            for file in names(root, &name)? {
                paths.insert(format!("{name}/{file}"));
            }
        }
        paths.insert(name);
    }
    let checked = match list {
        None if needs_list => Err(FolderDamage::Missing(LIST.to_owned())),
        _ => inventory::check(&paths, list.as_deref(), pointer.as_deref(), bugs),
    };
    checked.map_err(|damage| ServerError::Incomplete { folder: root.to_owned(), damage })
}

/// Checks that a server's folder has all its files, and that a sealed folder has not changed. It changes nothing. Any
/// other folder passes.
/// [`verify_store`](crate::verify_store) checks the content of the journal and of the store.
///
/// # Errors
/// If a file is lost, changed or cannot be read, or if a peer has refused the folder.
pub fn verify_folder(root: &Path) -> Result<(), ServerError> {
    let Ok(names) = names(root, "") else { return Ok(()) };
    let has = |wanted: &str| names.iter().any(|name| name == wanted);
    // One name could be chance, so a folder of ours is known by two.
    if !has(identity::LOCK) && !names.iter().any(|name| is_subfolder(name)) {
        return Ok(());
    }
    let verify = || {
        if has(identity::NAME) || has(LIST) {
            verify_files(root)?;
        }
        seal::check(root)
    };
    // A process may change a file between the reads of its list and of the file. A real loss stays.
    verify().or_else(|_| verify()).or_else(|_| verify())
}

fn verify_files(root: &Path) -> Result<(), ServerError> {
    let incomplete = |damage| ServerError::Incomplete { folder: root.to_owned(), damage };
    let Some(identity) = NodeIdentity::read(root)? else {
        return check(root, false, Bugs::NONE).map(drop);
    };
    check(root, identity.is_current(), Bugs::NONE)?;
    if identity.is_current() {
        peer_stamps::read(root, identity.nodes)?.map_err(incomplete)?;
    }
    Ok(())
}
