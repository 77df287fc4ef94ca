//! Breakpoints: the instruction `int3` in place of the first byte of another.

use nix::libc;
use nix::sys::ptrace;

use super::sys::Until;
use super::{Stop, Tracee};

pub(crate) const INT3: u8 = 0xcc;

impl Tracee {
    /// Changes a byte of code in this process alone, and returns the former one.
    pub(crate) fn replace_code(&self, address: u64, byte: u8) -> nix::Result<u8> {
        // An aligned word cannot reach into the next page, which may be unmapped.
        let word = (address & !7) as ptrace::AddressType;
        let mut bytes = ptrace::read(self.thread, word)?.to_le_bytes();
        let former = std::mem::replace(&mut bytes[address as usize & 7], byte);
        ptrace::write(self.thread, word, libc::c_long::from_le_bytes(bytes))?;
        Ok(former)
    }

    /// After a [`Stop::Fault`] with SIGTRAP: the address of the `int3`, if that was the cause.
    pub(crate) fn trap_address(&self) -> nix::Result<u64> {
        Ok(ptrace::getregs(self.thread)?.rip.wrapping_sub(1))
    }

    /// Makes the thread go on at this address.
    pub(crate) fn rewind_to(&self, rip: u64) -> nix::Result<()> {
        self.registers.set(libc::user_regs_struct { rip, ..ptrace::getregs(self.thread)? });
        ptrace::setregs(self.thread, self.registers.get())
    }

    /// Runs one instruction. Returns the stop that it causes, if any.
    pub(crate) fn run_instruction(&self) -> nix::Result<Option<Stop>> {
        self.run_until(Until::Instruction, 0)
    }
}
