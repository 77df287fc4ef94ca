//! The mechanism: stops, registers and memory of real threads. Nothing here knows the simulated world.

pub(crate) mod core_file;
mod cpu;
mod elf;
mod maps;
mod page;
mod pin;
mod spin;
mod start;
mod sys;
mod tracee;
mod vdso;

pub use cpu::{can_hide_rdrand, cpu_model};
pub(crate) use maps::Region;
pub(crate) use page::SharedPage;
pub(crate) use pin::CorePin;
pub(crate) use start::{USER_ID, WATCHDOG_PERIOD};
pub(crate) use tracee::{Stop, Tracee};
