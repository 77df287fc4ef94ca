//! Reports the changes of files to the guests that watch them (inotify(7)).

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::rc::{Rc, Weak};

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;

use crate::changes::Changes;
use crate::files::{Entry, Inode};

/// The default of `fs.inotify.max_queued_events`.
pub(crate) const QUEUED_EVENTS_MAX: usize = 16_384;

/// `struct inotify_event` of `include/uapi/linux/inotify.h`, up to its name.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct EventHeader {
    watch: i32,
    mask: u32,
    cookie: u32,
    name_bytes: u32,
}

/// One instance of `inotify_init`.
pub(crate) struct Inotify {
    /// Each as the guest reads it.
    events: RefCell<VecDeque<Vec<u8>>>,
    watched: RefCell<BTreeMap<i32, Weak<Inode>>>,
    last_id: Cell<i32>,
    pub(crate) edges: Cell<u64>,
    changes: Changes,
}

struct Watch {
    instance: Weak<Inotify>,
    id: i32,
    mask: u32,
}

/// The watches on one inode.
#[derive(Default)]
pub(crate) struct Watches(RefCell<Vec<Watch>>);

impl Inotify {
    pub(crate) fn new(changes: &Changes) -> Rc<Self> {
        Rc::new(Self {
            events: RefCell::default(),
            watched: RefCell::default(),
            last_id: Cell::new(0),
            edges: Cell::new(0),
            changes: changes.clone(),
        })
    }

    /// Adds or changes the watch on an inode, and returns its id.
    pub(crate) fn watch(self: &Rc<Self>, inode: &Rc<Inode>, mask: u32) -> nix::Result<i32> {
        let instance = Rc::downgrade(self);
        let mut watches = inode.watches.0.borrow_mut();
        if let Some(known) = watches.iter_mut().find(|watch| watch.instance.ptr_eq(&instance)) {
            if mask & libc::IN_MASK_CREATE != 0 {
                return Err(Errno::EEXIST);
            }
            known.mask = if mask & libc::IN_MASK_ADD == 0 { mask } else { known.mask | mask };
            return Ok(known.id);
        }
        self.last_id.update(|id| id + 1);
        let id = self.last_id.get();
        watches.push(Watch { instance, id, mask });
        self.watched.borrow_mut().insert(id, Rc::downgrade(inode));
        Ok(id)
    }

    pub(crate) fn unwatch(&self, id: i32) -> nix::Result<()> {
        let inode = self.watched.borrow().get(&id).ok_or(Errno::EINVAL)?.upgrade();
        if let Some(inode) = inode {
            inode.watches.0.borrow_mut().retain(|watch| !std::ptr::eq(watch.instance.as_ptr(), self));
        }
        self.end_watch(id);
        Ok(())
    }

    fn end_watch(&self, id: i32) {
        self.watched.borrow_mut().remove(&id);
        self.queue(id, libc::IN_IGNORED, 0, None);
    }

    fn queue(&self, watch: i32, mask: u32, cookie: u32, name: Option<&OsString>) {
        let mut events = self.events.borrow_mut();
        let event = match events.len() {
            ..QUEUED_EVENTS_MAX => encode(watch, mask, cookie, name),
            _ => encode(-1, libc::IN_Q_OVERFLOW, 0, None),
        };
        // Equal events in a row merge.
        if events.back() != Some(&event) {
            events.push_back(event);
            self.edges.update(|edges| edges + 1);
            self.changes.announce();
        }
    }

    pub(crate) fn has_events(&self) -> bool {
        !self.events.borrow().is_empty()
    }

    /// `FIONREAD`.
    pub(crate) fn available(&self) -> usize {
        self.events.borrow().iter().map(Vec::len).sum()
    }

    /// Takes as many whole events as fit.
    pub(crate) fn read(&self, len: usize) -> nix::Result<Vec<u8>> {
        let mut events = self.events.borrow_mut();
        if events.front().ok_or(Errno::EAGAIN)?.len() > len {
            return Err(Errno::EINVAL);
        }
        let mut bytes = Vec::new();
        while let Some(event) = events.pop_front_if(|event| bytes.len() + event.len() <= len) {
            bytes.extend(event);
        }
        Ok(bytes)
    }
}

fn encode(watch: i32, mask: u32, cookie: u32, name: Option<&OsString>) -> Vec<u8> {
    // Zeros pad a name to a multiple of the header's size (`round_event_name_len`).
    let name_bytes = name.map_or(0, |name| (name.len() + 1).next_multiple_of(size_of::<EventHeader>()));
    let mut bytes = bytes_of(&EventHeader { watch, mask, cookie, name_bytes: name_bytes as u32 }).to_vec();
    bytes.extend(name.map_or(&[][..], |name| name.as_bytes()));
    bytes.resize(size_of::<EventHeader>() + name_bytes, 0);
    bytes
}

impl Watches {
    /// Reports an event of the inode itself.
    pub(crate) fn notify(&self, event: u32) {
        self.report(event, 0, None);
    }

    fn report(&self, event: u32, cookie: u32, name: Option<&OsString>) {
        self.0.borrow_mut().retain(|watch| {
            let Some(instance) = watch.instance.upgrade() else { return false };
            if watch.mask & event & libc::IN_ALL_EVENTS == 0 {
                return true;
            }
            instance.queue(watch.id, event, cookie, name);
            let is_over = watch.mask & libc::IN_ONESHOT != 0;
            if is_over {
                instance.end_watch(watch.id);
            }
            !is_over
        });
    }

    /// The inode has lost its last name.
    pub(crate) fn end(&self) {
        self.notify(libc::IN_DELETE_SELF);
        for watch in self.0.take() {
            if let Some(instance) = watch.instance.upgrade() {
                instance.end_watch(watch.id);
            }
        }
    }
}

impl Entry {
    fn marked(&self, event: u32) -> u32 {
        if self.inode.is_folder() { event | libc::IN_ISDIR } else { event }
    }

    /// Reports an event to the watches on its folder.
    pub(crate) fn notify_folder(self: &Rc<Self>, event: u32, cookie: u32) {
        let folder = self.parent();
        if !folder.inode.watches.0.borrow().is_empty() && !Rc::ptr_eq(&folder, self) {
            folder.inode.watches.report(self.marked(event), cookie, Some(&self.name()));
        }
    }

    /// Reports an event to the watches on its folder, and then to its own.
    pub(crate) fn notify(self: &Rc<Self>, event: u32) {
        self.notify_folder(event, 0);
        self.inode.watches.notify(self.marked(event));
    }
}
