//! The general algorithms for linearizability, which work for any model.
//!
//! `linearizability` searches depth first, and `just_in_time` breadth first. Both take their candidates from `windows`
//! and record their progress in `visited`. `witness` verifies a known order instead.

pub(crate) mod just_in_time;
pub mod linearizability;
pub(crate) mod visited;
pub(crate) mod windows;
pub mod witness;
