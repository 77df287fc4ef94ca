//! The memory allocator of Seedbed's binaries. Link it with `use seedbed_allocator as _` in `main.rs`.
//!
//! It is a separate crate because the binaries themselves are not optimised for speed.

mod checked;
#[cfg(not(miri))]
mod direct;
mod held;
mod recycling;

#[cfg(not(miri))]
use crate::direct::Mimalloc as Backend;
/// Miri cannot run C.
#[cfg(miri)]
use std::alloc::System as Backend;

pub use crate::held::held;

use crate::checked::CheckedAllocator;
use crate::recycling::RecyclingAllocator;

static BACKEND: CheckedAllocator<Backend> = CheckedAllocator(Backend, checked::exit);

#[global_allocator]
static ALLOCATOR: RecyclingAllocator = RecyclingAllocator;
