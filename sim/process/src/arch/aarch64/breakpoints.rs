//! Breakpoints and single steps. The debug registers are those of Arm's manual, "AArch64 Self-hosted Debug".

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::libc;

use super::decoding::ExclusiveSequence;
use super::registers::Registers;
use crate::trace::sys::{Until, write_register_set};
use crate::trace::{Stop, Tracee};

/// The instruction `brk #0x5eed`. Programs use other numbers for their own traps.
pub(crate) const BREAKPOINT: [u8; 4] = (0xd420_0000_u32 | 0x5eed << 5).to_le_bytes();
/// The `si_code` of its SIGTRAP.
pub(crate) const BREAKPOINT_CODE: i32 = libc::TRAP_BRKPT;
/// How far behind a breakpoint its thread stops.
pub(crate) const BREAKPOINT_ADVANCE: u64 = 0;

/// From `include/uapi/linux/elf.h`.
const NT_ARM_HW_BREAK: i32 = 0x402;
/// In `DBGBCR0_EL1`: the register matches all four bytes of an instruction in user mode.
const MATCHES_INSTRUCTION: u32 = 0b1111 << 5 | 0b10 << 1;
const IS_ENABLED: u32 = 1;

/// `struct user_hwdebug_state` of `arch/arm64/include/uapi/asm/ptrace.h`, up to its first register.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct DebugState {
    header: u64,
    address: u64,
    control: u32,
    padding: u32,
}

impl Tracee {
    /// Runs one instruction, or one whole exclusive sequence. Returns the stop that it causes, if any.
    pub(crate) fn run_instruction(&self) -> nix::Result<Option<Stop>> {
        let before = Registers::of(self.id())?;
        let code = self.read_some(before.address(), ExclusiveSequence::BYTES_MAX);
        // Each step clears the processor's monitor, so a stepped exclusive store would always fail.
        let Some(sequence) = ExclusiveSequence::at(&code, before.address()) else {
            return self.run_until(Until::Instruction, 0);
        };
        let former = self.plant_all(&sequence.exits)?;
        let stop = self.run_to_exit(&sequence, &before);
        for (address, unit) in sequence.exits.iter().zip(former) {
            self.replace_code(*address, unit)?;
        }
        stop
    }

    fn run_to_exit(&self, sequence: &ExclusiveSequence, before: &Registers) -> nix::Result<Option<Stop>> {
        loop {
            let stop = self.run(0)?;
            let now = Registers::of(self.id())?;
            match stop {
                Stop::Watchdog(_) => {}
                // Any interrupt of the host fails the store. That must not affect the run, so the sequence begins again.
                Stop::Fault(libc::SIGTRAP)
                    if now.address() == sequence.end && now.operand(sequence.status) != 0 =>
                {
                    before.write(self.id())?;
                }
                Stop::Fault(libc::SIGTRAP) if sequence.exits.contains(&now.address()) => return Ok(None),
                stop => return Ok(Some(stop)),
            }
        }
    }

    /// Makes this thread trap before the instruction at an address.
    pub(crate) fn set_debug_register(&self, address: u64) -> nix::Result<()> {
        self.write_debug_register(address, MATCHES_INSTRUCTION | IS_ENABLED)
    }

    /// After the trap of a debug register: lets the thread get past the instruction. Returns a stop on the way.
    pub(crate) fn pass_debug_register(&self, address: u64) -> nix::Result<Option<Stop>> {
        // Linux leaves this step to a tracer (`breakpoint_handler` in `arch/arm64/kernel/hw_breakpoint.c`).
        self.clear_debug_register()?;
        let stop = self.run_instruction()?;
        self.set_debug_register(address).map(|()| stop)
    }

    pub(crate) fn clear_debug_register(&self) -> nix::Result<()> {
        self.write_debug_register(0, MATCHES_INSTRUCTION)
    }

    fn write_debug_register(&self, address: u64, control: u32) -> nix::Result<()> {
        let state = DebugState { address, control, ..DebugState::zeroed() };
        write_register_set(self.id(), NT_ARM_HW_BREAK, bytes_of(&state))
    }
}
