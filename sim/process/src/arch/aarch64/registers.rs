//! A thread's registers. Their part in a call is that of syscall(2).
//!
//! At the stop after a call, x7 reads 1 and ignores writes (`report_syscall` in `arch/arm64/kernel/ptrace.c`). So
//! registers from such a stop must not be written at any other.

use bytemuck::{bytes_of, bytes_of_mut};
use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;

use super::stubs::CALL;
use crate::trace::sys::{read_register_set, send_signal, write_register_set};
use crate::trace::{Stop, Tracee};

// From `include/uapi/linux/elf.h`.
const NT_ARM_TLS: i32 = 0x401;
const NT_ARM_SYSTEM_CALL: i32 = 0x404;

/// The kernel neither runs nor restarts a call.
const NO_CALL: i32 = -1;
/// The flags N, Z, C and V.
const STATUS_FLAGS: u64 = 0xf000_0000;

// The positions in `struct user_pt_regs`, which begins with x0 to x30.
const NUMBER: usize = 8;
const STACK: usize = 31;
const ADDRESS: usize = 32;
const STATE: usize = 33;

#[derive(Clone, Copy)]
pub(crate) struct Registers {
    words: RegisterWords,
    /// The number of the call in progress. The kernel reads x8 only before the first stop.
    call: i32,
}

/// The registers in the order of `struct user_pt_regs`.
pub(crate) type RegisterWords = [u64; 34];
/// The address of the next instruction, and then the registers that instructions compute.
pub(crate) type ComputedRegisters = [u64; 34];

/// Converts between the arguments of this processor and those of the table (clone(2), "C library/kernel differences").
fn swapped_for_clone(call: i32, mut arguments: [u64; 6]) -> [u64; 6] {
    if i64::from(call) == libc::SYS_clone {
        arguments.swap(3, 4);
    }
    arguments
}

impl Registers {
    pub(super) const ZERO: Self = Self { words: [0; _], call: NO_CALL };

    pub(crate) fn of(thread: Pid) -> nix::Result<Self> {
        let mut this = Self::ZERO;
        read_register_set(thread, libc::NT_PRSTATUS, bytes_of_mut(&mut this.words))?;
        read_register_set(thread, NT_ARM_SYSTEM_CALL, bytes_of_mut(&mut this.call))?;
        Ok(this)
    }

    pub(crate) fn write(&self, thread: Pid) -> nix::Result<()> {
        write_register_set(thread, libc::NT_PRSTATUS, bytes_of(&self.words))?;
        write_register_set(thread, NT_ARM_SYSTEM_CALL, bytes_of(&self.call))
    }

    /// Writes at least those that [`with_result`](Self::with_result) changes.
    pub(crate) fn write_result(&self, thread: Pid) -> nix::Result<()> {
        self.write(thread)
    }

    /// The address of the next instruction.
    pub(crate) fn address(&self) -> u64 {
        self.words[ADDRESS]
    }

    pub(crate) fn stack(&self) -> u64 {
        self.words[STACK]
    }

    /// The base register of an address. Number 31 is the stack pointer.
    pub(super) fn base(&self, number: u32) -> u64 {
        self.words[number as usize]
    }

    /// Any other operand. Number 31 is zero.
    pub(super) fn operand(&self, number: u32) -> u64 {
        if number as usize == STACK { 0 } else { self.base(number) }
    }

    pub(super) fn with_operand(mut self, number: u32, value: u64) -> Self {
        if number as usize != STACK {
            self.words[number as usize] = value;
        }
        self
    }

    /// Before a call: its number and its arguments.
    pub(crate) fn call(&self) -> (u64, [u64; 6]) {
        (self.call as u64, swapped_for_clone(self.call, std::array::from_fn(|index| self.words[index])))
    }

    /// After a call: its result.
    pub(crate) fn result(&self) -> u64 {
        self.words[0]
    }

    pub(crate) fn with_address(mut self, address: u64) -> Self {
        self.words[ADDRESS] = address;
        self
    }

    pub(crate) fn with_stack(mut self, stack: u64) -> Self {
        self.words[STACK] = stack;
        self
    }

    /// Before a call: makes the kernel run this one instead.
    pub(crate) fn with_call(mut self, number: u64, arguments: [u64; 6]) -> Self {
        self.call = number as i32;
        self.words[..6].copy_from_slice(&swapped_for_clone(self.call, arguments));
        self
    }

    /// Ends the call with this result.
    pub(crate) fn with_result(self, result: u64) -> Self {
        Self { call: NO_CALL, ..self.with_operand(0, result) }
    }

    /// Ends the call, and makes the thread execute its instruction again.
    pub(crate) fn with_call_repeated(mut self) -> Self {
        self.words[NUMBER] = self.call as u64;
        Self { call: NO_CALL, ..self.with_address(self.address() - CALL.len() as u64) }
    }

    /// Takes over those that `clone` has set in a new thread. The address of its storage is in another set.
    pub(crate) fn with_those_of_clone(self, child: &Self) -> Self {
        self.with_stack(child.stack())
    }

    pub(crate) fn words(&self) -> RegisterWords {
        self.words
    }

    pub(crate) fn computed(&self) -> ComputedRegisters {
        let mut words = self.words;
        words[STATE] &= STATUS_FLAGS;
        words.swap(0, ADDRESS);
        words
    }
}

/// `struct user_fpsimd_state` of `arch/arm64/include/uapi/asm/ptrace.h`. The fixed machine has no SVE.
type FloatRegisters = [u8; size_of::<libc::user_fpsimd_struct>()];

/// The values of a thread's registers for floating-point numbers and vectors.
pub(crate) fn float_registers(thread: Pid) -> nix::Result<FloatRegisters> {
    let mut floats = [0; _];
    read_register_set(thread, libc::NT_PRFPREG, &mut floats).map(|_| floats)
}

/// Every register of a thread, so that another thread can take its place.
pub(crate) struct AllRegisters {
    general: Registers,
    floats: FloatRegisters,
    /// `TPIDR_EL0`, the address of the thread's storage.
    storage: u64,
}

impl AllRegisters {
    pub(crate) fn of(tracee: &Tracee) -> nix::Result<Self> {
        expose_x7(tracee)?;
        let thread = tracee.id();
        let mut storage = 0;
        read_register_set(thread, NT_ARM_TLS, bytes_of_mut(&mut storage))?;
        Ok(Self { general: Registers::of(thread)?, floats: float_registers(thread)?, storage })
    }

    pub(crate) fn write(&self, tracee: &Tracee) -> nix::Result<()> {
        expose_x7(tracee)?;
        self.general.write(tracee.id())?;
        write_register_set(tracee.id(), libc::NT_PRFPREG, &self.floats)?;
        write_register_set(tracee.id(), NT_ARM_TLS, bytes_of(&self.storage))
    }
}

/// Moves a thread from the stop after a call to that of a signal. It runs no instruction on the way.
fn expose_x7(tracee: &Tracee) -> nix::Result<()> {
    // The stop before a call shows x7.
    if tracee.is_at_entry.get() {
        return Ok(());
    }
    send_signal(tracee.process.get(), tracee.id(), libc::SIGSTOP)?;
    if matches!(tracee.run(0)?, Stop::Watchdog(_)) { Ok(()) } else { Err(Errno::EFAULT) }
}
