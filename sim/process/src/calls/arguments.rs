//! The types of parameters in the [table](super::table). A type decodes its registers, and formats them for a trace.

use nix::fcntl::OFlag;
use nix::libc;
use nix::sys::signal::Signal;

use super::strace::FinishedCall;
use crate::abi::{Ptr, Span, Timespec, Timeval};

/// The type of a parameter. In each method, `registers` begins with the parameter's own.
pub(super) trait Argument {
    /// The type that the handler takes.
    type Value;
    /// How many registers it fills.
    const REGISTERS: usize = 1;

    fn decode(registers: &[u64]) -> Self::Value;

    /// The text of its first register in a trace. `None` gives a plain number.
    fn show(_registers: &[u64], _call: &FinishedCall<'_>) -> Option<String> {
        None
    }

    /// The same for its second register.
    fn show_second(_registers: &[u64], _call: &FinishedCall<'_>) -> Option<String> {
        None
    }
}

/// Decodes the next argument, and drops its registers.
pub(super) fn take<A: Argument>(registers: &mut &[u64]) -> A::Value {
    A::decode(registers.split_off(..A::REGISTERS).expect("a row must fit into six registers"))
}

/// Defines a type that wraps the number in one register. The closure formats that register for a trace.
macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty), |$register:pat_param| $show:expr) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq)]
        pub(super) struct $name(pub(super) $inner);

        impl Argument for $name {
            type Value = Self;

            fn decode(registers: &[u64]) -> Self {
                Self(<$inner>::decode(registers))
            }

            fn show(registers: &[u64], _: &FinishedCall<'_>) -> Option<String> {
                let $register = registers[0];
                $show
            }
        }
    };
}

