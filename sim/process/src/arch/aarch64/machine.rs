//! The one processor that all guests see, and the host's means to hide its own.
//!
//! It has features of Armv8.2 that Neoverse N1 and Apple M1 share. It lacks SVE, pointer authentication and `RNDR`.
//! Programs learn that from `AT_HWCAP` (Linux's `Documentation/arch/arm64/elf_hwcaps.rst`).
//!
//! Only the counter can be trapped. So each other read of a system register is [replaced](replacement_of) in the code.

#![expect(unsafe_code, reason = "each block has its proof")]

use std::io;

use bytemuck::bytes_of;
use nix::libc;

use super::decoding::Word;
use super::layouts::ADDRESS_END;
use super::registers::Registers;
use crate::abi::{PAGE_BYTES, Ptr, SECOND};
use crate::arch::{Sysno, cpu_fact};
use crate::trace::sys::write_register_set;
use crate::trace::{SharedPage, Tracee};

/// `MINSIGSTKSZ` of `arch/arm64/include/uapi/asm/signal.h`. A frame without SVE takes 4 720 bytes.
pub(crate) const SIGNAL_FRAME_BYTES_MAX: u64 = 5120;
/// From `include/uapi/linux/elf.h`.
const NT_ARM_PAC_ENABLED_KEYS: i32 = 0x40a;

/// Each with its name in proc_cpuinfo(5).
const FEATURES: [(u64, &str); 13] = [
    (libc::HWCAP_FP, "fp"),
    (libc::HWCAP_ASIMD, "asimd"),
    (libc::HWCAP_AES, "aes"),
    (libc::HWCAP_PMULL, "pmull"),
    (libc::HWCAP_SHA1, "sha1"),
    (libc::HWCAP_SHA2, "sha2"),
    (libc::HWCAP_CRC32, "crc32"),
    (libc::HWCAP_ATOMICS, "atomics"),
    (libc::HWCAP_FPHP, "fphp"),
    (libc::HWCAP_ASIMDHP, "asimdhp"),
    (libc::HWCAP_ASIMDRDM, "asimdrdm"),
    (libc::HWCAP_LRCPC, "lrcpc"),
    (libc::HWCAP_ASIMDDP, "asimddp"),
];

/// The instruction `mrs x0, REGISTER` for a register with `op0` = 3 (Arm's manual, "AArch64 System Register Encoding").
const fn read_of(op1: u32, n: u32, m: u32, op2: u32) -> u32 {
    0xd538_0000 | op1 << 16 | n << 12 | m << 8 | op2 << 5
}

const MIDR_EL1: u32 = read_of(0, 0, 0, 0);
const ID_AA64ISAR0_EL1: u32 = read_of(0, 0, 6, 0);
/// The registers from `MIDR_EL1` up to this one identify the processor.
const LAST_ID: u32 = read_of(0, 0, 7, 7);
const CTR_EL0: u32 = read_of(3, 0, 0, 1);
const DCZID_EL0: u32 = read_of(3, 0, 0, 7);
const RNDR: u32 = read_of(3, 2, 4, 0);
const RNDRRS: u32 = read_of(3, 2, 4, 1);
const CNTFRQ_EL0: u32 = read_of(3, 14, 0, 0);
const CNTVCT_EL0: u32 = read_of(3, 14, 0, 2);
const CNTVCTSS_EL0: u32 = read_of(3, 14, 0, 6);

/// The bits of the register that gets the value.
const TARGET: u32 = 0x1f;
/// A read becomes `udf` with one of these numbers. Its low bits are those of the read, which name both registers.
const MARKED_ID: u32 = 0x5800;
const MARKED_CTR: u32 = 0x6800;
const KEPT_BITS: u32 = 0x7ff;
/// `udf #0`, and `mov x0, #0x14`.
const UNDEFINED: u32 = 0;
const MOVE_DCZID: u32 = 0xd280_0000 | 0x14 << 5;

const IMPLEMENTER: u64 = 0x41;
/// Neoverse N1. Some libraries choose their code by the model.
const PART: u64 = 0xd0c;
/// Lines of 64 bytes, and caches that programs must clean themselves. Each host allows that.
const CACHE_TYPE: u64 = 0x8444_c004;

fn host_value(kind: libc::c_ulong) -> u64 {
    // SAFETY: the argument is a number, and the function only reads this process's auxiliary vector.
    unsafe { libc::getauxval(kind) }
}

/// The properties of a host on which the supervisor relies.
#[derive(Clone, Copy)]
struct HostProperties {
    page_bytes: u64,
    has_atomics: bool,
    traps_counter: bool,
    stack_address: u64,
}

impl HostProperties {
    fn flaw(self) -> Option<String> {
        Some(if self.page_bytes != PAGE_BYTES {
            format!("its pages have {} KiB; use a kernel with pages of 4 KiB", self.page_bytes >> 10)
        } else if !self.has_atomics {
            "its processor lacks LSE atomics; use one of Armv8.1 or newer".to_owned()
        } else if !self.traps_counter {
            "its kernel cannot trap the processor's counter; use Linux 6.12 or newer".to_owned()
        } else if self.stack_address < ADDRESS_END / 2 {
            "its kernel has short addresses; use one that is built for 48 bits or more".to_owned()
        } else {
            return None;
        })
    }
}

