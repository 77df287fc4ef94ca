//! Detects a folder that lost files. The file `FILES` lists those that must exist.
//!
//! Recovery cannot tell a lost file from one that was never written: a journal without its newest segment looks like a
//! shorter journal. So the journal and the engine run on a [`ListedFs`](crate::ListedFs), which keeps that list.
//!
//! # Formats
//!
//! `FILES` is text. The first line is `seedbed files 1`, and each later line is a path. A new file is added to the list
//! once its name is durable. A file is removed from the list before it is deleted. `FILES` is updated by an atomic
//! rename.
//!
//! `REPLICAS` has three parts: the byte 1, the list (a postcard-encoded `Roster`), and a CRC32C of the first two parts.

use std::collections::BTreeSet;

use contract::{Bugs, File, Fs, FsError};

use crate::shared::JOURNAL_DIR;
use crate::{bugs, snapshot};

/// The name of the list.
pub const LIST: &str = "FILES";
/// The name of the file that points to the store.
pub const POINTER: &str = "STATE";
/// The name of the file that lists a placed server's replicas.
pub const ROSTER: &str = "REPLICAS";
const HEADER: &str = "seedbed files 1\n";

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

/// Whether a name in a server's folder is a subfolder of the journal or of a store.
pub fn is_subfolder(name: &str) -> bool {
    let generation = name.rsplit_once("state-").map(|(_, generation)| generation);
    name == JOURNAL_DIR || generation.is_some_and(|generation| generation.parse::<u64>().is_ok())
}

/// The prefix that the names of one replica's files share, if the path is one of them.
pub fn replica_prefix(path: &str) -> Option<&str> {
    snapshot::prefix_of(path)
}

/// Checks the folder of a server, and returns the listed files.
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
    bugs: Bugs,
) -> Result<BTreeSet<String>, FolderDamage> {
    let mut listed = list.map_or(Some(BTreeSet::new()), decode).ok_or(FolderDamage::Undecodable(LIST))?;
    if bugs::ignores_loss(bugs, paths, &mut listed) {
        return Ok(listed);
    }
    match listed.iter().find(|path| !paths.contains(*path)) {
        Some(path) => Err(FolderDamage::Missing(path.clone())),
        // The replicas of a placed server come and go, so its folder has no fixed layout.
        None if paths.contains(ROSTER) => Ok(listed),
        None => check_layout(paths, pointer).map(|()| listed),
    }
}

/// Finds the losses that show without a list. A folder of an older version has none.
fn check_layout(paths: &BTreeSet<String>, pointer: Option<&[u8]>) -> Result<(), FolderDamage> {
    let generation = pointer.map_or(Some(0), snapshot::decode_pointer);
    let store = snapshot::directory("", generation.ok_or(FolderDamage::Undecodable(POINTER))?);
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

pub(crate) fn encode(listed: &BTreeSet<String>) -> Vec<u8> {
    listed.iter().fold(HEADER.to_owned(), |text, path| text + path + "\n").into_bytes()
}

fn decode(list: &[u8]) -> Option<BTreeSet<String>> {
    Some(str::from_utf8(list).ok()?.strip_prefix(HEADER)?.lines().map(str::to_owned).collect())
}

pub(crate) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// Replaces a file in the root of `fs`, atomically and durably.
///
/// # Errors
/// If the file system fails.
pub async fn replace_file<F: Fs>(fs: &F, name: &str, content: Vec<u8>) -> Result<F::File, FsError> {
    let new = format!("{name}.new");
    let file = fs.create_temporary(&new).await?;
    file.write_at(0, content).await.0?;
    file.sync_data().await?;
    fs.rename(&new, name).await?;
    fs.sync_dir("").await?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missing(paths: &str, list: Option<&str>, generation: Option<u64>) -> Option<String> {
        let paths = paths.split_whitespace().map(str::to_owned).collect();
        let pointer = generation.map(snapshot::encode_pointer);
        check(&paths, list.map(str::as_bytes), pointer.as_deref(), Bugs::NONE)
            .err()
            .map(|damage| damage.to_string())
    }

    #[test]
    fn listed_file_must_exist() {
        let list = |lines: &str| missing("a", Some(&format!("{HEADER}{lines}")), None);
        assert_eq!(list("a\n"), None);
        assert_eq!(list("a\nb\n").as_deref(), Some("b is missing"));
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
