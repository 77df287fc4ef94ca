//! A thread's registers. Their part in a call is that of the System V ABI for AMD64, §A.2.1.

use nix::libc::{self, user_regs_struct};
use nix::sys::ptrace;
use nix::unistd::Pid;

use super::stubs::CALL;
use crate::trace::Tracee;
use crate::trace::sys::{read_register_set, write_register_set};

/// In `orig_rax`: the kernel neither runs nor restarts a call.
const NO_CALL: u64 = u64::MAX;
/// This flag, RF, hides the next instruction from the debug registers. The processor sets it at each fault.
pub(super) const RESUME_FLAG: u64 = 1 << 16;
/// The flags that instructions compute (Intel's manual, volume 1, §3.4.3.1).
const STATUS_FLAGS: u64 = 0x8d5;
/// From `include/uapi/linux/elf.h`.
const NT_X86_XSTATE: i32 = 0x202;
/// The state takes 11 008 bytes on a processor with AMX (Linux's `Documentation/arch/x86/xstate.rst`).
const EXTENDED_STATE_BYTES_MAX: usize = 16 << 10;

#[derive(Clone, Copy)]
pub(crate) struct Registers(pub(super) user_regs_struct);

/// The registers in the order of `struct user_regs_struct`.
pub(crate) type RegisterWords = [u64; 27];
/// The address of the next instruction, and then the registers that instructions compute.
pub(crate) type ComputedRegisters = [u64; 18];

impl Registers {
    pub(crate) fn of(thread: Pid) -> nix::Result<Self> {
        ptrace::getregs(thread).map(Self)
    }

    pub(crate) fn write(&self, thread: Pid) -> nix::Result<()> {
        ptrace::setregs(thread, self.0)
    }

    /// Writes at least those that [`with_result`](Self::with_result) changes. The kernel checks those of segments slowly.
    pub(crate) fn write_result(&self, thread: Pid) -> nix::Result<()> {
        let words = self.words();
        let bytes = &bytemuck::bytes_of(&words)[..std::mem::offset_of!(user_regs_struct, rip)];
        write_register_set(thread, libc::NT_PRSTATUS, bytes)
    }

    /// The address of the next instruction.
    pub(crate) fn address(&self) -> u64 {
        self.0.rip
    }

    pub(crate) fn stack(&self) -> u64 {
        self.0.rsp
    }

    /// Before a call: its number and its arguments.
    pub(crate) fn call(&self) -> (u64, [u64; 6]) {
        let it = &self.0;
        (it.orig_rax, [it.rdi, it.rsi, it.rdx, it.r10, it.r8, it.r9])
    }

    /// After a call: its result.
    pub(crate) fn result(&self) -> u64 {
        self.0.rax
    }

    pub(crate) fn with_address(self, rip: u64) -> Self {
        Self(user_regs_struct { rip, eflags: self.0.eflags & !RESUME_FLAG, ..self.0 })
    }

    pub(crate) fn with_stack(self, rsp: u64) -> Self {
        Self(user_regs_struct { rsp, ..self.0 })
    }

    /// Before a call: makes the kernel run this one instead.
    pub(crate) fn with_call(self, number: u64, [rdi, rsi, rdx, r10, r8, r9]: [u64; 6]) -> Self {
        Self(user_regs_struct { orig_rax: number, rdi, rsi, rdx, r10, r8, r9, ..self.0 })
    }

    /// Ends the call with this result.
    pub(crate) fn with_result(self, result: u64) -> Self {
        Self(user_regs_struct { orig_rax: NO_CALL, rax: result, ..self.0 })
    }

    /// Ends the call, and makes the thread execute its instruction again.
    pub(crate) fn with_call_repeated(self) -> Self {
        self.with_result(self.0.orig_rax).with_address(self.0.rip - CALL.len() as u64)
    }

    /// Takes over those that `clone` has set in a new thread.
    pub(crate) fn with_those_of_clone(self, child: &Self) -> Self {
        Self(user_regs_struct { rsp: child.0.rsp, fs_base: child.0.fs_base, ..self.0 })
    }

    #[rustfmt::skip]
    pub(crate) fn words(&self) -> RegisterWords {
        let it = &self.0;
        [
            it.r15, it.r14, it.r13, it.r12, it.rbp, it.rbx, it.r11, it.r10, it.r9, it.r8, it.rax, it.rcx, it.rdx, it.rsi,
            it.rdi, it.orig_rax, it.rip, it.cs, it.eflags, it.rsp, it.ss, it.fs_base, it.gs_base, it.ds, it.es, it.fs, it.gs,
        ]
    }

    #[rustfmt::skip]
    pub(crate) fn computed(&self) -> ComputedRegisters {
        let it = &self.0;
        [
            it.rip, it.eflags & STATUS_FLAGS, it.rax, it.rbx, it.rcx, it.rdx, it.rsi, it.rdi, it.rbp, it.rsp,
            it.r8, it.r9, it.r10, it.r11, it.r12, it.r13, it.r14, it.r15,
        ]
    }
}

/// The values of a thread's registers for floating-point numbers and vectors.
pub(crate) fn float_registers(thread: Pid) -> nix::Result<impl PartialEq> {
    let floats = ptrace::getregset::<ptrace::regset::NT_PRFPREG>(thread)?;
    Ok((floats.st_space, floats.xmm_space))
}

/// Every register of a thread, so that another thread can take its place.
pub(crate) struct AllRegisters {
    general: Registers,
    /// Those that `XSAVE` stores.
    extended: Vec<u8>,
}

impl AllRegisters {
    pub(crate) fn of(tracee: &Tracee) -> nix::Result<Self> {
        let mut extended = vec![0; EXTENDED_STATE_BYTES_MAX];
        let len = read_register_set(tracee.id(), NT_X86_XSTATE, &mut extended)?;
        extended.truncate(len);
        Ok(Self { general: Registers::of(tracee.id())?, extended })
    }

    pub(crate) fn write(&self, tracee: &Tracee) -> nix::Result<()> {
        self.general.write(tracee.id())?;
        write_register_set(tracee.id(), NT_X86_XSTATE, &self.extended)
    }
}