/// Refuses a host on which runs cannot repeat.
pub(crate) fn check_host() -> io::Result<()> {
    let mut mode: libc::c_int = 0;
    let host = HostProperties {
        page_bytes: host_value(libc::AT_PAGESZ),
        has_atomics: host_value(libc::AT_HWCAP) & libc::HWCAP_ATOMICS != 0,
        // SAFETY: the kernel writes one int, and `mode` is one.
        traps_counter: unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) } == 0,
        // These bytes lie on the first thread's stack, at the end of all addresses.
        stack_address: host_value(libc::AT_RANDOM),
    };
    host.flaw().map_or(Ok(()), |flaw| Err(io::Error::new(io::ErrorKind::Unsupported, flaw)))
}

/// Sets the traps that `execve` has lifted.
pub(crate) fn hide_host(tracee: &Tracee) -> nix::Result<()> {
    // The keys differ at each start, and would show in each signed pointer. A host without such keys refuses this.
    let _ = write_register_set(tracee.id(), NT_ARM_PAC_ENABLED_KEYS, bytes_of(&0_u64));
    tracee.call(Sysno::prctl, [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64, 0, 0, 0, 0]).map(drop)
}

/// The value of `AT_HWCAP`. A guest would crash in an instruction that the host lacks, so such a feature stays hidden.
pub(crate) fn capabilities() -> u64 {
    FEATURES.iter().fold(0, |all, (bit, _)| all | bit) & host_value(libc::AT_HWCAP)
}

fn feature_names(bits: u64) -> Vec<&'static str> {
    FEATURES.iter().filter(|(bit, _)| bits & bit != 0).map(|(_, name)| *name).collect()
}

/// The features of the guests' processor that this host lacks. Its runs may differ from those of other hosts.
pub fn missing_cpu_features() -> Vec<&'static str> {
    feature_names(!capabilities())
}

/// The entry of one core in proc_cpuinfo(5).
pub(crate) fn core_description(core: u32, _cores: u32) -> String {
    let features = feature_names(capabilities()).join(" ");
    format!(
        "processor\t: {core}\nBogoMIPS\t: 2000.00\nFeatures\t: {features}\nCPU implementer\t: {IMPLEMENTER:#x}\n\
         CPU architecture: 8\nCPU variant\t: 0x0\nCPU part\t: {PART:#x}\nCPU revision\t: 0\n"
    )
}

/// The instruction that takes the place of one that would describe the host.
pub(super) fn replacement_of(Word(word): Word) -> Option<u32> {
    Some(match word & !TARGET {
        MIDR_EL1..=LAST_ID => MARKED_ID | word & KEPT_BITS,
        CTR_EL0 => MARKED_CTR | word & KEPT_BITS,
        // `memset` reads it each time, so it must not trap. The value forbids `dc zva`, whose size varies.
        DCZID_EL0 => MOVE_DCZID | word & TARGET,
        RNDR | RNDRRS => UNDEFINED,
        _ => return None,
    })
}

/// The read that an instruction stands for, if the supervisor carries it out.
pub(super) fn emulated_read(Word(word): Word) -> Option<u32> {
    match word & !KEPT_BITS {
        MARKED_ID => Some(MIDR_EL1 | word & KEPT_BITS & !TARGET),
        MARKED_CTR => Some(CTR_EL0),
        _ => Some(word & !TARGET).filter(|read| matches!(*read, CNTFRQ_EL0 | CNTVCT_EL0 | CNTVCTSS_EL0)),
    }
}

/// Whether a signal with this `si_code` may come from an instruction that [`emulate`] knows.
pub(crate) fn may_be_emulated(signal: i32, code: i32) -> bool {
    signal == libc::SIGSEGV && code == libc::SI_KERNEL || signal == libc::SIGILL && code > 0
}

/// Carries out the instruction at which a thread has faulted, if it reads the counter or has been replaced.
pub(crate) fn emulate(tracee: &Tracee, faulted: Registers, page: &SharedPage) -> Option<Registers> {
    let word: u32 = tracee.load(Ptr::new(faulted.address())).ok()?;
    let value = match emulated_read(Word(word))? {
        // The counter runs at 1 GHz, as Armv8.6 requires.
        CNTFRQ_EL0 => SECOND,
        CNTVCT_EL0 | CNTVCTSS_EL0 => page.tick(),
        CTR_EL0 => CACHE_TYPE,
        MIDR_EL1 => IMPLEMENTER << 24 | 0xf << 16 | PART << 4,
        // These registers show only what each host must have: here the atomics, and elsewhere nothing optional.
        ID_AA64ISAR0_EL1 => 2 << 20,
        _ => 0,
    };
    Some(faulted.with_operand(word & TARGET, value).with_address(faulted.address() + 4))
}

/// The host's processor. Guests see a fixed one instead.
pub fn cpu_model() -> String {
    format!("aarch64 (implementer {}, part {})", cpu_fact("CPU implementer"), cpu_fact("CPU part"))
}

/// Whether the processor traps the instructions that describe it. This one does not, so code that a guest generates
/// can see the host's processor, with `RNDR`.
pub fn can_hide_rdrand() -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_is_refused_with_its_flaw() {
        let fit = HostProperties {
            page_bytes: 4096,
            has_atomics: true,
            traps_counter: true,
            stack_address: 0xffff_c000_0000,
        };
        assert_eq!(fit.flaw(), None);
        for (host, cause) in [
            (HostProperties { page_bytes: 16 << 10, ..fit }, "pages have 16 KiB"),
            (HostProperties { has_atomics: false, ..fit }, "LSE"),
            (HostProperties { traps_counter: false, ..fit }, "Linux 6.12"),
            (HostProperties { stack_address: 0x7f_c000_0000, ..fit }, "48 bits"),
        ] {
            assert!(host.flaw().is_some_and(|flaw| flaw.contains(cause)), "{cause}");
        }
    }
}
