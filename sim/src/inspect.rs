//! Looks at a node's disk from outside. Looking takes no time, meets no fault and leaves the digest alone.

use std::rc::Rc;

use contract::NodeId;

use crate::disk::attributes::Attributes;
use crate::disk::tree::SharedInode;
use crate::world::World;

/// A file or a folder, as its node would see it now.
#[derive(Clone)]
#[non_exhaustive]
pub struct DiskEntry {
    /// The path, without a leading slash.
    pub path: Rc<str>,
    /// `None` for a folder.
    pub file: Option<FileView>,
}

/// The current content of a file, flushed or not.
#[derive(Clone)]
pub struct FileView(SharedInode);

impl FileView {
    /// See [`SimFile::id`](crate::SimFile::id).
    pub fn id(&self) -> u64 {
        self.0.borrow().id
    }

    /// See [`SimFile::attributes`](crate::SimFile::attributes).
    pub fn attributes(&self) -> Option<Attributes> {
        self.0.borrow().attributes.as_deref().cloned()
    }

    /// Its size in bytes.
    pub fn size(&self) -> u64 {
        self.0.borrow().size()
    }

    /// Up to `len` bytes from an offset on.
    pub fn read(&self, offset: u64, len: usize) -> Vec<u8> {
        let inode = self.0.borrow();
        let mut bytes = vec![0; inode.available(offset, len)];
        inode.read(offset, &mut bytes);
        bytes
    }
}

impl<M> World<M> {
    /// All files and folders of a node. A folder comes before its entries.
    pub fn disk_entries(&self, node: NodeId) -> Vec<DiskEntry> {
        let tree = &self.kernel().state.borrow().disks[node.slot()].tree;
        let entry = |path: Rc<str>| DiskEntry { file: tree.file(&path).map(FileView), path };
        tree.below("").into_iter().map(entry).collect()
    }
}
