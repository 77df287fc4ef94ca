//! `epoll`, `poll` and `select`.

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Array, Fd, Flags};
use super::{Call, Exception, Reply, never_restart};
use crate::abi::{Ptr, TimeStruct};
use crate::descriptor::Object;
use crate::epoll::{Epoll, EpollEvent};

/// `struct pollfd` of `include/uapi/asm-generic/poll.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct PollFd {
    pub(crate) descriptor: i32,
    wanted: i16,
    ready: i16,
}
const _: () = assert!(size_of::<PollFd>() == size_of::<libc::pollfd>());

impl Call<'_> {
    async fn wait_for_events<T>(
        &self,
        deadline: Option<u64>,
        ready: impl FnMut() -> Option<T>,
    ) -> Result<Option<T>, Exception> {
        let scheduler = &self.kernel.scheduler;
        let is_instant = deadline.is_some_and(|deadline| deadline <= self.kernel.now());
        let deadline =
            if is_instant { Some(scheduler.deadline_of_poll(self.kernel, self.thread)) } else { deadline };
        let events = self.wait(deadline, ready).await.map_err(never_restart)?;
        if is_instant && events.is_none() {
            scheduler.note_empty_poll(self.thread);
        }
        Ok(events)
    }

    pub(super) fn epoll_create(&self, flags: Flags) -> Reply {
        self.install(Object::Epoll(Epoll::default()), flags.allow_only(libc::O_CLOEXEC)?.0 | libc::O_RDWR)
    }

    pub(super) fn epoll_ctl(
        &self,
        epoll: Fd,
        operation: i32,
        descriptor: Fd,
        event: Ptr<EpollEvent>,
    ) -> Reply {
        let description = self.description(epoll)?;
        let target = self.description(descriptor)?;
        let Object::Epoll(epoll) = &description.object else { return Err(Errno::EINVAL.into()) };
        let event =
            if operation == libc::EPOLL_CTL_DEL { EpollEvent::zeroed() } else { self.tracee.load(event)? };
        epoll.control(operation, descriptor.0, &target, event)?;
        self.kernel.changes.announce();
        Ok(0)
    }

    pub(super) async fn epoll_wait(
        &self,
        epoll: Fd,
        room: Array<EpollEvent>,
        deadline: Option<u64>,
    ) -> Reply {
        let description = self.description(epoll)?;
        let (Object::Epoll(epoll), Ok(most @ 1..)) =
            (&description.object, usize::try_from(room.count as i32))
        else {
            return Err(Errno::EINVAL.into());
        };
        let ready = || Some(epoll.take_events(self.thread, most)).filter(|events| !events.is_empty());
        let events = self.wait_for_events(deadline, ready).await?.unwrap_or_default();
        if !events.is_empty() {
            self.tracee.write(room.first.address, bytemuck::cast_slice(&events))?;
        }
        Ok(events.len() as u64)
    }

    fn readiness(&self, descriptor: i32) -> i16 {
        self.description(Fd(descriptor))
            .map_or(libc::POLLNVAL, |description| description.readiness(self.thread))
    }

    pub(super) async fn poll(&self, list: Array<PollFd>, deadline: Option<u64>) -> Reply {
        if list.count as u32 > self.thread.process.limits().descriptors() as u32 {
            return Err(Errno::EINVAL.into());
        }
        let mut entries = self.tracee.load_all(list.first, list.count as u32 as usize)?;
        let test = || {
            let mut ready = 0;
            for entry in &mut entries {
                let wanted = entry.wanted | libc::POLLERR | libc::POLLHUP | libc::POLLNVAL;
                entry.ready =
                    if entry.descriptor < 0 { 0 } else { self.readiness(entry.descriptor) & wanted };
                ready += u64::from(entry.ready != 0);
            }
            (ready > 0).then_some(ready)
        };
        let ready = self.wait_for_events(deadline, test).await?;
        self.put_all(list.first, &entries).map(|_| ready.unwrap_or(0))
    }

    /// `sets` holds the addresses of the sets for reading, writing and exceptions. Linux leaves the remaining time in the
    /// timeout (select(2)).
    pub(super) async fn select(
        &self,
        count: i32,
        sets: [Ptr<u8>; 3],
        timeout: Ptr<impl TimeStruct>,
    ) -> Reply {
        let deadline = self.after(timeout)?;
        let selected = self.select_until(count, sets, deadline).await;
        // A timeout in read-only memory is no error.
        let _ = self.put_time(timeout, deadline.unwrap_or(0).saturating_sub(self.kernel.now()));
        selected
    }

    async fn select_until(&self, count: i32, sets: [Ptr<u8>; 3], deadline: Option<u64>) -> Reply {
        const EVENTS: [i16; 3] =
            [libc::POLLIN | libc::POLLHUP | libc::POLLERR, libc::POLLOUT | libc::POLLERR, libc::POLLPRI];
        // Linux looks no further than its table of descriptors, which has at least this size.
        let highest =
            self.thread.process.state.borrow().descriptors.0.keys().next_back().copied().unwrap_or(0);
        let count = usize::try_from(count.min(libc::FD_SETSIZE.max(highest as usize + 1) as i32))
            .map_err(|_| Errno::EINVAL)?;
        let len = count.div_ceil(64) * 8;
        let mut wanted = Vec::new();
        for (set, address) in sets.into_iter().enumerate().filter(|(_, address)| !address.is_null()) {
            let bits = self.tracee.load_all(address, len)?;
            wanted.extend(
                (0..count)
                    .filter(|number| bits[number / 8] >> (number % 8) & 1 != 0)
                    .map(|number| (set, number)),
            );
        }
        for (_, number) in &wanted {
            self.description(Fd(*number as i32))?;
        }
        let test = || {
            let ready =
                wanted.iter().filter(|(set, number)| self.readiness(*number as i32) & EVENTS[*set] != 0);
            Some(Vec::from_iter(ready)).filter(|ready| !ready.is_empty())
        };
        let ready = self.wait_for_events(deadline, test).await?.unwrap_or_default();
        let mut results = [(); 3].map(|()| vec![0; len]);
        for (set, number) in &ready {
            results[*set][number / 8] |= 1 << (number % 8);
        }
        for (address, bits) in sets.into_iter().zip(results) {
            self.put_all(address, &bits)?;
        }
        Ok(ready.len() as u64)
    }
}
