//! The names: directories and files by path, and the changes that no sync has made durable yet.
//!
//! Metadata is journalled in order, as in ext4 and XFS, so a power loss keeps a prefix of the unsynced changes. A
//! `sync_dir` makes the changes in its directory durable, and therefore all earlier ones. Later changes elsewhere may
//! still be lost.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::rc::Rc;

use super::inode::Inode;

/// A file that names, handles and undoable changes share.
pub(crate) type SharedInode = Rc<RefCell<Inode>>;

#[derive(Clone, Debug)]
pub(crate) enum DirEntry {
    Directory,
    File(SharedInode),
}

/// One atomic change of names.
#[derive(Clone, Debug, Default)]
struct DirectoryChange {
    /// The directories whose entries changed.
    directories: [Rc<str>; 2],
    /// The names' previous targets, in the order of their change.
    before: Vec<(Rc<str>, Option<DirEntry>)>,
    /// Their new targets.
    after: Vec<(Rc<str>, Option<DirEntry>)>,
    /// A file and generation that the file system flushes before this change.
    flushes_first: Option<(SharedInode, u64)>,
}

/// One node's names. The root is the empty path.
#[derive(Clone, Debug, Default)]
pub(crate) struct DirectoryTree {
    nodes: BTreeMap<Rc<str>, DirEntry>,
    unsynced: VecDeque<DirectoryChange>,
    /// How many changes are durable.
    synced: u64,
}

/// The directory that a path is in.
pub(crate) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

impl DirectoryTree {
    pub(crate) fn is_directory(&self, path: &str) -> bool {
        path.is_empty() || matches!(self.nodes.get(path), Some(DirEntry::Directory))
    }

    pub(crate) fn exists(&self, path: &str) -> bool {
        path.is_empty() || self.nodes.contains_key(path)
    }

    pub(crate) fn file(&self, path: &str) -> Option<SharedInode> {
        match self.nodes.get(path) {
            Some(DirEntry::File(inode)) => Some(Rc::clone(inode)),
            _ => None,
        }
    }

    /// The names right below a directory, sorted.
    pub(crate) fn list(&self, directory: &str) -> Vec<String> {
        let below = self.below(directory).into_iter();
        let skip = if directory.is_empty() { 0 } else { directory.len() + 1 };
        below.map(|path| path[skip..].to_owned()).filter(|name| !name.contains('/')).collect()
    }

