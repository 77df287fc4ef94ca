//! The core on which a run stays.

use std::cell::RefCell;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::rc::{Rc, Weak};

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

use crate::arch::traps::GuestTraps;

thread_local! {
    static CURRENT: RefCell<Weak<CorePin>> = const { RefCell::new(Weak::new()) };
}

/// Keeps this thread and the guests that it starts on one core. A stop then wakes no other core, which halves its cost.
pub(crate) struct CorePin {
    before: CpuSet,
    seat: RefCell<Option<UnixDatagram>>,
    /// They matter only while the thread and its guests share a core.
    _traps: Option<GuestTraps>,
}

impl CorePin {
    /// The pin that the machines of this thread share. `None` if the kernel refuses, which only costs speed.
    pub(crate) fn shared() -> Option<Rc<Self>> {
        CURRENT.with_borrow(Weak::upgrade).or_else(|| {
            let pin = Rc::new(Self::new().ok()?);
            CURRENT.set(Rc::downgrade(&pin));
            Some(pin)
        })
    }

    fn new() -> io::Result<Self> {
        let before = sched_getaffinity(Pid::from_raw(0))?;
        let seat = RefCell::new(Some(move_to_a_seat(&before)?));
        Ok(Self { before, seat, _traps: GuestTraps::new() })
    }

    /// Frees this thread's core, because its guests will not run again.
    pub(super) fn vacate() {
        if let Some(pin) = CURRENT.with_borrow(Weak::upgrade) {
            pin.seat.take();
            let _ = sched_setaffinity(Pid::from_raw(0), &pin.before);
        }
    }

    /// Takes a core again after [`vacate`](Self::vacate). The guests must follow.
    pub(super) fn occupy() {
        if let Some(pin) = CURRENT.with_borrow(Weak::upgrade) {
            pin.seat.replace(move_to_a_seat(&pin.before).ok());
        }
    }
}

impl Drop for CorePin {
    fn drop(&mut self) {
        let _ = sched_setaffinity(Pid::from_raw(0), &self.before);
    }
}

/// Pins this thread to one of some cores.
fn move_to_a_seat(cores: &CpuSet) -> io::Result<UnixDatagram> {
    let current = sched_getcpu()?;
    let mut allowed = Vec::from_iter((0..CpuSet::count()).filter(|core| cores.is_set(*core) == Ok(true)));
    allowed.sort_by_key(|core| *core != current);
    let (core, seat) = take_seat("seedbed-core", &allowed)?;
    let mut only = CpuSet::new();
    only.set(core)?;
    sched_setaffinity(Pid::from_raw(0), &only)?;
    Ok(seat)
}

/// Takes a seat on the first of the least crowded cores.
///
/// The scheduler cannot move a pinned thread, so all Seedbed processes must share the seats. A seat is the abstract name of
/// a socket that is never used. Linux frees that name with the socket, even after a kill (unix(7), "Abstract sockets").
fn take_seat(prefix: &str, cores: &[usize]) -> io::Result<(usize, UnixDatagram)> {
    for (seat, &core) in cores.iter().cycle().enumerate() {
        let name = SocketAddr::from_abstract_name(format!("{prefix}-{core}-{}", seat / cores.len()))?;
        match UnixDatagram::bind_addr(&name) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            bound => return Ok((core, bound?)),
        }
    }
    Err(io::ErrorKind::NotFound.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seats_fill_the_cores_evenly_and_are_free_after_a_drop() {
        let prefix = format!("seedbed-test-{}", std::process::id());
        let take = || take_seat(&prefix, &[3, 1]).expect("a seat should be free");
        let mut seats = Vec::from_iter((0..4).map(|_| take()));
        assert_eq!(Vec::from_iter(seats.iter().map(|(core, _)| *core)), [3, 1, 3, 1]);
        drop(seats.remove(1));
        assert_eq!(take().0, 1);
    }
}
