//! The memory allocator of Seedbed's binaries. Link it with `use seedbed_allocator as _` in `main.rs`.
//!
//! It is a separate crate because the binaries themselves are not optimised for speed.

#[cfg(not(miri))]
mod direct;
mod held;
mod or_end;

#[cfg(not(miri))]
use crate::direct::Mimalloc as Below;
/// Miri cannot run C.
#[cfg(miri)]
use std::alloc::System as Below;

pub use crate::held::held;

use crate::or_end::OrEnd;

#[global_allocator]
static ALLOCATOR: OrEnd<Below> = OrEnd(Below, or_end::end);
