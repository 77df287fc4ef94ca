//! Breakpoints: a trapping instruction in place of the start of another, or an address in a debug register.

use std::fs::File;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;

use super::{Stop, Tracee};
use crate::abi::PAGE_BYTES;
use crate::arch::CodeUnit;
use crate::arch::breakpoints::{BREAKPOINT, BREAKPOINT_ADVANCE};
use crate::arch::registers::Registers;

/// From this many breakpoints on, whole pages are cheaper than two calls for each.
const MANY_BREAKPOINTS: usize = 16;

/// Returns the former unit.
fn replace_unit(code: &mut [u8], at: u64, unit: CodeUnit) -> CodeUnit {
    let (units, _) = code.as_chunks_mut();
    std::mem::replace(&mut units[at as usize / unit.len()], unit)
}

impl Tracee {
    /// Changes a unit of code in this process alone, and returns the former one.
    pub(crate) fn replace_code(&self, address: u64, unit: CodeUnit) -> nix::Result<CodeUnit> {
        // An aligned word cannot reach into the next page, which may be unmapped.
        let word = (address & !7) as ptrace::AddressType;
        let mut bytes = ptrace::read(self.id(), word)?.to_le_bytes();
        let former = replace_unit(&mut bytes, address & 7, unit);
        ptrace::write(self.id(), word, libc::c_long::from_le_bytes(bytes))?;
        Ok(former)
    }

    /// Puts a breakpoint at each address, and returns the former units. The addresses must be in ascending order.
    pub(crate) fn plant_all(&self, addresses: &[u64]) -> nix::Result<Vec<CodeUnit>> {
        if addresses.len() >= MANY_BREAKPOINTS
            && let Ok(memory) = File::options().read(true).write(true).open(self.proc_entry("mem"))
        {
            let mut former = Vec::new();
            for of_page in addresses.chunk_by(|a, b| a / PAGE_BYTES == b / PAGE_BYTES) {
                former.extend(self.plant_in_page(&memory, of_page)?);
            }
            return Ok(former);
        }
        addresses.iter().map(|address| self.replace_code(*address, BREAKPOINT)).collect()
    }

    fn plant_in_page(&self, memory: &File, addresses: &[u64]) -> nix::Result<Vec<CodeUnit>> {
        let (Some(&first), Some(&last)) = (addresses.first(), addresses.last()) else {
            return Ok(Vec::new());
        };
        let mut code = vec![0; (last - first) as usize + BREAKPOINT.len()];
        memory.read_exact_at(&mut code, first).map_err(|_| Errno::EFAULT)?;
        let former =
            addresses.iter().map(|address| replace_unit(&mut code, address - first, BREAKPOINT)).collect();
        if memory.write_all_at(&code, first).is_ok() {
            return Ok(former);
        }
        // A kernel with `proc_mem.force_override=never` writes no code through that file (`kernel-parameters.txt`).
        addresses.iter().map(|address| self.replace_code(*address, BREAKPOINT)).collect()
    }

    /// After a [`Stop::Fault`] with SIGTRAP: the address of the breakpoint, if one was the cause.
    pub(crate) fn trap_address(&self) -> nix::Result<u64> {
        Ok(self.instruction_address()?.wrapping_sub(BREAKPOINT_ADVANCE))
    }

    /// Makes the thread go on at this address.
    pub(crate) fn rewind_to(&self, address: u64) -> nix::Result<()> {
        self.registers.set(Registers::of(self.id())?.with_address(address));
        self.registers.get().write(self.id())
    }

    /// Runs the thread, and returns whether a debug register can stop it before its next instruction.
    pub(crate) fn traps_at_register(&self) -> nix::Result<bool> {
        self.set_debug_register(self.instruction_address()?)?;
        Ok(matches!(self.run(0)?, Stop::Fault(libc::SIGTRAP)) && self.is_trap_of_register()?)
    }

    /// After a [`Stop::Fault`] with SIGTRAP: whether a debug register was the cause.
    pub(crate) fn is_trap_of_register(&self) -> nix::Result<bool> {
        Ok(ptrace::getsiginfo(self.id())?.si_code == libc::TRAP_HWBKPT)
    }
}
