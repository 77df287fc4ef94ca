//! The answers of a host, as a bundle stores them.
//!
//! The index is JSON. It has three lists: file metadata (`statuses`), folder entries (`listings`) and file hashes
//! (`contents`). The index also stores its own version (`format`), and the current folder (`working_folder`) and `PATH`
//! (`search_path`) of the user who packed the bundle.
//!
//! Each list entry is an array of a path and either `{"Ok": VALUE}` or `{"Err": ERRNO}`. The path is absolute, with
//! symbolic links resolved in all but its last component. A path that is not UTF-8 is written as `{"Unix": BYTES}`,
//! where `BYTES` is an array.
//!
//! | List | Value |
//! |---|---|
//! | `statuses` | `kind` (`file`, `folder` or `link`), `mode`, `modified` in seconds, `size`, and a link's `target` |
//! | `listings` | pairs of a name and a kind |
//! | `contents` | `size` and `sha256` |
//!
//! The index's field `images` maps each container image's digest to that image's own `statuses`, `listings` and
//! `contents`.
//!
//! The archive stores the host's files first, and then the images' files in digest order.
//!
//! An image's `statuses` differ from the host's in three ways. Each entry has an extra field `owner`, an array of the
//! user and the group. The field `kind` has an extra possible value, `fifo`. The entry of a hard-linked file has two
//! more fields: `links.count` is the number of paths to the file, and `links.first` is the first of those paths.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// `ENOENT` of Linux's `asm-generic/errno-base.h`. The two below are from there and from `errno.h` beside it.
pub(crate) const NOT_FOUND: i32 = 2;
pub(crate) const INVALID: i32 = 22;
pub(crate) const LINK_LOOP: i32 = 40;

/// The kinds of files that a run sees. Sockets, pipes and devices lead to the host's processes and hardware.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum EntryKind {
    /// A regular file.
    File,
    /// A folder.
    Folder,
    /// A symbolic link.
    Link,
    /// A named pipe of an image.
    Fifo,
}

/// The result of a look-up that does not follow a final link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Status {
    /// The kind of the file.
    pub kind: EntryKind,
    /// The bits of chmod(2).
    pub mode: u32,
    /// The time of the last write, in seconds since 1970. It is 0 for a folder of a machine.
    pub modified: i64,
    /// In bytes. It is 0 for a folder.
    pub size: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) target: Option<Name>,
    /// The user and the group. Only a file of an image has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<(u32, u32)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) links: Option<HardLinks>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HardLinks {
    pub(crate) count: u32,
    pub(crate) first: Name,
}

impl Status {
    /// If it is a file of an image with several names: their number, and the first of them.
    pub fn hard_links(&self) -> Option<(u32, &Path)> {
        self.links.as_ref().map(|links| (links.count, links.first.0.as_path()))
    }

    /// The target, if the file is a link.
    pub fn target(&self) -> Option<&Path> {
        self.target.as_ref().map(|target| target.0.as_path())
    }
}

/// A path that JSON can hold even if it is not UTF-8.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Spelling", into = "Spelling")]
pub(crate) struct Name(pub(crate) PathBuf);

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Spelling {
    Text(String),
    Bytes(OsString),
}

impl From<Spelling> for Name {
    fn from(spelling: Spelling) -> Self {
        match spelling {
            Spelling::Text(text) => Self(text.into()),
            Spelling::Bytes(bytes) => Self(bytes.into()),
        }
    }
}

impl From<Name> for Spelling {
    fn from(name: Name) -> Self {
        name.0.into_os_string().into_string().map_or_else(Self::Bytes, Self::Text)
    }
}

/// A failure has the number of its error.
pub(crate) type Answer<T> = Result<T, i32>;

pub(crate) fn error_number(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or(INVALID)
}

/// The answers to one kind of question, by the absolute path. A key of JSON must be text, so they are stored as pairs.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "Vec<(Name, Answer<T>)>", into = "Vec<(Name, Answer<T>)>")]
pub(crate) struct Answers<T: Clone>(pub(crate) BTreeMap<PathBuf, Answer<T>>);

impl<T: Clone> Default for Answers<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Clone> From<Vec<(Name, Answer<T>)>> for Answers<T> {
    fn from(pairs: Vec<(Name, Answer<T>)>) -> Self {
        Self(pairs.into_iter().map(|(path, answer)| (path.0, answer)).collect())
    }
}

impl<T: Clone> From<Answers<T>> for Vec<(Name, Answer<T>)> {
    fn from(answers: Answers<T>) -> Self {
        answers.0.into_iter().map(|(path, answer)| (Name(path), answer)).collect()
    }
}

pub(crate) type Listing = Vec<(Name, EntryKind)>;

/// The content of a file that a run has opened.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Content {
    pub(crate) size: u64,
    /// In hexadecimal.
    pub(crate) sha256: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) format: u32,
    pub(crate) working_folder: Name,
    pub(crate) search_path: Vec<Name>,
    #[serde(flatten)]
    pub(crate) machine: Tree,
    /// By their digests.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) images: BTreeMap<String, Tree>,
}

/// The answers about the files of a machine, or of one image.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tree {
    pub(crate) statuses: Answers<Status>,
    pub(crate) listings: Answers<Listing>,
    pub(crate) contents: Answers<Content>,
}

impl Index {
    pub(crate) fn tree(&mut self, image: Option<&str>) -> &mut Tree {
        match image {
            Some(digest) => self.images.entry(digest.to_owned()).or_default(),
            None => &mut self.machine,
        }
    }

    /// The files whose content follows in the bundle, in that order. Each has the digest of its image.
    pub(crate) fn files(&self) -> impl Iterator<Item = (Option<&str>, &Path, &Content)> {
        let images = self.images.iter().map(|(digest, tree)| (Some(digest.as_str()), tree));
        let trees = [(None, &self.machine)].into_iter().chain(images);
        trees.flat_map(|(image, tree)| tree.files().map(move |(path, content)| (image, path, content)))
    }
}

impl Tree {
    pub(crate) fn files(&self) -> impl Iterator<Item = (&Path, &Content)> {
        self.contents.0.iter().filter_map(|(path, answer)| Some((path.as_path(), answer.as_ref().ok()?)))
    }

    /// Whether the listing of its folder shows that a path did not exist.
    pub(crate) fn rules_out(&self, path: &Path) -> bool {
        let Some(Ok(listing)) = path.parent().and_then(|folder| self.listings.0.get(folder)) else {
            return false;
        };
        listing.iter().all(|(name, _)| Some(name.0.as_os_str()) != path.file_name())
    }
}
