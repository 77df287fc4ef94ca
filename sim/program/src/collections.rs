//! Hash maps with a deterministic iteration order. The standard library seeds its maps from system randomness, so
//! iterating over one makes a run irreproducible.

#![expect(clippy::disallowed_types, reason = "these have a fixed hasher")]

use std::hash::{BuildHasherDefault, DefaultHasher};

/// A hasher with a fixed initial state. Its output may differ between Rust versions.
pub type FixedState = BuildHasherDefault<DefaultHasher>;
/// `std::collections::HashMap` with a fixed order.
pub type HashMap<K, V> = std::collections::HashMap<K, V, FixedState>;
/// `std::collections::HashSet` with a fixed order.
pub type HashSet<T> = std::collections::HashSet<T, FixedState>;
