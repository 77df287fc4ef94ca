//! The calls of templates that need `unsafe`, and their nearest relatives.

#![expect(unsafe_code, reason = "each block has its proof")]

use std::fs::{self, File};
use std::io::{self, IoSlice, IoSliceMut};
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::net::UnixStream;

use nix::errno::Errno;
use nix::libc;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::signal::Signal;
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use nix::unistd::{ForkResult, Pid, fork, getpid, getppid};

use crate::trace::Region;

/// One of the two processes after a fork.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ForkSide {
    /// The process that has forked.
    Parent,
    /// The new process.
    Child,
}

/// Forks this process. The child dies with its parent.
///
/// # Errors
/// If this process has a second thread, or the host refuses.
pub fn fork_process() -> io::Result<ForkSide> {
    Ok(if fork_child()?.is_some() { ForkSide::Parent } else { ForkSide::Child })
}

/// Like [`fork_process`]. The parent gets the id of the child.
pub(super) fn fork_child() -> io::Result<Option<Pid>> {
    if fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("only a process with one thread may fork"));
    }
    let parent = getpid();
    // SAFETY: this is the only thread, and it has started no other since the count. So no lock is held by a thread
    // that the child lacks, and the child may run any code (fork(2)).
    if let ForkResult::Parent { child } = unsafe { fork() }? {
        return Ok(Some(child));
    }
    // The parent may have died before the request.
    if set_pdeathsig(Signal::SIGKILL).is_err() || getppid() != parent {
        std::process::exit(1);
    }
    Ok(None)
}

/// Passes a stream to the process at the other end of `channel`.
///
/// # Errors
/// If that process has ended.
pub fn send_stream(channel: &UnixStream, stream: UnixStream) -> io::Result<()> {
    let descriptors = [stream.as_raw_fd()];
    let rights = [ControlMessage::ScmRights(&descriptors)];
    // A stream carries descriptors only along with a byte (unix(7)).
    sendmsg::<()>(channel.as_raw_fd(), &[IoSlice::new(&[0])], &rights, MsgFlags::MSG_NOSIGNAL, None)?;
    Ok(())
}

/// Waits for the next stream from [`send_stream`]. `None` once the channel has closed.
pub fn receive_stream(channel: &UnixStream) -> Option<UnixStream> {
    let mut byte = [0];
    let mut parts = [IoSliceMut::new(&mut byte)];
    let mut room = nix::cmsg_space!(RawFd);
    let flags = MsgFlags::MSG_CMSG_CLOEXEC;
    let message = recvmsg::<()>(channel.as_raw_fd(), &mut parts, Some(&mut room), flags).ok()?;
    let ControlMessageOwned::ScmRights(descriptors) = message.cmsgs().ok()?.next()? else { return None };
    // SAFETY: the kernel has just made this descriptor for us, so nothing else owns it.
    Some(unsafe { UnixStream::from_raw_fd(*descriptors.first()?) })
}

/// Makes a descriptor of a file in memory lead to a copy of that file.
pub(super) fn redirect(descriptor: RawFd, copy: &File) -> nix::Result<()> {
    // SAFETY: the descriptor stays open throughout (dup(2)), so its owner still closes it once. That owner finds the
    // same bytes.
    Errno::result(unsafe { libc::dup3(copy.as_raw_fd(), descriptor, libc::O_CLOEXEC) }).map(drop)
}

/// Maps the copy of a file over a shared region of this process that shows the original.
pub(super) fn map_over(region: &Region, copy: &File) -> nix::Result<()> {
    let address = region.addresses.start as *mut libc::c_void;
    let len = (region.addresses.end - region.addresses.start) as usize;
    let flags = libc::MAP_SHARED | libc::MAP_FIXED;
    let offset = region.offset as i64;
    // SAFETY: the supervisor shares only the clocks of its machines, and those live as long as the frozen run. The new
    // mapping has the same addresses, rights and bytes. No other thread exists that could see the change.
    let mapped = unsafe { libc::mmap(address, len, region.protection(), flags, copy.as_raw_fd(), offset) };
    if mapped == libc::MAP_FAILED { Err(Errno::last()) } else { Ok(()) }
}

pub(super) fn peak_resident_bytes() -> u64 {
    // The unit is KiB (getrusage(2)).
    getrusage(UsageWho::RUSAGE_SELF).map_or(0, |usage| usage.max_rss() as u64) << 10
}
