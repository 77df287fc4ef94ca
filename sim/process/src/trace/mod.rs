//! The mechanism: stops, registers and memory of real threads. Nothing here knows the simulated world.

mod breakpoint;
pub(crate) mod core_file;
mod cpu;
mod cpuid;
mod elf;
mod image;
mod layout;
mod library;
mod maps;
mod page;
mod pin;
mod spin;
mod stack;
mod start;
mod stores;
mod sys;
pub(crate) mod template;
mod tracee;
mod traps;
mod vdso;
mod voidstar;

pub(crate) use breakpoint::INT3;
pub(crate) use cpu::HLT;
pub use cpu::{can_hide_rdrand, cpu_model};
pub(crate) use cpuid::cpu_description;
pub use cpuid::missing_cpu_features;
pub(crate) use image::{ElfFile, Image};
pub(crate) use layout::LARGE_BYTES;
pub(crate) use maps::Region;
pub(crate) use page::{FIRST_READ_NANOS, SharedPage};
pub(crate) use pin::CorePin;
pub(crate) use start::{STACK_BYTES, WATCHDOG_PERIOD};
pub(crate) use sys::raise_descriptor_limit;
pub(crate) use tracee::{Stop, Tracee};
pub use traps::once_a_tick;
pub(crate) use voidstar::voidstar_library;
