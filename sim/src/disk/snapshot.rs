//! A copy of a disk's files that other worlds can start from, on any thread.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::Disk;
use super::attributes::Attributes;
use super::inode::{Inode, Page};
use super::tree::DirEntry;

/// The files and folders of a disk, all durable. It shares its pages with the disks that hold it, until they write.
#[derive(Debug)]
pub struct DiskSnapshot {
    root_attributes: Option<Box<Attributes>>,
    /// A folder comes before its entries.
    names: Vec<SavedName>,
    inodes: BTreeMap<u64, Inode>,
    /// How many of each were ever made. The numbers of new ones follow.
    files: u64,
    folders: u64,
}

#[derive(Debug)]
struct SavedName {
    path: String,
    inode: u64,
    is_folder: bool,
}

impl DiskSnapshot {
    /// The bytes of all files that are written or reserved.
    pub fn bytes(&self) -> u64 {
        self.inodes.values().map(Inode::allocated_bytes).sum()
    }
}

/// A copy without names, and without a history that a power loss could return to.
fn durable_copy(inode: &Inode) -> Inode {
    let mut copy = Inode::new(inode.id);
    copy.size = inode.size;
    copy.pages =
        inode.pages.iter().map(|it| Page { content: it.content.clone(), ..Page::default() }).collect();
    copy.position = inode.position;
    copy.reserved.clone_from(&inode.reserved);
    copy.attributes.clone_from(&inode.attributes);
    copy
}

impl Disk {
    pub(crate) fn snapshot(&self) -> DiskSnapshot {
        let mut names = Vec::new();
        let mut inodes = BTreeMap::new();
        for path in self.tree.below("") {
            let inode = self.tree.inode(&path).expect("a listed path exists");
            let inode = inode.borrow();
            inodes.entry(inode.id).or_insert_with(|| durable_copy(&inode));
            names.push(SavedName {
                path: path.to_string(),
                inode: inode.id,
                is_folder: self.tree.is_directory(&path),
            });
        }
        let root_attributes = self.tree.root.borrow().attributes.clone();
        DiskSnapshot { root_attributes, names, inodes, files: self.files, folders: self.tree.folders }
    }

    pub(crate) fn load(&mut self, snapshot: &DiskSnapshot) {
        assert!(self.files == 0, "a snapshot can be loaded only onto an unused disk");
        self.files = snapshot.files;
        self.tree.folders = snapshot.folders;
        self.tree.root.borrow_mut().attributes.clone_from(&snapshot.root_attributes);
        let mut inodes = BTreeMap::new();
        for (id, mut inode) in snapshot.inodes.clone() {
            // A limited cache evicts only the pages that it has seen come in.
            if self.cache.is_some() {
                (0..inode.pages.len()).for_each(|page| inode.evict_page(page));
            }
            inodes.insert(id, Rc::new(RefCell::new(inode)));
        }
        for SavedName { path, inode, is_folder } in &snapshot.names {
            let entry = if *is_folder { DirEntry::Directory } else { DirEntry::File };
            self.tree.create(path, entry(Rc::clone(&inodes[inode])));
        }
        self.tree.sync_ends(self.tree.position());
    }
}
