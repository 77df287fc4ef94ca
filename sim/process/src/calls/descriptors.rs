//! Calls that create, copy, configure and close descriptors.

use std::ops::RangeInclusive;
use std::rc::Rc;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, SealFlag, fcntl};
use nix::libc;
use nix::sys::memfd::MFdFlags;

use super::arguments::{Fd, Flags, Variadic};
use super::terminal::TerminalRequest;
use super::{Call, Exception, Reply};
use crate::abi::{PAGE_BYTES, Ptr};
use crate::descriptor::{Counter, Description, Descriptor, Object};
use crate::files::{Content, Entry, Inode, OpenFile, Storage};
use crate::gap::Feature;
use crate::inotify::Inotify;
use crate::pipe::Pipe;
use crate::signal::Signal;

/// The flags that calls such as `pipe2` and `eventfd2` share with `open`.
pub(super) const CREATION_FLAGS: i32 = libc::O_CLOEXEC | libc::O_NONBLOCK;
/// The default of `fs.pipe-max-size`.
const PIPE_BYTES_MAX: u64 = 1 << 20;

// From `include/uapi/asm-generic/fcntl.h` and `include/uapi/linux/fcntl.h`.
const F_SETOWN_EX: i32 = 15;
const F_GETOWN_EX: i32 = 16;
const F_OWNER_PID: i32 = 1;
const F_OWNER_PGRP: i32 = 2;
const F_SET_RW_HINT: i32 = 1036;

