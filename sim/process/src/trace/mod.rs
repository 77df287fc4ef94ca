//! The mechanism: stops, registers and memory of real threads. Nothing here knows the simulated world.

mod breakpoint;
pub(crate) mod core_file;
mod elf;
mod image;
mod layout;
mod library;
mod maps;
pub(crate) mod page;
mod pin;
mod spin;
mod stack;
mod start;
mod stores;
pub(crate) mod sys;
pub(crate) mod template;
mod tick;
mod tracee;
mod vdso;
mod voidstar;

pub(crate) use image::{ElfFile, Image};
pub(crate) use layout::LARGE_BYTES;
pub(crate) use maps::Region;
pub(crate) use page::{FIRST_READ_NANOS, SharedPage};
pub(crate) use pin::CorePin;
pub(crate) use start::{STACK_BYTES, WATCHDOG_PERIOD};
pub(crate) use sys::raise_descriptor_limit;
pub use tick::once_a_tick;
pub(crate) use tracee::{Stop, Tracee};
pub(crate) use vdso::{VDSO_CODE_ADDRESS, restorer_address};
pub(crate) use voidstar::voidstar_library;
