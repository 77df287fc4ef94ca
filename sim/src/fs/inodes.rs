//! The file system as a kernel needs it: handles of folders, attributes, unnamed files and holes.
//!
//! These operations take no time and meet no fault, so a kernel can check and change names in one step. The caller
//! does the checking: a path must lie in a folder that exists, and a rename must be one that Linux allows.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use super::{MetadataChange, SimFile, SimFs};
use crate::disk::attributes::{Attributes, FileKind};
use crate::disk::inode::PAGE;
use crate::disk::snapshot::DiskSnapshot;
use crate::disk::tree::SharedInode;

impl SimFs {
    pub(super) fn handle(&self, inode: SharedInode, path: &str) -> SimFile {
        let failures = Rc::new(Cell::new(inode.borrow().reported_failures()));
        let id = inode.borrow().id;
        let token = self.with(|state, node| state.disks[node].open_token(id));
        SimFile { fs: self.clone(), inode, path: path.into(), failures, _token: token }
    }

    /// A handle of a file or a folder.
    pub fn entry(&self, path: &str) -> Option<SimFile> {
        let inode = self.with(|state, node| state.disks[node].tree.inode(path))?;
        Some(self.handle(inode, path))
    }

    /// The names in a folder, sorted.
    pub fn names(&self, folder: &str) -> Vec<String> {
        self.with(|state, node| state.disks[node].tree.list(folder))
    }

    /// Creates a file or a folder at a free path. Its first content is as durable as its name.
    pub fn make(&self, path: &str, attributes: Attributes, content: &[u8]) -> SimFile {
        let inode = self.with(|state, node| {
            let disk = &mut state.disks[node];
            let inode = match attributes.kind {
                FileKind::Folder => disk.tree.create_folder(path),
                _ => disk.create(path, content),
            };
            inode.borrow_mut().attributes = Some(Box::new(attributes));
            let id = inode.borrow().id;
            self.record(state, MetadataChange::Create, id, 0, path);
            inode
        });
        self.handle(inode, path)
    }

    /// Creates a file without a name. Traces show it under `label`.
    pub fn make_unnamed(&self, label: &str, attributes: Attributes, content: &[u8]) -> SimFile {
        let inode = self.with(|state, node| state.disks[node].new_file(content));
        inode.borrow_mut().attributes = Some(Box::new(attributes));
        let file = self.handle(inode, label);
        self.with(|state, node| state.disks[node].unlinked(&file.inode));
        file
    }

    /// Removes the name of a file or of an empty folder.
    pub fn unlink(&self, path: &str) {
        self.with(|state, node| {
            state.disks[node].remove(path);
            self.record(state, MetadataChange::Remove, 0, 0, path);
        });
    }

    /// Renames a file or a folder. It replaces a file or an empty folder.
    pub fn move_entry(&self, from: &str, to: &str) {
        self.with(|state, node| {
            let disk = &mut state.disks[node];
            match disk.tree.file(from) {
                Some(file) => disk.rename(from, to, &file),
                None => disk.tree.move_subtrees(&[(from, to)]),
            }
            self.record(state, MetadataChange::Rename, 0, 0, to);
        });
    }

    /// Swaps two names in one change.
    pub fn exchange(&self, one: &str, other: &str) {
        self.with(|state, node| {
            state.disks[node].exchange(one, other);
            self.record(state, MetadataChange::Rename, 0, 0, other);
        });
    }

    /// Makes all changes of names and attributes durable. A disk that never crashes frees their history that way.
    pub fn commit_names(&self) {
        self.with(|state, node| {
            let tree = &mut state.disks[node].tree;
            tree.sync_ends(tree.position());
        });
    }

    /// Copies all files and folders, synced or not.
    pub fn snapshot(&self) -> DiskSnapshot {
        self.with(|state, node| state.disks[node].snapshot())
    }

    /// Fills the disk from a snapshot. The digest does not cover its content.
    ///
    /// # Panics
    /// If the disk has ever held a file.
    pub fn load(&self, snapshot: &DiskSnapshot) {
        self.with(|state, node| state.disks[node].load(snapshot));
    }

    /// The bytes of all files that are written or reserved. This visits every page.
    pub fn allocated_bytes(&self) -> u64 {
        self.with(|state, node| state.disks[node].tree.files().map(|it| it.borrow().allocated_bytes()).sum())
    }
}

impl SimFile {
    /// Another handle, which learns of failed syncs by itself. Traces show it under `path`.
    pub fn reopen(&self, path: &str) -> Self {
        let failures = Rc::new(Cell::new(self.inode.borrow().reported_failures()));
        Self { path: path.into(), failures, ..self.clone() }
    }

    /// Gives the file another name.
    pub fn link_as(&self, path: &str) {
        self.fs.with(|state, node| {
            let disk = &mut state.disks[node];
            disk.link(path, &self.inode);
            disk.keep_space_of(&self.inode);
            self.fs.record(state, MetadataChange::Link, self.id(), 0, path);
        });
    }

    /// `st_nlink`.
    pub fn links(&self) -> u32 {
        self.inode.borrow().links
    }

    /// `None` if it was made without any.
    pub fn attributes(&self) -> Option<Attributes> {
        self.inode.borrow().attributes.as_deref().cloned()
    }

    /// Sets the attributes as a change in the journal, which a power loss may undo.
    pub fn set_attributes(&self, attributes: Attributes) {
        self.fs.with(|state, node| state.disks[node].tree.set_attributes(&self.inode, attributes));
    }

    /// Sets the attributes outside the journal. That suits the times of a write, which order nothing.
    pub fn stamp(&self, attributes: Attributes) {
        self.inode.borrow_mut().attributes = Some(Box::new(attributes));
    }

    /// The first offset from this one on that lies in a page with content.
    pub fn next_data(&self, offset: u64) -> Option<u64> {
        self.inode.borrow().seek(offset, true)
    }

    /// The first offset from this one on that lies in a hole, or else the size.
    pub fn next_hole(&self, offset: u64) -> u64 {
        self.inode.borrow().seek(offset, false).unwrap_or(self.size())
    }

    /// Zeroes a range, and frees its whole pages. A power loss treats that as an overwrite.
    pub fn punch_hole(&self, bytes: Range<u64>) {
        let mut next = bytes.start;
        while let Some(start) = self.next_data(next).filter(|start| *start < bytes.end) {
            next = bytes.end.min((start + 1).next_multiple_of(PAGE as u64));
            self.store(start, &[0; PAGE][..(next - start) as usize]);
        }
        self.fs.with(|state, node| state.disks[node].free_pages(&mut self.inode.borrow_mut(), &bytes));
    }
}