impl Call<'_> {
    pub(super) fn close(&self, descriptor: Fd) -> Reply {
        let closed = self.thread.process.state.borrow_mut().descriptors.0.remove(&descriptor.0);
        closed.ok_or(Errno::EBADF)?.close(self.kernel, &self.thread.process);
        Ok(0)
    }

    /// Closes the descriptors that a condition selects.
    pub(super) fn close_all(&self, selects: impl Fn(i32, &Descriptor) -> bool) {
        let state = self.thread.process.state.borrow();
        let selected = Vec::from_iter(
            state
                .descriptors
                .0
                .iter()
                .filter(|(number, it)| selects(**number, it))
                .map(|(number, _)| *number),
        );
        drop(state);
        for number in selected {
            let _ = self.close(Fd(number));
        }
    }

    pub(super) fn close_range(&self, range: RangeInclusive<u32>, flags: Flags) -> Reply {
        flags.allow_only((libc::CLOSE_RANGE_CLOEXEC | libc::CLOSE_RANGE_UNSHARE) as i32)?;
        if range.is_empty() {
            return Err(Errno::EINVAL.into());
        }
        if !flags.has(libc::CLOSE_RANGE_CLOEXEC as i32) {
            self.close_all(|number, _| range.contains(&(number as u32)));
            return Ok(0);
        }
        for (number, descriptor) in &mut self.thread.process.state.borrow_mut().descriptors.0 {
            descriptor.closes_on_exec |= range.contains(&(*number as u32));
        }
        Ok(0)
    }

    fn is_within_limit(&self, number: i32) -> bool {
        (0..self.thread.process.limits().descriptors()).contains(&number)
    }

    pub(super) fn duplicate(&self, descriptor: Fd, lowest: i32, closes_on_exec: bool) -> Reply {
        let description = self.any_description(descriptor)?;
        if lowest != 0 && !self.is_within_limit(lowest) {
            return Err(Errno::EINVAL.into());
        }
        let number = self.free_descriptor(lowest)?;
        self.thread.process.state.borrow_mut().descriptors.set(number, description, closes_on_exec);
        Ok(number as u64)
    }

    /// `dup3`, or `dup2` without flags.
    pub(super) fn duplicate_onto(&self, descriptor: Fd, target: Fd, flags: Option<Flags>) -> Reply {
        flags.unwrap_or(Flags::NONE).allow_only(libc::O_CLOEXEC)?;
        let description = self.any_description(descriptor)?;
        let number = target.0;
        if !self.is_within_limit(number) {
            return Err(Errno::EBADF.into());
        }
        if number == descriptor.0 {
            return if flags.is_some() { Err(Errno::EINVAL.into()) } else { Ok(number as u64) };
        }
        let _ = self.close(target);
        let closes_on_exec = flags.is_some_and(|flags| flags.has(libc::O_CLOEXEC));
        self.thread.process.state.borrow_mut().descriptors.set(number, description, closes_on_exec);
        Ok(number as u64)
    }

    /// Returns the flag `FD_CLOEXEC` as it was, and sets it if a value is given.
    fn close_on_exec(&self, descriptor: Fd, value: Option<bool>) -> Reply {
        let mut state = self.thread.process.state.borrow_mut();
        let flag = &mut state.descriptors.get(descriptor.0)?.closes_on_exec;
        Ok(std::mem::replace(flag, value.unwrap_or(*flag)).into())
    }

    pub(super) async fn fcntl(&self, descriptor: Fd, command: i32, argument: Variadic) -> Reply {
        match command {
            libc::F_DUPFD => self.duplicate(descriptor, argument.int(), false),
            libc::F_DUPFD_CLOEXEC => self.duplicate(descriptor, argument.int(), true),
            libc::F_GETFD => self.close_on_exec(descriptor, None),
            libc::F_SETFD => {
                self.close_on_exec(descriptor, Some(argument.int() & libc::FD_CLOEXEC != 0)).map(|_| 0)
            }
            libc::F_GETFL => Ok(self.any_description(descriptor)?.flags.get() as u64),
            libc::F_GETLK..=libc::F_SETLKW | libc::F_OFD_GETLK..=libc::F_OFD_SETLKW => {
                self.lock_record(&*self.description(descriptor)?, command, argument.pointer()).await
            }
            _ => self.configure(&self.description(descriptor)?, command, argument),
        }
    }

    /// The commands of `fcntl` that concern the description, or its object.
    fn configure(&self, description: &Rc<Description>, command: i32, argument: Variadic) -> Reply {
        const SETTABLE: i32 =
            libc::O_APPEND | libc::O_NONBLOCK | libc::O_DIRECT | libc::O_ASYNC | libc::O_NOATIME;
        let owner = &description.owner;
        match (command, &description.object) {
            (libc::F_SETFL, _) => self.set_flags(description, SETTABLE, argument.int()),
            (libc::F_SETOWN, _) => owner.set(argument.int()),
            (F_SETOWN_EX, _) => {
                let [kind, id] = self.tracee.load(argument.pointer::<[i32; 2]>())?;
                owner.set(if kind == F_OWNER_PGRP { id.wrapping_neg() } else { id });
            }
            (libc::F_GETOWN, _) => return Ok(owner.get() as u64),
            (F_GETOWN_EX, _) => {
                let kind = if owner.get() < 0 { F_OWNER_PGRP } else { F_OWNER_PID };
                return self.put_required(argument.pointer(), [kind, owner.get().wrapping_abs()]);
            }
            // It hints at the lifetime of written data.
            (F_SET_RW_HINT, _) => {}
            (libc::F_GETPIPE_SZ, Object::Pipe { end, .. }) => return Ok(end.pipe.capacity.get() as u64),
            (libc::F_SETPIPE_SZ, Object::Pipe { end, .. }) => {
                let capacity = u64::from(argument.int() as u32).next_power_of_two().max(PAGE_BYTES);
                if capacity > PIPE_BYTES_MAX {
                    return Err(Errno::EPERM.into());
                }
                return Ok(end.pipe.resize(capacity as usize).map(|()| capacity)?);
            }
            (libc::F_GETPIPE_SZ | libc::F_SETPIPE_SZ, _) => return Err(Errno::EBADF.into()),
            (libc::F_ADD_SEALS, _) => {
                return seal(description, FcntlArg::F_ADD_SEALS(SealFlag::from_bits_retain(argument.int())));
            }
            (libc::F_GET_SEALS, _) => return seal(description, FcntlArg::F_GET_SEALS),
            _ => return Err(Exception::Lacks(Feature::FileCommand(command), Errno::EINVAL)),
        }
        Ok(0)
    }

    fn set_flags(&self, description: &Rc<Description>, mask: i32, flags: i32) {
        description.flags.update(|old| old & !mask | flags & mask);
        if description.has(libc::O_ASYNC) && !description.is_signalling.replace(true) {
            self.signal_events(description);
        }
    }

    /// Sends SIGIO to the owner of a description after each of its events (open(2), `O_ASYNC`).
    fn signal_events(&self, description: &Rc<Description>) {
        let kernel = Rc::clone(self.kernel);
        let thread = Rc::clone(self.thread);
        let mut edges = description.edges(&thread);
        let description = Rc::downgrade(description);
        drop(program::spawn(async move {
            let next = || description.upgrade().map(|it| (it.edges(&thread), it));
            let follow = || {
                let Some((now, description)) = next() else { return Some(()) };
                let has_input = description.readiness(&thread) & !(libc::POLLOUT | libc::POLLWRNORM) != 0;
                if std::mem::replace(&mut edges, now) != now && has_input && description.has(libc::O_ASYNC) {
                    let owner = description.owner.get();
                    for process in
                        kernel.all_processes().iter().filter(|it| it.id == owner || -it.group() == owner)
                    {
                        kernel.signal(process, Signal::of_kernel(libc::SIGIO));
                    }
                }
                None
            };
            kernel.changes.until(follow).await;
        }));
    }

    pub(super) fn ioctl(&self, descriptor: Fd, request: u32, argument: Variadic) -> Reply {
        let description = self.description(descriptor)?;
        let switch = |flag| {
            let is_on = self.tracee.load(argument.pointer::<i32>())? != 0;
            self.set_flags(&description, flag, if is_on { flag } else { 0 });
            Ok(0)
        };
        let put_count = |count: u64| self.put_required(argument.pointer(), count as u32);
        match (request as libc::Ioctl, &description.object) {
            (libc::FIOCLEX, _) => self.close_on_exec(descriptor, Some(true)).map(|_| 0),
            (libc::FIONCLEX, _) => self.close_on_exec(descriptor, Some(false)).map(|_| 0),
            (libc::FIONBIO, _) => switch(libc::O_NONBLOCK),
            (libc::FIOASYNC, _) => switch(libc::O_ASYNC),
            (libc::FIONREAD, Object::Pipe { end, .. }) => put_count(end.pipe.available() as u64),
            (libc::FIONREAD, Object::Inotify(inotify)) => put_count(inotify.available() as u64),
            (libc::FIONREAD, Object::File(file)) if file.is_regular() => {
                put_count(file.size().wrapping_sub(file.position.get()))
            }
            (_, object) => {
                if let Object::Socket(socket) = object
                    && let Some(reply) = self.socket_ioctl(socket, request, argument)
                {
                    return reply;
                }
                let unknown = Exception::Lacks(Feature::Ioctl(request), Errno::ENOTTY);
                self.ask_terminal(object, TerminalRequest::decode(request).ok_or(unknown)?, argument)
            }
        }
    }

    /// Installs two objects, each with its flags, and writes their descriptors.
    pub(super) fn install_pair(
        &self,
        descriptors: Ptr<[i32; 2]>,
        [first, second]: [(Object, i32); 2],
    ) -> Reply {
        self.free_descriptor(self.free_descriptor(0)? + 1)?;
        self.put_required(descriptors, [0; 2])?;
        let numbers = [self.install(first.0, first.1)?, self.install(second.0, second.1)?];
        self.put(descriptors, numbers.map(|number| number as i32))
    }

    pub(super) fn pipe(&self, descriptors: Ptr<[i32; 2]>, flags: Flags) -> Reply {
        let Flags(flags) = flags.allow_only(CREATION_FLAGS)?;
        let pipe = Pipe::new(self.kernel.next_inode(), &self.kernel.changes);
        let end = |access| (Object::Pipe { end: pipe.open(access), entry: None }, flags | access);
        self.install_pair(descriptors, [libc::O_RDONLY, libc::O_WRONLY].map(end))
    }

    pub(super) fn eventfd(&self, value: u32, flags: Flags) -> Reply {
        let is_semaphore = flags.allow_only(CREATION_FLAGS | libc::EFD_SEMAPHORE)?.has(libc::EFD_SEMAPHORE);
        let counter = Counter::default();
        counter.add(value.into());
        self.install(Object::Event { counter, is_semaphore }, flags.0 & CREATION_FLAGS | libc::O_RDWR)
    }

    pub(super) fn inotify(&self, flags: Flags) -> Reply {
        self.install(Object::Inotify(Inotify::new(&self.kernel.changes)), flags.allow_only(CREATION_FLAGS)?.0)
    }

    pub(super) fn memory_file(&self, name: Ptr<u8>, flags: Flags) -> Reply {
        let flags = flags.allow_only((libc::MFD_CLOEXEC | libc::MFD_ALLOW_SEALING) as i32)?;
        let mut label = std::ffi::OsString::from("memfd:");
        label.push(self.text(name)?);
        let kernel = self.kernel;
        let real = kernel.files.anonymous_file(MFdFlags::from_bits_retain(flags.0 as u32))?;
        let entry = Entry::unnamed(&kernel.files.root(), &label, Inode::anonymous(kernel.next_inode(), real));
        let file = OpenFile::new(kernel, entry, Content::Regular(Default::default()), true);
        let closing = if flags.has(libc::MFD_CLOEXEC as i32) { libc::O_CLOEXEC } else { 0 };
        self.install(Object::File(file), libc::O_RDWR | closing)
    }
}

/// The real kernel keeps and enforces the seals of a `memfd`.
fn seal(description: &Description, command: FcntlArg<'_>) -> Reply {
    match description.file().map(|file| file.entry.inode.storage()) {
        Some(Storage::Anonymous(real)) => Ok(fcntl(&*real, command)? as u64),
        _ => Err(Errno::EINVAL.into()),
    }
}