/// Defines a type that decodes like another, and has its own format in a trace.
macro_rules! format_of {
    ($(#[$doc:meta])* $name:ident: $base:ty, |$value:ident, $call:pat_param| $show:expr) => {
        $(#[$doc])*
        pub(super) struct $name;

        impl Argument for $name {
            type Value = $base;
            const REGISTERS: usize = <$base>::REGISTERS;

            fn decode(registers: &[u64]) -> $base {
                <$base>::decode(registers)
            }

            fn show(registers: &[u64], $call: &FinishedCall<'_>) -> Option<String> {
                let $value = Self::decode(registers);
                $show
            }
        }
    };
}

// Numbers. Like the kernel, a narrow type ignores the upper half of its register.

impl Argument for u64 {
    type Value = Self;

    fn decode(registers: &[u64]) -> Self {
        registers[0]
    }
}

impl Argument for u32 {
    type Value = Self;

    fn decode(registers: &[u64]) -> Self {
        registers[0] as Self
    }
}

impl Argument for i32 {
    type Value = Self;

    fn decode(registers: &[u64]) -> Self {
        registers[0] as Self
    }
}

number! {
    /// A file descriptor.
    Fd(i32), |register| Some((register as i32).to_string())
}

impl Fd {
    /// In place of a folder's descriptor: the working folder.
    pub(super) const CWD: Self = Self(libc::AT_FDCWD);
}

number! {
    /// A timeout in milliseconds. A negative one never ends.
    Millis(i32), |register| Some((register as i32).to_string())
}

number! {
    /// The id of a clock.
    Clock(i32), |_| None
}

impl Clock {
    pub(super) const MONOTONIC: Self = Self(libc::CLOCK_MONOTONIC);
}

number! {
    /// The id of a process, a thread or a group on the guest's machine.
    Pid(i32), |_| None
}

impl Pid {
    pub(super) const CALLER: Self = Self(0);
}

number! {
    /// A process, a group or all processes, as in kill(2).
    Selector(i32), |register| Some((register as i32).to_string())
}

number! {
    /// The number of a signal.
    SignalNumber(i32), |register| Some(Signal::try_from(register as i32).ok()?.as_str().to_owned())
}

number! {
    /// The permissions of a file.
    Mode(u32), |register| Some(format!("0{register:o}"))
}

number! {
    /// The id of a user or a group.
    Id(u32), |register| Some((register as i32).to_string())
}

impl Id {
    pub(super) const UNCHANGED: Self = Self(u32::MAX);

    pub(super) fn given(self) -> Option<u32> {
        (self != Self::UNCHANGED).then_some(self.0)
    }
}

number! {
    /// The family of a socket's addresses.
    Family(i32), |register| match register as i32 {
        libc::AF_UNIX => Some("AF_UNIX".to_owned()),
        libc::AF_INET => Some("AF_INET".to_owned()),
        libc::AF_INET6 => Some("AF_INET6".to_owned()),
        _ => None,
    }
}

number! {
    /// The type of a socket, with flags for its descriptor.
    SocketType(i32), |register| Some(["0", "SOCK_STREAM", "SOCK_DGRAM"].get(register as usize & 0xf)?.to_string())
}

number! {
    /// The command of `futex`, with its flags.
    FutexOperation(i32), |register| match register as i32 & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => Some("FUTEX_WAIT".to_owned()),
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => Some("FUTEX_WAKE".to_owned()),
        _ => None,
    }
}

number! {
    /// A set of bits.
    Flags(i32), |register| (register != 0).then(|| format!("{register:#x}"))
}

impl Flags {
    pub(super) const NONE: Self = Self(0);

    /// Whether any of these bits is set.
    pub(super) fn has(self, bits: i32) -> bool {
        self.0 & bits != 0
    }

    /// Fails with `EINVAL` if any other bit is set.
    pub(super) fn allow_only(self, bits: i32) -> nix::Result<Self> {
        if self.has(!bits) { Err(nix::errno::Errno::EINVAL) } else { Ok(self) }
    }

    /// The argument for a call of the real kernel.
    pub(super) fn register(self) -> u64 {
        u64::from(self.0 as u32)
    }
}

format_of! {
    /// The flags of `open`.
    OpenFlags: Flags, |flags, _| {
        let access = ["O_RDONLY", "O_WRONLY", "O_RDWR"].get((flags.0 & libc::O_ACCMODE) as usize)?;
        let others = OFlag::from_bits_truncate(flags.0 & !libc::O_ACCMODE);
        Some(others.iter_names().fold((*access).to_owned(), |text, (name, _)| format!("{text}|{name}")))
    }
}

number! {
    /// A number or a pointer. Another argument decides which.
    Variadic(u64), |_| None
}

impl Variadic {
    pub(super) fn int(self) -> i32 {
        self.0 as i32
    }

    pub(super) fn pointer<T>(self) -> Ptr<T> {
        Ptr::new(self.0)
    }
}

// Pointers.

impl<T> Argument for Ptr<T> {
    type Value = Self;

    fn decode(registers: &[u64]) -> Self {
        Self::new(registers[0])
    }
}

format_of! {
    /// A pointer whose time a trace shows.
    TimespecPtr: Ptr<Timespec>, |time, call| {
        let Timespec { seconds, nanos } = call.load(time)?;
        Some(format!("{{tv_sec={seconds}, tv_nsec={nanos}}}"))
    }
}

format_of! {
    /// A pointer whose time a trace shows.
    TimevalPtr: Ptr<Timeval>, |time, call| {
        let Timeval { seconds, micros } = call.load(time)?;
        Some(format!("{{tv_sec={seconds}, tv_usec={micros}}}"))
    }
}

format_of! {
    /// Room for two new descriptors.
    FdPair: Ptr<[i32; 2]>, |pair, call| Some(format!("{:?}", call.load(pair)?))
}

// Buffers. Each is an address and a length.

impl Argument for Span {
    type Value = Self;
    const REGISTERS: usize = 2;

    fn decode(registers: &[u64]) -> Self {
        Self { address: registers[0], len: registers[1] }
    }
}

format_of! {
    /// Bytes that the call reads.
    Data: Span, |data, call| call.quoted(data)
}

format_of! {
    /// Room that the call fills. Its result is the number of bytes.
    Buffer: Span, |buffer, call| call.quoted(Span { len: call.result?, ..buffer })
}

format_of! {
    /// The name of a socket, which the call reads.
    Name: Span, |name, call| call.socket_name(name.address)
}

/// An array in the guest's memory.
#[derive(Clone, Copy)]
pub(super) struct Array<T> {
    pub(super) first: Ptr<T>,
    pub(super) count: u64,
}

impl<T> Argument for Array<T> {
    type Value = Self;
    const REGISTERS: usize = 2;

    fn decode(registers: &[u64]) -> Self {
        Self { first: Ptr::new(registers[0]), count: registers[1] }
    }
}

format_of! {
    /// Several buffers that the call reads.
    DataArray: Array<Span>, |array, call| call.all_quoted(array)
}

/// Room for a value of any length. The call reads the room's size from `len`, and writes the value's size there.
#[derive(Clone, Copy)]
pub(super) struct Slot {
    pub(super) start: Ptr<u8>,
    pub(super) len: Ptr<i32>,
}

impl Slot {
    pub(super) const NULL: Self = Self { start: Ptr::NULL, len: Ptr::NULL };
}

impl Argument for Slot {
    type Value = Self;
    const REGISTERS: usize = 2;

    fn decode(registers: &[u64]) -> Self {
        Self { start: Ptr::new(registers[0]), len: Ptr::new(registers[1]) }
    }
}

format_of! {
    /// Room for the name of a socket.
    NameSlot: Slot, |slot, call| call.socket_name(slot.start.address)
}

// Paths.

/// The descriptor of a folder, and a path that may be relative to it.
#[derive(Clone, Copy)]
pub(super) struct PathAt {
    pub(super) folder: Fd,
    pub(super) text: Ptr<u8>,
}

impl Argument for PathAt {
    type Value = Self;
    const REGISTERS: usize = 2;

    fn decode(registers: &[u64]) -> Self {
        Self { folder: Fd::decode(registers), text: Ptr::new(registers[1]) }
    }

    fn show(registers: &[u64], _: &FinishedCall<'_>) -> Option<String> {
        let Fd(folder) = Self::decode(registers).folder;
        Some(if folder == libc::AT_FDCWD { "AT_FDCWD".to_owned() } else { folder.to_string() })
    }

    fn show_second(registers: &[u64], call: &FinishedCall<'_>) -> Option<String> {
        call.text(Self::decode(registers).text)
    }
}

/// A path that may be relative to the working folder.
pub(super) struct Path;

impl Argument for Path {
    type Value = PathAt;

    fn decode(registers: &[u64]) -> PathAt {
        PathAt { folder: Fd::CWD, text: Ptr::decode(registers) }
    }

    fn show(registers: &[u64], call: &FinishedCall<'_>) -> Option<String> {
        call.text(Self::decode(registers).text)
    }
}

format_of! {
    /// A string with its final zero, which the call reads.
    Text: Ptr<u8>, |text, call| call.text(text)
}
