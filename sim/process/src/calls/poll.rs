//! `epoll`, `poll` and `select`.

use nix::errno::Errno;
use nix::libc;

use super::{Call, Exception, Reply, never_restart};
use crate::descriptor::{DESCRIPTORS_MAX, Object};
use crate::epoll::Epoll;

/// After this many empty polls in a row, a thread counts as busy waiting.
const BUSY_POLLS: u32 = 32;
/// The nanoseconds for which each further one may wait.
const BUSY_WAIT_NANOS: u64 = 1_000_000;

impl Call<'_> {
    /// A busy loop would take a million calls for each simulated second. So its polls wait a little, as if the thread
    /// had lost its core. An event still ends that wait at once.
    async fn wait_for_events<T>(
        &self,
        deadline: Option<u64>,
        ready: impl FnMut() -> Option<T>,
    ) -> Result<Option<T>, Exception> {
        let now = self.kernel.now();
        let is_instant = deadline.is_some_and(|deadline| deadline <= now);
        let deadline =
            if is_instant && self.empty_polls >= BUSY_POLLS { Some(now + BUSY_WAIT_NANOS) } else { deadline };
        let events = self.wait(deadline, ready).await.map_err(never_restart)?;
        if is_instant && events.is_none() {
            self.thread.empty_polls.set(self.empty_polls.saturating_add(1));
        }
        Ok(events)
    }

    pub(super) fn epoll_create(&self, flags: u64) -> Reply {
        self.install(Object::Epoll(Epoll::default()), flags as i32 | libc::O_RDWR)
    }

    pub(super) fn epoll_ctl(&self, epoll: u64, operation: u64, descriptor: u64, address: u64) -> Reply {
        let (description, target) = (self.description(epoll)?, self.description(descriptor)?);
        let Object::Epoll(epoll) = &description.object else { return Err(Errno::EINVAL.into()) };
        // `struct epoll_event` is packed on x86-64.
        let (events, [data]) = match operation as i32 {
            libc::EPOLL_CTL_DEL => (0, [0]),
            _ => (self.tracee.read_int(address)?, self.tracee.read_words(address + 4)?),
        };
        epoll.control(operation as i32, descriptor as i32, &target, events as u32, data)?;
        self.kernel.changes.announce();
        Ok(0)
    }

    pub(super) async fn epoll_wait(
        &self,
        epoll: u64,
        address: u64,
        most: u64,
        deadline: Option<u64>,
    ) -> Reply {
        let description = self.description(epoll)?;
        let (Object::Epoll(epoll), Ok(most @ 1..)) = (&description.object, usize::try_from(most as i32))
        else {
            return Err(Errno::EINVAL.into());
        };
        let ready = || Some(epoll.take_events(self.thread, most)).filter(|events| !events.is_empty());
        let events = self.wait_for_events(deadline, ready).await?.unwrap_or_default();
        let bytes = events
            .iter()
            .flat_map(|(events, data)| events.to_le_bytes().into_iter().chain(data.to_le_bytes()));
        self.scatter(&[(address, u64::MAX)], &Vec::from_iter(bytes)).map(|_| events.len() as u64)
    }

    fn readiness(&self, descriptor: i32) -> i16 {
        self.description(descriptor as u64)
            .map_or(libc::POLLNVAL, |description| description.readiness(self.thread))
    }

    pub(super) async fn poll(&self, address: u64, count: u64, deadline: Option<u64>) -> Reply {
        if count > DESCRIPTORS_MAX as u64 {
            return Err(Errno::EINVAL.into());
        }
        // A `struct pollfd` has the descriptor, the wanted events and the events that hold.
        let mut bytes = self.tracee.read(address, 8 * count as usize)?;
        let test = || {
            let mut ready = 0;
            for [a, b, c, d, low, high, result @ ..] in bytes.as_chunks_mut::<8>().0 {
                let (descriptor, wanted) =
                    (i32::from_le_bytes([*a, *b, *c, *d]), i16::from_le_bytes([*low, *high]));
                let always = libc::POLLERR | libc::POLLHUP | libc::POLLNVAL;
                let events = if descriptor < 0 { 0 } else { self.readiness(descriptor) & (wanted | always) };
                (*result, ready) = (events.to_le_bytes(), ready + u64::from(events != 0));
            }
            (ready > 0).then_some(ready)
        };
        let ready = self.wait_for_events(deadline, test).await?;
        self.put(address, &bytes).map(|_| ready.unwrap_or(0))
    }

    /// `sets` holds the addresses of the sets for reading, writing and exceptions.
    pub(super) async fn select(&self, count: u64, sets: [u64; 3], deadline: Option<u64>) -> Reply {
        const EVENTS: [i16; 3] =
            [libc::POLLIN | libc::POLLHUP | libc::POLLERR, libc::POLLOUT | libc::POLLERR, libc::POLLPRI];
        let count = usize::try_from((count as i32).min(DESCRIPTORS_MAX)).map_err(|_| Errno::EINVAL)?;
        let (len, mut wanted) = (count.div_ceil(64) * 8, Vec::new());
        for (set, address) in sets.into_iter().enumerate().filter(|(_, address)| *address != 0) {
            let bits = self.tracee.read(address, len)?;
            wanted.extend(
                (0..count)
                    .filter(|number| bits[number / 8] >> (number % 8) & 1 != 0)
                    .map(|number| (set, number)),
            );
        }
        wanted.iter().try_for_each(|(_, number)| self.description(*number as u64).map(drop))?;
        let test = || {
            let ready =
                wanted.iter().filter(|(set, number)| self.readiness(*number as i32) & EVENTS[*set] != 0);
            Some(Vec::from_iter(ready)).filter(|ready| !ready.is_empty())
        };
        let ready = self.wait_for_events(deadline, test).await?.unwrap_or_default();
        let mut results = [(); 3].map(|()| vec![0; len]);
        ready.iter().for_each(|(set, number)| results[*set][number / 8] |= 1 << (number % 8));
        sets.into_iter().zip(results).try_for_each(|(address, bits)| self.put(address, &bits).map(drop))?;
        Ok(ready.len() as u64)
    }
}
