//! Changes of modes, owners and times. The rules are those of `setattr_prepare` in `fs/attr.c`.

use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;
use sim::Attributes;

use super::{Caller, Entry, Storage};
use crate::procfs::KernelFile;

/// One time in a call of utimensat(2).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimeChange {
    Now,
    Omitted,
    To(i64),
}

impl Caller<'_> {
    fn change_attributes(&self, entry: &Rc<Entry>, change: impl FnOnce(&mut Attributes)) -> nix::Result<()> {
        // Only a holder of the descriptor reaches such an object, so its attributes guard nothing.
        if matches!(entry.inode.storage(), Storage::Anonymous(_) | Storage::Kernel(KernelFile::Object(_))) {
            return Ok(());
        }
        let mut attributes = entry.inode.attributes();
        if attributes.user != self.credentials().user.effective {
            return Err(Errno::EPERM);
        }
        let file = entry.copy_up(self.base())?;
        change(&mut attributes);
        attributes.changed = self.kernel.wall() as i64;
        file.set_attributes(attributes);
        if let Some(volume) = &entry.inode.volume {
            volume.settle();
        }
        entry.notify(libc::IN_ATTRIB);
        Ok(())
    }

    pub(crate) fn set_mode(&self, entry: &Rc<Entry>, mode: u32) -> nix::Result<()> {
        if entry.inode.format == libc::S_IFLNK {
            return Err(Errno::EOPNOTSUPP);
        }
        self.change_attributes(entry, |attributes| attributes.mode = mode & 0o7777)
    }

    /// `None` leaves the owner or the group as it is.
    pub(crate) fn set_owner(
        &self,
        entry: &Rc<Entry>,
        user: Option<u32>,
        group: Option<u32>,
    ) -> nix::Result<()> {
        let before = entry.inode.attributes();
        let gives_away = user.is_some_and(|user| user != before.user);
        let own_group = self.credentials().group.effective;
        if gives_away || group.is_some_and(|group| group != before.group && group != own_group) {
            return Err(Errno::EPERM);
        }
        self.change_attributes(entry, |attributes| {
            attributes.group = group.unwrap_or(attributes.group);
            if !entry.inode.is_folder() {
                // Without the right to execute, the bit of the group once meant mandatory locking (chown(2)).
                let of_group = if attributes.mode & libc::S_IXGRP == 0 { 0 } else { libc::S_ISGID };
                attributes.mode &= !(libc::S_ISUID | of_group);
            }
        })
    }

    pub(crate) fn set_times(
        &self,
        entry: &Rc<Entry>,
        [accessed, modified]: [TimeChange; 2],
    ) -> nix::Result<()> {
        let apply = |change, time: &mut i64| match change {
            TimeChange::Now => *time = self.kernel.wall() as i64,
            TimeChange::To(new) => *time = new,
            TimeChange::Omitted => {}
        };
        if [accessed, modified] == [TimeChange::Omitted; 2] {
            return Ok(());
        }
        // Anyone who may write to a device may touch it.
        if entry.inode.format == libc::S_IFCHR && [accessed, modified] == [TimeChange::Now; 2] {
            return Ok(());
        }
        self.change_attributes(entry, |attributes| {
            apply(accessed, &mut attributes.accessed);
            apply(modified, &mut attributes.modified);
        })
    }
}
