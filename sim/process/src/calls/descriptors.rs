//! Calls that create, copy, configure and close descriptors.

use std::ops::RangeInclusive;

use nix::errno::Errno;
use nix::libc;

use super::arguments::{Fd, Flags, Variadic};
use super::terminal::TerminalRequest;
use super::{Call, Exception, Reply};
use crate::abi::Ptr;
use crate::descriptor::{Counter, DESCRIPTORS_MAX, Descriptor, Object};
use crate::files::{Content, LockOwner, OpenFile};
use crate::gap::Feature;
use crate::pipe::{CAPACITY, pipe};

impl Call<'_> {
    pub(super) fn close(&self, descriptor: Fd) -> Reply {
        let closed = self.thread.process.state.borrow_mut().descriptors.0.remove(&descriptor.0);
        let closed = closed.ok_or(Errno::EBADF)?;
        // Closing any descriptor of a file releases all record locks that the process has on it.
        if let Object::File(OpenFile { content: Content::Volume(file), .. }) = &closed.description.object {
            file.inode.locks.borrow_mut().unlock(LockOwner::Process(self.thread.process.id), 0..u64::MAX);
            self.kernel.changes.announce();
        }
        closed.close();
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
        selected.into_iter().for_each(|number| drop(self.close(Fd(number))));
    }

    pub(super) fn close_range(&self, range: RangeInclusive<u32>, flags: Flags) -> Reply {
        if !flags.has(libc::CLOSE_RANGE_CLOEXEC as i32) {
            self.close_all(|number, _| range.contains(&(number as u32)));
            return Ok(0);
        }
        for (number, descriptor) in &mut self.thread.process.state.borrow_mut().descriptors.0 {
            descriptor.closes_on_exec |= range.contains(&(*number as u32));
        }
        Ok(0)
    }

    pub(super) fn duplicate(&self, descriptor: Fd, lowest: i32, closes_on_exec: bool) -> Reply {
        let description = self.description(descriptor)?;
        if !(0..DESCRIPTORS_MAX).contains(&lowest) {
            return Err(Errno::EINVAL.into());
        }
        Ok(self.thread.process.state.borrow_mut().descriptors.add(lowest, description, closes_on_exec)?
            as u64)
    }

    /// `dup3`, or `dup2` without flags.
    pub(super) fn duplicate_onto(&self, descriptor: Fd, target: Fd, flags: Option<Flags>) -> Reply {
        let description = self.description(descriptor)?;
        let number = target.0;
        if !(0..DESCRIPTORS_MAX).contains(&number) {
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
        /// A hint at the lifetime of written data (`linux/fcntl.h`).
        const F_SET_RW_HINT: i32 = 1036;
        const SETTABLE: i32 = libc::O_APPEND | libc::O_NONBLOCK | libc::O_DIRECT;
        let description = self.description(descriptor)?;
        match command {
            libc::F_DUPFD => self.duplicate(descriptor, argument.int(), false),
            libc::F_DUPFD_CLOEXEC => self.duplicate(descriptor, argument.int(), true),
            libc::F_GETFD => self.close_on_exec(descriptor, None),
            libc::F_SETFD => {
                self.close_on_exec(descriptor, Some(argument.int() & libc::FD_CLOEXEC != 0)).map(|_| 0)
            }
            libc::F_GETFL => Ok(description.flags.get() as u64),
            libc::F_SETFL => {
                if argument.int() & libc::O_ASYNC != 0 {
                    self.ignores(Feature::SignalDrivenIo);
                }
                description.flags.update(|flags| flags & !SETTABLE | argument.int() & SETTABLE);
                Ok(0)
            }
            F_SET_RW_HINT => Ok(0),
            libc::F_GETPIPE_SZ | libc::F_SETPIPE_SZ => Ok(CAPACITY as u64),
            command @ (libc::F_GETLK..=libc::F_SETLKW | libc::F_OFD_GETLK..=libc::F_OFD_SETLKW) => {
                self.lock_record(&description, command, argument.pointer()).await
            }
            _ => Err(Exception::Unsupported(Some("rare commands"))),
        }
    }

    pub(super) fn ioctl(&self, descriptor: Fd, request: u32, argument: Variadic) -> Reply {
        let description = self.description(descriptor)?;
        match (request as libc::Ioctl, &description.object) {
            (libc::FIOCLEX, _) => self.close_on_exec(descriptor, Some(true)).map(|_| 0),
            (libc::FIONCLEX, _) => self.close_on_exec(descriptor, Some(false)).map(|_| 0),
            (libc::FIONBIO, _) => {
                let flag =
                    if self.tracee.load(argument.pointer::<i32>())? == 0 { 0 } else { libc::O_NONBLOCK };
                description.flags.update(|flags| flags & !libc::O_NONBLOCK | flag);
                Ok(0)
            }
            (libc::FIONREAD, Object::Reader(pipe)) => self.put(argument.pointer(), pipe.available() as u32),
            (libc::FIONREAD, Object::Socket(socket)) => {
                self.put(argument.pointer(), socket.available() as u32)
            }
            (_, object) if let Some(request) = TerminalRequest::decode(request) => {
                self.ask_terminal(object, request, argument)
            }
            _ => Err(Exception::Lacks(Feature::Ioctl(request), Errno::ENOTTY)),
        }
    }

    /// Installs two objects, each with its flags, and writes their descriptors.
    pub(super) fn install_pair(
        &self,
        descriptors: Ptr<[i32; 2]>,
        [first, second]: [(Object, i32); 2],
    ) -> Reply {
        let numbers = [self.install(first.0, first.1)?, self.install(second.0, second.1)?];
        self.put(descriptors, numbers.map(|number| number as i32))
    }

    pub(super) fn pipe(&self, descriptors: Ptr<[i32; 2]>, Flags(flags): Flags) -> Reply {
        let (reader, writer) = pipe(&self.kernel.changes);
        self.install_pair(
            descriptors,
            [(Object::Reader(reader), flags), (Object::Writer(writer), flags | libc::O_WRONLY)],
        )
    }

    pub(super) fn eventfd(&self, value: u32, Flags(flags): Flags) -> Reply {
        let counter = Counter::default();
        counter.add(value.into());
        let is_semaphore = flags & libc::EFD_SEMAPHORE != 0;
        self.install(Object::Event { counter, is_semaphore }, flags & !libc::EFD_SEMAPHORE | libc::O_RDWR)
    }
}
