//! The names: directories and files by path, and the changes that no sync has made durable yet.
//!
//! Metadata is journalled in order, as in ext4 and XFS, so a power loss keeps a prefix of the unsynced changes. A
//! `sync_dir` makes the changes in its directory durable, and therefore all earlier ones. Later changes elsewhere may
//! still be lost.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::rc::Rc;

use super::attributes::Attributes;
use super::inode::Inode;

/// The number of the root. Folders count from there, so that the numbers of files do not depend on them.
const ROOT_ID: u64 = 1 << 31;

/// A file that names, handles and undoable changes share.
pub(crate) type SharedInode = Rc<RefCell<Inode>>;

#[derive(Clone, Debug)]
pub(crate) enum DirEntry {
    Directory(SharedInode),
    File(SharedInode),
}

impl DirEntry {
    fn inode(&self) -> &SharedInode {
        let (Self::Directory(inode) | Self::File(inode)) = self;
        inode
    }

    fn inode_mut(&mut self) -> &mut SharedInode {
        let (Self::Directory(inode) | Self::File(inode)) = self;
        inode
    }
}

/// One atomic change of names, or of attributes.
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
    /// An inode, and its previous attributes.
    old_attributes: Option<(SharedInode, Option<Box<Attributes>>)>,
}

/// One node's names. The root is the empty path.
#[derive(Clone, Debug)]
pub(crate) struct DirectoryTree {
    pub(super) root: SharedInode,
    /// How many folders were made.
    pub(super) folders: u64,
    nodes: BTreeMap<Rc<str>, DirEntry>,
    unsynced: VecDeque<DirectoryChange>,
    /// How many changes are durable.
    synced: u64,
}

impl Default for DirectoryTree {
    fn default() -> Self {
        let mut root = Inode::new(ROOT_ID);
        root.links = 2;
        Self {
            root: Rc::new(RefCell::new(root)),
            folders: 0,
            nodes: BTreeMap::new(),
            unsynced: VecDeque::new(),
            synced: 0,
        }
    }
}

/// The directory that a path is in.
pub(crate) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

impl DirectoryTree {
    pub(crate) fn is_directory(&self, path: &str) -> bool {
        path.is_empty() || matches!(self.nodes.get(path), Some(DirEntry::Directory(_)))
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

    /// The inode of a file or a folder.
    pub(crate) fn inode(&self, path: &str) -> Option<SharedInode> {
        if path.is_empty() { Some(&self.root) } else { self.nodes.get(path).map(DirEntry::inode) }.cloned()
    }

    /// The names right below a directory, sorted.
    pub(crate) fn list(&self, directory: &str) -> Vec<String> {
        let below = self.below(directory);
        let skip = if directory.is_empty() { 0 } else { directory.len() + 1 };
        below.iter().map(|path| &path[skip..]).filter(|name| !name.contains('/')).map(str::to_owned).collect()
    }

    /// All paths below a directory, sorted.
    pub(crate) fn below(&self, directory: &str) -> Vec<Rc<str>> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let from = (Bound::Included(prefix.as_str()), Bound::Unbounded);
        let paths = self.nodes.range::<str, _>(from).map(|(path, _)| path);
        paths.take_while(|path| path.starts_with(&prefix)).cloned().collect()
    }

    /// Binds or removes one name, and keeps the counts of links. Returns the name's previous target.
    fn bind(&mut self, path: &Rc<str>, node: Option<DirEntry>) -> Option<DirEntry> {
        if let Some(node) = &node {
            self.count_links(path, node, 1);
        }
        let before = match node {
            Some(node) => self.nodes.insert(Rc::clone(path), node),
            None => self.nodes.remove(path),
        };
        if let Some(before) = &before {
            self.count_links(path, before, -1);
        }
        before
    }

    fn count_links(&self, path: &str, node: &DirEntry, sign: i32) {
        let add = |inode: &SharedInode, count| {
            let links = &mut inode.borrow_mut().links;
            *links = links.saturating_add_signed(count);
        };
        match node {
            DirEntry::File(file) => add(file, sign),
            DirEntry::Directory(folder) => {
                add(folder, 2 * sign);
                if let Some(parent) = self.inode(parent(path)) {
                    add(&parent, sign);
                }
            }
        }
    }

    /// Binds or removes names in one atomic change.
    fn change(&mut self, after: Vec<(Rc<str>, Option<DirEntry>)>, flushes_first: Option<(SharedInode, u64)>) {
        let directory = |at: usize| Rc::from(parent(&after[at].0));
        let directories = [directory(0), directory(after.len() - 1)];
        let before =
            after.iter().map(|(path, node)| (Rc::clone(path), self.bind(path, node.clone()))).collect();
        self.unsynced.push_back(DirectoryChange {
            directories,
            before,
            after,
            flushes_first,
            old_attributes: None,
        });
    }

