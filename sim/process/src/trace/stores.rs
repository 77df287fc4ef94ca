//! The memory that a thread overwrites while it is stepped. No other thread runs meanwhile, so nothing else can change.

use std::collections::BTreeMap;

use iced_x86::{
    Decoder, DecoderOptions, Instruction, InstructionInfoFactory, Mnemonic, OpAccess, Register, UsedMemory,
};
use nix::libc::user_regs_struct;

use super::{HLT, Tracee};

/// From Intel's manual, volume 2, §2.3.11.
const INSTRUCTION_BYTES_MAX: usize = 15;
/// The decoder gives no size for `XSAVE` and for repeated string instructions. Neither stores more in one step.
const UNKNOWN_STORE_BYTES: usize = 16 << 10;
/// `CPUID`, with our breakpoint in place of its first byte.
const MARKED_CPUID: [u8; 2] = [HLT, 0xa2];

#[derive(Default)]
pub(super) struct StoreLog {
    /// The value of each byte before its first store.
    former: BTreeMap<u64, u8>,
    /// An instruction had an effect that the log cannot check.
    is_incomplete: bool,
}

impl StoreLog {
    /// Call this before each step.
    pub(super) fn note_next_step(&mut self, tracee: &Tracee, registers: &user_regs_struct) {
        let instruction = next_instruction(tracee, registers.rip);
        // Reading the time-stamp counter advances the simulated clock.
        self.is_incomplete |=
            matches!(instruction.mnemonic(), Mnemonic::INVALID | Mnemonic::Rdtsc | Mnemonic::Rdtscp);
        let mut factory = InstructionInfoFactory::new();
        for store in factory.info(&instruction).used_memory().iter().filter(|it| may_store(it)) {
            let Some(address) = store.virtual_address(0, |register, _, _| value_of(register, registers))
            else {
                self.is_incomplete = true;
                continue;
            };
            let len = Some(store.memory_size().size()).filter(|len| *len > 0).unwrap_or(UNKNOWN_STORE_BYTES);
            for (byte, address) in tracee.read_some(address, len).into_iter().zip(address..) {
                self.former.entry(address).or_insert(byte);
            }
        }
    }

    /// Whether all memory is as it was before the first step.
    pub(super) fn is_restored(&self, tracee: &Tracee) -> bool {
        let former = Vec::from_iter(&self.former);
        let mut ranges = former.chunk_by(|one, next| one.0 + 1 == *next.0);
        let is_unchanged = |range: &[(&u64, &u8)]| {
            tracee.read_some(*range[0].0, range.len()).iter().eq(range.iter().map(|(_, byte)| *byte))
        };
        !self.is_incomplete && ranges.all(is_unchanged)
    }
}

/// The instruction that may store in a step from this address. The supervisor carries out `CPUID` itself, and the
/// same step then runs the instruction after it.
fn next_instruction(tracee: &Tracee, address: u64) -> Instruction {
    let code = tracee.read_some(address, INSTRUCTION_BYTES_MAX);
    let instruction = Decoder::with_ip(64, &code, address, DecoderOptions::NONE).decode();
    if instruction.mnemonic() == Mnemonic::Cpuid || code.starts_with(&MARKED_CPUID) {
        return next_instruction(tracee, address + MARKED_CPUID.len() as u64);
    }
    instruction
}

fn may_store(memory: &UsedMemory) -> bool {
    !matches!(memory.access(), OpAccess::None | OpAccess::Read | OpAccess::CondRead | OpAccess::NoMemAccess)
}

/// The value that a register adds to an address. `None` for the vectors of a scattered store.
fn value_of(register: Register, registers: &user_regs_struct) -> Option<u64> {
    Some(match register.full_register() {
        Register::RAX => registers.rax,
        Register::RBX => registers.rbx,
        Register::RCX => registers.rcx,
        Register::RDX => registers.rdx,
        Register::RSI => registers.rsi,
        Register::RDI => registers.rdi,
        Register::RBP => registers.rbp,
        Register::RSP => registers.rsp,
        Register::R8 => registers.r8,
        Register::R9 => registers.r9,
        Register::R10 => registers.r10,
        Register::R11 => registers.r11,
        Register::R12 => registers.r12,
        Register::R13 => registers.r13,
        Register::R14 => registers.r14,
        Register::R15 => registers.r15,
        Register::FS => registers.fs_base,
        Register::GS => registers.gs_base,
        Register::CS | Register::DS | Register::ES | Register::SS => 0,
        _ => return None,
    })
}
