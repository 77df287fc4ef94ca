//! Pointers into a guest, and the kernel's structs that several modules share. Any other struct lies beside its call.
//!
//! Each struct names its header in the sources of Linux, and has the layout of x86-64. `Pod` refuses hidden padding.

use std::marker::PhantomData;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;

pub(crate) const SECOND: u64 = 1_000_000_000;
/// Longer times are cut to this one, so that no sum overflows. It is about 146 years.
const FOREVER: u64 = 1 << 62;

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

/// `siginfo_t` of `include/uapi/asm-generic/siginfo.h`, with the fields of `kill` and of SIGCHLD.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct SignalRecord {
    pub(crate) number: i32,
    pub(crate) errno: i32,
    pub(crate) code: i32,
    pub(crate) padding: u32,
    pub(crate) sender: i32,
    pub(crate) user: u32,
    pub(crate) status: i32,
    pub(crate) rest: [u8; 100],
}
