//! The processor: instructions whose results differ between runs.

use std::arch::x86_64::__cpuid_count;
use std::sync::LazyLock;

use nix::libc::user_regs_struct;

use super::page::SharedPage;

/// The time-stamp counter runs at 2 GHz.
const CYCLES_PER_NANO: u64 = 2;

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
        [0x0f, 0xa2, ..] => {
            let answer = cpuid(registers.rax as u32, registers.rcx as u32);
            [registers.rax, registers.rbx, registers.rcx, registers.rdx] = answer.map(u64::from);
        }
        _ => return false,
    }
    registers.rip += 2;
    true
}

/// The host's answer, without the number of the core and without the instructions that no trap can make repeatable.
fn cpuid(leaf: u32, subleaf: u32) -> [u32; 4] {
    const RDRAND: u32 = 1 << 30;
    const RDSEED_RTM_HLE: u32 = 1 << 18 | 1 << 11 | 1 << 4;
    const RDPID: u32 = 1 << 22;
    let real = __cpuid_count(leaf, subleaf);
    match (leaf, subleaf) {
        (1, _) => [real.eax, real.ebx & 0x00ff_ffff, real.ecx & !RDRAND, real.edx],
        (7, 0) => [real.eax, real.ebx & !RDSEED_RTM_HLE, real.ecx & !RDPID, real.edx],
        (0xb | 0x1f | 0x8000_0026, _) => [real.eax, real.ebx, real.ecx, 0],
        (0x8000_001e, _) => [0, real.ebx & !0xff, real.ecx & !0xff, real.edx],
        _ => [real.eax, real.ebx, real.ecx, real.edx],
    }
}

/// A field of the first processor in proc_cpuinfo(5).
fn cpu_fact(name: &str) -> &'static str {
    static FACTS: LazyLock<String> =
        LazyLock::new(|| std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default());
    let fact = FACTS.lines().filter_map(|line| line.split_once(':')).find(|(key, _)| key.trim() == name);
    fact.map_or("", |(_, value)| value.trim())
}

/// The lines of proc_cpuinfo(5) that all cores share. Of the host's flags it has only those of common instructions,
/// because the others vary with the host's kernel.
pub(crate) fn cpu_description() -> String {
    const FLAGS: &str = "fpu tsc cx8 cmov mmx fxsr sse sse2 syscall nx lm constant_tsc nonstop_tsc rdtscp pni pclmulqdq \
        ssse3 fma cx16 sse4_1 sse4_2 movbe popcnt aes xsave avx f16c abm bmi1 avx2 bmi2 avx512f sha_ni";
    let has = |flag: &&str| cpu_fact("flags").split(' ').any(|known| known == *flag);
    let flags = Vec::from_iter(FLAGS.split(' ').filter(has)).join(" ");
    let model =
        ["vendor_id", "cpu family", "model", "model name"].map(|key| format!("{key}\t: {}\n", cpu_fact(key)));
    format!("{}cpu MHz\t\t: {}.000\nflags\t\t: {flags}\n", model.concat(), 1000 * CYCLES_PER_NANO)
}

/// The host's processor. Libraries choose their code by it, so a run may differ on another.
pub fn cpu_model() -> String {
    format!("{} (family {}, model {})", cpu_fact("model name"), cpu_fact("cpu family"), cpu_fact("model"))
}

/// Whether the processor can trap `CPUID`. Otherwise guests see `RDRAND`, whose numbers do not repeat.
pub fn can_hide_rdrand() -> bool {
    cpu_fact("flags").split(' ').any(|flag| flag == "cpuid_fault")
}
