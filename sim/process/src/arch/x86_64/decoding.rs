//! The facts of instructions.

use std::collections::BTreeSet;
use std::ops::Range;

use iced_x86::{
    Decoder, DecoderOptions, Instruction, InstructionInfoFactory, Mnemonic, OpAccess, OpKind, Register,
    UsedMemory,
};
use nix::libc::user_regs_struct;

use super::machine::HLT;
use super::registers::Registers;
use crate::abi::Span;
use crate::arch::{self, CodeUnit, LinkerStub};
use crate::trace::Tracee;

const CPUID: [u8; 2] = [0x0f, 0xa2];
/// From Intel's manual, volume 2, §2.3.11.
const INSTRUCTION_BYTES_MAX: usize = 15;
/// The decoder gives no size for `XSAVE` and for repeated string instructions. Neither stores more in one step.
const UNKNOWN_STORE_BYTES: usize = 16 << 10;
/// `CPUID`, with our breakpoint in place of its first byte.
const MARKED_CPUID: [u8; 2] = [HLT, 0xa2];

fn decoder(code: &[u8], address: u64) -> Decoder<'_> {
    Decoder::with_ip(64, code, address, DecoderOptions::NONE)
}

/// The instructions of a function that may get a breakpoint. None may, if a part of it is no instruction.
pub(crate) fn instructions(code: &[u8], address: u64) -> Vec<arch::Instruction> {
    let facts = |instruction: Instruction| arch::Instruction {
        address: instruction.ip(),
        target: direct_target(&instruction),
        callee: callee(&instruction),
        may_branch: may_branch(&instruction),
        is_atomic: is_atomic(&instruction),
        is_load: is_load(&instruction),
        is_store: is_store(&instruction),
    };
    let valid = decoder(code, address).into_iter().map(|it| (!it.is_invalid()).then(|| facts(it)));
    Option::from_iter(valid).unwrap_or_default()
}

pub(crate) fn linker_stubs(code: &[u8], address: u64) -> Vec<LinkerStub> {
    let mut stubs = Vec::new();
    let mut previous = Instruction::default();
    for instruction in decoder(code, address) {
        if let Some(slot) = callee(&instruction) {
            let has_landing_pad = previous.mnemonic() == Mnemonic::Endbr64;
            stubs.push(LinkerStub {
                address: if has_landing_pad { previous.ip() } else { instruction.ip() },
                slot,
            });
        }
        previous = instruction;
    }
    stubs
}

/// The position of each `CPUID`, with its replacement. Its two bytes also occur within other instructions, and in data.
/// So the stretch of code around them is decoded.
pub(crate) fn queries(code: &[u8], stretch_around: impl Fn(usize) -> Range<usize>) -> Vec<(usize, CodeUnit)> {
    let stretches = memchr::memmem::find_iter(code, &CPUID).map(stretch_around);
    let mut found = Vec::new();
    for (start, end) in BTreeSet::from_iter(stretches.map(|stretch| (stretch.start, stretch.end))) {
        // Bytes that are no instruction are data, which a breakpoint would damage.
        let valid = decoder(&code[start..end], start as u64).into_iter().take_while(|it| !it.is_invalid());
        let queries = valid.filter(|it| it.mnemonic() == Mnemonic::Cpuid && it.len() == CPUID.len());
        found.extend(queries.map(|query| (query.ip() as usize, [HLT])));
    }
    found
}

/// The memory that a thread's next step may overwrite. `None` if the step has an effect that memory does not show.
pub(crate) fn stores_of_step(tracee: &Tracee, registers: &Registers) -> Option<Vec<Span>> {
    let instruction = next_instruction(tracee, registers.address());
    // Reading the time-stamp counter advances the simulated clock.
    if matches!(instruction.mnemonic(), Mnemonic::INVALID | Mnemonic::Rdtsc | Mnemonic::Rdtscp) {
        return None;
    }
    let span = |store: &UsedMemory| {
        let address = store.virtual_address(0, |register, _, _| value_of(register, &registers.0))?;
        let len = Some(store.memory_size().size()).filter(|len| *len > 0).unwrap_or(UNKNOWN_STORE_BYTES);
        Some(Span { address, len: len as u64 })
    };
    InstructionInfoFactory::new()
        .info(&instruction)
        .used_memory()
        .iter()
        .filter(|it| may_store(it))
        .map(span)
        .collect()
}

/// The instruction that may store in a step from this address. The supervisor carries out `CPUID` itself, and the
/// same step then runs the instruction after it.
fn next_instruction(tracee: &Tracee, address: u64) -> Instruction {
    let code = tracee.read_some(address, INSTRUCTION_BYTES_MAX);
    let instruction = decoder(&code, address).decode();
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

fn direct_target(instruction: &Instruction) -> Option<u64> {
    (instruction.op0_kind() == OpKind::NearBranch64).then(|| instruction.near_branch_target())
}

fn callee(instruction: &Instruction) -> Option<u64> {
    if !matches!(instruction.mnemonic(), Mnemonic::Call | Mnemonic::Jmp) {
        return None;
    }
    let slot = instruction.is_ip_rel_memory_operand().then(|| instruction.ip_rel_memory_address());
    direct_target(instruction).or(slot)
}

fn may_branch(instruction: &Instruction) -> bool {
    match instruction.mnemonic() {
        Mnemonic::Call => true,
        Mnemonic::Jmp => false,
        _ => direct_target(instruction).is_some(),
    }
}

/// An exchange with memory is atomic without the prefix (Intel's manual, volume 2, XCHG).
fn is_atomic(instruction: &Instruction) -> bool {
    let exchanges = instruction.mnemonic() == Mnemonic::Xchg && instruction.op0_kind() == OpKind::Memory;
    instruction.has_lock_prefix() || exchanges
}

fn is_load(instruction: &Instruction) -> bool {
    instruction.mnemonic() != Mnemonic::Lea && is_shared_memory(instruction, instruction.op1_kind())
}

fn is_store(instruction: &Instruction) -> bool {
    instruction.mnemonic() == Mnemonic::Mov && is_shared_memory(instruction, instruction.op0_kind())
}

/// Whether an operand is memory that is not addressed through the stack pointer.
fn is_shared_memory(instruction: &Instruction, operand: OpKind) -> bool {
    operand == OpKind::Memory && instruction.memory_base() != Register::RSP
}
