//! Pointers into a guest, and the kernel's structs that several modules share. Any other struct lies beside its call.
//!
//! Each struct names its header in the sources of Linux. `Pod` refuses hidden padding.

use std::marker::PhantomData;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

pub(crate) const SECOND: u64 = 1_000_000_000;
/// Longer times are cut to this one, so that no sum overflows. It is about 146 years.
const FOREVER: u64 = 1 << 62;
/// The most bytes that one call moves. A longer one is short, as it is on Linux above 2 GiB.
const TRANSFER_BYTES_MAX: u64 = 64 << 20;

/// The address of a `T` in a guest's memory. It may be null, or point to nothing.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(transparent)]
pub(crate) struct Ptr<T> {
    pub(crate) address: u64,
    target: PhantomData<T>,
}

impl<T> Ptr<T> {
    pub(crate) const NULL: Self = Self::new(0);

    pub(crate) const fn new(address: u64) -> Self {
        Self { address, target: PhantomData }
    }

    pub(crate) fn is_null(&self) -> bool {
        self.address == 0
    }

    /// The field at an offset that `offset_of!` gives.
    pub(crate) fn field<F>(self, offset: usize) -> Ptr<F> {
        Ptr::new(self.address.wrapping_add(offset as u64))
    }
}

/// A range of a guest's memory: `struct iovec` of `include/uapi/linux/uio.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Span {
    pub(crate) address: u64,
    pub(crate) len: u64,
}

impl Span {
    pub(crate) const NULL: Self = Self { address: 0, len: 0 };

    /// How many bytes one call moves for these buffers.
    pub(crate) fn total_len(buffers: &[Self]) -> usize {
        buffers.iter().fold(0_u64, |sum, buffer| sum.saturating_add(buffer.len)).min(TRANSFER_BYTES_MAX)
            as usize
    }

    /// Calls `write` for the part of the bytes that goes into each buffer. Returns their number.
    pub(crate) fn spread(
        buffers: &[Self],
        bytes: &[u8],
        write: impl Fn(u64, &[u8]) -> nix::Result<()>,
    ) -> nix::Result<u64> {
        let mut rest = bytes;
        for Self { address, len } in buffers {
            let part = rest.split_off(..rest.len().min(*len as usize)).unwrap_or_default();
            if !part.is_empty() {
                write(*address, part)?;
            }
        }
        Ok(bytes.len() as u64)
    }
}

/// The unit of mappings and of the page cache.
pub(crate) const PAGE_BYTES: u64 = 4096;

/// A struct of seconds and their fraction.
pub(crate) trait TimeStruct: Pod {
    fn from_nanos(nanos: u64) -> Self;

    /// Fails with `EINVAL` if the time is negative, or if the fraction is a second or more.
    fn to_nanos(self) -> nix::Result<u64>;
}

/// `struct __kernel_timespec` of `include/uapi/linux/time_types.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Timespec {
    pub(crate) seconds: u64,
    pub(crate) nanos: u64,
}

impl TimeStruct for Timespec {
    fn from_nanos(nanos: u64) -> Self {
        Self { seconds: nanos / SECOND, nanos: nanos % SECOND }
    }

    fn to_nanos(self) -> nix::Result<u64> {
        if (self.seconds as i64) < 0 || self.nanos >= SECOND {
            return Err(Errno::EINVAL);
        }
        Ok(self.seconds.saturating_mul(SECOND).min(FOREVER) + self.nanos)
    }
}

/// `struct timeval` of `include/uapi/linux/time.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Timeval {
    pub(crate) seconds: u64,
    pub(crate) micros: u64,
}

impl TimeStruct for Timeval {
    fn from_nanos(nanos: u64) -> Self {
        Self { seconds: nanos / SECOND, micros: nanos % SECOND / 1_000 }
    }

    fn to_nanos(self) -> nix::Result<u64> {
        Timespec { seconds: self.seconds, nanos: self.micros.saturating_mul(1_000) }.to_nanos()
    }
}

/// `struct itimerspec` or `struct itimerval` of `include/uapi/linux/time.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C, packed)]
pub(crate) struct TimerSetting<T> {
    pub(crate) period: T,
    /// The time of the next expiration. Zero stops the timer.
    pub(crate) value: T,
}

/// `struct rlimit64` of `include/uapi/linux/resource.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Limit {
    pub(crate) soft: u64,
    pub(crate) hard: u64,
}

/// `siginfo_t` of `include/uapi/asm-generic/siginfo.h`, with the fields of `kill`. Those of a timer are its
/// id in `sender`, and its overruns in `user`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct SignalRecord {
    pub(crate) number: i32,
    pub(crate) errno: i32,
    pub(crate) code: i32,
    pub(crate) padding: u32,
    pub(crate) sender: i32,
    pub(crate) user: u32,
    /// The status of a child, the value of a timer or of `sigqueue`, or a descriptor.
    pub(crate) value: u64,
    pub(crate) rest: [u8; 96],
}

/// `struct sigevent` of `include/uapi/asm-generic/siginfo.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct SignalEvent {
    pub(crate) value: u64,
    pub(crate) signal: i32,
    pub(crate) method: i32,
    pub(crate) thread: i32,
    rest: [u8; 44],
}
const _: () = assert!(size_of::<SignalEvent>() == size_of::<libc::sigevent>());

impl SignalEvent {
    /// A signal to the whole process.
    pub(crate) fn new(signal: i32, value: u64) -> Self {
        Self { signal, value, method: libc::SIGEV_SIGNAL, ..Self::zeroed() }
    }
}