    pub(crate) fn create_folder(&mut self, path: &str) -> SharedInode {
        self.folders += 1;
        let folder = Rc::new(RefCell::new(Inode::new(ROOT_ID + self.folders)));
        self.create(path, DirEntry::Directory(Rc::clone(&folder)));
        folder
    }

    pub(crate) fn set_attributes(&mut self, inode: &SharedInode, attributes: Attributes) {
        let before = inode.borrow_mut().attributes.replace(Box::new(attributes));
        let old_attributes = Some((Rc::clone(inode), before));
        self.unsynced.push_back(DirectoryChange { old_attributes, ..DirectoryChange::default() });
        inode.borrow_mut().attributes_position = self.position();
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
            self.bind(&below, None);
        }
        self.bind(&path.into(), None);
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

    /// Moves each name to another in one change, a directory with all that it holds.
    pub(crate) fn move_subtrees(&mut self, moves: &[(&str, &str)]) {
        let mut new_paths = BTreeMap::<Rc<str>, Rc<str>>::new();
        for &(from, to) in moves {
            for path in self.below(from).into_iter().chain([from.into()]) {
                let moved = format!("{to}{}", &path[from.len()..]);
                new_paths.insert(path, moved.into());
            }
        }
        let added = new_paths.iter().map(|(old, new)| (Rc::clone(new), self.nodes.get(old).cloned()));
        let names = new_paths.keys().rev().map(|old| (Rc::clone(old), None)).chain(added).collect();
        // A sync of a directory under its new name must cover the changes that were made under the old one.
        for directory in self.unsynced.iter_mut().flat_map(|change| &mut change.directories) {
            if let Some(moved) = new_paths.get(directory) {
                *directory = Rc::clone(moved);
            }
        }
        self.change(names, None);
        let (from, to) = moves[0];
        let change = self.unsynced.back_mut().expect("a change was just added");
        change.directories = [parent(from).into(), parent(to).into()];
    }

    /// Issues a directory sync. Returns the number of changes that it covers, counted from the first ever made.
    pub(crate) fn sync_begins(&self, directory: &str) -> u64 {
        let last =
            self.unsynced.iter().rposition(|change| change.directories.iter().any(|d| **d == *directory));
        let of_attributes = self.inode(directory).map_or(0, |folder| folder.borrow().attributes_position);
        of_attributes.max(self.synced + last.map_or(0, |at| at as u64 + 1))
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
                self.bind(&path, before);
            }
            if let Some((inode, before)) = change.old_attributes {
                let mut inode = inode.borrow_mut();
                inode.attributes = before;
                inode.attributes_position = 0;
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
            self.bind(&path, node);
        }
        // A directory's removal may survive while the removal of its entries is lost. Drop those orphaned entries.
        let lost: Vec<_> =
            self.nodes.keys().filter(|path| !self.is_directory(parent(path))).cloned().collect();
        lost.iter().for_each(|path| drop(self.bind(path, None)));
        undone
    }

    /// Copies the tree with its files replaced. Calls `other` once per reachable file.
    pub(crate) fn with_files(&self, mut other: impl FnMut(&SharedInode) -> SharedInode) -> Self {
        let mut others: BTreeMap<u64, SharedInode> = BTreeMap::new();
        let replace = |inode: &mut SharedInode| {
            let id = inode.borrow().id;
            let copy = || if id >= ROOT_ID { Rc::new(RefCell::clone(inode)) } else { other(inode) };
            *inode = Rc::clone(others.entry(id).or_insert_with(copy));
        };
        let mut tree = self.clone();
        let named = tree.nodes.values_mut().map(DirEntry::inode_mut).chain([&mut tree.root]);
        let changed = tree.unsynced.iter_mut().flat_map(|change| {
            let names = change.before.iter_mut().chain(&mut change.after);
            let bound = names.filter_map(|(_, node)| node.as_mut().map(DirEntry::inode_mut));
            let flushed = change.flushes_first.as_mut().map(|(inode, _)| inode);
            bound.chain(flushed).chain(change.old_attributes.as_mut().map(|(inode, _)| inode))
        });
        named.chain(changed).for_each(replace);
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
            DirEntry::Directory(_) => None,
        })
    }

    /// Each linked file once.
    pub(crate) fn files(&self) -> impl Iterator<Item = &SharedInode> {
        self.named_files().map(|(_, inode)| inode)
    }
}
