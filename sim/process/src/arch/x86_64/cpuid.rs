//! The answers of the guests' processor. Leaves and bits are those of Intel's manual, volume 2, CPUID.
//!
//! It has the level x86-64-v3 with AES, which Intel offers since Skylake and AMD since Zen. It lacks the instructions
//! that no trap can make repeatable, such as `RDRAND` and `RDPID`.

use std::arch::x86_64::__cpuid_count;
use std::sync::LazyLock;

use super::machine::CYCLES_PER_NANO;

const VENDOR: &str = "GenuineIntel";
const MODEL_NAME: &str = "Seedbed x86-64-v3";
const FAMILY: u32 = 6;
/// Skylake. Some libraries choose their code by the model, and refuse an unknown one.
const MODEL: u32 = 0x5e;
const LINE_BYTES: u32 = 64;

const EAX: usize = 0;
const EBX: usize = 1;
const ECX: usize = 2;
pub(super) const EDX: usize = 3;
const EXTENDED: u32 = 0x8000_0000;

/// The features in one register, each with its bit and its name in proc_cpuinfo(5).
struct FeatureWord {
    leaf: u32,
    subleaf: u32,
    register: usize,
    features: &'static [(u32, &'static str)],
}

#[rustfmt::skip]
const FEATURE_WORDS: [FeatureWord; 6] = [
    FeatureWord { leaf: 1, subleaf: 0, register: EDX, features: &[
        (0, "fpu"), (4, "tsc"), (8, "cx8"), (15, "cmov"), (19, "clflush"), (23, "mmx"), (24, "fxsr"), (25, "sse"),
        (26, "sse2"),
    ] },
    FeatureWord { leaf: 1, subleaf: 0, register: ECX, features: &[
        (0, "pni"), (1, "pclmulqdq"), (9, "ssse3"), (12, "fma"), (13, "cx16"), (19, "sse4_1"), (20, "sse4_2"),
        (22, "movbe"), (23, "popcnt"), (25, "aes"), (26, "xsave"), (27, "osxsave"), (28, "avx"), (29, "f16c"),
    ] },
    FeatureWord { leaf: 7, subleaf: 0, register: EBX, features: &[(3, "bmi1"), (5, "avx2"), (8, "bmi2"), (19, "adx")] },
    FeatureWord { leaf: 0xd, subleaf: 1, register: EAX, features: &[(0, "xsaveopt"), (1, "xsavec")] },
    FeatureWord { leaf: EXTENDED + 1, subleaf: 0, register: ECX, features: &[(0, "lahf_lm"), (5, "abm")] },
    FeatureWord { leaf: EXTENDED + 1, subleaf: 0, register: EDX, features: &[
        (11, "syscall"), (20, "nx"), (27, "rdtscp"), (29, "lm"),
    ] },
];

struct Feature {
    word: &'static FeatureWord,
    mask: u32,
    name: &'static str,
    /// A guest would crash in an instruction that the host lacks, so such a feature stays hidden.
    is_on_host: bool,
}

static FEATURES: LazyLock<Vec<Feature>> = LazyLock::new(|| {
    let mut features = Vec::new();
    for word in &FEATURE_WORDS {
        let has_leaf = word.leaf <= __cpuid_count(word.leaf & EXTENDED, 0).eax;
        let real = __cpuid_count(word.leaf, word.subleaf);
        let bits = if has_leaf { [real.eax, real.ebx, real.ecx, real.edx][word.register] } else { 0 };
        for &(bit, name) in word.features {
            features.push(Feature { word, mask: 1 << bit, name, is_on_host: bits & 1 << bit != 0 });
        }
    }
    features
});

/// The features of the guests' processor that this host lacks. Its runs may differ from those of other hosts.
pub fn missing_cpu_features() -> Vec<&'static str> {
    FEATURES.iter().filter(|feature| !feature.is_on_host).map(|feature| feature.name).collect()
}

/// The registers from `EAX` to `EDX`.
pub(super) fn answer(leaf: u32, subleaf: u32) -> [u32; 4] {
    // Callers of the other leaves may leave any value in the register.
    let subleaf = if matches!(leaf, 4 | 7 | 0xb | 0xd) { subleaf } else { 0 };
    let mut registers = description(leaf, subleaf);
    for Feature { word, mask, is_on_host, .. } in FEATURES.iter() {
        if *is_on_host && (word.leaf, word.subleaf) == (leaf, subleaf) {
            registers[word.register] |= mask;
        }
    }
    registers
}