    /// All paths below a directory, sorted.
    pub(crate) fn below(&self, directory: &str) -> Vec<Rc<str>> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let from = (Bound::Included(prefix.as_str()), Bound::Unbounded);
        let paths = self.nodes.range::<str, _>(from).map(|(path, _)| path);
        paths.take_while(|path| path.starts_with(&prefix)).cloned().collect()
    }

    /// Binds or removes names in one atomic change.
    fn change(&mut self, names: Vec<(Rc<str>, Option<DirEntry>)>, flushes_first: Option<(SharedInode, u64)>) {
        let after = names.clone();
        let directory = |at: usize| Rc::from(parent(&names[at].0));
        let directories = [directory(0), directory(names.len() - 1)];
        let set = |(path, node): (Rc<str>, Option<DirEntry>)| {
            let before = match node {
                Some(node) => self.nodes.insert(Rc::clone(&path), node),
                None => self.nodes.remove(&path),
            };
            (path, before)
        };
        let before = names.into_iter().map(set).collect();
        self.unsynced.push_back(DirectoryChange { directories, before, after, flushes_first });
    }

    pub(crate) fn create(&mut self, path: &str, node: DirEntry) {
        self.change(vec![(path.into(), Some(node))], None);
    }

    pub(crate) fn remove(&mut self, path: &str) {
        self.change(vec![(path.into(), None)], None);
    }

    /// Drops a name and all below it for good. No change may be unsynced, or a power loss could bring a name back.
    pub(crate) fn lose(&mut self, path: &str) {
        assert!(self.unsynced.is_empty(), "a file can be lost only after a power loss");
        for below in self.below(path) {
            self.nodes.remove(&below);
        }
        self.nodes.remove(path);
    }

    /// With `flushes_first`, a rename over a file is durable only after the new content.
    pub(crate) fn rename(&mut self, from: &str, to: &str, file: SharedInode, flushes_first: bool) {
        let generation = (flushes_first && self.exists(to)).then(|| file.borrow_mut().mark());
        let flushes_first = generation.map(|generation| (Rc::clone(&file), generation));
        self.change(vec![(from.into(), None), (to.into(), Some(DirEntry::File(file)))], flushes_first);
    }

    /// One of a file's names, if it has any.
    pub(crate) fn path_of(&self, id: u64) -> Option<Rc<str>> {
        let is_it = |entry: &DirEntry| matches!(entry, DirEntry::File(file) if file.borrow().id == id);
        self.nodes.iter().find(|(_, entry)| is_it(entry)).map(|(path, _)| Rc::clone(path))
    }

    /// Moves a directory with all that it holds, in one change.
    pub(crate) fn rename_directory(&mut self, from: &str, to: &str) {
        let moved = |path: &str| Rc::<str>::from(format!("{to}{}", &path[from.len()..]));
        let old: Vec<Rc<str>> = [Rc::from(from)].into_iter().chain(self.below(from)).collect();
        let new = old.iter().map(|path| (moved(path), self.nodes.get(path).cloned()));
        let names = old.iter().rev().map(|path| (Rc::clone(path), None)).chain(new).collect();
        // A sync of a directory under its new name must cover the changes that were made under the old one.
        for directory in self.unsynced.iter_mut().flat_map(|change| &mut change.directories) {
            if old.contains(directory) {
                *directory = moved(directory);
            }
        }
        self.change(names, None);
        let change = self.unsynced.back_mut().expect("a change was just added");
        change.directories = [parent(from).into(), parent(to).into()];
    }

    /// Issues a directory sync. Returns the number of changes that it covers, counted from the first ever made.
    pub(crate) fn sync_begins(&self, directory: &str) -> u64 {
        let last =
            self.unsynced.iter().rposition(|change| change.directories.iter().any(|d| **d == *directory));
        self.synced + last.map_or(0, |at| at as u64 + 1)
    }

    /// A sync completed.
    pub(crate) fn sync_ends(&mut self, covered: u64) {
        while self.synced < covered {
            let change = self
                .unsynced
                .pop_front()
                .expect("a directory sync cannot cover more changes than are unsynced");
            if let Some((file, generation)) = change.flushes_first {
                file.borrow_mut().flush_ends(generation);
            }
            self.synced += 1;
        }
    }

    /// Makes the latest change durable that has given the file a name.
    pub(crate) fn sync_name_of(&mut self, file: &SharedInode) {
        let is_it =
            |entry: &Option<DirEntry>| matches!(entry, Some(DirEntry::File(it)) if Rc::ptr_eq(it, file));
        if let Some(at) =
            self.unsynced.iter().rposition(|change| change.after.iter().any(|(_, it)| is_it(it)))
        {
            self.sync_ends(self.synced + at as u64 + 1);
        }
    }

    /// How many changes a power loss may undo.
    pub(crate) fn unsynced(&self) -> u64 {
        self.unsynced.len() as u64
    }

    /// How many changes are durable.
    pub(crate) fn committed(&self) -> u64 {
        self.synced
    }

    /// How many changes there have been.
    pub(crate) fn position(&self) -> u64 {
        self.synced + self.unsynced()
    }

    /// Adds a change without names, which orders a file's metadata among them. Returns the position after it.
    pub(crate) fn add_entry(&mut self) -> u64 {
        self.unsynced.push_back(DirectoryChange::default());
        self.position()
    }

    /// Applies a power loss that keeps only the first `survive` unsynced changes. Returns how many changes of names it
    /// undoes.
    pub(crate) fn power_loss(&mut self, survive: u64) -> u64 {
        let undone =
            self.unsynced.range(survive as usize..).filter(|change| !change.after.is_empty()).count();
        while self.unsynced() > survive {
            let change = self
                .unsynced
                .pop_back()
                .expect("the list of unsynced changes cannot be empty while its length exceeds `survive`");
            for (path, before) in change.before.into_iter().rev() {
                match before {
                    Some(node) => self.nodes.insert(path, node),
                    None => self.nodes.remove(&path),
                };
            }
        }
        self.sync_ends(self.synced + survive);
        for file in self.files() {
            file.borrow_mut().apply_commits(self.synced);
        }
        undone as u64
    }

    /// Applies a power loss without ordering guarantees. `survives` decides for each changed name whether the change is
    /// kept. Returns how many are undone.
    pub(crate) fn power_loss_in_any_order(&mut self, mut survives: impl FnMut(u64) -> bool) -> u64 {
        let after: Vec<_> = self.unsynced.iter().flat_map(|change| change.after.clone()).collect();
        self.power_loss(0);
        let mut undone = 0;
        for (number, (path, node)) in (0..).zip(after) {
            let has_parent = node.is_none() || self.is_directory(parent(&path));
            if !survives(number) || !has_parent {
                undone += 1;
                continue;
            }
            match node {
                Some(node) => self.nodes.insert(path, node),
                None => self.nodes.remove(&path),
            };
        }
        // A directory's removal may survive while the removal of its entries is lost. Drop those orphaned entries.
        let lost: Vec<_> =
            self.nodes.keys().filter(|path| !self.is_directory(parent(path))).cloned().collect();
        lost.iter().for_each(|path| drop(self.nodes.remove(path)));
        undone
    }

    /// Copies the tree with its files replaced. Calls `other` once per reachable file.
    pub(crate) fn with_files(&self, mut other: impl FnMut(&SharedInode) -> SharedInode) -> Self {
        let mut others: BTreeMap<u64, SharedInode> = BTreeMap::new();
        let mut file = |old: &SharedInode| {
            let id = old.borrow().id;
            Rc::clone(others.entry(id).or_insert_with(|| other(old)))
        };
        let mut node = |node: &mut DirEntry| {
            if let DirEntry::File(inode) = node {
                *inode = file(inode);
            }
        };
        let mut tree = self.clone();
        tree.nodes.values_mut().for_each(&mut node);
        for change in &mut tree.unsynced {
            change
                .before
                .iter_mut()
                .chain(&mut change.after)
                .filter_map(|(_, n)| n.as_mut())
                .for_each(&mut node);
        }
        for (inode, _) in tree.unsynced.iter_mut().filter_map(|change| change.flushes_first.as_mut()) {
            *inode = file(inode);
        }
        tree
    }

    /// How many name bindings the unsynced changes affect.
    pub(crate) fn unsynced_names(&self) -> u64 {
        self.unsynced.iter().map(|change| change.after.len() as u64).sum()
    }

    /// Each linked file once, with its first name.
    pub(crate) fn named_files(&self) -> impl Iterator<Item = (&Rc<str>, &SharedInode)> {
        let mut seen = BTreeSet::new();
        self.nodes.iter().filter_map(move |(path, node)| match node {
            DirEntry::File(inode) => seen.insert(inode.borrow().id).then_some((path, inode)),
            DirEntry::Directory => None,
        })
    }

    /// Each linked file once.
    pub(crate) fn files(&self) -> impl Iterator<Item = &SharedInode> {
        self.named_files().map(|(_, inode)| inode)
    }
}
