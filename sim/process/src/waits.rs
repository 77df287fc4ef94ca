//! What the threads of a machine wait for. Asking does not affect a run.

use std::net::SocketAddr;
use std::path::PathBuf;

use nix::libc;

use crate::abi::Ptr;
use crate::arch::Sysno;
use crate::arch::layouts::call_of;
use crate::calls::PollFd;
use crate::descriptor::Object;
use crate::linux::Linux;
use crate::socket::State;
use crate::thread::Thread;

/// A thread in a system call.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ThreadWait {
    /// The thread's id on its machine.
    pub thread: i32,
    /// Its name, as in `/proc/PID/comm`.
    pub name: String,
    /// The name of its call.
    pub call: &'static str,
    /// Whether the call watches any number of descriptors, as an event loop does.
    pub is_poll: bool,
    /// The connections and the files that the call waits for.
    pub awaited: Vec<Awaited>,
}

/// Something that a call waits for.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Awaited {
    /// An open TCP connection that has nothing to read.
    Connection {
        /// Its own port.
        port: u16,
        /// The other end's address in the simulated network.
        peer: SocketAddr,
    },
    /// A file, or its lock.
    File(PathBuf),
}

impl Linux {
    /// The threads that are in a call now.
    pub fn waits(&self) -> Vec<ThreadWait> {
        self.0.threads.borrow().values().filter_map(|thread| wait_of(thread)).collect()
    }
}

fn wait_of(thread: &Thread) -> Option<ThreadWait> {
    let (number, arguments) = thread.call.get()?;
    let call = call_of(number)?;
    let polled = polled_descriptors(thread, call, arguments);
    let is_poll = polled.is_some();
    let descriptors = polled.unwrap_or_else(|| Vec::from_iter(only_descriptor(call, arguments)));
    Some(ThreadWait {
        thread: thread.id,
        name: String::from_utf8_lossy(&thread.name.borrow()).into_owned(),
        call: call.name(),
        is_poll,
        awaited: descriptors.into_iter().filter_map(|number| awaited(thread, number)).collect(),
    })
}

fn only_descriptor(call: Sysno, [first, ..]: [u64; 6]) -> Option<i32> {
    use Sysno::{fcntl, flock, read, readv, recvfrom, recvmsg};

    matches!(call, read | readv | recvfrom | recvmsg | flock | fcntl).then_some(first as i32)
}

/// `None` unless the call is one of `poll`, `select` and `epoll_wait`.
fn polled_descriptors(thread: &Thread, call: Sysno, [first, second, ..]: [u64; 6]) -> Option<Vec<i32>> {
    Some(match call {
        Sysno::poll | Sysno::ppoll => {
            let count = (second as u32 as usize).min(libc::FD_SETSIZE);
            let entries = thread.tracee.load_all(Ptr::<PollFd>::new(first), count).ok()?;
            entries.iter().map(|entry| entry.descriptor).collect()
        }
        Sysno::select | Sysno::pselect6 => {
            let count = (first as u32 as usize).min(libc::FD_SETSIZE);
            let bits = thread.tracee.read(second, count.div_ceil(8)).ok()?;
            let is_set = |number: &usize| bits[number / 8] >> (number % 8) & 1 != 0;
            (0..count).filter(is_set).map(|number| number as i32).collect()
        }
        Sysno::epoll_wait | Sysno::epoll_pwait | Sysno::epoll_pwait2 => {
            let state = thread.process.state.borrow();
            let Object::Epoll(epoll) = &state.descriptors.0.get(&(first as i32))?.description.object else {
                return None;
            };
            epoll.inputs()
        }
        _ => return None,
    })
}

fn awaited(thread: &Thread, descriptor: i32) -> Option<Awaited> {
    let state = thread.process.state.borrow();
    match &state.descriptors.0.get(&descriptor)?.description.object {
        Object::Socket(socket) if socket.state() == State::Established && socket.unread() == 0 => {
            socket.ends().map(|(port, peer)| Awaited::Connection { port, peer })
        }
        Object::File(file) => Some(Awaited::File(file.entry.path())),
        _ => None,
    }
}
