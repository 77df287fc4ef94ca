//! The one processor that all guests see, and the host's means to hide its own.

use std::io;
use std::sync::LazyLock;

use nix::libc;

use super::cpuid;
pub use super::cpuid::missing_cpu_features;
use super::registers::Registers;
use super::traps::ARCH_SET_CPUID;
use crate::arch::{Sysno, cpu_fact};
use crate::trace::{SharedPage, Tracee};

/// The frame of a signal holds the host's registers. With AVX-512 it takes 3 632 bytes.
pub(crate) const SIGNAL_FRAME_BYTES_MAX: u64 = 4096;

/// The time-stamp counter runs at 2 GHz.
pub(super) const CYCLES_PER_NANO: u64 = 2;

/// The instruction `HLT`. In place of the first byte of `CPUID`, it raises the same fault as a trapped `CPUID`.
pub(super) const HLT: u8 = 0xf4;

/// Refuses a host on which runs cannot repeat. Any host with this processor will do.
pub(crate) fn check_host() -> io::Result<()> {
    Ok(())
}

/// Sets the traps that `execve` has lifted.
pub(crate) fn hide_host(tracee: &Tracee) -> nix::Result<()> {
    if can_hide_rdrand() {
        tracee.call(Sysno::arch_prctl, [ARCH_SET_CPUID, 0, 0, 0, 0, 0])?;
    }
    Ok(())
}

/// The value of `AT_HWCAP`.
pub(crate) fn capabilities() -> u64 {
    cpuid::answer(1, 0)[cpuid::EDX].into()
}

/// The entry of one core in proc_cpuinfo(5).
pub(crate) fn core_description(core: u32, cores: u32) -> String {
    let shared = cpuid::cpu_description();
    format!(
        "processor\t: {core}\n{shared}physical id\t: 0\nsiblings\t: {cores}\ncore id\t\t: {core}\ncpu cores\t: {cores}\n"
    )
}

/// Whether a signal with this `si_code` may come from an instruction that [`emulate`] knows.
pub(crate) fn may_be_emulated(signal: i32, code: i32) -> bool {
    signal == libc::SIGSEGV && code == libc::SI_KERNEL
}

/// Carries out the instruction at which a thread has faulted, if it is `RDTSC`, `RDTSCP` or `CPUID`. The encodings and
/// bits are those of Intel's manual, volume 2.
pub(crate) fn emulate(tracee: &Tracee, mut faulted: Registers, page: &SharedPage) -> Option<Registers> {
    let registers = &mut faulted.0;
    let code = &tracee.read_some(registers.rip, 3)[..];
    match code {
        [0x0f, 0x31, ..] | [0x0f, 0x01, 0xf9] => {
            let cycles = page.tick().wrapping_mul(CYCLES_PER_NANO);
            registers.rax = cycles & 0xffff_ffff;
            registers.rdx = cycles >> 32;
            if code[1] == 0x01 {
                registers.rcx = 0;
                registers.rip += 1;
            }
        }
        [0x0f | HLT, 0xa2, ..] => {
            let answer = cpuid::answer(registers.rax as u32, registers.rcx as u32);
            [registers.rax, registers.rbx, registers.rcx, registers.rdx] = answer.map(u64::from);
        }
        _ => return None,
    }
    Some(faulted.with_address(faulted.address() + 2))
}

/// The host's processor. Guests see a fixed one instead.
pub fn cpu_model() -> String {
    format!("{} (family {}, model {})", cpu_fact("model name"), cpu_fact("cpu family"), cpu_fact("model"))
}

/// Whether the processor traps `CPUID`. Otherwise breakpoints do, and code that a guest generates sees the host's
/// processor, with `RDRAND`. `SEEDBED_CPUID=breakpoints` makes any host behave so.
pub fn can_hide_rdrand() -> bool {
    static TRAPS: LazyLock<bool> = LazyLock::new(|| {
        let is_switched_off = std::env::var_os("SEEDBED_CPUID").is_some_and(|value| value == "breakpoints");
        !is_switched_off && cpu_fact("flags").split(' ').any(|flag| flag == "cpuid_fault")
    });
    *TRAPS
}
