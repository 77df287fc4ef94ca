//! The memory allocator of Seedbed's binaries. Link it with `use seedbed_allocator as _` in `main.rs`.
//!
//! It is a separate crate because the binaries themselves are not optimised for speed.

mod checked;
#[cfg(not(miri))]
mod direct;
mod held;

#[cfg(not(miri))]
use crate::direct::Mimalloc as Backend;
/// Miri cannot run C.
#[cfg(miri)]
use std::alloc::System as Backend;

pub use crate::held::held;

use crate::checked::CheckedAllocator;

#[global_allocator]
static ALLOCATOR: CheckedAllocator<Backend> = CheckedAllocator(Backend, checked::exit);
