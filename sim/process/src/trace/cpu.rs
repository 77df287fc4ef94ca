//! The processor: instructions whose results differ between runs, and the host's means to trap them.

use std::sync::LazyLock;

use nix::libc::user_regs_struct;

use super::cpuid;
use super::page::SharedPage;

/// The time-stamp counter runs at 2 GHz.
pub(super) const CYCLES_PER_NANO: u64 = 2;

/// The instruction `HLT`. In place of the first byte of `CPUID`, it raises the same fault as a trapped `CPUID`.
pub(crate) const HLT: u8 = 0xf4;

/// Carries out the instruction at which a thread has faulted, if it is `RDTSC`, `RDTSCP` or `CPUID`. The encodings and
/// bits are those of Intel's manual, volume 2.
pub(super) fn emulate(code: &[u8], registers: &mut user_regs_struct, page: &SharedPage) -> bool {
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
        _ => return false,
    }
    registers.rip += 2;
    true
}

/// A field of the first processor in proc_cpuinfo(5).
fn cpu_fact(name: &str) -> &'static str {
    static FACTS: LazyLock<String> =
        LazyLock::new(|| std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default());
    let fact = FACTS.lines().filter_map(|line| line.split_once(':')).find(|(key, _)| key.trim() == name);
    fact.map_or("", |(_, value)| value.trim())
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
