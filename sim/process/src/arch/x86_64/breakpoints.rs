//! Breakpoints and single steps. The debug registers are those of Intel's manual, volume 3, "Debug Registers".

use std::mem::offset_of;

use nix::libc;
use nix::sys::ptrace;

use super::registers::{RESUME_FLAG, Registers};
use crate::trace::sys::Until;
use crate::trace::{Stop, Tracee};

/// The instruction `int3`.
pub(crate) const BREAKPOINT: [u8; 1] = [0xcc];
/// The `si_code` of its SIGTRAP.
pub(crate) const BREAKPOINT_CODE: i32 = libc::SI_KERNEL;
/// How far behind a breakpoint its thread stops.
pub(crate) const BREAKPOINT_ADVANCE: u64 = 1;

/// In DR7: the address in DR0 is that of an instruction, and is enabled.
const DR7_L0: u64 = 1;

impl Tracee {
    /// Runs one instruction. Returns the stop that it causes, if any.
    pub(crate) fn run_instruction(&self) -> nix::Result<Option<Stop>> {
        self.run_until(Until::Instruction, 0)
    }

    /// Makes this thread trap before the instruction at an address.
    pub(crate) fn set_debug_register(&self, address: u64) -> nix::Result<()> {
        let now = Registers::of(self.id())?;
        if now.0.eflags & RESUME_FLAG != 0 {
            now.with_address(now.address()).write(self.id())?;
        }
        self.write_debug_register(0, address)?;
        self.write_debug_register(7, DR7_L0)
    }

    /// After the trap of a debug register: lets the thread get past the instruction. Returns a stop on the way.
    pub(crate) fn pass_debug_register(&self, _address: u64) -> nix::Result<Option<Stop>> {
        // Linux has set the flag that lets the instruction run (`hw_breakpoint_handler`).
        Ok(None)
    }

    pub(crate) fn clear_debug_register(&self) -> nix::Result<()> {
        self.write_debug_register(7, 0)
    }

    fn write_debug_register(&self, number: usize, value: u64) -> nix::Result<()> {
        let offset = offset_of!(libc::user, u_debugreg) + number * size_of::<u64>();
        ptrace::write_user(self.id(), offset as ptrace::AddressType, value as libc::c_long)
    }
}
