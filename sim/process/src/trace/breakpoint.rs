//! Breakpoints: the instruction `int3` in place of the first byte of another, or an address in a debug register.
//!
//! The registers and flags are those of Intel's manual, volume 3, "Debug Registers".

use std::fs::File;
use std::mem::offset_of;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;

use super::sys::Until;
use super::{Stop, Tracee};
use crate::abi::PAGE_BYTES;

pub(crate) const INT3: u8 = 0xcc;
/// This flag, RF, hides the next instruction from the debug registers. The processor sets it at each fault.
pub(super) const RESUME_FLAG: u64 = 1 << 16;
/// In DR7: the address in DR0 is that of an instruction, and is enabled.
const DR7_L0: u64 = 1;
/// From this many breakpoints on, whole pages are cheaper than two calls for each.
const MANY_BREAKPOINTS: usize = 16;

impl Tracee {
    /// Changes a byte of code in this process alone, and returns the former one.
    pub(crate) fn replace_code(&self, address: u64, byte: u8) -> nix::Result<u8> {
        // An aligned word cannot reach into the next page, which may be unmapped.
        let word = (address & !7) as ptrace::AddressType;
        let mut bytes = ptrace::read(self.thread.get(), word)?.to_le_bytes();
        let former = std::mem::replace(&mut bytes[address as usize & 7], byte);
        ptrace::write(self.thread.get(), word, libc::c_long::from_le_bytes(bytes))?;
        Ok(former)
    }

    /// Puts a breakpoint at each address, and returns the former bytes. The addresses must be in ascending order.
    pub(crate) fn plant_all(&self, addresses: &[u64]) -> nix::Result<Vec<u8>> {
        if addresses.len() >= MANY_BREAKPOINTS
            && let Ok(memory) = File::options().read(true).write(true).open(self.proc_entry("mem"))
        {
            let mut former = Vec::new();
            for of_page in addresses.chunk_by(|a, b| a / PAGE_BYTES == b / PAGE_BYTES) {
                former.extend(self.plant_in_page(&memory, of_page)?);
            }
            return Ok(former);
        }
        addresses.iter().map(|address| self.replace_code(*address, INT3)).collect()
    }

    fn plant_in_page(&self, memory: &File, addresses: &[u64]) -> nix::Result<Vec<u8>> {
        let (Some(&first), Some(&last)) = (addresses.first(), addresses.last()) else {
            return Ok(Vec::new());
        };
        let mut code = vec![0; (last - first) as usize + 1];
        memory.read_exact_at(&mut code, first).map_err(|_| Errno::EFAULT)?;
        let replace = |address: &u64| std::mem::replace(&mut code[(address - first) as usize], INT3);
        let former = addresses.iter().map(replace).collect();
        if memory.write_all_at(&code, first).is_ok() {
            return Ok(former);
        }
        // A kernel with `proc_mem.force_override=never` writes no code through that file (`kernel-parameters.txt`).
        addresses.iter().map(|address| self.replace_code(*address, INT3)).collect()
    }

    /// After a [`Stop::Fault`] with SIGTRAP: the address of the `int3`, if that was the cause.
    pub(crate) fn trap_address(&self) -> nix::Result<u64> {
        Ok(ptrace::getregs(self.thread.get())?.rip.wrapping_sub(1))
    }

    /// Makes the thread go on at this address.
    pub(crate) fn rewind_to(&self, rip: u64) -> nix::Result<()> {
        let now = ptrace::getregs(self.thread.get())?;
        self.registers.set(libc::user_regs_struct { rip, eflags: now.eflags & !RESUME_FLAG, ..now });
        ptrace::setregs(self.thread.get(), self.registers.get())
    }

    /// Makes this thread trap before the instruction at an address.
    pub(crate) fn set_debug_register(&self, address: u64) -> nix::Result<()> {
        let now = ptrace::getregs(self.thread.get())?;
        if now.eflags & RESUME_FLAG != 0 {
            ptrace::setregs(
                self.thread.get(),
                libc::user_regs_struct { eflags: now.eflags & !RESUME_FLAG, ..now },
            )?;
        }
        self.write_debug_register(0, address)?;
        self.write_debug_register(7, DR7_L0)
    }

    /// Runs the thread, and returns whether a debug register can stop it before its next instruction.
    pub(crate) fn traps_at_register(&self) -> nix::Result<bool> {
        self.set_debug_register(ptrace::getregs(self.thread.get())?.rip)?;
        Ok(matches!(self.run(0)?, Stop::Fault(libc::SIGTRAP)) && self.is_trap_of_register()?)
    }

    pub(crate) fn clear_debug_register(&self) -> nix::Result<()> {
        self.write_debug_register(7, 0)
    }

    fn write_debug_register(&self, number: usize, value: u64) -> nix::Result<()> {
        let offset = offset_of!(libc::user, u_debugreg) + number * size_of::<u64>();
        ptrace::write_user(self.thread.get(), offset as ptrace::AddressType, value as libc::c_long)
    }

    /// After a [`Stop::Fault`] with SIGTRAP: whether a debug register was the cause.
    pub(crate) fn is_trap_of_register(&self) -> nix::Result<bool> {
        Ok(ptrace::getsiginfo(self.thread.get())?.si_code == libc::TRAP_HWBKPT)
    }

    /// Runs one instruction. Returns the stop that it causes, if any.
    pub(crate) fn run_instruction(&self) -> nix::Result<Option<Stop>> {
        self.run_until(Until::Instruction, 0)
    }
}
