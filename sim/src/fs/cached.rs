//! The reads and writes of a node whose [page cache](crate::disk::page_cache) has a limit.

use std::fmt::Write as _;
use std::ops::Range;
use std::rc::Rc;

use super::{DiskRequestStatus, SimFile, SimFs};
use crate::digest::{DigestEventKind, bytes_hash};
use crate::disk::DiskOperation;
use crate::disk::device::Access;
use crate::disk::inode::PAGE;
use crate::disk::page_cache::{Extent, LimitedCache};
use crate::disk::requests::DiskRequestFuture;

impl SimFs {
    /// Uses the node's page cache, if that has a limit.
    pub(super) fn with_cache<T>(&self, work: impl FnOnce(&mut LimitedCache) -> T) -> Option<T> {
        self.with(|state, node| state.disks[node].cache.as_deref_mut().map(work))
    }

    /// Hands the dirty pages of one file or of all to the device. Dropping the futures leaves the requests running.
    pub(super) fn write_back(&self, only: Option<u64>) -> Vec<DiskRequestFuture> {
        let extents = self.with_cache(|cache| cache.take_dirty(only)).unwrap_or_default();
        let submit = |Extent { file, pages }| {
            self.with(|state, node| {
                let path = state.disks[node].tree.path_of(file.borrow().id).unwrap_or_default();
                let (bytes, work) = (pages.len() * PAGE, DiskOperation::WriteBack { file, pages });
                match self.submit(state, Access::Write, bytes, work, &path) {
                    DiskRequestStatus::Waits(ticket) => return Some(ticket),
                    DiskRequestStatus::Done(work) => state.disks[node].complete(&work),
                }
                None
            })
        };
        let tickets = extents.into_iter().filter_map(submit);
        tickets.map(|ticket| DiskRequestFuture { kernel: Rc::clone(&self.kernel), ticket }).collect()
    }
}

impl SimFile {
    /// The bytes to fetch from the device for a read that misses the cache.
    pub(super) fn span_to_fetch(&self, offset: u64, len: usize) -> (u64, usize) {
        let missed = self.inode.borrow().cold_pages(offset, len);
        let window = missed.and_then(|missed| self.fs.with_cache(|cache| cache.window(&self.inode, missed)));
        let (offset, len) = window.map_or((offset, len), |pages| bytes_of(&pages));
        (offset, self.inode.borrow().available(offset, len))
    }

    /// Reads the pages that a write covers only in part, if they are not in memory.
    pub(super) async fn fetch_edges(&self, offset: u64, len: usize) {
        for edge in [offset, offset + len as u64].into_iter().filter(|edge| !edge.is_multiple_of(PAGE as u64))
        {
            let page = edge - edge % PAGE as u64;
            if self.inode.borrow().is_cold(page, 1) {
                let work = DiskOperation::Read { file: Rc::clone(&self.inode), offset: page, len: PAGE };
                let submitted =
                    self.fs.with(|state, _| self.fs.submit(state, Access::Read, PAGE, work, &self.path));
                self.fs.finish(submitted).await;
            }
        }
    }

    /// Applies a write in memory. It takes time only if too many pages are dirty.
    pub(super) async fn write_to_cache(&self, write: &DiskOperation) {
        let (offset, len) = self.apply_in_memory(write);
        self.dirty(offset, len).await;
    }

    /// Applies a write without the device. Returns its offset and length.
    pub(super) fn apply_in_memory(&self, write: &DiskOperation) -> (u64, usize) {
        let DiskOperation::Write { offset, data, .. } = write else {
            unreachable!("only a write can go to the page cache: {write:?}")
        };
        self.fs.with(|state, node| {
            let words = [state.now.0, state.code(node as u32), self.id(), *offset, bytes_hash(data)];
            state.digest.event(DigestEventKind::DiskRequest, words);
            state.trace(|state, line| {
                let node = state.address(node as u32);
                write!(line, "disk {node} caches {} at {offset}, {} bytes", self.path, data.len())
            });
            state.disks[node].complete(write);
        });
        (*offset, data.len())
    }

    /// Marks a part as dirty, and begins the write-back that this makes due.
    pub(super) async fn dirty(&self, offset: u64, len: usize) {
        let pages = self.inode.borrow().page_range(offset, len);
        let pressure = self.fs.with_cache(|cache| {
            cache.mark_dirty(&self.inode, pages);
            (cache.needs_write_back(), cache.throttles())
        });
        match pressure {
            Some((_, true)) => wait_for(self.fs.write_back(None)).await,
            Some((true, false)) => drop(self.fs.write_back(None)),
            _ => {}
        }
    }
}

pub(super) async fn wait_for(requests: Vec<DiskRequestFuture>) {
    for request in requests {
        request.await;
    }
}

fn bytes_of(pages: &Range<usize>) -> (u64, usize) {
    ((pages.start * PAGE) as u64, pages.len() * PAGE)
}