/// A leaf without its features.
fn description(leaf: u32, subleaf: u32) -> [u32; 4] {
    match (leaf, subleaf) {
        (0, _) => [0xd, letters(VENDOR, 0), letters(VENDOR, 2), letters(VENDOR, 1)],
        // One logical processor, and the size of a line in words.
        (1, _) => {
            [(MODEL >> 4) << 16 | FAMILY << 8 | (MODEL & 0xf) << 4, 1 << 16 | (LINE_BYTES / 8) << 8, 0, 0]
        }
        // The descriptor 0xff refers to leaf 4.
        (2, _) => [0xff01, 0, 0, 0],
        (4, 0) => cache(CacheKind::Data, 1, 32 << 10),
        (4, 1) => cache(CacheKind::Code, 1, 32 << 10),
        (4, 2) => cache(CacheKind::Unified, 2, 256 << 10),
        (4, 3) => cache(CacheKind::Unified, 3, 8 << 20),
        // One thread in a core, and one core in a package.
        (0xb, 0 | 1) => [0, 1, (subleaf + 1) << 8 | subleaf, 0],
        (0xb, _) => [0, 0, subleaf & 0xff, 0],
        (0xd, _) => saved_state(subleaf),
        (EXTENDED, _) => [EXTENDED + 8, 0, 0, 0],
        (0x8000_0002..=0x8000_0004, _) => {
            std::array::from_fn(|register| letters(MODEL_NAME, 4 * (leaf - 0x8000_0002) as usize + register))
        }
        // The second cache again: its kibibytes, the code for eight ways, and its line.
        (0x8000_0006, _) => [0, 0, 256 << 16 | 6 << 12 | LINE_BYTES, 0],
        // The time-stamp counter is invariant.
        (0x8000_0007, _) => [0, 0, 0, 1 << 8],
        // The bits of a virtual and of a physical address.
        (0x8000_0008, _) => [48 << 8 | 39, 0, 0, 0],
        _ => [0; 4],
    }
}

/// A group of four letters, with zeros after the text's end.
fn letters(text: &str, group: usize) -> u32 {
    u32::from_le_bytes(std::array::from_fn(|at| text.as_bytes().get(4 * group + at).copied().unwrap_or(0)))
}

enum CacheKind {
    Data = 1,
    Code,
    Unified,
}

fn cache(kind: CacheKind, level: u32, bytes: u32) -> [u32; 4] {
    const WAYS: u32 = 8;
    const SELF_INITIALISING: u32 = 1 << 8;
    let sets = bytes / WAYS / LINE_BYTES;
    [SELF_INITIALISING | level << 5 | kind as u32, (WAYS - 1) << 22 | (LINE_BYTES - 1), sets - 1, 0]
}

/// The sizes and offsets in the area of `XSAVE` (volume 1, chapter 13).
///
/// That instruction writes all state that the host has enabled, and no trap can hide that. So the sizes are those of
/// the largest host. glibc adds them up to reserve its stack (`update_active` in `sysdeps/x86/cpu-features.c`).
fn saved_state(component: u32) -> [u32; 4] {
    const AREA_BYTES: u32 = 11_008;
    const X87_SSE_AVX: u32 = 0b111;
    const IS_ALIGNED: u32 = 0b10;
    match component {
        0 => [X87_SSE_AVX, AREA_BYTES, AREA_BYTES, 0],
        1 => [0, AREA_BYTES, 0, 0],
        // AVX
        2 => [256, 576, 0, 0],
        // MPX
        3 => [64, 960, 0, 0],
        4 => [64, 1024, 0, 0],
        // AVX-512
        5 => [64, 1088, 0, 0],
        6 => [512, 1152, 0, 0],
        7 => [1024, 1664, 0, 0],
        // Protection keys
        9 => [8, 2688, 0, 0],
        // AMX
        17 => [64, 2752, IS_ALIGNED, 0],
        18 => [8192, 2816, IS_ALIGNED, 0],
        // APX
        19 => [128, 960, 0, 0],
        _ => [0; 4],
    }
}

/// The lines of proc_cpuinfo(5) that all cores share.
pub(super) fn cpu_description() -> String {
    let flags = Vec::from_iter(FEATURES.iter().filter(|it| it.is_on_host).map(|it| it.name)).join(" ");
    format!(
        "vendor_id\t: {VENDOR}\ncpu family\t: {FAMILY}\nmodel\t\t: {MODEL}\nmodel name\t: {MODEL_NAME}\n\
         cpu MHz\t\t: {}.000\nflags\t\t: {flags} constant_tsc nonstop_tsc\n",
        1000 * CYCLES_PER_NANO
    )
}
